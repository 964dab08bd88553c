//! Lockstep replay of a simulated run on real processes.

use crate::size::size;

use std::sync::Arc;

use super::support::config;
use perjury_node::environment::LockstepResult;
use perjury_node::{ClusterConfig, ProcessEnvironment};
use perjury_runner::{FinishedTest, Options, Runner};
use perjury_simulator::{Lockstep, LockstepEvent, RunOptions, Setup, Swarm};
use perjury_systems::registry::SYSTEMS;

tests! {
    []: processes_match_the_simulation_in_every_turn,
        first_diverging_turn_is_reported,
        interrupt_is_not_a_harness_error;
}

/// Maximum number of events to replay.
const EVENTS: u64 = 1_500;

/// A random setup for `system`, limited to [`EVENTS`] events.
fn random_setup(system: &str, seed: u64) -> Setup {
    let mut base = Setup::new(system, "cas", Options::default());
    // Snapshot rarely: a process that restarts with a nearly empty log finds segments that the simulation has
    // already released.
    base.settings
        .insert("snapshot-every".to_owned(), "1000".to_owned());
    let swarm = Swarm::new(base);
    let mut setup = swarm.draw_setup(seed).expect("a setup");
    setup.max_events = EVENTS;
    setup
}

fn replay(
    setup: &Setup,
    lockstep: Lockstep,
    mut runner: Runner,
    interrupted: bool,
) -> (LockstepResult, FinishedTest) {
    let folder = tempfile::tempdir().expect("a directory");
    let mut config = ClusterConfig {
        setup: setup.clone(),
        lockstep: Some(Arc::new(lockstep)),
        ..config(&setup.system, setup.options.nodes, folder.path())
    };
    config.traces = true;
    let environment = ProcessEnvironment::start(config).expect("it starts");
    if interrupted {
        environment.interrupter().interrupt();
    }
    let summary = environment.run(
        &mut |now, input, actions| runner.step(now, input, actions),
        &mut |_| {},
    );
    (summary.led.expect("a lockstep result"), runner.finish())
}

fn processes_match_the_simulation_in_every_turn() {
    let mut kills = 0;
    for system in SYSTEMS.iter().take(size(2, SYSTEMS.len())) {
        for seed in [1, 2] {
            let setup = random_setup(system.name, seed);
            let simulated = perjury_simulator::run(&setup, &RunOptions::default()).expect("it can be run");
            let (lockstep, runner) = perjury_simulator::record_lockstep(&setup, true).expect("it can be run");
            kills += lockstep
                .log
                .events
                .iter()
                .filter(|(_, event)| matches!(event, LockstepEvent::Kill { .. }))
                .count();
            let (turns, obstacle) = (lockstep.log.count_turns(), lockstep.log.obstacle);
            let (led, finished) = replay(&setup, lockstep, runner, false);
            let named = format!("{}, seed {seed}", system.name);
            let all = LockstepResult {
                turns,
                ..LockstepResult::default()
            };
            assert_eq!((led, obstacle), (all, None), "{named}");
            assert_eq!(
                finished.history.operations, simulated.finished.history.operations,
                "{named}"
            );
        }
    }
    assert!(kills > 0, "no process was killed");
}

fn first_diverging_turn_is_reported() {
    let setup = random_setup("raft", 1);
    let (mut lockstep, runner) = perjury_simulator::record_lockstep(&setup, true).expect("it can be run");
    let turns = lockstep
        .log
        .events
        .iter_mut()
        .filter_map(|(_, event)| match event {
            LockstepEvent::Turn(turn) => Some(turn),
            _ => None,
        });
    for turn in turns.skip(40) {
        turn.effect ^= 1;
    }
    let (led, _) = replay(&setup, lockstep, runner, false);
    let difference = led.difference.expect("a divergence");
    assert!(difference.starts_with("turn 41 ("), "{difference}");
    assert_eq!(led.stopped, None);
}

fn interrupt_is_not_a_harness_error() {
    let setup = random_setup("raft", 1);
    let (lockstep, runner) = perjury_simulator::record_lockstep(&setup, true).expect("it can be run");
    let (led, finished) = replay(&setup, lockstep, runner, true);
    assert_eq!(led, LockstepResult::default());
    assert!(finished.interrupted && finished.harness_errors.is_empty());
}
