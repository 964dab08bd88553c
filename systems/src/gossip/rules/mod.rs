//! The rules that convergence depends on, each a pure function that cites its source.
//!
//! "Demers" is Demers et al., Epidemic algorithms for replicated database maintenance, PODC 1987.

use std::time::Duration;

use super::members::{Admission, SlotClaim};
use crate::api::Tag;
use crate::skeleton::rules::rules;

pub mod detection;
pub mod entries;
pub mod exchange;
pub mod members;

rules! {
    entries::takes = Takes(theirs: Tag, mine: Option<Tag>) -> bool;
    entries::counter = Counter(clock: u64, held: Option<u64>) -> u64;
    entries::remembers_removals = RemembersRemovals() -> bool;
    entries::keeps_removal = KeepsRemoval(age: Duration, retention: Duration) -> bool;
    entries::replays = Replays(record: u64, snapshot: u64) -> bool;
    entries::snapshot_holds = SnapshotHolds(written_here: bool) -> bool;
    entries::accepts = Accepts(intact: bool) -> bool;
    entries::compares_locally = ComparesLocally() -> bool;

    members::takes_admission = TakesAdmission(theirs: Admission, mine: Option<Admission>, by_meet: bool) -> bool;
    members::takes_claim = TakesClaim(theirs: SlotClaim, mine: SlotClaim) -> bool;
    members::trusts = Trusts(known: bool) -> bool;

    exchange::rebuilds_digest = RebuildsDigest(stale: bool) -> bool;
    exchange::peer = Peer(drawn: usize, peers: usize) -> usize;
    exchange::tires = Tires(knew: bool) -> bool;
    exchange::is_compared = IsCompared(cooled: bool) -> bool;
    exchange::answers_wants = AnswersWants() -> bool;

    detection::has_failed = HasFailed(suspected: bool, reports: usize, quorum: usize) -> bool;
    detection::quorum = Quorum(members: usize, reachable: usize) -> usize;
    detection::counts_again = CountsAgain(reported_before: bool) -> bool;
    detection::is_valid = IsValid(age: Duration, window: Duration) -> bool;
    detection::broadcasts_failure = BroadcastsFailure() -> bool;
    detection::names_suspects = NamesSuspects() -> bool;
    detection::refutes = Refutes(accused: u32, own: u32) -> bool;
    detection::restart_incarnation = RestartIncarnation(stored: u32, now: Duration) -> u32;
}
