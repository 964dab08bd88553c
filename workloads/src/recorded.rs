//! The workloads of Jepsen and Maelstrom that are not checked for linearizability or isolation, as models of `check`.

use perjury_checker::anomaly::Classified;
use perjury_checker::models::ModelName;
use perjury_checker::recorded::{finals, is_flagged, queues};
use perjury_checker::{Function, History, Operation, Value};

use crate::kafka;
use crate::maelstrom::echo;

/// A model with the name of a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkloadModel {
    /// Messages that reach every node.
    Broadcast,
    /// An eventually consistent set.
    GSet,
    /// An eventually consistent counter that only grows.
    GCounter,
    /// An eventually consistent counter.
    PnCounter,
    /// Append-only logs.
    Kafka,
    /// A queue with at-least-once delivery.
    TotalQueue,
    /// Responses that repeat the request.
    Echo,
}

use WorkloadModel::{Broadcast, Echo, GCounter, GSet, Kafka, PnCounter, TotalQueue};

impl WorkloadModel {
    /// Every model.
    pub const ALL: [WorkloadModel; 7] = [Broadcast, GSet, GCounter, PnCounter, Kafka, TotalQueue, Echo];

    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Broadcast => "broadcast",
            GSet => "g-set",
            GCounter => "g-counter",
            PnCounter => "pn-counter",
            Kafka => "kafka",
            TotalQueue => "total-queue",
            Echo => "echo",
        }
    }

    /// A one-line description of the check.
    pub fn describe(self) -> &'static str {
        match self {
            Broadcast => {
                "broadcast, read: the final reads have every acknowledged message, and no read has an unsent one"
            }
            GSet => {
                "add, read: the final reads have every acknowledged element, and no read has one that was never added"
            }
            GCounter => {
                "add, read: the final reads count every acknowledged addition; earlier reads may be stale"
            }
            PnCounter => "add, read: like g-counter, but additions may be negative",
            Kafka => "send, poll, assign: each message has one offset, and no consumer skips or repeats any",
            TotalQueue => {
                "enqueue, dequeue, drain: every acknowledged message is dequeued at least once, in any order"
            }
            Echo => "echo: every response repeats its request",
        }
    }

    /// The names of the operations that it supports.
    pub fn functions(self) -> &'static [&'static str] {
        match self {
            Broadcast | GSet => &["broadcast", "add", "read"],
            GCounter | PnCounter => ModelName::Counter.functions(),
            Kafka => kafka::FUNCTIONS,
            TotalQueue => ModelName::UnorderedQueue.functions(),
            Echo => &["echo"],
        }
    }

    /// Detects the model, if the history's operations fit only one.
    pub fn detect(history: &History) -> Option<Self> {
        let any = |test: fn(&Operation) -> bool| history.operations.iter().any(test);
        let is_addition = |one: &Operation| one.f == Function::Add;
        // Maelstrom flags the final reads of its counters; Jepsen's counter test checks every read and flags none.
        let is_final_read = |one: &Operation| one.f == Function::Read && is_flagged(one);
        let reads_number =
            |one: &Operation| one.f == Function::Read && matches!(one.completion.value, Value::Int(_));
        let decreases = |one: &Operation| matches!(one.argument, Value::Int(..0));
        history
            .operations
            .iter()
            .find_map(|operation| match operation.f.name() {
                "broadcast" => Some(Broadcast),
                "echo" => Some(Echo),
                _ => kafka::uses_log(operation).then_some(Kafka),
            })
            .or_else(|| {
                let is_counter = any(is_final_read) && any(is_addition) && any(reads_number);
                is_counter.then(|| if any(decreases) { PnCounter } else { GCounter })
            })
    }

    /// Checks a history. Counters begin with `initial`.
    pub fn check(self, history: &History, initial: i64) -> Classified {
        match self {
            Broadcast | GSet => finals::check_eventual_set(history),
            GCounter | PnCounter => finals::check_eventual_counter(history, initial),
            Kafka => kafka::check_recorded(history),
            TotalQueue => queues::check_total(history),
            Echo => echo::check(history).into(),
        }
    }
}
