//! Messages, log records and the other types of the protocol.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::config::Config;
use crate::api::{Request, Session};
use crate::hashed::Hashed;
use crate::paxos::Ballot;
use crate::replica::{Lsn, NodeId, RequestId};
use crate::skeleton::identity::{Disk, Identity};

/// An index in the log, counted from 1. Each slot is one instance of Paxos.
pub type Slot = u64;

/// The value of a slot.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Decree {
    /// A no-op, which fills a gap.
    Noop,
    /// A client's command.
    Command {
        /// The request.
        request: Request,
        /// Distinguishes it from an equal request, so that a proposer can recognise its own command when it is chosen.
        token: u64,
    },
    /// A new configuration, which takes effect some slots later. It is ignored if another was chosen since the one that
    /// it is based on, because after a leader failure an earlier leader's decree may be chosen after a later leader's.
    Config {
        /// The members.
        config: Config,
        /// The first slot of the configuration that it is based on.
        follows: Slot,
    },
}

/// A shared, hashed decree, as sent in messages.
pub type Value = Arc<Hashed<Decree>>;

impl From<Decree> for Value {
    fn from(decree: Decree) -> Self {
        Arc::new(decree.into())
    }
}

/// A reading of a node's clock, with its incarnation, because the clock restarts with the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReading {
    /// A random number chosen at startup.
    pub incarnation: u64,
    /// The time.
    pub at: Duration,
}

/// A read lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseGrant {
    /// The reading of the receiver's own clock from which the lease counts.
    pub anchor: ClockReading,
    /// No later slot is chosen: the receiver may not read before it has executed this one.
    pub chosen: Slot,
}

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Message {
    /// Phase 1a, for every slot from one on: promise not to accept anything below this ballot.
    Prepare {
        ballot: Ballot,
        /// The first slot whose chosen value the sender does not know.
        from: Slot,
        /// The disk that the sender's configuration expects the receiver to have.
        disk: Option<Disk>,
        /// Whether the leader requested this ballot, and so has given up its lease.
        transfer: bool,
    },
    /// Phase 1b: promised, with every vote from the slot on.
    Promise {
        ballot: Ballot,
        /// All slots up to this one are chosen, and their votes are trimmed.
        trimmed: Slot,
        votes: Vec<(Slot, Ballot, Value)>,
    },
    /// The ballot is rejected because a higher one was promised.
    Nack {
        /// The rejected ballot.
        ballot: Ballot,
        /// The promised ballot.
        promised: Ballot,
    },
    /// Phase 2a: accept these.
    Accept {
        ballot: Ballot,
        /// Each with its slot.
        values: Vec<(Slot, Value)>,
        /// As in [`Message::Commit`].
        commit: Slot,
        /// As in [`Message::Prepare`].
        disk: Option<Disk>,
    },
    /// Phase 2b: accepted.
    Accepted { ballot: Ballot, slots: Vec<Slot> },
    /// All slots up to this one are chosen. A node that accepted them in this ballot knows their values.
    Commit {
        /// The sending leader's ballot.
        ballot: Ballot,
        commit: Slot,
    },
    /// The leader is alive.
    Heartbeat {
        ballot: Ballot,
        /// As in [`Message::Commit`].
        commit: Slot,
        /// The heartbeat's number, which the response repeats.
        round: u64,
        /// A read lease.
        grant: Option<LeaseGrant>,
    },
    /// The response.
    HeartbeatReply {
        ballot: Ballot,
        round: u64,
        /// The sender's own clock.
        clock: ClockReading,
        /// The last slot that it executed.
        executed: Slot,
        disk: Disk,
        /// Whether its disk is registered, so that it may vote as an initial member.
        registered: bool,
    },
    /// Requests the chosen values from this slot on.
    Fetch {
        from: Slot,
        /// The last slot of the snapshot being received, and the offset of the next byte needed.
        snapshot: Option<(Slot, u64)>,
    },
    /// Chosen values.
    Decided {
        /// The first one's slot.
        first: Slot,
        /// The values of consecutive slots.
        values: Vec<Value>,
    },
    /// A chunk of a snapshot.
    Snapshot {
        /// The last slot that it covers.
        last: Slot,
        /// The chunk's offset, in bytes.
        offset: u64,
        data: Vec<u8>,
        /// Whether it is the last one.
        done: bool,
    },
    /// Transfers leadership: the receiver should start a ballot now.
    TakeOver { ballot: Ballot },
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
pub enum Record {
    /// The acceptor's promise, for all slots.
    Promised(Ballot),
    /// A vote, which is a promise too.
    Accepted {
        /// The ballot.
        ballot: Ballot,
        /// The slot.
        slot: Slot,
        /// The value.
        value: Value,
    },
    /// The identity of this disk.
    Identity(Identity),
}

/// A node's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Timer {
    /// The election timeout: start a ballot.
    Election,
    /// A leader's heartbeat.
    Heartbeat,
    /// Check for request timeouts.
    Sweep,
    /// Request missing slots again.
    Fetch,
    /// Retry the disk registration.
    Register,
}

