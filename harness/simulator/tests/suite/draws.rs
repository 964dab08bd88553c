//! What campaigns leave to chance: what they never draw, they never try.

use std::collections::BTreeSet;

use perjury_runner::Options;
use perjury_simulator::{Setup, Swarm};
use perjury_systems::registry::SYSTEMS;

/// Settings that stay as they are: to trust an empty disk is to break what is promised when one is lost, and a learner that is
/// given up is asked for again, early or late. Without quorums 3PC does not bear what is drawn.
const FIXED: [&str; 3] = ["identity", "catch-up-timeout-ms", "quorum"];

#[test]
fn every_setting_of_a_system_is_drawn_and_takes_several_values() {
    for system in SYSTEMS {
        let base = Setup::new(system.name, system.workloads[0], Options::default());
        let mut swarm = Swarm::new(base);
        // A slow world has longer times all over, which try nothing new.
        swarm.draws.slowness = false;
        let mut drawn = BTreeSet::new();
        for seed in 1..=400 {
            let setup = swarm.draw_setup(seed).expect("a bundled system");
            drawn.extend(setup.settings);
        }
        for setting in system.settings {
            let values = drawn.iter().filter(|(name, _)| name == setting.name).count();
            let fixed = FIXED.contains(&setting.name);
            // What is not drawn is the default, which is another value.
            assert_eq!(
                values == 0,
                fixed,
                "{}: {} has {values}",
                system.name,
                setting.name
            );
        }
    }
}

#[test]
fn clusters_are_large_enough_for_the_faults_that_were_asked_for() {
    let mut swarm = Swarm::new(Setup::new("raft", "cas", Options::default()));
    swarm.nemesis = "kill,membership".to_owned();
    for seed in 1..=100 {
        let setup = swarm
            .draw_setup(seed)
            .expect("its nodes are drawn so that it can be");
        assert!(setup.options.nodes >= 4, "{seed}");
    }
}

#[test]
fn rare_settings_meet_each_workload_early_from_any_seed() {
    let swarm = Swarm::new(Setup::new("raft", "cas", Options::default()));
    for first_seed in [1, 7_000_003] {
        let mut pairs = BTreeSet::new();
        for seed in first_seed..first_seed + 200 {
            let setup = swarm.draw_setup(seed).expect("a bundled system");
            for (name, value) in [
                ("session-capacity", "3"),
                ("lease-drift-ppm", "20000"),
                ("chunk-bytes", "64"),
            ] {
                if setup.settings.get(name).is_some_and(|drawn| drawn == value) {
                    pairs.insert((name, setup.workload.name.clone()));
                }
            }
        }
        assert_eq!(pairs.len(), 3 * 9);
    }
}
