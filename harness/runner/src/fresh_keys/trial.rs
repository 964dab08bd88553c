//! Checks that a store keeps arbitrary keys apart, by writing some and reading them back before the main phase.
//!
//! A store with a fixed set of keys may reject other keys, ignore their writes, map them to one of its own, or crash. A bug can
//! look the same, so the trial compares: keys are fixed only if the first two never work while an ordinary key does.
//!
//! If ordinary keys fail too, the trial waits for the end of the outage, for at least 30 s.

use std::collections::VecDeque;
use std::ops::Range;

use perjury_core::{Function, Key, Value};
use perjury_nemesis::{Node, stream};
use perjury_verdict::requests::Contact;
use perjury_workloads::Call;
use rand::RngExt;

use super::{PREFIX, read};
use crate::options::MS;
use crate::step::{Answer, Receipt};

/// Enough keys for a likely collision among a few thousand slots. A slow store gets as many as it writes in `WRITING_NS`.
const MAX_KEYS: usize = 130;
const WRITING_NS: u64 = 500 * MS;

/// The keys that decide whether the store takes fresh keys at all.
const PAIR: usize = 2;

/// The values that the trial of fresh keys writes. They fit in 16 bits, and a workload's first keys do not get them.
pub const VALUES: Range<i64> = 30_000..30_000 + MAX_KEYS as i64;

/// How often the pair is written. A store that only sometimes loses a write has to be tested with fresh keys.
const ROUNDS: u32 = 4;

const RETRY_PAUSE_NS: u64 = 50 * MS;

/// While a request fails, a key that should work is tried this often.
const CONTROL_INTERVAL_NS: u64 = 1_000 * MS;

/// The request is given up when it has failed for this long while that key worked.
const FAILING_NS: u64 = 4_000 * MS;

/// How the trial ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Conclusion {
    /// The store takes fresh keys. If a read was wrong, the checker will say so.
    TakesKeys,
    /// It takes none, or no more, although it serves other keys correctly.
    FixedKeys(String),
    /// A key had the value of another.
    SharedSlots(String),
    /// A request kept failing in a way that fixed keys do not explain.
    Failing(String),
    /// Requests for other keys kept failing too.
    Unavailable(String),
}

/// Consecutive attempts at one call, as one operation. That is sound because no key gets two values at a time.
pub(crate) struct TrialOperation {
    pub call: Call,
    pub node: Node,
    pub window_ns: Range<u64>,
    pub answer: Answer,
    pub receipt: Receipt,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Write(usize),
    Read(usize),
}

/// A request that keeps failing, or a pair that never keeps its values.
#[derive(Default)]
struct Obstacle {
    since_ns: u64,
    /// Its attempts since the last control.
    failures: u16,
    next_control_ns: u64,
    /// Since when all controls have succeeded.
    works_since_ns: Option<u64>,
    /// Whether a node has crashed, so that the request has to wait for a control to succeed.
    has_crashed: bool,
    /// Whether an attempt timed out or got a temporary error, which a full store does not explain.
    was_unavailable: bool,
}

/// The state of the trial. It has one request in flight.
pub(crate) struct Trial {
    keys: Vec<Key>,
    steps: VecDeque<Step>,
    /// The call that shows whether another key works. It comes before the steps.
    control: Option<Call>,
    /// Whether such a write has yet to be chosen.
    needs_control: bool,
    control_failures: u16,
    /// The values that were written to ordinary keys.
    control_values: Vec<Value>,
    obstacle: Option<Obstacle>,
    /// Whether the pair has kept its values.
    takes_keys: bool,
    round: u32,
    /// What was wrong with the pair in this round.
    wrong: Option<String>,
    /// The error of the write that the store had no room for.
    full: Option<String>,
    writing_since_ns: u64,
    nodes: u16,
    /// How long the store may be unavailable.
    limit_ns: u64,
    pub(crate) node: Node,
    /// The request in flight, with the times at which it was sent and times out.
    pub(crate) attempt: Option<(u64, Range<u64>)>,
    pub(crate) due_ns: u64,
    pub(crate) operations: Vec<TrialOperation>,
    /// The node, time and reason of each crash.
    pub(crate) crashes: Vec<(Node, u64, String)>,
    /// Whether anything went wrong for more than a moment.
    pub(crate) is_eventful: bool,
    pub(crate) conclusion: Option<Conclusion>,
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

fn write(key: Key, value: Value) -> Call {
    let f = Function::Write;
    Call { f, key, value }
}

fn write_and_read(written: Range<usize>) -> VecDeque<Step> {
    let reads = (0..written.end).map(Step::Read);
    written.map(Step::Write).chain(reads).collect()
}

impl Trial {
    pub(crate) fn new(nodes: u16, limit_ms: u64) -> Self {
        Trial {
            keys: keys(),
            steps: write_and_read(0..PAIR),
            control: None,
            needs_control: false,
            control_failures: 0,
            control_values: Vec::new(),
            obstacle: None,
            takes_keys: false,
            round: 1,
            wrong: None,
            full: None,
            writing_since_ns: 0,
            nodes,
            limit_ns: limit_ms * MS,
            node: Node(1),
            attempt: None,
            due_ns: 0,
            operations: Vec::new(),
            crashes: Vec::new(),
            is_eventful: false,
            conclusion: None,
        }
    }

