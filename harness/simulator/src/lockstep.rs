//! Records a simulated run so that real processes can repeat it in lockstep.
//!
//! The recording holds every turn of every node and every input of the runner. The processes then take the same turns,
//! one at a time, and a hash of each turn's effect is compared with the simulation's.

use perjury_runner::Runner;
use perjury_systems::replica::ConfigError;

use crate::run::{RunOptions, Violation, run, runner_of};
use crate::setup::Setup;
pub use crate::world::turns::{LockstepEvent, Turn, TurnKind, TurnLog, effect_hash};

/// A run for processes to repeat.
#[derive(Debug)]
pub struct Lockstep {
    /// Every turn of every node.
    pub log: TurnLog,
    /// A violation that neither the history nor the runner shows, and the number of turns after which it was seen.
    pub unseen: Option<(usize, Violation)>,
}

/// Simulates and records a run. Also returns a runner that issues the same client operations.
///
/// # Errors
/// If the setup cannot be run.
pub fn record_lockstep(setup: &Setup, invariants: bool) -> Result<(Lockstep, Runner), ConfigError> {
    let wanted = RunOptions {
        invariants,
        checker: false,
        recording: true,
        turn_log: true,
        ..RunOptions::default()
    };
    let mut outcome = run(setup, &wanted)?;
    let unseen = outcome
        .violations
        .drain(..)
        .find(|violation| !matches!(violation, Violation::History(_) | Violation::System(_)));
    let mut log = outcome.turn_log.unwrap_or_default();
    let turns = log.count_turns();
    if let Some(Violation::Invariant(_)) = unseen {
        // The violation ended the run before clients could see its effects, so record again without invariants.
        let all = RunOptions {
            invariants: false,
            ..wanted
        };
        log = run(setup, &all)?.turn_log.unwrap_or_default();
    }
    let unseen = unseen.map(|violation| (turns, violation));
    Ok((Lockstep { log, unseen }, runner_of(setup)?))
}
