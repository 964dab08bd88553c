//! Atomic commitment and compensation in the simulator: false positives, mutant detection and determinism.

use crate::simulator::campaigns;
use crate::simulator::costs;
use crate::size::size;

use campaigns::campaign;
use perjury_systems::commit::Scheme;

tests! {
    []: swarm_has_no_false_positives,
        every_mutant_is_detected,
        textbook_3pc_is_unsafe_under_partitions,
        counterexamples_match_the_golden_file,
        swarm_runs_are_deterministic,
        broker_drains_its_backlog_despite_unresponsive_consumers;
    ..[test!("measure_scheme_costs_and_violations", measure_scheme_costs_and_violations).manual()];
}

fn swarm_has_no_false_positives() {
    for scheme in Scheme::ALL {
        campaigns::assert_no_false_positives(campaign(scheme.name(), size(1, 30)), 0);
    }
}

fn every_mutant_is_detected() {
    let bugs = Scheme::ALL.iter().flat_map(|scheme| scheme.mutants());
    campaigns::assert_detected(bugs.map(|bug| bug.name), 60);
}

fn textbook_3pc_is_unsafe_under_partitions() {
    let mut partitioned = campaign("3pc", 60);
    let swarm = &mut partitioned.swarm;
    swarm.base.settings.insert("quorum".into(), "off".into());
    swarm.nemesis = "partition".into();
    let tally = campaigns::hunt(&partitioned);
    assert!(tally.failed > 0, "plain 3PC is not safe under partitions");
}

fn counterexamples_match_the_golden_file() {
    let bugs = [
        "2pc/vote-timeout-means-yes",
        "2pc/decision-not-logged-first",
        "2pc/forget-before-all-acks",
        "3pc/timeout-commits-in-wait",
        "tcc/empty-cancel-releases",
        "tcc/try-after-cancel",
        "saga/compensation-not-idempotent",
        "saga/log-not-durable",
        "outbox/consumer-without-dedup",
        "mq/half-message-visible",
    ];
    campaigns::assert_counterexamples(bugs, "commit-stories.txt");
}

fn swarm_runs_are_deterministic() {
    for scheme in Scheme::ALL {
        campaigns::assert_deterministic(scheme.name());
    }
}

/// Prints the costs of each scheme. `docs/concepts/atomic-commit.md` has the command and some of the figures.
/// It runs only with `--ignored`: it is a measurement, which takes minutes.
fn measure_scheme_costs_and_violations() {
    let runs = campaigns::env_or("PERJURY_TEST_RUNS", 3);
    println!("{}", costs::HEADER);
    let mut broken = Vec::new();
    for (name, system, setting) in costs::SCHEMES {
        for fault in costs::FAULTS {
            let line = costs::observe(system, setting, fault, runs);
            println!("{}", line.to_row(name, fault, runs));
            if line.broken > 0 {
                broken.push((*system, *setting, *fault));
            }
        }
    }
    assert!(broken.contains(&("3pc", "quorum=off", "partition")), "{broken:?}");
    assert!(
        broken.iter().all(|(_, setting, _)| *setting == "quorum=off"),
        "{broken:?}"
    );
}

fn broker_drains_its_backlog_despite_unresponsive_consumers() {
    let mut one = campaign("outbox", 1);
    one.first_seed = 2964;
    campaigns::assert_no_false_positives(one, 0);
}
