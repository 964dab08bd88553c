//! Checks that a run is deterministic and, if it is not, finds the first event that differs.

use std::fmt;

use perjury_systems::replica::ConfigError;
use perjury_systems::with_system;

use crate::run::{RunOptions, run_as};
use crate::setup::Setup;
use crate::systems::{self, Simulated};
use crate::world::TranscriptLine;

/// The first difference between two runs of one setup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The first event after which their hashes differ, counted from 1.
    pub event: u64,
    /// How many events the runs had.
    pub events: (u64, u64),
    /// Descriptions of that event from two further runs.
    pub descriptions: (Vec<String>, Vec<String>),
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (one, other) = &self.descriptions;
        writeln!(f, "the runs diverge at event {}", self.event)?;
        writeln!(f, "once:\n{}", one.join("\n"))?;
        write!(f, "and then:\n{}", other.join("\n"))
    }
}

/// Runs a setup twice and compares every event. Returns `None` if the runs are identical.
///
/// # Errors
/// If the setup cannot be run.
pub fn compare(setup: &Setup) -> Result<Option<Difference>, ConfigError> {
    with_system!(&*setup.system, R => compare_as::<R>(setup))
        .unwrap_or_else(|| Err(systems::unknown_system(&setup.system)))
}

/// Like [`compare`], but for any system, bundled or not.
///
/// # Errors
/// If the setup cannot be run.
pub fn compare_as<R: Simulated>(setup: &Setup) -> Result<Option<Difference>, ConfigError> {
    let hashes = RunOptions {
        hashes: true,
        judge: false,
        ..RunOptions::default()
    };
    let one = run_as::<R>(setup, &hashes)?;
    let other = run_as::<R>(setup, &hashes)?;
    if one.hash == other.hash && one.events == other.events {
        return Ok(None);
    }
    let same = one
        .hashes
        .iter()
        .zip(&other.hashes)
        .take_while(|(one, other)| one == other)
        .count() as u64;
    let event = same + 1;
    let described = RunOptions {
        transcript: Some((event, event + 1)),
        judge: false,
        ..RunOptions::default()
    };
    let descriptions = (
        describe_lines(&run_as::<R>(setup, &described)?.transcript),
        describe_lines(&run_as::<R>(setup, &described)?.transcript),
    );
    Ok(Some(Difference {
        event,
        events: (one.events, other.events),
        descriptions,
    }))
}

fn describe_lines(lines: &[TranscriptLine]) -> Vec<String> {
    lines.iter().map(TranscriptLine::to_string).collect()
}
