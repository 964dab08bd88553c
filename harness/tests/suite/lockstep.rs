//! Real processes, led in step through what was simulated.

use crate::size::size;
use crate::support;

use std::sync::Arc;

use perjury_node::environment::LockstepResult;
use perjury_node::{ClusterConfig, ProcessEnvironment};
use perjury_runner::{FinishedTest, Options, Runner};
use perjury_simulator::{Lockstep, LockstepEvent, RunOptions, Setup, Swarm};
use perjury_systems::registry::SYSTEMS;
use support::config;

/// Events of a run that processes are led through.
const EVENTS: u64 = 1_500;

/// A drawn run of a system, as far as it is wanted.
fn drawn(system: &str, seed: u64) -> Setup {
    let mut base = Setup::new(system, "cas", Options::default());
    // A process that restarts with next to no log finds segments that the simulation has released already.
    base.settings
        .insert("snapshot-every".to_owned(), "1000".to_owned());
    let swarm = Swarm::new(base);
    let mut setup = swarm.draw_setup(seed).expect("it can be drawn");
    setup.max_events = EVENTS;
    setup
}

fn lead(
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
    (summary.led.expect("it was led"), runner.finish())
}

#[test]
fn processes_do_turn_by_turn_what_the_simulated_nodes_did() {
    let mut kills = 0;
    for system in SYSTEMS.iter().take(size(2, SYSTEMS.len())) {
        for seed in [1, 2] {
            let setup = drawn(system.name, seed);
            let simulated = perjury_simulator::run(&setup, &RunOptions::default()).expect("it can be run");
            let (lockstep, runner) = perjury_simulator::record_lockstep(&setup, true).expect("it can be run");
            kills += lockstep
                .log
                .events
                .iter()
                .filter(|(_, event)| matches!(event, LockstepEvent::Kill { .. }))
                .count();
            let (turns, obstacle) = (lockstep.log.count_turns(), lockstep.log.obstacle);
            let (led, finished) = lead(&setup, lockstep, runner, false);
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

#[test]
fn the_first_turn_that_comes_out_otherwise_is_named() {
    let setup = drawn("raft", 1);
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
    let (led, _) = lead(&setup, lockstep, runner, false);
    let difference = led.difference.expect("there is one");
    assert!(difference.starts_with("turn 41 ("), "{difference}");
    assert_eq!(led.stopped, None);
}

#[test]
fn who_interrupts_it_is_not_told_that_the_harness_failed() {
    let setup = drawn("raft", 1);
    let (lockstep, runner) = perjury_simulator::record_lockstep(&setup, true).expect("it can be run");
    let (led, finished) = lead(&setup, lockstep, runner, true);
    assert_eq!(led, LockstepResult::default());
    assert!(finished.interrupted && finished.harness_errors.is_empty());
}
