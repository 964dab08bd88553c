//! The rules that follow from proofs or from known bugs, each a pure function that cites its source.
//!
//! The protocol calls them through [`Rules`], which lets a mutant replace one ([`super::mutants`]).

use super::types::{BranchStage, Tx};
use crate::skeleton::rules::{Gate, rules};

pub mod coordinator;
pub mod events;
pub mod participant;
pub mod saga;
pub mod services;
pub mod three_phase;

rules! {
    coordinator::verdict = Verdict(yes: usize, no: usize, participants: usize) -> Option<bool>;
    coordinator::silence_agrees = SilenceAgrees() -> bool;
    coordinator::timeout_decides = TimeoutDecides(timeouts: u32) -> bool;
    coordinator::decision_gate = DecisionGate() -> Gate;
    coordinator::may_forget = MayForget(done: usize, participants: usize) -> bool;
    coordinator::name_of_retry = NameOfRetry(last: Tx, fresh: Tx) -> Tx;
    coordinator::tells_again = TellsAgain() -> bool;

    participant::vote_is_written = VoteIsWritten() -> bool;
    participant::vote_gate = VoteGate() -> Gate;
    participant::is_held = IsHeld(prepared: bool) -> bool;
    participant::refuses = Refuses(is_over: bool) -> bool;
    participant::does_again = DoesAgain(commit: bool) -> bool;
    participant::decides_alone = DecidesAlone(stage: BranchStage, restarted: bool) -> Option<bool>;
    participant::decides_among_the_uncertain = DecidesAmongTheUncertain(others: usize) -> Option<bool>;

    three_phase::awaits_pre_commits = AwaitsPreCommits() -> bool;
    three_phase::commit_quorum = CommitQuorum(participants: usize) -> usize;
    three_phase::abort_quorum = AbortQuorum(participants: usize, to_commit: usize) -> usize;

    services::takes_back_what_it_never_did = TakesBackWhatItNeverDid(told_what: bool) -> bool;
    services::bars = Bars() -> bool;
    services::freezes = Freezes() -> bool;
    services::fence_is_atomic = FenceIsAtomic() -> bool;

    events::publishes_early = PublishesEarly() -> bool;
    events::event_is_written = EventIsWritten() -> bool;
    events::awaits_broker = AwaitsBroker() -> bool;
    events::polls = Polls(stands_before: bool) -> bool;
    events::delivers_one_by_one = DeliversOneByOne() -> bool;
    events::remembers = Remembers() -> bool;
    events::inbox_is_atomic = InboxIsAtomic() -> bool;
    events::half_is_hidden = HalfIsHidden() -> bool;
    events::undecided_happens = UndecidedHappens() -> bool;

    saga::saga_is_written = SagaIsWritten() -> bool;
    saga::next_to_compensate = NextToCompensate(left: usize, steps: usize) -> usize;
    saga::may_turn_back = MayTurnBack(past_pivot: bool) -> bool;
    saga::restores_old_value = RestoresOldValue() -> bool;
}
