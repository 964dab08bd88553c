//! Messages, log records and the other types of the protocol.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::config::Config;
use crate::api::{Request, Session};
use crate::machine::Place;
use crate::replica::{NodeId, RequestId};
use crate::skeleton::identity::{Disk, Identity};

/// A term, which has at most one leader.
pub type Term = u64;

/// An index in the replicated log, counted from 1.
pub type Index = u64;

/// The term and the index of an entry. Positions are ordered by term first (paper §5.4.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Position {
    /// The term of the leader that created it.
    pub term: Term,
    /// Its index.
    pub index: Index,
}

impl Place for Position {
    fn index(self) -> u64 {
        self.index
    }
}

/// The payload of an entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Payload {
    /// A no-op: a new leader's first entry.
    Noop,
    /// A client's command.
    Command(Request),
    /// A new configuration.
    Config(Config),
}

/// A payload with its hash.
pub type Sealed = crate::hashed::Hashed<Payload>;

impl From<Payload> for Arc<Sealed> {
    fn from(payload: Payload) -> Self {
        Arc::new(payload.into())
    }
}

/// An entry of the replicated log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Its term and index.
    pub at: Position,
    /// The payload.
    pub payload: Arc<Sealed>,
}

impl Entry {
    /// A hash of its payload.
    pub fn digest(&self) -> u64 {
        self.payload.digest()
    }

    /// The client's request that it holds, if it does.
    pub fn request(&self) -> Option<&Request> {
        match &**self.payload {
            Payload::Command(request) => Some(request),
            _ => None,
        }
    }

    /// The members that it sets, if it does.
    pub fn config(&self) -> Option<&Config> {
        match &**self.payload {
            Payload::Config(config) => Some(config),
            _ => None,
        }
    }
}

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Message {
    /// Asks whether the receiver would vote for the sender in this term, without changing the receiver's state (thesis §9.6).
    PreVote {
        /// The term that the sender would campaign in. It has not adopted it.
        term: Term,
        last: Position,
        /// The disk that the sender's configuration expects the receiver to have.
        disk: Option<Disk>,
    },
    /// The response.
    PreVoteReply {
        /// If granted, the term asked about; otherwise the voter's own.
        term: Term,
        /// Whether the receiver would vote for the candidate.
        granted: bool,
    },
    /// RequestVote (paper, figure 2).
    Vote {
        term: Term,
        last: Position,
        /// Whether the leader requested this election, so that voters must not reject it because the leader is alive
        /// (thesis §4.2.3).
        transfer: bool,
        /// The disk that the sender's configuration expects the receiver to have.
        disk: Option<Disk>,
    },
    /// The response.
    VoteReply {
        term: Term,
        /// Whether it voted for the candidate.
        granted: bool,
    },
    /// AppendEntries (paper, figure 2); a heartbeat if it has no entries.
    Append {
        term: Term,
        /// The position right before the entries.
        prev: Position,
        entries: Vec<Entry>,
        /// The leader's commit index.
        commit: Index,
        /// The leader's latest heartbeat round, which the response repeats (thesis §6.4).
        round: u64,
    },
    /// The response.
    AppendReply {
        term: Term,
        /// The round of the request.
        round: u64,
        /// The outcome.
        outcome: AppendOutcome,
        disk: Disk,
        /// Whether the follower may use its vote with that disk.
        votes: bool,
    },
    /// InstallSnapshot (paper, figure 13): one chunk.
    Snapshot {
        term: Term,
        /// The last entry that the snapshot covers.
        last: Position,
        /// Where the chunk begins, in bytes.
        offset: u64,
        data: Vec<u8>,
        /// Whether it is the last one.
        done: bool,
        /// As in [`Message::Append`].
        round: u64,
    },
    /// The response.
    SnapshotReply {
        term: Term,
        last: Position,
        /// The offset of the next byte needed.
        offset: u64,
        /// Whether everything up to `last` is durable at the follower.
        done: bool,
        /// The round of the request.
        round: u64,
        disk: Disk,
        /// Whether the follower may use its vote with that disk.
        votes: bool,
    },
    /// Transfers leadership: the receiver should campaign now (thesis §3.10).
    TimeoutNow { term: Term },
    /// A follower asks for a read index on behalf of a client (thesis §6.4).
    ReadIndex {
        term: Term,
        /// The request's ID, which the response repeats.
        ticket: u64,
    },
    /// The response.
    ReadIndexReply {
        term: Term,
        ticket: u64,
        /// Apply up to here, then read.
        index: Index,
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

/// The outcome of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AppendOutcome {
    /// The log matches the leader's up to this index.
    Matches(Index),
    /// The entry right before the new ones is missing or of another term.
    Conflict {
        /// The prevLogIndex of the request.
        prev: Index,
        /// The first index that the leader should try instead.
        first: Index,
        /// The term found at `prev`; none if the log is shorter.
        term: Option<Term>,
    },
    /// The leader's term is stale.
    Stale,
}

impl Message {
    /// The sender's term, unless the message has none or carries one that the sender has not adopted.
    pub fn term(&self) -> Option<Term> {
        match self {
            Message::PreVote { .. }
            | Message::PreVoteReply { granted: true, .. }
            | Message::Register { .. }
            | Message::RegisterReply { .. } => None,
            Message::PreVoteReply { term, .. }
            | Message::Vote { term, .. }
            | Message::VoteReply { term, .. }
            | Message::Append { term, .. }
            | Message::AppendReply { term, .. }
            | Message::Snapshot { term, .. }
            | Message::SnapshotReply { term, .. }
            | Message::TimeoutNow { term }
            | Message::ReadIndex { term, .. }
            | Message::ReadIndexReply { term, .. } => Some(*term),
        }
    }
}

/// A record of the write-ahead log. Replaying the records in order restores the durable state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The persistent state of figure 2 besides the log.
    HardState(HardState),
    /// The identity of this disk.
    Identity(Identity),
    /// An entry, which is appended or overwrites the one at its index.
    Entry(Entry),
    /// Removes this inclusive range of entries.
    Remove {
        /// The first.
        first: Index,
        /// The last.
        last: Index,
    },
}

