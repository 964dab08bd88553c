//! The proposer's rules.

use crate::paxos::Ballot;
use crate::replica::NodeId;

/// The index of the promise whose vote must be proposed: the one with the highest ballot. `None` leaves the choice to
/// the proposer (Paxos Made Simple §2.2, P2c: "the value of the highest-numbered proposal among all proposals numbered
/// less than n accepted by the acceptors in S"). `reports` is in order of arrival.
pub fn value_to_adopt(reports: &[Option<Ballot>]) -> Option<usize> {
    let voted = reports.iter().enumerate();
    let voted = voted.filter_map(|(place, ballot)| Some((ballot.as_ref()?, place)));
    voted.max().map(|(_, place)| place)
}

/// A proposer's ballot for a round, which no other proposer uses (Paxos Made Simple §2.5).
pub fn ballot(round: u64, node: NodeId) -> Ballot {
    Ballot { round, node }
}

/// The last round that a proposer has used, after a restart: "each proposer remembers (in stable storage) the
/// highest-numbered proposal it has tried to issue" (Paxos Made Simple §2.5).
pub fn round_after_restart(durable: u64) -> u64 {
    durable
}

/// Whether a promise counts: only if it is for the proposer's current ballot (Paxos Made Simple §2.2, phase 2a: "a
/// response to its prepare requests (numbered n)").
pub fn counts_promise(promised: Ballot, mine: Ballot) -> bool {
    promised == mine
}

/// Whether a rejection counts as a promise. It does not (Paxos Made Simple §2.2).
pub fn refusal_promises() -> bool {
    false
}

/// The size of a majority: more than half, so that "any two majorities have at least one acceptor in common" (Paxos
/// Made Simple §2.2).
pub fn majority(acceptors: usize) -> usize {
    acceptors / 2 + 1
}

/// The number of promises that a proposal needs: a majority (Paxos Made Simple §2.2, phase 2a).
pub fn phase_one_needs(majority: usize, acceptors: usize) -> usize {
    let _ = acceptors;
    majority
}

/// Whether a read that found a vote must propose its value. It must, or a later read might find nothing (Paxos Made
/// Simple §2.3: a learner that wants to know "can have a proposer issue a proposal").
pub fn read_proposes(found: bool) -> bool {
    found
}

/// Whether an abandoned proposal may still be chosen: if it was ever sent to an acceptor, whatever the responses were.
pub fn may_be_chosen(sent: bool) -> bool {
    sent
}
