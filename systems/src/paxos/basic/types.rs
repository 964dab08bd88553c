//! Messages, log records and the other types of the protocol.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::api::{Session, Value};
use crate::hashed::Hashed;
use crate::paxos::Ballot;
use crate::replica::{Lsn, NodeId, RequestId};
use crate::skeleton::identity::{Disk, Identity};

/// The register that an instance decides.
pub type Key = Arc<str>;

/// A value and the client that proposes it. Equal values from two clients are different proposals, because only one of
/// the writes succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Proposal {
    /// The client's session, or a random one for this request.
    pub by: Session,
    /// The value.
    pub value: Value,
}

/// A shared, hashed proposal, as sent in messages.
pub type Offer = Arc<Hashed<Proposal>>;

/// A vote: the ballot in which an acceptor accepted a proposal.
pub type Vote = (Ballot, Offer);

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Message {
    /// Phase 1a: promise not to accept anything below this ballot (Paxos Made Simple §2.2).
    Prepare {
        key: Key,
        ballot: Ballot,
        /// The value that the proposer would like to propose. Correct acceptors ignore it.
        wish: Option<Offer>,
    },
    /// Phase 1b: the promise, with the vote cast last.
    Promise {
        key: Key,
        /// The ballot that is promised.
        ballot: Ballot,
        /// What the acceptor accepted last, if anything.
        accepted: Option<Vote>,
    },
    /// The ballot is rejected because a higher one was promised.
    Nack {
        key: Key,
        /// The rejected ballot.
        ballot: Ballot,
        /// The promised ballot.
        promised: Ballot,
    },
    /// Phase 2a: accept this.
    Accept {
        key: Key,
        ballot: Ballot,
        /// The value.
        offer: Offer,
    },
    /// Phase 2b: accepted. Sent to all learners.
    Accepted {
        key: Key,
        ballot: Ballot,
        /// The value.
        offer: Offer,
    },
    /// Announces the chosen value.
    Chosen {
        key: Key,
        /// A ballot in which it was chosen.
        ballot: Ballot,
        offer: Offer,
    },
    /// Registers an empty disk as this node's.
    Register { disk: Disk },
    /// The response.
    RegisterReply {
        disk: Disk,
        /// Whether this is the first disk registered for that node.
        first: bool,
    },
}

/// A record of the write-ahead log. Replaying the records in order restores the durable state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Record {
    /// A proposer used this round.
    Began { key: Key, round: u64 },
    /// An acceptor's promise.
    Promised { key: Key, ballot: Ballot },
    /// An acceptor's vote, which is a promise too.
    Accepted { key: Key, ballot: Ballot, offer: Offer },
    /// A value that the learner knows to be chosen.
    Chosen {
        key: Key,
        /// A ballot in which it was chosen.
        ballot: Ballot,
        offer: Offer,
    },
    /// The identity of this disk.
    Identity(Identity),
}

/// A node's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Timer {
    /// Check for stalled ballots, expired backoffs and client timeouts.
    Retry,
    /// Retry the disk registration.
    Register,
}

/// A step that a node records. Values are given by their hashes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Trace {
    /// The node started.
    Recovered {
        /// How many registers it knows.
        keys: u64,
    },
    /// A client requested this value.
    Requested { key: Key, value: u64 },
    /// A proposer began a ballot.
    Began { key: Key, ballot: Ballot },
    /// An acceptor promised.
    Promised {
        key: Key,
        ballot: Ballot,
        /// The log position at which the promise is durable.
        at: Lsn,
    },
    /// A proposer counted a promise.
    PromiseCounted {
        key: Key,
        ballot: Ballot,
        /// The acceptor.
        acceptor: NodeId,
    },
    /// A proposer has the promises of a quorum, and proposes.
    Proposed { key: Key, ballot: Ballot, value: u64 },
    /// An acceptor accepted.
    Accepted {
        key: Key,
        ballot: Ballot,
        value: u64,
        /// The log position at which the vote is durable.
        at: Lsn,
    },
    /// A learner heard of a vote.
    VoteCounted {
        key: Key,
        ballot: Ballot,
        value: u64,
        /// The acceptor.
        acceptor: NodeId,
    },
    /// A learner learned the chosen value.
    Learned { key: Key, value: u64 },
    /// A proposer abandoned a ballot, because a higher one was promised or it timed out.
    GaveUp { key: Key, ballot: Ballot },
    /// A read was served.
    ReadServed {
        id: RequestId,
        key: Key,
        /// The proposal that was read; none if the register is unwritten.
        value: Option<u64>,
    },
    /// A write was acknowledged.
    Acked { id: RequestId, key: Key },
    /// A snapshot was written.
    SnapshotTaken {
        /// How many registers it knows.
        keys: u64,
    },
    /// The disk is empty, but another one is registered for this node, so it must not vote.
    Amnesiac,
    /// The node halted.
    Halted { reason: String },
}
