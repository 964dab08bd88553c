//! Messages, log records and the other types of the protocol.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::api::{MicroOp, Value};
use crate::replica::NodeId;

/// The name of a row, such as an account.
pub type Key = Arc<str>;

/// The ID of a transaction attempt: the coordinator's incarnation and a number within it. IDs are unique and increasing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Tx {
    /// How often the coordinator had started.
    pub life: u64,
    /// The attempt's number in that incarnation, from 1.
    pub number: u64,
    /// The node that issued the ID, if it is not the coordinator.
    pub node: u16,
}

impl fmt::Display for Tx {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.node > 0 {
            write!(f, "n{}.", self.node)?;
        }
        write!(f, "{}.{}", self.life, self.number)
    }
}

/// Why a participant votes no.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Refusal {
    /// An account would be overdrawn.
    Overdrawn,
    /// The operation is invalid for the rows, such as adding to a string.
    Invalid,
    /// Another transaction has locked one of the rows.
    Locked,
    /// The transaction has already finished.
    Over,
}

/// The stage of a participant's branch of a transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum BranchStage {
    /// It voted yes and may no longer decide alone. In a saga: the step was executed.
    Prepared,
    /// 3PC: it knows that all voted yes.
    PreCommitted,
    /// 3PC: it knows that the others may abort, and will not join a commit quorum.
    PreAborted,
    /// It rolled back, or will never prepare.
    #[default]
    Aborted,
    /// It committed.
    Committed,
}

impl BranchStage {
    /// Whether the branch has finished.
    pub fn is_over(self) -> bool {
        matches!(self, BranchStage::Aborted | BranchStage::Committed)
    }
}

/// What it means to prepare a branch and to roll it back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum BranchKind {
    /// The rows are locked, and get their new values at commit.
    #[default]
    Hold,
    /// Money is reserved without locks. It is spent at commit and released at rollback (TCC).
    Reserve,
    /// Nothing is reserved. The changes are applied at commit, whatever the rows then hold.
    Check,
    /// The changes are applied immediately, and a compensation undoes them (a saga).
    Execute,
    /// The same, with a compensation that restores the rows' old values.
    Restore,
}

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Message {
    /// The coordinator asks a participant to vote.
    Prepare {
        tx: Tx,
        /// All transactions before this one have finished.
        floor: Tx,
        /// The participant's micro-operations.
        parts: Vec<MicroOp>,
        /// All participants.
        participants: Vec<NodeId>,
    },
    /// The participant votes yes and returns its read results.
    Yes {
        tx: Tx,
        /// The result of each micro-operation: the value read, or nil.
        read: Vec<Value>,
    },
    /// The participant votes no.
    No { tx: Tx, why: Refusal },
    /// The decision is to commit.
    Commit { tx: Tx },
    /// The decision is to abort.
    Abort {
        tx: Tx,
        /// The participant's micro-operations, if it is a service that may never have received them. Otherwise empty.
        parts: Vec<MicroOp>,
    },
    /// 3PC: all voted yes.
    PreCommit { tx: Tx },
    /// 3PC: the participants that can reach each other are about to abort.
    PreAbort { tx: Tx },
    /// The participant has durably applied the decision.
    Done { tx: Tx },
    /// A producer publishes an event.
    Publish {
        tx: Tx,
        /// The participants, each with its micro-operations.
        steps: Steps,
    },
    /// The broker has the event.
    Published { tx: Tx },
    /// A producer sends a half message: an event whose transaction is undecided.
    Half {
        tx: Tx,
        /// The participants, each with its micro-operations.
        steps: Steps,
    },
    /// The broker has stored the half message.
    Kept { tx: Tx },
    /// Producers must stop accepting orders, and report when their events are published.
    Close {
        /// The number of this round.
        round: u64,
    },
    /// A producer's events are published, and it takes no new orders.
    Closed {
        /// The round that it responds to.
        round: u64,
    },
    /// Producers may take orders again.
    Open {
        /// The round that has ended.
        round: u64,
    },
    /// An in-doubt participant asks for the decision.
    Ask { tx: Tx },
    /// A participant that voted yes does not know the outcome either.
    Uncertain {
        tx: Tx,
        /// Its stage.
        stage: BranchStage,
    },
}

/// A participant's part of a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Branch {
    /// Its stage.
    pub stage: BranchStage,
    /// What it means to prepare it.
    pub kind: BranchKind,
    /// Its micro-operations, if new row values alone do not describe them.
    pub parts: Vec<MicroOp>,
    /// The rows that it reads, and does not write.
    pub reads: Vec<Key>,
    /// The rows that it writes, with their new values, or with their old values if they are to be restored.
    pub writes: Vec<(Key, Value)>,
    /// Its read results, as sent with the vote.
    pub read: Vec<Value>,
    /// All participants.
    pub participants: Vec<NodeId>,
}

impl Branch {
    /// Whether the participant is waiting for the outcome, and so blocks other transactions.
    pub fn is_open(&self) -> bool {
        let waits = !matches!(self.kind, BranchKind::Execute | BranchKind::Restore);
        waits && !self.stage.is_over()
    }
}

/// The steps of a saga: each participant with its micro-operations.
pub type Steps = Vec<(NodeId, Vec<MicroOp>)>;

/// The remote effect of a local transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Its ID.
    pub tx: Tx,
    /// The index of its row in the table.
    pub row: u64,
    /// The participants, each with its micro-operations.
    pub steps: Steps,
}

