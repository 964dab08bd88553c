//! The ground truth: what the store records about its own bug.
//!
//! When the bug shows in a response, the store records a *witness*: the few operations that together prove the violation. A
//! server cannot know whether its response arrived before the client gave up, so a witness counts only if the history contains
//! those operations. That lookup is all that the history is used for.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::OpenOptions;
use std::io::Write;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The store's journal, in the case's folder.
const JOURNAL: &str = "perjury-truth.jsonl";

/// How long after its timeout, or after a fault, a dequeue may still be executed. The manual allows 2 s from the node's next response.
const LATE_DEQUEUE_NS: u64 = 2_500_000_000;

/// Fewer failed requests may be bad luck.
const MIN_UNSERVED: usize = 12;

/// Matches operations in a history.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Step {
    pub f: String,
    pub key: String,
    /// Identifies one operation, except for scans: the first with this argument.
    pub argument: Option<Value>,
    /// `ok`, `fail` or `info`; by default any.
    pub outcome: Option<String>,
    pub result: Option<Value>,
    /// How many operations must match.
    pub count: usize,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Witness {
    /// Each step completed before the next was invoked.
    Sequence(Vec<Step>),
    /// The steps occurred in any order.
    All(Vec<Step>),
    /// This enqueue was dropped, and no indeterminate dequeue can have taken its message.
    DroppedMessage(Box<Step>),
    /// A read did not find this key after it was written, and no delete explains that.
    MissingKey {
        key: String,
        write: Box<Step>,
        read: Box<Step>,
    },
    /// Some response was wrong. It counts if the clients got all responses.
    AnyResponse,
    /// A node has a lasting defect, which needs no particular operation to show.
    BrokenNode,
    /// A node has logged a line that the file forbids.
    LogLine,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Record {
    Started {
        node: usize,
    },
    FirstOperation,
    /// The bug changed the store's behaviour, whether or not a client can see it.
    Triggered,
    Witness(Witness),
    /// A request failed because the store has stopped serving its kind.
    Unserved,
    /// The function of a request of that kind which was served before.
    ServedBefore(String),
}

/// Appends to the journal. Each record starts a new line, so one that a kill cuts off does not damage the next.
pub fn record(folder: &Path, record: &Record) {
    let line = format!("\n{}", serde_json::to_string(record).expect("JSON"));
    let journal = OpenOptions::new()
        .create(true)
        .append(true)
        .open(folder.join(JOURNAL));
    journal
        .and_then(|mut journal| journal.write_all(line.as_bytes()))
        .expect("the journal is writable");
}

/// The contents of a journal.
#[derive(Default)]
pub struct Journal {
    pub started: BTreeSet<usize>,
    pub has_operations: bool,
    pub is_triggered: bool,
    pub served_before: BTreeSet<String>,
    pub witnesses: Vec<Witness>,
}

impl Journal {
    pub fn read(folder: &Path) -> Self {
        let text = std::fs::read_to_string(folder.join(JOURNAL)).unwrap_or_default();
        let (mut journal, mut unserved) = (Journal::default(), 0);
        for record in text.lines().filter_map(|line| serde_json::from_str(line).ok()) {
            match record {
                Record::Started { node } => drop(journal.started.insert(node)),
                Record::FirstOperation => journal.has_operations = true,
                Record::Triggered => journal.is_triggered = true,
                Record::Witness(witness) => journal.witnesses.push(witness),
                Record::ServedBefore(f) => drop(journal.served_before.insert(f)),
                Record::Unserved => unserved += 1,
            }
        }
        journal
            .witnesses
            .extend((unserved >= MIN_UNSERVED).then_some(Witness::BrokenNode));
        journal
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Event {
    time: u64,
    process: Value,
    node: String,
    r#type: String,
    f: String,
    key: Value,
    value: Value,
}

pub struct Operation {
    pub f: String,
    key: Value,
    pub argument: Value,
    pub outcome: String,
    pub result: Value,
    node: String,
    invoked_ns: u64,
    completed_ns: u64,
}

impl Operation {
    /// Whether it may have deleted a key between a write and a read. A transaction counts if it deletes near the key.
    fn may_delete(&self, key: &str, write: &Operation, read: &Operation) -> bool {
        let (steps, group) = (self.argument.to_string(), &key[..key.len() - 1]);
        let deletes = match &*self.f {
            "delete" => self.key == key,
            "delete_range" => self.key == group,
            _ => steps.contains("delete") && steps.contains(group),
        };
        deletes
            && self.outcome != "fail"
            && self.invoked_ns <= read.completed_ns
            && (self.outcome != "ok" || self.completed_ns >= write.invoked_ns)
    }
}

pub struct History {
    /// In the order of their invocations.
    pub operations: Vec<Operation>,
    last_fault_ns: u64,
}

/// Text that is equal for equal values, whether numbers are quoted and in whichever order a set is listed.
fn canonical(value: &Value) -> Vec<String> {
    let text = |value: &Value| value.to_string().replace('"', "");
    let mut elements: Vec<_> = match value {
        Value::Array(elements) => elements.iter().map(text).collect(),
        other => vec![text(other)],
    };
    elements.sort();
    elements
}

impl History {
    /// Parses the text of a `history.jsonl`.
    pub fn parse(text: &str) -> Self {
        let (mut operations, mut last_fault_ns) = (Vec::new(), 0);
        let mut pending = BTreeMap::new();
        for event in text
            .lines()
            .filter_map(|line| serde_json::from_str::<Event>(line).ok())
        {
            if event.process == "nemesis" {
                if !event.f.starts_with("final-reads-") {
                    last_fault_ns = event.time;
                }
            } else if event.r#type == "invoke" {
                pending.insert(event.process.to_string(), operations.len());
                operations.push(Operation {
                    f: event.f,
                    key: event.key,
                    argument: event.value,
                    outcome: "info".to_owned(),
                    result: Value::Null,
                    node: String::new(),
                    invoked_ns: event.time,
                    completed_ns: u64::MAX,
                });
            } else if let Some(index) = pending.remove(&event.process.to_string()) {
                let operation = &mut operations[index];
                operation.outcome = event.r#type;
                (operation.result, operation.node) = (event.value, event.node);
                operation.completed_ns = event.time;
            }
        }
        History {
            operations,
            last_fault_ns,
        }
    }

    /// The operation that completes a step earliest, among those invoked after a time.
    fn find(&self, step: &Step, after_ns: u64) -> Option<&Operation> {
        let is_equal = |wanted: &Option<Value>, found: &Value| {
            wanted
                .as_ref()
                .is_none_or(|wanted| canonical(wanted) == canonical(found))
        };
        let mut matches: Vec<_> = self
            .operations
            .iter()
            .filter(|it| it.f == step.f && it.key.as_str().unwrap_or_default() == step.key)
            .filter(|it| {
                step.argument
                    .as_ref()
                    .is_none_or(|argument| *argument == it.argument)
            })
            .take(if step.argument.is_some() && step.f != "scan" {
                1
            } else {
                usize::MAX
            })
            .filter(|it| step.outcome.as_ref().is_none_or(|outcome| *outcome == it.outcome))
            // The journal does not distinguish null from any result.
            .filter(|it| match &*step.f {
                "read" => step.result.is_some() || it.result.is_null(),
                "list" => step.result.is_some() || it.result.as_array().is_none_or(Vec::is_empty),
                _ => true,
            })
            .filter(|it| it.invoked_ns > after_ns && is_equal(&step.result, &it.result))
            .collect();
        matches.sort_by_key(|it| it.completed_ns);
        matches.get(step.count - 1).copied()
    }

    /// Whether a failed write of a register was sent again, and may have taken effect then. The trial of fresh keys does that.
    fn has_retry_of(&self, failed: &Operation) -> bool {
        let mut writes = self
            .operations
            .iter()
            .filter(|it| it.f == "write" && it.outcome != "fail");
        writes.any(|it| (&it.f, &it.key, &it.argument) == (&failed.f, &failed.key, &failed.argument))
    }

    /// Whether the clients saw a node serve one of these functions.
    pub fn has_success_at(&self, node: usize, functions: &BTreeSet<String>) -> bool {
        let mut served = self.operations.iter().filter(|it| it.outcome == "ok");
        served.any(|it| it.node == format!("n{node}") && functions.contains(&it.f))
    }

    /// Whether the store has acknowledged nothing but reads, at all or since the last fault.
    pub fn has_only_reads(&self, since_last_fault: bool) -> bool {
        let since_ns = if since_last_fault { self.last_fault_ns } else { 0 };
        let mut operations = self.operations.iter().filter(|it| it.invoked_ns >= since_ns);
        operations.all(|it| it.outcome != "ok" || it.f == "read")
    }

    /// Whether the first message that was dequeued had not been enqueued.
    pub fn begins_with_unsent_message(&self) -> bool {
        let named = |f: &'static str| self.operations.iter().filter(move |it| it.f == f);
        let first = named("dequeue").find(|it| it.outcome == "ok" && !it.result.is_null());
        first.is_some_and(|first| named("enqueue").all(|it| it.argument != first.result))
    }

    /// Whether the clients observed a witness.
    pub fn contains(&self, witness: &Witness) -> bool {
        match witness {
            Witness::Sequence(steps) => steps
                .iter()
                .try_fold(0, |after_ns, step| Some(self.find(step, after_ns)?.completed_ns))
                .is_some(),
            Witness::All(steps) => steps.iter().all(|step| {
                let found = self.find(step, 0);
                found.is_some_and(|found| found.outcome != "fail" || !self.has_retry_of(found))
            }),
            Witness::DroppedMessage(enqueue) => {
                let operations = self.operations.iter();
                let in_doubt = operations.filter(|it| it.f == "dequeue" && it.outcome == "info");
                let resumed_ns = |doubt: &Operation| {
                    let mut later = self
                        .operations
                        .iter()
                        .filter(|it| it.invoked_ns >= doubt.completed_ns);
                    let served = later.find(|it| it.node == doubt.node && it.outcome == "ok");
                    served.unwrap_or(doubt).completed_ns
                };
                let ends = in_doubt.map(|it| resumed_ns(it).max(self.last_fault_ns));
                let after_ns = ends.max().map_or(0, |end| end.saturating_add(LATE_DEQUEUE_NS));
                self.find(enqueue, after_ns).is_some()
            }
            Witness::MissingKey { key, write, read } => self.find(write, 0).is_some_and(|write| {
                self.find(read, write.completed_ns)
                    .is_some_and(|read| !self.operations.iter().any(|it| it.may_delete(key, write, read)))
            }),
            Witness::AnyResponse => self.operations.iter().all(|it| it.outcome != "info"),
            Witness::BrokenNode | Witness::LogLine => true,
        }
    }
}
