//! The contract of a workload.

use std::collections::BTreeMap;

use perjury_checker::linearizability::Watch;
use perjury_checker::{Finding, Function, History, Key, Operation, Options, Value};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

/// One thing for a client to do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    /// The operation's function.
    pub f: Function,
    /// On which key.
    pub key: Key,
    /// With which argument: `[expected, new]` for a compare-and-set, `Nil` for a read.
    pub value: Value,
}

impl Call {
    /// Whether it changes anything; a transaction may only read.
    pub fn writes(&self) -> bool {
        match (&self.f, &self.value) {
            (Function::Txn, Value::List(steps)) => steps
                .iter()
                .any(|step| matches!(step, Value::List(words) if !words.first().is_some_and(is_read))),
            (f, _) => *f != Function::Read,
        }
    }

    /// The value of the completion, given the store's result: what was read, or a transaction with its reads filled in.
    pub fn completion_value(&self, result: Value) -> Value {
        match (&self.f, &self.value, result) {
            (Function::Read, _, value) => value,
            (Function::Txn, Value::List(parts), Value::List(results)) => {
                let filled = parts.iter().zip(results.iter()).map(|(part, result)| match part {
                    Value::List(words) if words.len() >= 2 && is_read(&words[0]) => {
                        Value::from(vec![words[0].clone(), words[1].clone(), result.clone()])
                    }
                    other => other.clone(),
                });
                filled.collect::<Vec<Value>>().into()
            }
            _ => Value::Nil,
        }
    }
}

fn is_read(word: &Value) -> bool {
    matches!(word, Value::Text(name) if matches!(&**name, "read" | "r"))
}

/// A generator of operations with its judges. Deterministic: the same seed and the same completions in the same
/// order give the same calls.
pub trait Workload: Send {
    /// The name on the command line.
    fn name(&self) -> &'static str;

    /// The next call of client `client` (0-based; there are as many as the concurrency) in the main phase.
    fn next(&mut self, client: usize, rng: &mut ChaCha8Rng) -> Call;

    /// Tells what came of a call; `operation` has its completion. Most workloads draw the next whatever came of the last.
    fn on_completed(&mut self, _operation: &Operation) {}

    /// The reads to make once everything is healed. Each is retried until it succeeds, within the limit.
    fn final_calls(&mut self) -> Vec<Call>;

    /// How many writes a successful final read lacks, if the replica may still receive them. Such a read is repeated.
    fn lag_of(&self, _read: &Operation) -> u64 {
        0
    }

    /// Whether a call whose outcome is unknown is sent again under the same client and sequence number.
    fn retries_unknown(&self) -> bool;

    /// Whether each client stays at one node, whatever this answers, instead of looking for one that serves it. It still
    /// goes on to the node that this one names, if no partition is between them.
    fn pins_clients(&self) -> bool {
        false
    }

    /// How long the cluster is left alone before the final calls, in milliseconds: for stores that need time to agree.
    fn rests_ms(&self) -> u64 {
        0
    }

    /// Judges the history. Every property that this workload promises gets one finding.
    fn judge(&self, history: &History, options: &Options) -> Vec<Finding>;

    /// An observer of the growing history, so that a run can stop at the first proven violation;
    /// none if this workload's properties can only be judged in the end.
    fn online_checker(&self) -> Option<Box<dyn Watch>> {
        None
    }

    /// The successes without which a verdict means nothing.
    fn minimum_coverage(&self) -> MinimumCoverage;
}

/// The least that a run must have covered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MinimumCoverage {
    /// Function → how many must have succeeded (for a compare-and-set, compared and differed counts too).
    pub succeeded: BTreeMap<String, u64>,
    /// How many operations must have succeeded while each kind of fault was active, where such faults left a
    /// majority and lasted long enough for any to succeed.
    pub during_each_fault: u64,
}

/// The coverage of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage {
    /// Function → how many succeeded, failed, and remained unknown.
    pub functions: BTreeMap<String, OutcomeCounts>,
    /// Fault kind → function → how many were invoked and succeeded while such a fault was active.
    pub during: BTreeMap<String, BTreeMap<String, u64>>,
    /// Fault kind → how many were injected, and how many of these bit.
    pub faults: BTreeMap<String, FaultCounts>,
    /// Changes of leadership that were seen in the main phase.
    pub leader_changes: u64,
    /// Directed links that were cut.
    pub links_cut: u64,
    /// Of these, how many dropped at least one packet.
    pub links_cut_with_traffic: u64,
    /// Requests during partitions to nodes that were connected with a majority.
    #[serde(default)]
    pub requests_to_majority: u64,
    /// Requests during partitions to nodes that were not.
    #[serde(default)]
    pub requests_to_minority: u64,
    /// For an external cluster whose nodes were isolated or stopped: whether it failed over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failovers: Option<Failovers>,
    /// The gaps, a sentence each; empty when the coverage is sufficient.
    pub missing: Vec<String>,
}

/// The failovers of an external cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failovers {
    /// How often another node became the leader, or the only node that accepted writes.
    pub observed: u64,
    /// Whether the run could tell which node leads.
    pub leader_known: bool,
    /// The longest time that a minority was isolated or stopped, in nanoseconds.
    pub longest_fault_ns: u64,
}

/// Outcomes, counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutcomeCounts {
    /// Succeeded.
    pub ok: u64,
    /// Surely did not happen.
    pub fail: u64,
    /// Of these, compare-and-sets that compared and differed.
    #[serde(default)]
    pub differed: u64,
    /// Unknown.
    pub info: u64,
}

impl OutcomeCounts {
    /// How many did what they are for: succeeded, or compared and differed.
    pub fn count_succeeded(&self) -> u64 {
        self.ok + self.differed
    }
}

/// Faults of a kind, counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultCounts {
    /// Injected.
    pub injected: u64,
    /// Of these, verified to have had an effect.
    pub bit: u64,
}