/// An unfinished saga.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saga {
    /// Its steps, in order.
    pub steps: Steps,
    /// The number of executed steps or, during rollback, of steps still to be compensated.
    pub at: usize,
    /// Whether it is rolling back.
    pub back: bool,
}

impl Saga {
    /// Whether all steps are done, or compensated.
    pub fn is_over(&self) -> bool {
        self.at == if self.back { 0 } else { self.steps.len() }
    }
}

/// The coordinator's record of an unfinished transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoggedDecision {
    /// The decision, if there is one.
    pub commit: Option<bool>,
    /// The participants, with their micro-operations if the decision must repeat them.
    pub branches: Steps,
}

/// A record of the write-ahead log. Replaying the records in order restores the durable state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Record {
    /// The coordinator started this incarnation.
    Life(u64),
    /// The coordinator is about to ask for votes.
    Begun {
        tx: Tx,
        /// The participants and their micro-operations.
        branches: Steps,
    },
    /// The coordinator decided.
    Decided {
        tx: Tx,
        commit: bool,
        /// The participants to notify.
        branches: Steps,
    },
    /// A saga began or made progress.
    Saga {
        tx: Tx,
        /// Its steps and progress.
        saga: Saga,
    },
    /// A local transaction, with the event that it causes elsewhere.
    Local {
        /// Its local micro-operations.
        parts: Vec<MicroOp>,
        /// The event, if there is one.
        event: Option<Event>,
    },
    /// A producer closed its books for this round of the broker.
    Closed(u64),
    /// The broker has the event.
    Relayed(
        /// The event.
        Tx,
    ),
    /// The broker stored a half message.
    Half {
        tx: Tx,
        /// The participants, each with its micro-operations.
        steps: Steps,
    },
    /// Every participant has applied the decision.
    Over(
        /// The transaction.
        Tx,
    ),
    /// A participant is about to vote yes.
    Prepared {
        tx: Tx,
        /// All transactions before this one have finished.
        floor: Tx,
        /// What it prepared.
        branch: Branch,
    },
    /// 3PC: a participant reached a new stage.
    Moved {
        tx: Tx,
        /// Its stage.
        stage: BranchStage,
    },
    /// A participant learned the outcome, or ensures that it will never vote yes.
    Settled {
        tx: Tx,
        /// Whether it commits.
        commit: bool,
        /// The effects of this record: the row changes, the fence against repeating them, or both.
        what: OutcomeEffects,
    },
}

/// The effects of an outcome's record. A correct system writes both together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum OutcomeEffects {
    /// Both.
    Whole,
    /// The row changes.
    Rows,
    /// The marker that the transaction has finished.
    Fence,
}

/// A node's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Timer {
    /// Check for late votes, unacknowledged decisions, unknown outcomes and client timeouts.
    Retry,
}

/// Why the coordinator decided as it did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum DecisionReason {
    /// Every participant voted yes.
    AllAgreed,
    /// This one voted no.
    Refused(NodeId, Refusal),
    /// A participant did not vote in time.
    Silence,
    /// The coordinator restarted before it had decided.
    Restart,
    /// The participants decided without the coordinator.
    Others,
}

/// A step that a node records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Trace {
    /// The node started.
    Recovered {
        /// The transactions for which it voted yes and does not know the outcome.
        in_doubt: Vec<Tx>,
        /// The transactions that it decided as coordinator, and that some participant has not acknowledged.
        unfinished: Vec<Tx>,
    },
    /// A producer takes an order.
    Ordered {
        /// Its ID until it commits.
        tx: Tx,
    },
    /// The coordinator asks for votes, or the broker has an event to deliver.
    Began {
        tx: Tx,
        /// The participants.
        participants: Vec<NodeId>,
    },
    /// A participant voted yes, and holds its locks until it knows the outcome.
    Prepared {
        tx: Tx,
        /// The rows that it holds.
        rows: Vec<Key>,
    },
    /// A participant voted no.
    Refused { tx: Tx, why: Refusal },
    /// The coordinator counted a vote of yes.
    VoteCounted { tx: Tx, participant: NodeId },
    /// The coordinator decided.
    Decided {
        tx: Tx,
        commit: bool,
        because: DecisionReason,
    },
    /// 3PC: a participant knows that all voted yes.
    PreCommitted { tx: Tx },
    /// 3PC: a participant will no longer join a commit quorum.
    PreAborted { tx: Tx },
    /// TCC: a participant reserved what the transaction needs.
    Tried { tx: Tx, rows: Vec<Key> },
    /// TCC: a participant spent the reservation and applied the other changes.
    Confirmed { tx: Tx },
    /// TCC: a participant released the reservation.
    Cancelled { tx: Tx },
    /// Saga: a participant executed its step.
    Executed { tx: Tx, rows: Vec<Key> },
    /// Saga: a participant compensated its step.
    Compensated { tx: Tx },
    /// A participant committed.
    Committed { tx: Tx },
    /// A participant rolled back.
    Aborted { tx: Tx },
    /// A participant that has not voted ensures that it will never vote yes.
    Barred { tx: Tx },
    /// A participant voted yes, timed out waiting for the outcome, and asks for it.
    InDoubt { tx: Tx },
    /// A participant that was in doubt knows the outcome.
    Resolved {
        tx: Tx,
        /// How long its rows were locked, in milliseconds.
        held_ms: u64,
    },
    /// Every participant has applied the decision, and the coordinator forgets the transaction.
    Forgotten { tx: Tx },
    /// The node halted.
    Halted { reason: String },
}