/// The term and the vote.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HardState {
    /// The latest term that the node has seen.
    pub term: Term,
    /// The vote in that term.
    pub vote: Option<NodeId>,
}

/// A node's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Timer {
    /// The election timeout: start a campaign.
    Election,
    /// A leader's heartbeat.
    Heartbeat,
    /// A leader checks whether a majority still responds.
    Quorum,
    /// A leadership transfer timed out.
    Transfer,
    /// Apply more entries.
    Apply,
    /// Check for request timeouts.
    Sweep,
    /// Retry the disk registration.
    Register,
}

/// A step that a node records: for logs, triggers, marks and invariants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Trace {
    /// The node started.
    Recovered {
        /// The last entry that was durable.
        last: Position,
        term: Term,
        /// The state at which it starts: position of the snapshot, or 0.
        applied: Index,
        /// The hash of that state.
        hash: u64,
    },
    /// The node halted.
    Halted { reason: String },
    /// It adopted a later term.
    TermChanged { term: Term },
    /// It started a PreVote round.
    PreCampaigned {
        /// The term that it would campaign in.
        term: Term,
    },
    /// It became a candidate.
    Campaigned { term: Term },
    /// It voted.
    Voted {
        /// In which term.
        term: Term,
        /// The candidate.
        candidate: NodeId,
    },
    /// A candidate counted a voter's grant.
    VoteCounted { term: Term, voter: NodeId },
    /// It won an election.
    BecameLeader { term: Term },
    /// It stepped down as leader.
    SteppedDown {
        /// The term that it led.
        term: Term,
    },
    /// Entries were added.
    Appended {
        first: Index,
        last: Index,
        /// The term of the last.
        term: Term,
    },
    /// Entries were truncated because they conflict with the leader's.
    Truncated {
        /// From here on.
        from: Index,
    },
    /// The commit index advanced.
    Committed {
        /// The new commit index.
        index: Index,
        /// The term of the entry there.
        entry_term: Term,
        term: Term,
        /// Whether the node committed by counting replicas as leader, rather than learning it from the leader.
        counted: bool,
    },
    /// An entry was applied.
    Applied {
        at: Position,
        /// A hash of the entry.
        digest: u64,
        /// A hash of the state afterwards, sessions included.
        hash: u64,
        /// The session whose request took effect here.
        effect: Option<Session>,
    },
    /// A snapshot of the state was written.
    SnapshotTaken {
        /// The last entry that it covers.
        last: Position,
        /// A hash of the state that it holds.
        hash: u64,
    },
    /// A leader's snapshot replaced the state.
    SnapshotInstalled {
        /// The last entry that it covers.
        last: Position,
        /// A hash of the state afterwards.
        hash: u64,
        /// Whether entries after it were kept.
        kept_suffix: bool,
    },
    /// A configuration was appended and became active.
    ConfigAppended {
        index: Index,
        /// The voters.
        voters: BTreeSet<NodeId>,
        /// In a joint configuration: the previous voters.
        outgoing: Option<BTreeSet<NodeId>>,
        /// The learners.
        learners: BTreeSet<NodeId>,
    },
    /// A configuration was rolled back because its entry was truncated.
    ConfigRolledBack {
        /// Its index.
        index: Index,
    },
    /// A client requested a read.
    ReadInvoked { id: RequestId },
    /// A read was served.
    ReadServed {
        id: RequestId,
        /// The applied index.
        index: Index,
    },
    /// A client's command was appended.
    Proposed { id: RequestId, at: Position },
    /// A write was acknowledged.
    Acked { id: RequestId, index: Index },
    /// The leader started a leadership transfer.
    HandedOver { to: NodeId },
    /// The disk is empty, but another one is registered for this node, so it must not vote.
    Amnesiac,
}

