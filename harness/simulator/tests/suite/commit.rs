//! Atomic commitment and compensation in the simulator: never accused, whatever breaks; planted bugs found; the same every
//! time.

use crate::campaigns;
use crate::costs;
use crate::size::size;

use campaigns::campaign;
use perjury_systems::commit::Scheme;

#[test]
fn correct_schemes_are_never_accused_in_a_swarm() {
    for scheme in Scheme::ALL {
        campaigns::never_accused(campaign(scheme.name(), size(1, 30)), 0);
    }
}

#[test]
fn planted_bugs_are_found_within_a_few_runs() {
    let bugs = Scheme::ALL.iter().flat_map(|scheme| scheme.mutants());
    campaigns::found(bugs.map(|bug| bug.name), 60);
}

#[test]
fn the_textbook_contradicts_itself_when_it_is_cut_in_two() {
    let mut partitioned = campaign("3pc", 60);
    let swarm = &mut partitioned.swarm;
    swarm.base.settings.insert("quorum".into(), "off".into());
    swarm.nemesis = "partition".into();
    let tally = campaigns::hunt(&partitioned);
    assert!(tally.failed > 0, "plain 3PC is not safe under partitions");
}

#[test]
fn stories_name_the_transaction_its_participants_and_the_moment() {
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
    campaigns::assert_stories(bugs, "commit-stories.txt");
}

#[test]
fn a_swarm_run_is_the_same_every_time() {
    for scheme in Scheme::ALL {
        campaigns::same_every_time(scheme.name());
    }
}

/// Prints the costs of each scheme. `docs/reference/measurements.md` has the command and part of the table.
#[test]
#[ignore = "a measurement, which takes minutes"]
fn what_the_schemes_cost_and_that_only_the_textbook_breaks_its_promises() {
    let runs = campaigns::number("PERJURY_TEST_RUNS", 3);
    println!("{}", costs::HEADS);
    let mut broken = Vec::new();
    for (name, system, setting) in costs::SCHEMES {
        for fault in costs::FAULTS {
            let line = costs::observe(system, setting, fault, runs);
            println!("{}", line.told(name, fault, runs));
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

#[test]
fn a_broker_works_off_its_backlog_though_consumers_are_often_silent() {
    let mut one = campaign("outbox", 1);
    one.first_seed = 2964;
    campaigns::never_accused(one, 0);
}
