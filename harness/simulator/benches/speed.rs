//! How fast the simulator is: `cargo bench -p perjury-simulator --bench speed`.
//!
//! Runs five-node Raft on one thread, with disks, clocks, invariants and history checking. Each line gives events and
//! simulated seconds per CPU second, as the best of three repetitions. The cases are the swarm runs of `perjury hunt`
//! (faults, all network profiles and slowness factors, from under one to hundreds of operations per second), the same
//! without slowness, the same under light load, and clusters without faults.

use std::time::Duration;

use nix::time::{ClockId, clock_gettime};
use perjury_runner::Options;
use perjury_simulator::{Draws, RunOptions, Setup, Swarm, run};

/// Repetitions per case. The fastest counts.
const REPETITIONS: usize = 3;

/// This thread's CPU time.
fn cpu_time() -> Duration {
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID)
        .expect("threads' time is counted")
        .into()
}

/// Generates the setups for seeds 1 to `runs`.
fn swarm(runs: u64, draws: Draws, options: Options) -> Vec<Setup> {
    let mut swarm = Swarm::new(Setup::new("raft", "cas", options));
    swarm.draws = draws;
    (1..=runs)
        .map(|seed| swarm.draw_setup(seed).expect("it can be drawn"))
        .collect()
}

/// Measures one case and prints its line.
fn measure(name: &str, setups: &[Setup]) {
    let (mut events, mut virtual_ns, mut operations) = (0, 0, 0);
    let mut best = Duration::MAX;
    for _ in 0..REPETITIONS {
        (events, virtual_ns, operations) = (0, 0, 0);
        let before = cpu_time();
        for setup in setups {
            let outcome = run(setup, &RunOptions::default()).expect("it can be run");
            assert!(outcome.is_clean(), "{name}: {:?}", outcome.violations);
            events += outcome.events;
            virtual_ns += outcome.virtual_ns;
            operations += outcome.summary.operations;
        }
        best = best.min(cpu_time() - before);
    }
    let (cpu_s, simulated_s) = (best.as_secs_f64(), virtual_ns as f64 / 1e9);
    println!(
        "{name:<36} {:>6.2} M events/s {:>9.0} simulated s/s   ({} runs, {:.1} M events, {simulated_s:.0} simulated s \
         with {:.0} operations/s, {cpu_s:.2} s)",
        events as f64 / 1e6 / cpu_s,
        simulated_s / cpu_s,
        setups.len(),
        events as f64 / 1e6,
        operations as f64 / simulated_s,
    );
}

fn main() {
    let five = Draws {
        nodes: false,
        ..Draws::ALL
    };
    let options = Options {
        recovery_limit_ms: 20_000,
        ..Options::default()
    };
    measure("swarm", &swarm(200, five, options.clone()));
    let rack = Draws {
        slowness: false,
        ..five
    };
    measure("swarm, machines side by side", &swarm(200, rack, options.clone()));
    let light = Options {
        rate: 10.0,
        concurrency: 5,
        ..options.clone()
    };
    let unloaded = Draws {
        workload: false,
        ..five
    };
    measure("swarm, 10 operations/s", &swarm(400, unloaded, light.clone()));
    let quiet = |rate, time_limit_ms| {
        let options = Options {
            rate,
            time_limit_ms,
            ..light.clone()
        };
        [Setup::new("raft", "register", options)]
    };
    measure("no faults, 200 operations/s", &quiet(200.0, 600_000));
    measure("no faults, 10 operations/s", &quiet(10.0, 3_600_000));
    measure("no faults, an operation a minute", &quiet(1.0 / 60.0, 36_000_000));
}
