//! Checks the reads that are not in the history, such as probes, for values that nobody wrote.
//!
//! A store with fixed keys may return any key's value for the probe, and some return a constant for an absent key. So a value
//! counts only if it exceeds all that were sent, and other reads of unwritten keys did not return it.

use perjury_workloads::{Gap, GapKind};
use serde_json::Value as Json;

use super::old_data::number_of;
use perjury_clients::message::Request;

#[derive(Debug, Default)]
pub(super) struct StrayValues {
    largest_sent: i64,
    /// Whether the store computes values, so that they may exceed those that were sent.
    has_sums: bool,
    /// The first such value, with its key.
    stray: Option<(i64, String)>,
    /// Whether a read found nothing.
    has_empty_read: bool,
}

/// The largest integer in a value, which may be a padded string.
fn largest(value: &Json) -> Option<i64> {
    match value {
        Json::Array(items) => items.iter().filter_map(largest).max(),
        other => number_of(other),
    }
}

impl StrayValues {
    pub fn on_request(&mut self, request: &Request) {
        self.has_sums |= request.f == "increment";
        self.largest_sent = [&request.value, &request.new]
            .into_iter()
            .filter_map(largest)
            .fold(self.largest_sent, i64::max);
    }

    /// Notes the result of a `read` that is not in the history.
    pub fn on_read(&mut self, key: &str, result: &Json) {
        match largest(result) {
            Some(value) if value > self.largest_sent && !self.has_sums => {
                _ = self.stray.get_or_insert((value, key.to_owned()))
            }
            None if key == perjury_runner::PROBE_KEY => self.has_empty_read = true,
            _ => {}
        }
    }

    pub fn gap(&self) -> Option<Gap> {
        let (value, key) = self.stray.as_ref().filter(|_| self.has_empty_read)?;
        let message =
            format!("a read of {key} outside the history returned {value}, which nobody had written");
        Some(Gap::new(GapKind::StrayValue, message))
    }
}
