//! Coverage of the swarm generator: a value that it never generates is never tested.

use std::collections::BTreeSet;

use perjury_runner::Options;
use perjury_simulator::{Setup, Swarm};
use perjury_systems::registry::SYSTEMS;

tests! {
    []: swarm_varies_every_setting,
        clusters_are_large_enough_for_the_requested_faults,
        rare_settings_pair_with_every_workload_within_200_seeds;
}

/// Settings that the swarm does not vary. Trusting an empty disk (`identity`) is unsafe once a disk is wiped. The
/// catch-up timeout only changes when a join is retried. 3PC without quorums does not tolerate the generated faults.
const FIXED: [&str; 3] = ["identity", "catch-up-timeout-ms", "quorum"];

fn swarm_varies_every_setting() {
    for system in SYSTEMS {
        let base = Setup::new(system.name, system.workloads[0], Options::default());
        let mut swarm = Swarm::new(base);
        // Slowness scales all durations, which would count as varying them.
        swarm.draws.slowness = false;
        let mut drawn = BTreeSet::new();
        for seed in 1..=400 {
            let setup = swarm.draw_setup(seed).expect("a bundled system");
            drawn.extend(setup.settings);
        }
        for setting in system.settings {
            let values = drawn.iter().filter(|(name, _)| name == setting.name).count();
            let fixed = FIXED.contains(&setting.name);
            // One generated value is enough, since the default is a second.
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

fn clusters_are_large_enough_for_the_requested_faults() {
    let mut swarm = Swarm::new(Setup::new("raft", "cas", Options::default()));
    swarm.nemesis = "kill,membership".to_owned();
    for seed in 1..=100 {
        let setup = swarm
            .draw_setup(seed)
            .expect("enough nodes for membership faults");
        assert!(setup.options.nodes >= 4, "{seed}");
    }
}

fn rare_settings_pair_with_every_workload_within_200_seeds() {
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
