//! Messages, log records and the other types of the protocol.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::api::{MicroOp, Value};
use crate::replica::NodeId;

/// The name of a row, such as an account.
pub type Key = Arc<str>;

/// Names an attempt at a transaction: which life of the coordinator began it, and its number in that life. No two
/// attempts have the same, and later ones have greater ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Tx {
    /// How often the coordinator had started.
    pub life: u64,
    /// Counts the attempts of that life from 1.
    pub number: u64,
    /// Whose it is, where not the coordinator names it.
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

/// Why a participant does not take part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Refusal {
    /// An account would be overdrawn.
    Overdrawn,
    /// The rows cannot be changed like this, such as adding to a text.
    Invalid,
    /// Another transaction holds one of the rows.
    Locked,
    /// It knows that the transaction is over.
    Over,
}

/// How far a participant is with its branch of a transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum BranchStage {
    /// It voted yes, and may not decide by itself any more. Of a saga: the step is done.
    Prepared,
    /// 3PC: it knows that all voted yes.
    PreCommitted,
    /// 3PC: it knows that the others may abort, and will not help to commit.
    PreAborted,
    /// It took back what it had prepared, or never will prepare anything.
    #[default]
    Aborted,
    /// It did what it had prepared.
    Committed,
}

impl BranchStage {
    /// Whether it is over there.
    pub fn is_over(self) -> bool {
        matches!(self, BranchStage::Aborted | BranchStage::Committed)
    }
}

/// The meaning of preparing a branch, and of taking it back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum BranchKind {
    /// The rows are held, and get their new values when it commits.
    #[default]
    Hold,
    /// Money is frozen, and nothing held: it is spent when it commits, and free again when it does not (TCC).
    Reserve,
    /// Nothing is frozen: it is done when it commits, whatever the rows hold by then.
    Check,
    /// It is done at once, and a compensation takes it back (a saga).
    Execute,
    /// The same, with a compensation that puts back what the rows held before.
    Restore,
}

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Message {
    /// The coordinator asks a participant to vote.
    Prepare {
        tx: Tx,
        /// Every transaction before this one is over.
        floor: Tx,
        /// What the participant is to do.
        parts: Vec<MicroOp>,
        /// All participants.
        participants: Vec<NodeId>,
    },
    /// The participant votes yes, and says what it read.
    Yes {
        tx: Tx,
        /// For each part what was read, or nil.
        read: Vec<Value>,
    },
    /// The participant votes no.
    No { tx: Tx, why: Refusal },
    /// It is decided: do it.
    Commit { tx: Tx },
    /// It is decided: take it back.
    Abort {
        tx: Tx,
        /// What the participant was to do, where that is a service that may never have heard of it; nothing otherwise.
        parts: Vec<MicroOp>,
    },
    /// 3PC: all voted yes.
    PreCommit { tx: Tx },
    /// 3PC: the transaction is about to be aborted by those who can reach each other.
    PreAbort { tx: Tx },
    /// The participant did as was decided, durably.
    Done { tx: Tx },
    /// A producer tells of an event.
    Publish {
        tx: Tx,
        /// The participants, each with its parts.
        steps: Steps,
    },
    /// The broker has the event.
    Published { tx: Tx },
    /// A producer tells of an event that may not happen.
    Half {
        tx: Tx,
        /// The participants, each with its parts.
        steps: Steps,
    },
    /// The broker has that.
    Kept { tx: Tx },
    /// Producers are to take no new orders, and to say when their events are published.
    Close {
        /// The time that this is asked.
        round: u64,
    },
    /// A producer's events are published, and it takes no new orders.
    Closed {
        /// What it answers.
        round: u64,
    },
    /// Producers may take orders again.
    Open {
        /// What is over.
        round: u64,
    },
    /// A participant that voted yes and heard no more asks what was decided.
    Ask { tx: Tx },
    /// A participant that voted yes does not know the outcome either.
    Uncertain {
        tx: Tx,
        /// How far it is.
        stage: BranchStage,
    },
}

/// A participant's part of a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Branch {
    /// How far it is.
    pub stage: BranchStage,
    /// What it means to prepare it.
    pub kind: BranchKind,
    /// What it is to do, where that is no matter of new values alone.
    pub parts: Vec<MicroOp>,
    /// The rows that it reads, and does not write.
    pub reads: Vec<Key>,
    /// The rows that it writes, and what they will hold; or, to restore it, what they held.
    pub writes: Vec<(Key, Value)>,
    /// What its parts read, as the vote told it.
    pub read: Vec<Value>,
    /// All participants.
    pub participants: Vec<NodeId>,
}

impl Branch {
    /// Whether the participant waits for the outcome, and others for the participant.
    pub fn is_open(&self) -> bool {
        let waits = !matches!(self.kind, BranchKind::Execute | BranchKind::Restore);
        waits && !self.stage.is_over()
    }
}