/// A step that a node records. Decrees are given by their hashes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Trace {
    /// The node started.
    Recovered {
        /// The last slot that its snapshot covers.
        executed: Slot,
        /// The hash of that state.
        hash: u64,
    },
    /// The node halted.
    Halted { reason: String },
    /// A leader received a client's command.
    Requested { value: u64 },
    /// A node started a ballot.
    Prepared {
        ballot: Ballot,
        /// From this slot on.
        from: Slot,
    },
    /// An acceptor promised.
    Promised {
        ballot: Ballot,
        /// The log position at which the promise is durable.
        at: Lsn,
    },
    /// An acceptor responded to a Prepare.
    Reported {
        ballot: Ballot,
        /// From this slot on.
        from: Slot,
        /// The last slot that it reports as trimmed.
        trimmed: Slot,
    },
    /// A quorum has promised.
    BecameLeader { ballot: Ballot },
    /// A leader stepped down.
    SteppedDown { ballot: Ballot },
    /// A leader proposed.
    Proposed {
        slot: Slot,
        ballot: Ballot,
        value: u64,
        /// Whether the decree is a no-op.
        noop: bool,
    },
    /// An acceptor accepted.
    Accepted {
        slot: Slot,
        ballot: Ballot,
        value: u64,
        /// The log position at which the vote is durable.
        at: Lsn,
    },
    /// A node learned a chosen value.
    Learned { slot: Slot, value: u64 },
    /// A decree was executed.
    Executed {
        slot: Slot,
        value: u64,
        /// A hash of the state afterwards, sessions included.
        hash: u64,
        /// The session whose request took effect here.
        effect: Option<Session>,
    },
    /// A decree that sets the members was executed.
    ConfigExecuted {
        slot: Slot,
        /// The slot at which the configuration takes effect.
        effective: Slot,
        /// The voters.
        voters: BTreeSet<NodeId>,
    },
    /// A snapshot was written, and the log before it trimmed.
    SnapshotTaken {
        /// The last slot that it covers.
        last: Slot,
        /// A hash of the state.
        hash: u64,
        /// The last slot whose vote was trimmed.
        trimmed: Slot,
    },
    /// Another node's snapshot replaced the state.
    SnapshotInstalled {
        /// The last slot that it covers.
        last: Slot,
        /// A hash of the state.
        hash: u64,
    },
    /// A client requested a read.
    ReadInvoked { id: RequestId },
    /// A read was served.
    ReadServed {
        id: RequestId,
        /// The last executed slot.
        slot: Slot,
        /// The ballot whose lease allowed it, if one did.
        lease: Option<Ballot>,
    },
    /// A write was acknowledged.
    Acked { id: RequestId, slot: Slot },
    /// The leader transferred its leadership.
    HandedOver { to: NodeId },
    /// The disk is empty, but another one is registered for this node, so it must not vote.
    Amnesiac,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::Command;

    #[test]
    fn records_and_messages_round_trip() {
        let command = Command::Write {
            key: "x".into(),
            value: crate::Value::Int(7),
        };
        let value: Value = Decree::Command {
            request: Request::new(None, command),
            token: 1,
        }
        .into();
        let ballot = Ballot {
            round: 3,
            node: NodeId(2),
        };
        let record = Record::Accepted {
            ballot,
            slot: 9,
            value: value.clone(),
        };
        let bytes = postcard::to_allocvec(&record).expect("it can be written");
        assert_eq!(
            postcard::from_bytes::<Record>(&bytes).expect("it can be read"),
            record
        );
        let message = Message::Promise {
            ballot,
            trimmed: 4,
            votes: vec![(9, ballot, value)],
        };
        let bytes = postcard::to_allocvec(&message).expect("it can be written");
        assert_eq!(
            postcard::from_bytes::<Message>(&bytes).expect("it can be read"),
            message
        );
    }
}
