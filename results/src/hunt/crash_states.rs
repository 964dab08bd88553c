//! The crash states of a whole hunt.

use std::collections::BTreeMap;

use perjury_workloads::CrashStateCounts;
use serde::{Deserialize, Serialize};

use crate::crash_states::Shapes;
use crate::words::{count, plural};

/// Reasons may name files, so there can be any number of them.
const MAX_REASONS: usize = 10;
const OTHER_REASONS: &str = "other reasons";

/// The crash states of a hunt's own runs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct HuntCrashStates {
    /// Whether the hunt has nothing else, and so is unknown without an image.
    pub are_required: bool,
    /// Why it had none, or no more from some run on.
    pub obstacle: Option<String>,
    /// The runs that were recorded.
    pub recordings: u64,
    /// The time of those runs, with their searches.
    pub took_ms: u64,
    /// The images on which the whole system was started.
    pub images: u64,
    /// Of these, how many were crashes of a recovery.
    pub during_recovery: u64,
    /// Of these, how many have no verdict.
    pub unknown: u64,
    /// The further images on which only one node was started.
    pub single_node: u64,
    /// Why images were skipped, and in how many runs.
    pub skipped: BTreeMap<String, u64>,
}

impl HuntCrashStates {
    /// Counts a recording.
    pub fn add(&mut self, counts: &CrashStateCounts, took_ms: u64) {
        self.recordings += 1;
        self.took_ms += took_ms;
        self.images += counts.images;
        self.during_recovery += counts.during_recovery;
        self.unknown += counts.unknown;
        self.single_node += counts.single_node;
        let mut has_others = false;
        for reason in &counts.skipped {
            if self.skipped.len() < MAX_REASONS || self.skipped.contains_key(reason) {
                *self.skipped.entry(reason.clone()).or_default() += 1;
            } else if !std::mem::replace(&mut has_others, true) {
                *self.skipped.entry(OTHER_REASONS.to_owned()).or_default() += 1;
            }
        }
    }

    /// Such as `412 crash states (3 unknown) in 80 of 95 shapes`; `None` without recordings.
    pub fn describe(&self, shapes: &Shapes) -> Option<String> {
        let unknown = (self.unknown > 0).then(|| format!(" ({} unknown)", count(self.unknown)));
        (self.recordings > 0).then(|| {
            format!(
                "{}{} in {} of {}",
                plural(self.images + self.single_node, "crash state"),
                unknown.unwrap_or_default(),
                count(shapes_tried(shapes)),
                plural(shapes.len() as u64, "shape")
            )
        })
    }
}

/// The number of shapes in which an image was tried.
pub fn shapes_tried(shapes: &Shapes) -> u64 {
    shapes.values().filter(|images| **images > 0).count() as u64
}
