//! Checks that a store keeps arbitrary keys apart, by writing some and reading them back before the history begins.
//!
//! A store with a fixed set of keys may reject other keys, ignore their writes, map them to its own keys, or crash.

use std::collections::VecDeque;

use perjury_checker::{Function, Key, Value};
use perjury_nemesis::{Node, stream};
use perjury_verdict::requests::Contact;
use perjury_workloads::Call;
use rand::RngExt;

use super::{PREFIX, read};
use crate::options::MS;
use crate::step::Answer;

/// Enough keys for a likely collision among a few thousand slots. A slow store gets as many as it writes in `WRITING_NS`.
const MAX_KEYS: usize = 130;
const MIN_KEYS: usize = 2;
const WRITING_NS: u64 = 500 * MS;

/// The values that the trial of fresh keys writes. They fit in 16 bits, and a workload's first keys do not get them.
pub const VALUES: std::ops::Range<i64> = 30_000..30_000 + MAX_KEYS as i64;

/// How often a key is written. A store that only sometimes loses a write has to pass, and be tested.
const ROUNDS: u32 = 4;

/// A request is given up when it has failed at every node, and for this long.
const FAILING_NS: u64 = 5_000 * MS;
const RETRY_PAUSE_NS: u64 = 50 * MS;

/// How a store failed the trial of fresh keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrialFailure {
    /// It seems to have a fixed set of keys.
    FixedKeys,
    /// A node crashed or stopped serving after the store had accepted some of the keys.
    Crash,
    /// It takes arbitrary keys, but a read missed an acknowledged write.
    MissedWrite,
}

/// The state of the trial. It has one request in flight.
pub(crate) struct Trial {
    keys: Vec<Key>,
    /// The requests of this round, each with the index of its key.
    steps: VecDeque<(Function, usize)>,
    /// The keys that did not have their value in this round.
    wrong: Vec<usize>,
    /// Whether any key had its value.
    has_kept: bool,
    /// Whether a key had another one's value in this round.
    has_confused: bool,
    /// The number of requests that succeeded.
    successes: usize,
    round: u32,
    nodes: u16,
    failures: u16,
    /// Whether any of them was a timeout or a temporary error, which a full store does not explain.
    was_unavailable: bool,
    first_success_ns: Option<u64>,
    last_success_ns: u64,
    pub(crate) node: Node,
    pub(crate) attempt: Option<u64>,
    pub(crate) due_ns: u64,
    /// The kind of `problem`.
    pub(crate) failure: TrialFailure,
    /// The first key that did not have its acknowledged value.
    first_wrong: Option<Key>,
    /// Why the trial failed.
    pub(crate) problem: Option<String>,
}

/// The keys have no digits, so a store that takes the number in a key for an index fails.
fn keys() -> Vec<Key> {
    let mut rng = stream(0, "trial keys");
    let pairs = (0..MAX_KEYS / 2).flat_map(|_| {
        let letters: String = (0..5).map(|_| rng.random_range('a'..='z')).collect();
        ['a', 'b'].map(|last| Key::from(format!("{PREFIX}{letters}{last}")))
    });
    pairs.collect()
}

fn value_of(index: usize) -> Value {
    Value::Int(VALUES.start + index as i64)
}

impl Trial {
    pub(crate) fn new(nodes: u16, now_ns: u64) -> Self {
        let mut trial = Trial {
            keys: keys(),
            steps: VecDeque::new(),
            wrong: (0..MAX_KEYS).collect(),
            has_kept: false,
            has_confused: false,
            successes: 0,
            round: 0,
            nodes,
            failures: 0,
            was_unavailable: false,
            first_success_ns: None,
            last_success_ns: now_ns,
            node: Node(1),
            attempt: None,
            due_ns: now_ns,
            failure: TrialFailure::FixedKeys,
            first_wrong: None,
            problem: None,
        };
        trial.begin_round();
        trial
    }

    fn begin_round(&mut self) {
        self.round += 1;
        self.has_confused = false;
        self.steps
            .extend(self.wrong.drain(..).map(|index| (Function::Write, index)));
        self.steps
            .extend((0..self.keys.len()).map(|index| (Function::Read, index)));
    }

    pub(crate) fn on_crash(&mut self) {
        if self.successes >= MIN_KEYS {
            self.failure = TrialFailure::Crash;
        }
    }

    /// The next request; `None` once the trial has passed.
    pub(crate) fn call(&self) -> Option<Call> {
        let (f, index) = self.steps.front()?.clone();
        let key = self.keys[index].clone();
        Some(match f {
            Function::Read => read(key),
            f => Call {
                f,
                key,
                value: value_of(index),
            },
        })
    }

    /// `busy_limit_ms` is how long to keep trying, if the error is a temporary one.
    pub(crate) fn on_answer(&mut self, now_ns: u64, answer: Answer, contact: Contact, busy_limit_ms: u64) {
        self.attempt = None;
        match answer {
            Answer::Ok { value, .. } => self.on_success(now_ns, &value),
            Answer::Failed { error, .. } | Answer::Unavailable { error, .. } | Answer::Unknown { error } => {
                self.failures += 1;
                self.was_unavailable |= matches!(contact, Contact::Busy | Contact::NoResponse);
                self.node = Node(self.node.0 % self.nodes + 1);
                if self.failures < self.nodes {
                    return;
                }
                self.due_ns = now_ns + RETRY_PAUSE_NS;
                if let Some(call) = self.call().filter(|_| {
                    now_ns
                        >= self.last_success_ns
                            + if contact == Contact::Busy {
                                busy_limit_ms * MS
                            } else {
                                FAILING_NS
                            }
                }) {
                    if self.was_unavailable {
                        self.on_crash();
                    }
                    self.problem = Some(format!(
                        "a {} of the key {} failed: {error}",
                        call.f.name(),
                        call.key
                    ));
                }
            }
        }
    }

    fn on_success(&mut self, now_ns: u64, value: &Value) {
        (self.failures, self.last_success_ns) = (0, now_ns);
        self.successes += 1;
        self.was_unavailable = false;
        let is_late = now_ns >= *self.first_success_ns.get_or_insert(now_ns) + WRITING_NS;
        match self.steps.pop_front() {
            Some((Function::Read, index)) if *value != value_of(index) => {
                self.wrong.push(index);
                self.first_wrong.get_or_insert_with(|| self.keys[index].clone());
                self.has_confused |= *value != Value::Nil;
            }
            Some((Function::Read, _)) => self.has_kept = true,
            Some((Function::Write, index)) if self.round == 1 && is_late && index + 1 >= MIN_KEYS => {
                self.keys.truncate(index + 1);
                self.steps.retain(|(_, other)| *other <= index);
            }
            _ => {}
        }
        let Some(key) = self.first_wrong.as_ref().filter(|_| self.steps.is_empty()) else {
            return;
        };
        if self.has_kept && !self.has_confused {
            self.failure = TrialFailure::MissedWrite;
            self.problem = Some(format!("a read of the key {key} missed an acknowledged write"));
        } else if self.round == ROUNDS {
            self.problem = Some(format!("the key {key} did not keep its value"));
        }
        self.due_ns = now_ns + RETRY_PAUSE_NS;
        self.begin_round();
    }
}
