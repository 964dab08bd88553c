//! The rules that the proof depends on, each a pure function that cites its source.
//!
//! The protocol calls them through [`Rules`], which lets a mutant replace one ([`super::mutants`]).

use crate::skeleton::rules::rules;

pub mod checkpoints;
pub mod clients;
pub mod ordering;
pub mod views;

rules! {
    ordering::may_propose = MayPropose(is_primary: bool) -> bool;
    ordering::accepts_proposal = AcceptsProposal(has_another: bool) -> bool;
    ordering::prepare_quorum = PrepareQuorum(quorum: usize) -> usize;
    ordering::commit_quorum = CommitQuorum(quorum: usize) -> usize;

    clients::accepts_requests = AcceptsRequests(authentic: bool) -> bool;
    clients::replies_needed = RepliesNeeded(faulty: usize) -> usize;
    clients::overlooks_repeat = OverlooksRepeat(in_same_batch: bool) -> bool;
    clients::executes = Executes(executed_before: bool) -> bool;

    checkpoints::stable_quorum = StableQuorum(quorum: usize, faulty: usize) -> usize;
    checkpoints::weak_quorum = WeakQuorum(faulty: usize) -> usize;
    checkpoints::claims_of = ClaimsOf(entries: usize) -> usize;
    checkpoints::accepts_state = AcceptsState(digest_matches: bool) -> bool;

    views::reports_prepared = ReportsPrepared(prepared_in: u64, new_view: u64) -> bool;
    views::recovers_prepared = RecoversPrepared() -> bool;
    views::accepts_certificate = AcceptsCertificate(authentic: bool) -> bool;
}
