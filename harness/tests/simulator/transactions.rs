//! Transactions in the simulator: no false positives, and the history alone reveals atomicity and isolation bugs.

use crate::simulator::campaigns;
use crate::size::size;

use campaigns::{campaign, hunt};
use perjury_runner::Options;
use perjury_simulator::{RunOptions, Setup, ShrinkBudget, Swarm, WorkloadSpec, run, shrink};
use perjury_systems::registry;

tests! {
    []: transactional_workloads_have_no_false_positives,
        history_alone_reveals_transaction_mutants,
        isolation_violation_shrinks,
        run_stops_soon_after_a_transaction_anomaly;
}

const WORKLOADS: [&str; 4] = ["txn-append", "txn-register", "bank", "long-fork"];

/// Mutants that only transactional workloads expose.
const MUTANTS: [&str; 10] = [
    "raft/txn-in-two-steps",
    "raft/txn-reads-old-state",
    "raft/txn-reads-first",
    "raft/txn-adds-to-old-sum",
    "paxos/txn-keeps-last-write",
    "paxos/txn-reads-last",
    "paxos/txn-reads-at-two-moments",
    "paxos/txn-writes-backwards",
    "zab/txn-proposed-in-part",
    "zab/prepares-on-committed-state",
];

fn transactional_workloads_have_no_false_positives() {
    for system in ["raft", "paxos", "zab"] {
        for workload in WORKLOADS {
            let mut campaign = campaign(system, size(1, 10));
            campaign.keep_going = true;
            campaign.invariants = false;
            campaign.swarm.base.workload = WorkloadSpec::named(workload);
            campaign.swarm.draws.workload = false;
            let tally = hunt(&campaign);
            let found: Vec<_> = tally
                .found
                .iter()
                .map(|found| (found.seed, &found.violations))
                .collect();
            assert_eq!(found, Vec::new(), "{system} {workload}");
            assert!(
                5 * tally.undecided <= tally.runs,
                "{system} {workload}: {} of {} undecided",
                tally.undecided,
                tally.runs
            );
        }
    }
}

fn history_alone_reveals_transaction_mutants() {
    let mut undetected = Vec::new();
    for name in campaigns::first(2, MUTANTS) {
        let info = registry::find_mutant(name).expect("a known mutant");
        let (system, _) = name.split_once('/').expect("a system prefix");
        let mut campaign = campaign(system, size(3, 12));
        campaign.keep_going = true;
        campaign.invariants = false;
        campaign.swarm = Swarm::for_mutant(campaign.swarm.base, info);
        let tally = hunt(&campaign);
        let detected = tally.found.iter().any(|found| found.violations[0].is_black_box());
        println!("{name}: {:?} in {} runs", tally.properties, tally.runs);
        if !detected {
            undetected.push((name, tally.mutant_runs));
        }
    }
    assert!(undetected.is_empty(), "{undetected:?}");
}

fn isolation_violation_shrinks() {
    let options = Options {
        time_limit_ms: 2_000,
        nodes: 3,
        ..Options::default()
    };
    let mut setup = Setup::new("raft", "txn-append", options);
    setup.mutant = Some("txn-reads-old-state".to_owned());
    let budget = ShrinkBudget {
        events: 200_000,
        noises: 0,
    };
    let small = shrink(&setup, false, budget, &|| false, &mut |_, _| {})
        .expect("a valid setup")
        .expect("it fails");
    assert_eq!(small.property, "strict-serializable");
    let script = small.setup.script.as_ref().expect("a script");
    assert!(script.operations.len() < 100, "{:?}", small.size);
}

fn run_stops_soon_after_a_transaction_anomaly() {
    for (mutant, workload) in [
        ("txn-reads-old-state", "txn-append"),
        ("txn-adds-to-old-sum", "bank"),
    ] {
        let options = Options {
            time_limit_ms: 30_000,
            stop_on_violation: true,
            ..Options::default()
        };
        let mut setup = Setup::new("raft", workload, options);
        setup.mutant = Some(mutant.to_owned());
        let wanted = RunOptions {
            invariants: false,
            ..RunOptions::default()
        };
        let outcome = run(&setup, &wanted).expect("a valid setup");
        assert!(
            outcome
                .violations
                .iter()
                .any(|violation| violation.is_black_box()),
            "{mutant}: {:?}",
            outcome.violations
        );
        assert!(
            outcome.virtual_ns < 10_000_000_000,
            "{mutant}: {} ms",
            outcome.virtual_ns / 1_000_000
        );
    }
}
