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

/// A value, and who wants it. Two clients that want equal values want different proposals: only one of them wrote.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Proposal {
    /// The client's session, or one that was drawn for this request.
    pub by: Session,
    /// The value.
    pub value: Value,
}

/// A proposal as it travels.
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
        /// What the proposer would like to propose; no acceptor makes use of it.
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
    /// The ballot is refused: a higher one is promised.
    Nack {
        key: Key,
        /// The ballot that is refused.
        ballot: Ballot,
        /// The one that is promised.
        promised: Ballot,
    },
    /// Phase 2a: accept this.
    Accept {
        key: Key,
        ballot: Ballot,
        /// The value.
        offer: Offer,
    },
    /// Phase 2b: accepted, said to all learners.
    Accepted {
        key: Key,
        ballot: Ballot,
        /// The value.
        offer: Offer,
    },
    /// This is chosen.
    Chosen {
        key: Key,
        /// A ballot in which it was chosen.
        ballot: Ballot,
        offer: Offer,
    },
    /// An empty disk asks to be known as this node's.
    Register { disk: Disk },
    /// The answer.
    RegisterReply {
        disk: Disk,
        /// No other disk was known as that node's before.
        first: bool,
    },
}

/// A record of the write-ahead log. Replayed in order, it gives back what was durable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Record {
    /// A proposer used this round.
    Began { key: Key, round: u64 },
    /// An acceptor's promise.
    Promised { key: Key, ballot: Ballot },
    /// An acceptor's vote, which is a promise too.
    Accepted { key: Key, ballot: Ballot, offer: Offer },
    /// What a learner knows to be chosen.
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
    /// Look for ballots that got nowhere, back-offs that are over, and clients that wait too long.
    Retry,
    /// Ask again to be registered.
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
    /// A client wants this value.
    Requested { key: Key, value: u64 },
    /// A proposer began a ballot.
    Began { key: Key, ballot: Ballot },
    /// An acceptor promised.
    Promised {
        key: Key,
        ballot: Ballot,
        /// Once this is durable the promise is.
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
        /// Once this is durable the vote is.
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
    /// A learner knows what is chosen.
    Learned { key: Key, value: u64 },
    /// A proposer gave a ballot up, since a higher one is promised or nobody answers.
    GaveUp { key: Key, ballot: Ballot },
    /// A read was answered.
    ReadServed {
        id: RequestId,
        key: Key,
        /// The proposal that was read; none if the register is unwritten.
        value: Option<u64>,
    },
    /// A write was answered as done.
    Acked { id: RequestId, key: Key },
    /// The whole state was written anew.
    SnapshotTaken {
        /// How many registers it knows.
        keys: u64,
    },
    /// The disk is empty, and another one is known as this node's: it must not vote.
    Amnesiac,
    /// The node refuses to go on.
    Halted { reason: String },
}