#[cfg(test)]
mod tests {
    use std::fmt::Debug;

    use serde::de::DeserializeOwned;

    use super::*;
    use crate::api::Command;

    fn assert_round_trip<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: T) {
        let bytes = postcard::to_allocvec(&value).expect("it can be written");
        assert_eq!(postcard::from_bytes::<T>(&bytes).expect("it can be read"), value);
    }

    #[test]
    fn records_and_messages_round_trip() {
        let at = Position { term: 3, index: 9 };
        let command = Command::Cas {
            key: "x".into(),
            expected: crate::Value::Nil,
            new: vec![crate::Value::Int(-1), crate::Value::Text("é".into())].into(),
        };
        let session = Some(Session {
            client: u64::MAX,
            sequence: 1,
        });
        let payload = Payload::Command(Request::new(session, command)).into();
        let entry = Entry { at, payload };
        assert_round_trip(Record::Entry(entry.clone()));
        assert_round_trip(Record::HardState(HardState {
            term: 7,
            vote: Some(NodeId(2)),
        }));
        assert_round_trip(Message::Append {
            term: 3,
            prev: at,
            entries: vec![entry],
            commit: 8,
            round: 1,
        });
        let config = Config {
            outgoing: Some([NodeId(1)].into()),
            ..Config::initial(&[NodeId(1), NodeId(2)])
        };
        assert_round_trip(Payload::Config(config));
    }

    #[test]
    fn decoding_garbage_does_not_panic() {
        for length in 0..200_usize {
            let bytes: Vec<u8> = (0..length).map(|i| (i * 37 + length * 101) as u8).collect();
            let _ = postcard::from_bytes::<Message>(&bytes);
            let _ = postcard::from_bytes::<Record>(&bytes);
        }
    }
}
