//! A replayable run in one file (`plan.json`): its setup and its expected outcome.
//!
//! The file holds everything that the run depends on, so it can be replayed on any machine. `perjury replay` compares
//! the new trace hash with the stored one.

use perjury_systems::replica::ConfigError;
use serde::{Deserialize, Serialize};

use crate::run::{Outcome, RunOptions, run};
use crate::setup::Setup;

/// Longer runs store no per-event hashes.
const MAX_COMPARED_EVENTS: u64 = 200_000;

/// A run that can be replayed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReplayCase {
    /// The version of the program that ran it.
    pub version: String,
    /// Whether the protocol's invariants were checked. If so, a violation ends the run.
    pub invariants: bool,
    /// The run.
    pub setup: Setup,
    /// The expected outcome, or `None` if it has not been run yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected: Option<ExpectedOutcome>,
    /// The counterexample, line by line.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub story: Vec<String>,
}

/// The recorded outcome of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExpectedOutcome {
    /// The violated property, or `None` for a clean run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub property: Option<String>,
    /// The trace hash, as 16 hexadecimal digits.
    pub hash: String,
    /// The number of events, or `None` if only the hash is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub events: Option<u64>,
    /// The last 16 bits of the rolling hash after every event, as 4 hexadecimal digits each; empty for long runs.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub steps: String,
}

/// How a run compares with its expected outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// There is no expected outcome.
    Nothing,
    /// The run is identical.
    Identical,
    /// The run differs.
    Different {
        /// The first event that differs, counted from 1, or `None` if per-event hashes were not stored.
        event: Option<u64>,
        /// A description of that event in the new run.
        now: Vec<String>,
    },
}

impl ExpectedOutcome {
    /// Summarises a run's outcome. Includes per-event hashes if they were recorded and the run is short enough.
    pub fn of(outcome: &Outcome) -> Self {
        let steps = if outcome.hashes.len() as u64 <= MAX_COMPARED_EVENTS {
            outcome.hashes.iter().map(format_hash).collect()
        } else {
            String::new()
        };
        ExpectedOutcome {
            property: outcome.violations.first().map(crate::Violation::property),
            hash: format!("{:016x}", outcome.hash),
            events: Some(outcome.events),
            steps,
        }
    }
}

fn format_hash(hash: &u64) -> String {
    format!("{:04x}", hash & 0xffff)
}

impl ReplayCase {
    /// The options with which to run a case for comparison.
    pub fn run_options(&self) -> RunOptions {
        RunOptions {
            invariants: self.invariants,
            hashes: true,
            ..RunOptions::default()
        }
    }

    /// Compares `outcome`, which must include per-event hashes, with the expected outcome.
    ///
    /// # Errors
    /// If the setup cannot be run.
    pub fn compare(&self, outcome: &Outcome) -> Result<Comparison, ConfigError> {
        let Some(expected) = &self.expected else {
            return Ok(Comparison::Nothing);
        };
        let same_length = expected.events.is_none_or(|events| events == outcome.events);
        if same_length && expected.hash == format!("{:016x}", outcome.hash) {
            return Ok(Comparison::Identical);
        }
        if expected.steps.is_empty() {
            return Ok(Comparison::Different {
                event: None,
                now: Vec::new(),
            });
        }
        let known = expected.steps.as_bytes().chunks(4);
        let same = known
            .zip(&outcome.hashes)
            .take_while(|(known, now)| *known == format_hash(now).as_bytes())
            .count() as u64;
        let event = same + 1;
        let described = RunOptions {
            transcript: Some((event, event + 1)),
            checker: false,
            hashes: false,
            ..self.run_options()
        };
        let now = run(&self.setup, &described)?.transcript;
        Ok(Comparison::Different {
            event: Some(event),
            now: now.iter().map(ToString::to_string).collect(),
        })
    }
}
