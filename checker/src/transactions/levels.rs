//! Anomalies of transactions, and the isolation levels that forbid them.

use std::fmt;
use std::str::FromStr;

use super::graph::{CycleShape, Order};
use super::isolation::IsolationLevel;

/// A phenomenon, in the words of Adya, Liskov and O'Neil ("Generalized Isolation Level Definitions", 2000) and of Elle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Anomaly {
    /// A read returned what nobody ever wrote.
    GarbageRead,
    /// A list held an element twice.
    DuplicateElements,
    /// A register's values would have to replace each other in a circle.
    CyclicVersions,
    /// G0: transactions overwrote each other in a circle.
    DirtyWrite,
    /// G1a: a read returned what an aborted transaction had written.
    AbortedRead,
    /// Something was built on what an aborted transaction had written.
    DirtyUpdate,
    /// Two reads show one list in orders that exclude each other.
    IncompatibleOrder,
    /// G1b: a read returned what its writer replaced itself.
    IntermediateRead,
    /// A transaction read what it wrote only later.
    FutureRead,
    /// G1c: transactions saw each other's writes in a circle.
    CircularInformation,
    /// A transaction did not see what it had read or written itself.
    Internal,
    /// Two transactions read the same version, and both replaced it. With [`Order::Realtime`], a lost write.
    LostUpdate,
    /// G-single: a transaction saw one effect of another, and missed one that came before.
    ReadSkew,
    /// G-nonadjacent: transactions saw two writes in different orders.
    LongFork,
    /// G2: each of several transactions missed what the next one wrote.
    WriteSkew,
}

impl Anomaly {
    /// The name in Elle's results, without the order that a cycle needs.
    pub fn name(self) -> &'static str {
        match self {
            Anomaly::GarbageRead => "garbage-read",
            Anomaly::DuplicateElements => "duplicate-elements",
            Anomaly::CyclicVersions => "cyclic-versions",
            Anomaly::DirtyWrite => "G0",
            Anomaly::AbortedRead => "G1a",
            Anomaly::DirtyUpdate => "dirty-update",
            Anomaly::IncompatibleOrder => "incompatible-order",
            Anomaly::IntermediateRead => "G1b",
            Anomaly::FutureRead => "future-read",
            Anomaly::CircularInformation => "G1c",
            Anomaly::Internal => "internal",
            Anomaly::LostUpdate => "lost-update",
            Anomaly::ReadSkew => "G-single-item",
            Anomaly::LongFork => "G-nonadjacent-item",
            Anomaly::WriteSkew => "G2-item",
        }
    }

    /// The common name.
    pub fn plain(self) -> &'static str {
        match self {
            Anomaly::GarbageRead => "a value that nobody wrote",
            Anomaly::DuplicateElements => "an element that is there twice",
            Anomaly::CyclicVersions => "values that replace each other in a circle",
            Anomaly::DirtyWrite => "a dirty write",
            Anomaly::AbortedRead => "an aborted read",
            Anomaly::DirtyUpdate => "an update of aborted data",
            Anomaly::IncompatibleOrder => "two orders of one list",
            Anomaly::IntermediateRead => "an intermediate read",
            Anomaly::FutureRead => "a read of the future",
            Anomaly::CircularInformation => "a circular flow of information",
            Anomaly::Internal => "a transaction that contradicts itself",
            Anomaly::LostUpdate => "a lost update",
            Anomaly::ReadSkew => "a read skew",
            Anomaly::LongFork => "a long fork",
            Anomaly::WriteSkew => "a write skew",
        }
    }

    /// An explanation for readers who know SQL and not the literature.
    pub fn explanation(self) -> &'static str {
        match self {
            Anomaly::GarbageRead => "A read returned a value that no transaction had written.",
            Anomaly::DuplicateElements => "A write was sent once and applied twice.",
            Anomaly::CyclicVersions => {
                "The values of one key were seen in an order in which they cannot have been written."
            }
            Anomaly::DirtyWrite => "The writes of these transactions were applied in contradictory orders.",
            Anomaly::AbortedRead | Anomaly::DirtyUpdate => {
                "A transaction was recorded as rolled back, and what it wrote was visible all the same. If it only timed out, \
                 the recorder has to call that `info`, not `fail`."
            }
            Anomaly::IncompatibleOrder => {
                "A list only grows, so of two reads one has to begin with the other. These do not."
            }
            Anomaly::IntermediateRead => "A transaction saw the half-done work of another.",
            Anomaly::FutureRead => "A transaction read a value before it wrote that value itself.",
            Anomaly::CircularInformation => {
                "A transaction saw the write of another that cannot have committed before it."
            }
            Anomaly::Internal => {
                "A key changed within one transaction, or the transaction did not see its own write."
            }
            Anomaly::LostUpdate => {
                "Two transactions read the same value, both changed it, and both committed. Had each added 1 to the value it \
                 read, one of the increments would be lost."
            }
            Anomaly::ReadSkew => {
                "A transaction missed a write that came before it: it read a state that was out of date, or parts of two states."
            }
            Anomaly::LongFork => {
                "Readers disagree about which of two writes came first: each saw one without the other."
            }
            Anomaly::WriteSkew => {
                "Transactions ran at the same time, read keys that the others were changing, and all committed without seeing \
                 those changes. Run one after the other, the later would have seen the earlier. This breaks rules that a SELECT \
                 checks before an UPDATE: two doctors each see that the other is on call, and both sign off. Snapshot isolation \
                 allows it; SERIALIZABLE has to abort one of them."
            }
        }
    }

    pub(super) fn of(shape: CycleShape) -> Self {
        match shape {
            CycleShape::Writes => Anomaly::DirtyWrite,
            CycleShape::Information => Anomaly::CircularInformation,
            CycleShape::OneAnti => Anomaly::ReadSkew,
            CycleShape::Apart => Anomaly::LongFork,
            CycleShape::Any => Anomaly::WriteSkew,
        }
    }
}