    /// The next request, once the previous one has ended. `ordinary_write` returns one of the workload's writes.
    pub(crate) fn next_call(&mut self, now_ns: u64, ordinary_write: impl FnOnce() -> Call) -> Option<Call> {
        if !self.is_in_control() && self.obstacle.as_ref().is_some_and(|one| one.has_crashed) {
            self.begin_control(now_ns);
        }
        if std::mem::take(&mut self.needs_control) {
            // An earlier attempt may still take effect, so an ordinary key gets a new value each time.
            let call = if self.takes_keys {
                write(self.keys[0].clone(), value_of(0))
            } else {
                ordinary_write()
            };
            self.control_values.push(call.value.clone());
            self.control = Some(call);
        }
        self.call()
    }

    fn is_in_control(&self) -> bool {
        self.needs_control || self.control.is_some()
    }

    /// The request in flight, or else the next.
    pub(crate) fn call(&self) -> Option<Call> {
        self.control.clone().or_else(|| {
            Some(match *self.steps.front()? {
                Step::Write(index) => write(self.keys[index].clone(), value_of(index)),
                Step::Read(index) => read(self.keys[index].clone()),
            })
        })
    }

    /// Only a crash at the writes of the pair may be due to fixed keys, and only a node that runs again can show that.
    pub(crate) fn on_crash(&mut self, now_ns: u64, node: Node, reason: String, is_restarted: bool) {
        let is_again = !self.crashes.is_empty() && !self.is_in_control();
        self.crashes.push((node, now_ns, reason));
        self.is_eventful = true;
        let obstacle = self.obstacle(now_ns);
        obstacle.has_crashed = true;
        let is_confirmed = is_again && obstacle.works_since_ns.is_some();
        if self.takes_keys || !is_restarted || matches!(self.steps.front(), Some(Step::Read(_))) {
            self.conclusion = Some(Conclusion::TakesKeys);
        } else if is_confirmed {
            self.conclusion = Some(Conclusion::FixedKeys(format!("{node} crashes at a fresh key")));
        }
    }

    fn obstacle(&mut self, now_ns: u64) -> &mut Obstacle {
        self.obstacle.get_or_insert(Obstacle {
            since_ns: now_ns,
            next_control_ns: now_ns + CONTROL_INTERVAL_NS,
            ..Obstacle::default()
        })
    }

    /// Handles the response to the request in flight.
    pub(crate) fn on_answer(&mut self, now_ns: u64, answer: Answer, contact: Contact) {
        let (Some((_, window_ns)), Some(call)) = (self.attempt.take(), self.call()) else {
            return;
        };
        self.log(&call, window_ns.start..now_ns, answer.clone());
        match answer {
            _ if self.conclusion.is_some() => {}
            Answer::Ok { value, .. } if self.control.is_none() => self.on_success(now_ns, &value),
            Answer::Ok { value, .. } => self.on_control_success(now_ns, &value),
            Answer::Failed { error, .. } | Answer::Unavailable { error, .. } | Answer::Unknown { error } => {
                self.node = Node(self.node.0 % self.nodes + 1);
                let problem = format!("a {} of the key {} failed: {error}", call.f.name(), call.key);
                match self.control.is_none() {
                    true => self.on_failure(now_ns, problem, contact),
                    false => self.on_control_failure(now_ns, problem),
                }
            }
        }
    }

    fn log(&mut self, call: &Call, mut window_ns: Range<u64>, mut answer: Answer) {
        let is_retry =
            |last: &mut TrialOperation| last.call == *call && !matches!(last.answer, Answer::Ok { .. });
        if let Some(earlier) = self.operations.pop_if(is_retry) {
            window_ns.start = earlier.window_ns.start;
            if matches!(earlier.answer, Answer::Unknown { .. }) && !matches!(answer, Answer::Ok { .. }) {
                answer = earlier.answer;
            }
        }
        self.operations.push(TrialOperation {
            call: call.clone(),
            node: self.node,
            window_ns,
            answer,
            receipt: Receipt::default(),
        });
    }

