//! A lock that tracks its holder and issues fencing tokens.

use super::{Model, Unsupported};
use crate::history::{Operation, Outcome, Value};

/// A lock, initially free, that one process holds at a time and only the holder releases. Every `acquire` returns a **fencing
/// token**, an integer that increases with each grant. A resource that rejects tokens lower than the highest it has seen is
/// safe from a slow former holder (Kleppmann, "How to do distributed locking", 2016).
///
/// ```text
///  process 0   [─ acquire → 7 ─]  [─ release ─]
///  process 1                                     [─ acquire → 7 ─]      illegal: the token did not rise
/// ```
///
/// An `acquire` that returns `nil` or is indeterminate is assumed to have a token greater than all earlier ones. The lock is
/// not reentrant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FencedLock;

/// An operation on a fenced lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FencedLockAction {
    /// This process acquired the lock, with this token if it is known.
    Acquire(u64, Option<i64>),
    /// This process released the lock.
    Release(u64),
}

impl Model for FencedLock {
    /// The holder, and a lower bound on the last token.
    type State = (Option<u64>, Option<i64>);
    type Action = FencedLockAction;

    fn name(&self) -> &str {
        "fenced-lock"
    }

    fn init(&self) -> Self::State {
        (None, None)
    }

    fn action(&self, operation: &Operation) -> Result<Option<FencedLockAction>, Unsupported> {
        let outcome = operation.completion.outcome;
        let action = match (operation.f.name(), &operation.completion.value) {
            ("release", _) => FencedLockAction::Release(operation.process),
            ("acquire", Value::Int(token)) if outcome == Outcome::Ok => {
                FencedLockAction::Acquire(operation.process, Some(*token))
            }
            ("acquire", Value::Nil) => FencedLockAction::Acquire(operation.process, None),
            ("acquire", _) if outcome != Outcome::Ok => FencedLockAction::Acquire(operation.process, None),
            ("acquire", _) => return Err(Unsupported::value(operation)),
            _ => return Err(Unsupported::function(self.name(), operation)),
        };
        Ok((outcome != Outcome::Fail).then_some(action))
    }

    fn step(&self, &(holder, last): &Self::State, action: &FencedLockAction) -> Option<Self::State> {
        match (*action, holder) {
            (FencedLockAction::Acquire(process, token), None) => {
                // A token that nobody told is at least one above the last.
                let least = last.map_or(i64::MIN, |last| last.saturating_add(1));
                let token = match token {
                    Some(token) if token < least => return None,
                    Some(token) => Some(token),
                    None => last.map(|_| least),
                };
                Some((Some(process), token))
            }
            (FencedLockAction::Release(process), Some(holder)) if process == holder => Some((None, last)),
            _ => None,
        }
    }

    fn describe(&self, &(holder, last): &Self::State) -> Value {
        let token = last.map_or_else(String::new, |last| format!(", last token {last}"));
        Value::from(&*match holder {
            Some(process) => format!("held by process {process}{token}"),
            None => format!("free{token}"),
        })
    }

    fn explain(&self, &(holder, last): &Self::State, action: &FencedLockAction) -> String {
        match (*action, holder, last) {
            (FencedLockAction::Acquire(..), Some(process), _) => {
                format!("the lock is held by process {process}")
            }
            (FencedLockAction::Acquire(_, Some(token)), None, Some(last)) => {
                format!("its token {token} is not greater than {last}")
            }
            (FencedLockAction::Release(_), Some(process), _) => {
                format!("the lock is held by another client, process {process}")
            }
            _ => "the lock is not held".to_owned(),
        }
    }
}