/// How much transactions are shielded from each other, order apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Isolation {
    /// PL-1: writes are not mixed.
    ReadUncommitted,
    /// PL-2: and only what is final and committed is read.
    ReadCommitted,
    /// PL-2+: and nothing is missed that came before something seen.
    ConsistentView,
    /// PL-2.99: and nothing that was read is replaced meanwhile.
    RepeatableRead,
    /// Every transaction reads from one snapshot, and no two that overlap write the same key.
    SnapshotIsolation,
    /// PL-3: as if one came after the other.
    Serializable,
}

/// One of Adya's isolation levels, and the order among transactions that it has to keep. [`IsolationLevel`] has all levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Level {
    /// Besides the order.
    pub isolation: Isolation,
    /// None, that of sessions, or real time.
    pub order: Order,
}

impl Level {
    /// The strongest: one after the other, in real time.
    pub const STRICT_SERIALIZABLE: Level = Level {
        isolation: Isolation::Serializable,
        order: Order::Realtime,
    };

    /// All levels of this type, weaker ones first. [`IsolationLevel::all`] has more.
    pub fn all() -> impl DoubleEndedIterator<Item = Level> {
        IsolationLevel::all().filter_map(IsolationLevel::as_level)
    }

    /// The name as it is written on a command line.
    pub fn name(self) -> &'static str {
        IsolationLevel::from(self).name()
    }

    /// Whether everything that has this level has the other one, too.
    pub fn implies(self, other: Level) -> bool {
        IsolationLevel::from(self).implies(other.into())
    }

    /// Whether the anomaly refutes it; a cycle that needs an order refutes only levels that keep that. A lost update in real
    /// time is a lost write, which refutes every level.
    pub fn forbids(self, anomaly: Anomaly, order: Order) -> bool {
        IsolationLevel::from(self).forbids(anomaly, order)
    }
}

impl Default for Level {
    fn default() -> Self {
        Level::STRICT_SERIALIZABLE
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// No level has this name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownLevel(pub String);

impl FromStr for Level {
    type Err = UnknownLevel;

    fn from_str(text: &str) -> Result<Self, UnknownLevel> {
        let level = text.parse::<IsolationLevel>()?.as_level();
        level.ok_or_else(|| UnknownLevel(text.to_owned()))
    }
}
