//! The [`Workload`] trait, and the types for calls and coverage.

use std::collections::BTreeMap;

use perjury_core::anomaly::{self, Classified};
use perjury_core::linearizability::Watch;
use perjury_core::{Finding, Function, History, Key, Operation, Options, Value};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::gap::{Gap, GapKind};
use crate::situation::Situation;
use crate::updates::{Updates, is_read, is_write};

/// An operation for a client to invoke.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    /// The operation's function.
    pub f: Function,
    /// The key.
    pub key: Key,
    /// The argument: `[expected, new]` for a compare-and-set, `Nil` for a read.
    pub value: Value,
}

impl Call {
    /// Whether it writes. A read-only transaction does not.
    pub fn writes(&self) -> bool {
        is_write(&self.f, &self.value)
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

/// The most calls in a round.
pub const MAX_ROUND: usize = 4;

/// A workload that begins with calls one at a time, and then releases several at once.
pub trait Rounds {
    /// The next call before the main phase, once the last one has completed. `None` ends the opening.
    ///
    /// # Errors
    /// If a result was not the expected one, which ends the test.
    fn opening_call(&mut self, is_late: bool, rng: &mut ChaCha8Rng) -> Result<Option<Call>, String>;

    /// The next call that shows the effects of updates after the faults, once the last one has completed. After `None`, such a
    /// closing begins again.
    fn closing_call(&mut self, rng: &mut ChaCha8Rng) -> Option<Call>;

    /// Calls for at most this many clients. There are none while all objects are busy.
    fn round(&mut self, clients: usize, now_ns: u64, has_fault: bool, rng: &mut ChaCha8Rng) -> Vec<Call>;

    /// An update that a healthy system accepts, unless the workload [can run out](Self::can_run_out).
    fn fresh_update(&mut self, rng: &mut ChaCha8Rng) -> Call;

    /// Whether there are no new objects, so that the system may rightly refuse every update.
    fn can_run_out(&self) -> bool;
}

/// A workload that has one call in flight at a time.
pub trait Steps {
    /// The next call, once the last one has completed.
    fn next_step(&mut self, rng: &mut ChaCha8Rng) -> Call;

    /// The call that ends all open transactions.
    fn closing_step(&self) -> Call;

    /// Whether the next call only probes a system that has stopped responding.
    fn is_waiting(&self) -> bool;

    /// Whether all nodes have to be killed and started again before the next call. Each restart is reported once.
    fn take_restart(&mut self) -> bool;

    /// Whether a call can go to another node than the one before it.
    fn may_move(&self, call: &Call) -> bool;
}

/// A generator of operations, with the checkers for the resulting history. It is deterministic: the same seed and the same
/// completions in the same order give the same calls.
pub trait Workload: Send {
    /// The name on the command line.
    fn name(&self) -> &'static str;

    /// The next call of client `client` (0-based; there are as many as the concurrency) in the main phase.
    fn next(&mut self, client: usize, rng: &mut ChaCha8Rng) -> Call;

    /// Reports that the last call of [`Workload::next`] will not be made.
    fn on_discarded(&mut self) {}

    /// Set if the main phase has rounds instead of single calls.
    fn rounds(&mut self) -> Option<&mut dyn Rounds> {
        None
    }

    /// Set if the main phase has steps. [`Workload::next`] then gives writes that are not part of the history.
    fn steps(&mut self) -> Option<&mut dyn Steps> {
        None
    }

    /// Which of its operations write.
    fn updates(&self) -> Updates {
        Updates::default()
    }

    /// Reports a completed operation. Most workloads generate calls independently of earlier results.
    fn on_completed(&mut self, _operation: &Operation) {}

    /// The call that the client of a completed operation has to make next, at the same node, and after how many milliseconds.
    fn follow_up(&mut self, _operation: &Operation) -> Option<(Call, u64)> {
        None
    }

    /// How long a call blocks by design, in milliseconds. Its timeout is longer by that.
    fn blocks_ms(&self, _call: &Call) -> u64 {
        0
    }

    /// The reads to run after all faults are healed. Each is retried until it succeeds or the time limit expires.
    fn final_calls(&mut self) -> Vec<Call>;

    /// The state that a successful final read shows, if all nodes must come to agree on it. They are read until they do.
    /// An impossible result has none, or a node that keeps inventing values would be read forever.
    fn replica_state(&self, _read: &Operation) -> Option<Value> {
        None
    }

    /// How many writes a successful final read lacks, if the replica may still receive them. Such a read is repeated.
    fn lag_of(&self, _read: &Operation) -> u64 {
        0
    }

    /// The final call that continues one that has ended, at the same node.
    fn next_final_call(&mut self, _previous: &Operation) -> Option<Call> {
        None
    }

    /// Whether a final call that failed has a legal result, and is not retried.
    fn accepts_final_failure(&self, _call: &Operation) -> bool {
        false
    }

    /// Whether an indeterminate call is retried with the same client id and sequence number.
    fn retries_unknown(&self) -> bool;

    /// Whether each client stays on one node instead of looking for an available one. It still follows a redirect, unless a
    /// partition separates the two nodes.
    fn pins_clients(&self) -> bool {
        false
    }

    /// Whether all its instances share one state. A resumed run then continues with that state instead of rebuilding it.
    fn is_shared(&self) -> bool {
        false
    }

    /// How long the cluster is idle before the final calls, in milliseconds, so that replicas can converge.
    fn rests_ms(&self) -> u64 {
        0
    }

    /// Checks the history, and returns one finding per property.
    fn check(&self, history: &History, options: &Options) -> Vec<Classified>;

    /// Whether [`prefix::check`](crate::prefix::check) applies: each write has a unique value, and its loss is a violation.
    fn detects_holes(&self) -> bool {
        false
    }

    /// The findings of [`Workload::check`], without their kinds.
    fn findings(&self, history: &History, options: &Options) -> Vec<Finding> {
        anomaly::unzip(self.check(history, options)).0
    }

    /// A checker that runs while the history grows, so that a run can stop at the first violation; `None` if the properties
    /// can be checked only at the end.
    fn online_checker(&self) -> Option<Box<dyn Watch>> {
        None
    }

    /// The number of successful operations that a valid verdict requires.
    fn minimum_coverage(&self) -> MinimumCoverage;

    /// The situations without which a history proves nothing, each with its count. The first that is too rare is a coverage gap.
    fn situations(&self, history: &History) -> Vec<Situation>;
}

/// The coverage that a valid verdict requires.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MinimumCoverage {
    /// The number of successes required, by function. A compare-and-set whose precondition failed counts as a success.
    pub succeeded: BTreeMap<String, u64>,
    /// The number of successes required while each kind of fault was active. This applies only if such faults left a
    /// majority and lasted long enough for operations to succeed.
    pub during_each_fault: u64,
}

/// The coverage of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage {
    /// The outcomes, by function.
    pub functions: BTreeMap<String, OutcomeCounts>,
    /// The operations that were invoked and succeeded during a fault, by kind of fault and function.
    pub during: BTreeMap<String, BTreeMap<String, u64>>,
    /// The faults, by kind.
    pub faults: BTreeMap<String, FaultCounts>,
    /// The number of leader changes observed in the main phase.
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
    /// For a run with failpoints: how many there were.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failpoints: Option<FailpointCounts>,
    /// For a run with crash states: how many were checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crash_states: Option<CrashStateCounts>,
    /// How often the run had each situation that its workload depends on.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub situations: BTreeMap<String, u64>,
    /// Set if the healthy store could not serve the default load.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reduced_load: Option<ReducedLoad>,
    /// The responses that only the system file's `ok` made indeterminate: their number, and the most frequent one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejected_by_ok: Option<(u64, String)>,
    /// The coverage gaps, one sentence each; empty if coverage is sufficient.
    pub missing: Vec<String>,
    /// The kind of each gap, in the same order. Runs of earlier versions have none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gap_kinds: Vec<GapKind>,
    /// Why the store failed the trial of fresh keys, so that the test ran without them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub no_fresh_keys: Option<String>,
}

