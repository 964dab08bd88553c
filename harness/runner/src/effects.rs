//! Calls an operation on an object that was prepared for it, and reads its effect back.
//!
//! An acknowledgement alone shows little: a store may drop every write, and may reject a delete only because its key is absent.
//! The exam of a test and `perjury try` both use this.

use perjury_core::history::access::elements_of;
use perjury_core::{Function, Key, Value};
use perjury_workloads::Call;
use perjury_workloads::kafka::{POLL, SEND, WATCH};
use perjury_workloads::lock::{ACQUIRE, RELEASE};
use perjury_workloads::scan::{DELETE_RANGE, Group, WHOLE};

/// After this many reads without the effect, a new attempt begins. Each lasts longer, since a replica may lag.
const MISSES_BEFORE_ATTEMPT: [u32; 4] = [10, 50, 250, 1_250];

const MAX_SETTLING: u64 = 20;

/// The part that a call has in an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// A call that the operation needs first.
    Prepare,
    /// The operation under test.
    Call,
    /// A read of its effect.
    Read,
}

/// What the last result of an attempt has to be like.
#[derive(Debug, Default)]
enum Expected {
    #[default]
    Any,
    /// It has a value of this attempt, or of an earlier one.
    Written,
    Without(Value),
    Changed(Value),
}

/// What follows from the result of a call.
#[derive(Debug, PartialEq, Eq)]
pub enum Progress {
    /// The attempt has more calls.
    Continues,
    /// A read did not show the effect.
    Missed,
    /// The attempt has shown the effect.
    Passed,
}

/// The attempts at one operation. Only one has a call in flight, so that no other update hides its effect.
#[derive(Debug, Default)]
pub struct EffectCheck {
    /// The remaining calls of the current attempt, the next one last.
    calls: Vec<(Step, Call)>,
    expected: Expected,
    written: Vec<Value>,
    /// All attempts use one key, since a lagging replica shows only the earlier ones.
    pub key: Option<Key>,
    /// How many nodes have failed the current step, if that only prepares or reads.
    pub detours: u16,
    /// How many reads in a row have lacked the effect.
    pub misses: u32,
    /// How many pauses follow the preparation. A store may reject a call only because its object has just changed.
    pub settling: u64,
    was_rejected: bool,
}

/// The function of the workload's call that an attempt at `f` begins with. Some need `read` to show anything.
pub fn source_of(f: &str, has_reads: bool) -> Option<&str> {
    match f {
        "write" | "add" | "append" | "increment" if has_reads => Some(f),
        "txn" | "enqueue" => Some(f),
        "cas" | "delete" | DELETE_RANGE | WATCH => Some("write"),
        POLL => Some(SEND),
        RELEASE => Some(ACQUIRE),
        _ => None,
    }
}

/// The key and the value with which a transaction ends, if a read can show them.
pub(crate) fn last_write(transaction: &Value) -> Option<(&Key, &Value)> {
    match elements_of(elements_of(transaction).last()?) {
        [Value::Text(f), Value::Text(key), value] if matches!(&**f, "w" | "append") => Some((key, value)),
        _ => None,
    }
}

fn contains(result: &Value, wanted: &Value) -> bool {
    result == wanted || elements_of(result).iter().any(|part| contains(part, wanted))
}

impl EffectCheck {
    /// The next call of the current attempt.
    pub fn next(&self) -> Option<&(Step, Call)> {
        self.calls.last()
    }

    /// Begins an attempt at `f`. `update` is a call of its [source](source_of), and `spare` the value of another.
    pub fn begin(&mut self, f: &str, update: Call, spare: Value, has_reads: bool) {
        let (key, value) = (update.key.clone(), update.value.clone());
        let call = |f: &str, value| Call {
            f: f.into(),
            key: key.clone(),
            value,
        };
        let mut read = has_reads.then(|| call("read", Value::Nil));
        let (prepare, subject, expected) = match f {
            "increment" => (read.clone(), update, Expected::Changed(Value::Nil)),
            "enqueue" => {
                read = Some(call("dequeue", Value::Nil));
                self.written.push(value);
                // The queue may be full.
                let prepare = read.clone().filter(|_| std::mem::take(&mut self.was_rejected));
                (prepare, update, Expected::Written)
            }
            "txn" => {
                if let Some((key, value)) = last_write(&value) {
                    let step = Value::from(vec!["r".into(), Value::Text(key.clone()), Value::Nil]);
                    read = Some(call(f, vec![step].into()));
                    self.written.push(value.clone());
                }
                (None, update, Expected::Written)
            }
            "cas" => {
                self.written.push(spare.clone());
                (
                    Some(update),
                    call(f, vec![value, spare].into()),
                    Expected::Written,
                )
            }
            "delete" => (Some(update), call(f, Value::Nil), Expected::Without(value)),
            DELETE_RANGE => {
                let group = Group {
                    prefix: key
                        .trim_end_matches(|letter: char| letter.is_ascii_digit())
                        .into(),
                };
                (
                    Some(update),
                    group.call(f, group.range(WHOLE, None, false)),
                    Expected::Without(value),
                )
            }
            RELEASE => {
                read = Some(call(ACQUIRE, spare));
                (Some(update), call(f, value), Expected::Any)
            }
            WATCH | POLL => {
                self.written.push(value);
                (Some(update), call(f, Value::Nil), Expected::Written)
            }
            _ => {
                self.written.push(value);
                (None, update, Expected::Written)
            }
        };
        let is_read = matches!(f, WATCH | POLL);
        read.take_if(|_| is_read);
        self.expected = if is_read || read.is_some() {
            expected
        } else {
            Expected::Any
        };
        let steps = [
            (Step::Read, read),
            (Step::Call, Some(subject)),
            (Step::Prepare, prepare),
        ];
        self.calls = Vec::from_iter(steps.into_iter().filter_map(|(step, call)| Some((step, call?))));
        // A lock may stay held after an attempt.
        self.key = Some(key).filter(|_| f != RELEASE);
    }

    /// Ends the current attempt.
    pub fn abandon(&mut self) {
        self.calls.clear();
    }

    /// Notes that the operation under test has failed.
    pub fn on_rejection(&mut self) {
        let is_repeated = std::mem::replace(&mut self.was_rejected, true);
        self.settling = MAX_SETTLING.min(self.settling + u64::from(is_repeated));
    }

    /// Takes the result of the next call, which has succeeded.
    pub fn on_success(&mut self, result: &Value) -> Progress {
        let Some((step, call)) = self.calls.pop() else {
            return Progress::Continues;
        };
        self.was_rejected &= step != Step::Call;
        if let Some((_, next)) = self.calls.last_mut() {
            match (step, &call.f) {
                (Step::Prepare, Function::Read) => self.expected = Expected::Changed(result.clone()),
                // They begin at the offset or revision of the write.
                (Step::Prepare, _) if matches!(next.f.name(), WATCH | POLL) => match result {
                    Value::Int(_) => next.value = result.clone(),
                    _ => return Progress::Passed,
                },
                _ => {}
            }
            return Progress::Continues;
        }
        let is_shown = match &self.expected {
            Expected::Any => true,
            Expected::Written => self.written.iter().any(|value| contains(result, value)),
            Expected::Without(value) => !contains(result, value),
            Expected::Changed(before) => result != before,
        };
        self.misses = if is_shown { 0 } else { self.misses + 1 };
        if !is_shown && !MISSES_BEFORE_ATTEMPT.contains(&self.misses) {
            self.calls.push((step, call));
        }
        if is_shown {
            Progress::Passed
        } else {
            Progress::Missed
        }
    }
}
