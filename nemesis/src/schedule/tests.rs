use std::collections::BTreeMap;

use super::*;
use crate::faults::catalogue::without_system_file;
use crate::faults::disk::DiskFault;
use crate::streams::stream;

fn plan_for(name: &str, options: &Options, seed: u64) -> Plan {
    let nemesis: Nemesis = name.parse().expect("a known nemesis");
    plan(&nemesis, options, &mut stream(seed, "nemesis")).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// The period in which each fault is active.
fn spans(plan: &Plan) -> Vec<(u64, u64)> {
    let mut from = BTreeMap::new();
    let mut spans = Vec::new();
    for step in &plan.steps {
        match step.what {
            StepKind::Inject(_) => {
                from.insert(step.id, step.at_ms);
            }
            StepKind::Heal => spans.push((from[&step.id], step.at_ms)),
        }
    }
    assert_eq!(spans.len(), from.len(), "every fault is healed");
    spans
}

#[test]
fn every_plan_is_valid_and_heals_all_faults_before_the_end() {
    for entry in without_system_file() {
        for nodes in entry.least_nodes()..=9 {
            for limit_ms in [500, 1_000, 3_000, 10_000, 30_000, 120_000] {
                for seed in 0..crate::size::size(3, 20) {
                    let plan = plan_for(entry.name, &Options::new(nodes, limit_ms), seed);
                    plan.validate(nodes)
                        .unwrap_or_else(|error| panic!("{} {nodes}: {error}", entry.name));
                    assert_eq!(
                        plan.steps.is_empty(),
                        // A node is Byzantine for the whole run.
                        entry.parts.is_empty(),
                        "{} {limit_ms}",
                        entry.name
                    );
                    for (from_ms, to_ms) in spans(&plan) {
                        assert!(
                            from_ms < to_ms && to_ms < limit_ms,
                            "{} {from_ms}..{to_ms}",
                            entry.name
                        );
                    }
                }
            }
        }
    }
}

#[test]
fn rounds_have_fault_free_periods_between_them() {
    for entry in without_system_file() {
        for seed in 0..50 {
            let options = Options::new(5, 60_000);
            let mut broken = spans(&plan_for(entry.name, &options, seed));
            broken.sort_unstable();
            let (mut faulty_ms, mut until_ms) = (0, 0);
            for (from_ms, to_ms) in broken {
                faulty_ms += to_ms.saturating_sub(until_ms.max(from_ms));
                until_ms = until_ms.max(to_ms);
            }
            assert!(
                faulty_ms < 50_000,
                "{} with seed {seed}: broken for {faulty_ms} of 60000 ms",
                entry.name
            );
        }
    }
}

#[test]
fn every_requested_kind_occurs() {
    for (name, limit_ms) in [
        ("all", 30_000),
        ("all", 10_000),
        ("partition,kill,clock", 10_000),
        ("partition,pause", 5_000),
    ] {
        let nemesis: Nemesis = name.parse().expect("known");
        let asked: BTreeSet<&str> = nemesis.parts().iter().map(|part| part.kind()).collect();
        for seed in 0..200 {
            assert_eq!(
                plan_for(name, &Options::new(5, limit_ms), seed).kinds(),
                asked,
                "{name} with seed {seed}"
            );
        }
    }
}

#[test]
fn an_unsupported_fault_is_rejected_if_named_and_skipped_by_all() {
    let mut options = Options::new(3, 10_000);
    let error = |name: &str, options: &Options| {
        let nemesis: Nemesis = name.parse().expect("known");
        plan(&nemesis, options, &mut stream(1, "nemesis")).map_err(|error| error.to_string())
    };
    assert!(error("membership,kill", &options).is_err_and(|error| error.contains("at least 4 nodes")));
    options.supported_kinds.remove(kinds::DISK);
    assert!(error("disk", &options).is_err_and(|error| error.contains("not supported")));
    for seed in 0..20 {
        let kinds = plan_for("all", &options, seed).kinds();
        assert!(!kinds.contains(kinds::DISK) && !kinds.contains(kinds::MEMBERSHIP));
    }
    options.time_limit_ms = 100;
    assert!(error("kill", &options).is_err_and(|error| error.contains("time limit")));
    assert_eq!(error("none", &options), Ok(Plan::default()));
}

#[test]
fn all_and_swarm_skip_faults_that_must_be_named() {
    let mut options = Options::new(5, 30_000);
    let all = |options: &Options| -> Vec<Plan> {
        let seeds = 0..50;
        seeds.map(|seed| plan_for("swarm", options, seed)).collect()
    };
    let flips_a_bit = |plan: &Plan| {
        let flips = |(_, fault): (u32, &Fault)| {
            matches!(
                fault,
                Fault::Disk {
                    defect: DiskFault::FlippedBit,
                    ..
                }
            )
        };
        plan.faults().any(flips)
    };
    assert!(all(&options).iter().any(flips_a_bit));
    options.unless_named = BTreeSet::from([FaultSort::DiskFlippedBit]);
    assert!(!all(&options).iter().any(flips_a_bit));
    assert!(flips_a_bit(&plan_for("disk-flipped-bit", &options, 1)));
}

#[test]
fn only_requested_targets_are_used() {
    use crate::target::Target;
    let mut options = Options::new(5, 30_000);
    options.targets = BTreeSet::from([TargetClass::All]);
    for (_, fault) in plan_for("kill", &options, 3).faults() {
        let Fault::Kill {
            target: Target::Nodes(nodes),
            ..
        } = fault
        else {
            panic!("{fault:?}")
        };
        assert_eq!(nodes.len(), 5);
    }
    options.targets = BTreeSet::from([TargetClass::Leader]);
    assert!(plan_for("pause", &options, 3).faults().all(|(_, fault)| matches!(
        fault,
        Fault::Pause {
            target: Target::Leader { .. }
        }
    )));
}

#[test]
fn drift_stays_within_the_tolerated_rate() {
    use crate::faults::clock::ClockFault;
    let mut options = Options::new(5, 60_000);
    options.drift_limit_ppm = 50_000;
    for seed in 0..50 {
        for (_, fault) in plan_for("clock-drift", &options, seed).faults() {
            let Fault::Clock {
                skew: ClockFault::Drift { rate_ppm },
                ..
            } = fault
            else {
                panic!("{fault:?}")
            };
            assert!(rate_ppm.unsigned_abs() <= 50_000 && *rate_ppm != 0);
        }
    }
}

#[test]
fn plans_are_deterministic_and_differ_by_seed() {
    let options = Options::new(5, 30_000);
    let plans: Vec<Plan> = (0..20).map(|seed| plan_for("swarm", &options, seed)).collect();
    for (seed, plan) in (0..).zip(&plans) {
        assert_eq!(*plan, plan_for("swarm", &options, seed));
    }
    assert!(plans.windows(2).all(|pair| pair[0] != pair[1]));
}