impl Coverage {
    /// Records coverage gaps.
    pub fn add_gaps(&mut self, gaps: impl IntoIterator<Item = Gap>) {
        for gap in gaps {
            self.missing.push(gap.message);
            self.gap_kinds.push(gap.kind);
        }
    }

    /// Records situations, and the gap of the first that is too rare. That often explains the later ones.
    pub fn add_situations(&mut self, situations: Vec<Situation>) {
        self.add_gaps(situations.iter().find_map(|one| one.gap.clone()));
        self.situations
            .extend(situations.into_iter().map(|one| (one.name, one.count)));
    }

    /// Removes the first gap of a kind, if there is one.
    pub fn remove_gap(&mut self, kind: GapKind) {
        let mut gaps = self.gap_kinds.iter().zip(&self.missing);
        if let Some(index) = gaps.position(|(own, _)| *own == kind) {
            self.gap_kinds.remove(index);
            self.missing.remove(index);
        }
    }
}

/// The options that replaced the default load.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReducedLoad {
    /// The number of clients, if it was reduced.
    pub concurrency: Option<u32>,
    /// The operations per second, likewise.
    pub rate: Option<u32>,
}

impl std::fmt::Display for ReducedLoad {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let options = [("concurrency", self.concurrency), ("rate", self.rate)].into_iter();
        let given = Vec::from_iter(options.filter_map(|(name, value)| Some(format!("--{name} {}", value?))));
        write!(
            f,
            "the store could not serve the default load without a fault, so the test went on with {}",
            given.join(" ")
        )
    }
}

