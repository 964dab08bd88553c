//! Counts the operations whose attempts got different responses.
//!
//! `idempotent` promises one effect, and no particular response, so these are no violations. But a real client may only get the
//! response that the history omits.

use std::collections::BTreeMap;

use perjury_clients::message::{PRECONDITION, Response};
use perjury_runtime::Instant;
use serde_json::Value;

#[derive(Debug, Default)]
pub(super) struct Conflicts {
    open: BTreeMap<u64, Attempts>,
    counts: BTreeMap<String, u64>,
    /// By function: the last two results of one operation that differed.
    pub other_results: BTreeMap<String, [Value; 2]>,
}

/// What the attempts of one operation have returned so far.
#[derive(Debug)]
struct Attempts {
    f: String,
    expires: Instant,
    result: Option<Value>,
    has_other_result: bool,
    was_refused: bool,
    has_late_error: bool,
}

impl Attempts {
    fn count_in(&self, counts: &mut BTreeMap<String, u64>) {
        if let Some(conflict) = self.conflict() {
            *counts.entry(conflict).or_default() += 1;
        }
    }

    fn conflict(&self) -> Option<String> {
        let f = &self.f;
        if self.has_other_result {
            Some(format!(
                "two attempts of one `{f}` succeeded with different results"
            ))
        } else if self.was_refused && self.result.is_some() {
            Some(format!(
                "an attempt of `{f}` was refused, although another attempt succeeded"
            ))
        } else {
            let late_error = || format!("a resend of `{f}` got an error after another attempt had succeeded");
            self.has_late_error.then(late_error)
        }
    }
}

impl Conflicts {
    /// Watches an operation until `expires`.
    pub fn begin(&mut self, operation: u64, f: &str, now: Instant, expires: Instant) {
        while let Some(oldest) = self.open.first_entry().filter(|one| one.get().expires <= now) {
            oldest.remove().count_in(&mut self.counts);
        }
        let attempts = Attempts {
            f: f.to_owned(),
            expires,
            result: None,
            has_other_result: false,
            was_refused: false,
            has_late_error: false,
        };
        self.open.insert(operation, attempts);
    }

    pub fn add(&mut self, operation: u64, response: &Response) {
        let Some(attempts) = self.open.get_mut(&operation) else {
            return;
        };
        if response.ok {
            let first = attempts.result.get_or_insert_with(|| response.value.clone());
            if *first != response.value {
                attempts.has_other_result = true;
                self.other_results
                    .insert(attempts.f.clone(), [first.clone(), response.value.clone()]);
            }
        } else if response.fail.as_deref() == Some(PRECONDITION) {
            attempts.was_refused = true;
        } else if response.responded == Some(true) && response.info.is_some() && !response.temporary {
            attempts.has_late_error |= attempts.result.is_some();
        }
    }

    /// The number of operations with each kind of conflict, by its description.
    pub fn counts(&self) -> BTreeMap<String, u64> {
        let mut counts = self.counts.clone();
        for attempts in self.open.values() {
            attempts.count_in(&mut counts);
        }
        counts
    }
}
