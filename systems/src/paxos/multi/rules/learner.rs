//! The rules of learning and executing.

use super::super::types::Slot;
use crate::atomicity::Atomicity;
use crate::paxos::Ballot;

/// Whether this node's vote is the value that a leader's commit notice refers to: only if it voted in that leader's
/// ballot. A vote in another ballot may have another value (Paxos Made Simple §2.2).
pub fn own_vote_is_chosen(voted: Ballot, notice: Ballot) -> bool {
    voted == notice
}

/// Whether a slot may be executed: only directly after its predecessor (Paxos Made Simple §3: "executes the sequence of
/// commands").
pub fn may_execute(slot: Slot, executed: Slot) -> bool {
    slot == executed + 1
}

/// Whether a request was already applied, given its client's `last` applied sequence number. A command may be chosen in
/// two slots, but is executed once (PMMC §2.1).
pub fn was_applied(last: Option<u64>, sequence: u64) -> bool {
    last.is_some_and(|last| sequence <= last)
}

/// How a transaction's micro-operations take effect: atomically, as one command (Paxos Made Simple §3).
pub fn atomicity() -> Atomicity {
    Atomicity::AtOnce
}