/// How many failpoints the nodes passed, and at how many a fault was injected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the fields are explained by their names")]
pub struct FailpointCounts {
    pub functions_seen: u64,
    pub functions_tried: u64,
    pub file_points_seen: u64,
    pub file_points_tried: u64,
    #[serde(default)]
    pub request_points_seen: u64,
    #[serde(default)]
    pub request_points_tried: u64,
    /// The kinds of traffic to a store that the relay could not read.
    #[serde(default)]
    pub unreadable_protocols: u64,
}

/// The extent of a search of crash states.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CrashStateCounts {
    /// The images on which the whole system was started, without controls and repeats.
    pub images: u64,
    /// Of these, how many were crashes of a recovery.
    pub during_recovery: u64,
    /// Of these, how many have no verdict.
    pub unknown: u64,
    /// The further images on which only one node was started.
    pub single_node: u64,
    /// The different sequences of file operations in the recording.
    pub shapes_seen: u64,
    /// Those in which an image was tried.
    pub shapes_tried: u64,
    /// The time that all images took, in milliseconds.
    pub took_ms: u64,
    /// Which images could not be trusted and why, one sentence each.
    pub skipped: Vec<String>,
}

/// The failovers of an external cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failovers {
    /// How often another node became the leader, or the only node that accepted writes.
    pub observed: u64,
    /// Whether the leader could be determined.
    pub leader_known: bool,
    /// The longest time that a minority was isolated or stopped, in nanoseconds.
    pub longest_fault_ns: u64,
}

/// The number of operations with each outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutcomeCounts {
    /// Succeeded.
    pub ok: u64,
    /// Definitely failed.
    pub fail: u64,
    /// Of the failures, compare-and-sets whose precondition failed.
    #[serde(default)]
    pub differed: u64,
    /// Indeterminate (`info`).
    pub info: u64,
}

impl OutcomeCounts {
    /// The number that the system executed: successes, and compare-and-sets whose precondition failed.
    pub fn count_succeeded(&self) -> u64 {
        self.ok + self.differed
    }
}

/// The number of faults of one kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultCounts {
    /// Injected.
    pub injected: u64,
    /// Of these, verified to have had an effect.
    #[serde(rename = "bit")]
    pub took_effect: u64,
}
