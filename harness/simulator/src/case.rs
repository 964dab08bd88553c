//! A replayable run in one file (`plan.json`): its setup and its expected outcome.
//!
//! The file holds everything that the run depends on, so it can be replayed on any machine. `perjury replay` compares
//! the new trace hash with the stored one.

use perjury_systems::replica::ConfigError;
use serde::{Deserialize, Serialize};

use crate::run::{Outcome, RunOptions, run};
use crate::setup::Setup;

/// More events than this are not compared one by one.
const MAX_COMPARED_EVENTS: u64 = 200_000;

/// A run that can be replayed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReplayCase {
    /// The version of the program that ran it.
    pub version: String,
    /// Whether the protocol's invariants were checked: a breach ends the run.
    pub invariants: bool,
    /// The run.
    pub setup: Setup,
    /// The outcome; none if it was not run yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected: Option<ExpectedOutcome>,
    /// The story, sentence by sentence.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub story: Vec<String>,
}

/// The recorded outcome of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExpectedOutcome {
    /// The property that it breaks; none for a clean run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub property: Option<String>,
    /// The rolling hash of everything that happened, as 16 hexadecimal digits.
    pub hash: String,
    /// How many events there were; none if only the hash is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub events: Option<u64>,
    /// The last 16 bits of the rolling hash after every event, as 4 hexadecimal digits each; empty for long runs.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub steps: String,
}

/// How a run compares with what was expected of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// Nothing was expected.
    Nothing,
    /// It is the same, bit for bit.
    Identical,
    /// It is another run.
    Different {
        /// The first event that differs, counted from 1; none if that was not kept.
        event: Option<u64>,
        /// What this event is now.
        now: Vec<String>,
    },
}

impl ExpectedOutcome {
    /// The outcome of a run; with every event, if its hashes were wanted and it is short enough.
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
    /// The options that make a case comparable.
    pub fn run_options(&self) -> RunOptions {
        RunOptions {
            invariants: self.invariants,
            hashes: true,
            ..RunOptions::default()
        }
    }

    /// Compares what it came to now with what was expected; `outcome` has its hashes.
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
            judge: false,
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