/// Steps of a saga: whom to ask, for what.
pub type Steps = Vec<(NodeId, Vec<MicroOp>)>;

/// The remote effect of a local transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Its name.
    pub tx: Tx,
    /// The place of its row in the table.
    pub row: u64,
    /// The participants, each with its parts.
    pub steps: Steps,
}

/// A saga that is not over.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saga {
    /// Its steps, in order.
    pub steps: Steps,
    /// How many are done; on the way back, how many are still to be compensated.
    pub at: usize,
    /// Whether it is on the way back.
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
    /// What was decided, if anything was.
    pub commit: Option<bool>,
    /// The participants, and what each was to do where it is told that again.
    pub branches: Steps,
}

/// A record of the write-ahead log. Replayed in order, it gives back what was durable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Record {
    /// The coordinator started for this time.
    Life(u64),
    /// The coordinator is about to ask for votes.
    Begun {
        tx: Tx,
        /// Whom it asks, for what.
        branches: Steps,
    },
    /// The coordinator decided.
    Decided {
        tx: Tx,
        commit: bool,
        /// Who has to know.
        branches: Steps,
    },
    /// A saga begins, or is so far.
    Saga {
        tx: Tx,
        /// Its steps, and how far it is.
        saga: Saga,
    },
    /// A local transaction: what it does here, and the event that follows elsewhere.
    Local {
        /// What it does.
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
    /// The broker keeps an event that may not happen.
    Half {
        tx: Tx,
        /// The participants, each with its parts.
        steps: Steps,
    },
    /// Every participant has done as was decided.
    Over(
        /// The transaction.
        Tx,
    ),
    /// A participant is about to vote yes.
    Prepared {
        tx: Tx,
        /// Every transaction before this one is over.
        floor: Tx,
        /// What it prepared.
        branch: Branch,
    },
    /// 3PC: a participant is as far as this.
    Moved {
        tx: Tx,
        /// How far.
        stage: BranchStage,
    },
    /// A participant knows the outcome, or makes sure that it will never vote yes.
    Settled {
        tx: Tx,
        /// Whether it commits.
        commit: bool,
        /// What of that this record does: what becomes of the rows, the fence against doing it twice, or both.
        what: OutcomeEffects,
    },
}

/// The effects of an outcome's record. Both belong together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum OutcomeEffects {
    /// Both.
    Whole,
    /// What becomes of the rows.
    Rows,
    /// That it is over.
    Fence,
}

/// A node's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Timer {
    /// Look for votes that are late, decisions that are not acknowledged, outcomes that are not known, and clients that
    /// wait too long.
    Retry,
}

/// Why the coordinator decided as it did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum DecisionReason {
    /// Every participant voted yes.
    AllAgreed,
    /// This one voted no.
    Refused(NodeId, Refusal),
    /// Somebody did not vote in time.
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
        /// The transactions of which it voted yes and does not know the outcome.
        in_doubt: Vec<Tx>,
        /// Those that it decided as the coordinator, and of which some participant may not know.
        unfinished: Vec<Tx>,
    },
    /// A producer takes an order.
    Ordered {
        /// Its name as long as it is not committed.
        tx: Tx,
    },
    /// The coordinator asks for votes, or the broker has an event to deliver.
    Began {
        tx: Tx,
        /// The participants.
        participants: Vec<NodeId>,
    },
    /// A participant voted yes: what it prepared is held until it knows the outcome.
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
    /// 3PC: a participant will not help to commit any more.
    PreAborted { tx: Tx },
    /// TCC: a participant froze what the transaction needs.
    Tried { tx: Tx, rows: Vec<Key> },
    /// TCC: a participant spent what it had frozen, and did the rest.
    Confirmed { tx: Tx },
    /// TCC: a participant let go of what it had frozen.
    Cancelled { tx: Tx },
    /// Saga: a participant did its step.
    Executed { tx: Tx, rows: Vec<Key> },
    /// Saga: a participant took its step back.
    Compensated { tx: Tx },
    /// A participant did what it had prepared.
    Committed { tx: Tx },
    /// A participant took back what it had prepared.
    Aborted { tx: Tx },
    /// A participant makes sure that it will never vote yes on what it has not voted on.
    Barred { tx: Tx },
    /// A participant voted yes, and has heard no more for so long that it asks.
    InDoubt { tx: Tx },
    /// A participant that was in doubt knows the outcome.
    Resolved {
        tx: Tx,
        /// How long its rows were held, in milliseconds.
        held_ms: u64,
    },
    /// Every participant has done as was decided: the coordinator forgets the transaction.
    Forgotten { tx: Tx },
    /// The node refuses to go on.
    Halted { reason: String },
}