    fn on_success(&mut self, now_ns: u64, value: &Value) {
        self.obstacle = None;
        match self.steps.pop_front() {
            Some(Step::Read(index)) if *value != value_of(index) => {
                let key = &self.keys[index];
                self.is_eventful = true;
                if !self.takes_keys {
                    self.wrong = Some(format!("the key {key} did not keep its value"));
                } else if (0..MAX_KEYS).any(|other| value_of(other) == *value) {
                    let problem = format!("the key {key} had the value of another key");
                    self.conclusion = Some(Conclusion::SharedSlots(problem));
                } else {
                    self.conclusion = Some(Conclusion::TakesKeys);
                }
            }
            Some(Step::Write(index)) if self.takes_keys && now_ns >= self.writing_since_ns + WRITING_NS => {
                self.steps = write_and_read(index + 1..index + 1);
            }
            _ => {}
        }
        if self.steps.is_empty() && self.conclusion.is_none() {
            self.end_round(now_ns);
        }
    }

    fn end_round(&mut self, now_ns: u64) {
        if self.takes_keys {
            self.conclusion = Some(
                self.full
                    .take()
                    .map_or(Conclusion::TakesKeys, Conclusion::FixedKeys),
            );
        } else if self.wrong.is_none() && (self.round > 1 || !self.crashes.is_empty()) {
            self.conclusion = Some(Conclusion::TakesKeys);
        } else if self.wrong.is_none() {
            (self.takes_keys, self.writing_since_ns) = (true, now_ns);
            self.steps = write_and_read(PAIR..MAX_KEYS);
        } else if self.round < ROUNDS {
            (self.round, self.wrong, self.due_ns) = (self.round + 1, None, now_ns + RETRY_PAUSE_NS);
            self.steps = write_and_read(0..PAIR);
        } else {
            self.begin_control(now_ns);
        }
    }

    fn on_failure(&mut self, now_ns: u64, problem: String, contact: Contact) {
        let (nodes, takes_keys) = (self.nodes, self.takes_keys);
        let failing_ns = if contact == Contact::Busy {
            self.limit_ns
        } else {
            FAILING_NS
        };
        let obstacle = self.obstacle(now_ns);
        obstacle.failures = obstacle.failures.saturating_add(1);
        obstacle.was_unavailable |= matches!(contact, Contact::Busy | Contact::NoResponse);
        if obstacle.failures < nodes {
            return;
        }
        let is_confirmed = obstacle
            .works_since_ns
            .is_some_and(|since_ns| now_ns >= since_ns + failing_ns);
        let (was_unavailable, is_due) = (obstacle.was_unavailable, now_ns >= obstacle.next_control_ns);
        self.due_ns = now_ns + RETRY_PAUSE_NS;
        match self.steps.front() {
            _ if !is_confirmed && is_due => self.begin_control(now_ns),
            _ if !is_confirmed => {}
            Some(Step::Write(_)) if !takes_keys => self.conclusion = Some(Conclusion::FixedKeys(problem)),
            // It still has to return the keys that it has accepted.
            Some(&Step::Write(index)) if !was_unavailable => {
                (self.full, self.obstacle) = (Some(problem), None);
                self.steps = write_and_read(index..index);
            }
            _ => self.conclusion = Some(Conclusion::Failing(format!("{problem}, while other keys worked"))),
        }
    }

    fn begin_control(&mut self, now_ns: u64) {
        self.obstacle(now_ns).failures = 0;
        (self.is_eventful, self.needs_control, self.control_failures) = (true, true, 0);
    }

    fn on_control_success(&mut self, now_ns: u64, value: &Value) {
        match self.control.take() {
            Some(call) if call.f == Function::Write && !self.takes_keys => {
                self.control = Some(read(call.key))
            }
            Some(call) if call.f == Function::Read && !self.control_values.contains(value) => {
                self.conclusion = Some(Conclusion::TakesKeys);
            }
            _ if self.steps.is_empty() => self.conclusion = self.wrong.take().map(Conclusion::FixedKeys),
            _ => {
                let obstacle = self.obstacle(now_ns);
                obstacle.works_since_ns.get_or_insert(now_ns);
                (obstacle.next_control_ns, obstacle.has_crashed) = (now_ns + CONTROL_INTERVAL_NS, false);
            }
        }
    }

    fn on_control_failure(&mut self, now_ns: u64, problem: String) {
        self.control_failures += 1;
        if self.control_failures < self.nodes {
            self.needs_control = self.control.take_if(|call| call.f == Function::Write).is_some();
            return;
        }
        self.control = None;
        let limit_ns = self.limit_ns;
        let obstacle = self.obstacle(now_ns);
        (obstacle.works_since_ns, obstacle.next_control_ns) = (None, now_ns + CONTROL_INTERVAL_NS);
        if now_ns >= obstacle.since_ns + limit_ns {
            self.conclusion = Some(Conclusion::Unavailable(problem));
        } else if obstacle.has_crashed || self.steps.is_empty() {
            self.begin_control(now_ns);
            self.due_ns = now_ns + CONTROL_INTERVAL_NS / 4;
        }
    }
}
