//! The leader's rules for proposing and choosing.

use super::super::types::Slot;
use crate::paxos::Ballot;

/// A leader's reaction to a higher ballot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Preempted {
    /// It stops leading; to lead again it needs new promises.
    StepsDown,
    /// It raises its ballot and continues.
    RaisesBallot,
}

/// The first slot for which a candidate requests promises: the lowest whose chosen value it does not know, whatever it
/// has accepted beyond that (Paxos Made Simple §3).
pub fn prepare_from(lowest_unchosen: Slot, highest_accepted: Slot) -> Slot {
    let _ = highest_accepted;
    lowest_unchosen
}

/// Whether a promise counts: only if it is for the proposer's current ballot (Paxos Made Simple §2.2, phase 2a).
pub fn counts_promise(promised: Ballot, mine: Ballot) -> bool {
    promised == mine
}

/// Whether a gap below the highest reported slot is filled with a no-op: only if no promise reported a vote there. A
/// reported vote must be proposed, whether or not the leader itself accepted anything (Paxos Made Simple §3, PMMC
/// §3.2).
pub fn fills_with_noop(reported: bool, accepted_here: bool) -> bool {
    let _ = accepted_here;
    !reported
}

/// A leader's reaction to a higher ballot: it steps down, because its promises are for its own ballot (PMMC §3: a
/// preempted leader starts a new scout).
pub fn after_preemption() -> Preempted {
    Preempted::StepsDown
}

/// Whether a vote counts: only in the leader's current ballot (Paxos Made Simple §2.2; PMMC §3, commander).
pub fn counts_accepted(accepted: Ballot, mine: Ballot) -> bool {
    accepted == mine
}

/// Whether a slot that a quorum accepted may be declared chosen while `readers` replicas with a read lease have not
/// accepted it. It may only if there are none, because they could return the old state (Ceph's monitors; Moraru et al.,
/// Paxos Quorum Leases, 2014).
pub fn may_choose(readers: usize) -> bool {
    readers == 0
}

/// The slot at which a configuration chosen in `slot` takes effect: α slots later, because that many may be open (Paxos
/// Made Simple §3; PMMC §4.4).
pub fn effective_at(slot: Slot, alpha: Slot) -> Slot {
    slot + alpha
}
