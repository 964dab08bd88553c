//! Quorum NWR in the simulator: false positives, mutant detection and determinism.

use crate::simulator::campaigns;
use crate::size::size;

use campaigns::campaign;
use perjury_core::quorum::{Visibility, regularity, staleness};
use perjury_core::{Function, History, Operation, Outcome, Verdict};
use perjury_runner::Options;
use perjury_simulator::{
    NetworkProfile, RunOptions, Setup, WorkloadSpec, all_marks, predicted_visibility, run,
};
use perjury_systems::nwr::MUTANTS;

tests! {
    []: swarm_has_no_false_positives,
        leaderless_systems_have_no_two_leaders_mark,
        deleted_keys_stay_deleted_with_a_short_gc_grace,
        core_mutants_are_detected,
        swarm_runs_are_deterministic,
        partitions_break_regularity_exactly_where_quorums_need_not_intersect,
        staleness_matches_the_wars_prediction,
        swarm_skips_the_set_workload_under_lossy_settings;
}

fn swarm_has_no_false_positives() {
    campaigns::assert_no_false_positives(campaign("nwr", size(4, 40)), 2);
}

fn leaderless_systems_have_no_two_leaders_mark() {
    let leaders = |system: &str| all_marks(system).any(|mark| mark.name == "two-leaders-at-once");
    assert!(leaders("raft") && !leaders("nwr"));
}

fn deleted_keys_stay_deleted_with_a_short_gc_grace() {
    let mut deletes = campaign("nwr", size(4, 40));
    let swarm = &mut deletes.swarm;
    swarm.base.workload = WorkloadSpec::named("delete");
    swarm.draws.workload = false;
    let grace = ("gc-grace-ms".to_owned(), "20".to_owned());
    swarm.base.settings.extend([grace]);
    let tally = campaigns::assert_no_false_positives(deletes, 4);
    let left = tally.unreached_marks(["forgotten", "doubted", "asked-anew"]);
    assert!(left.is_empty(), "{left:?}");
}

fn core_mutants_are_detected() {
    let core = MUTANTS.iter().filter(|bug| bug.core);
    campaigns::assert_detected(core.map(|bug| bug.name), 60);
}

fn swarm_runs_are_deterministic() {
    campaigns::assert_deterministic("nwr");
}

fn partitions_break_regularity_exactly_where_quorums_need_not_intersect() {
    let sizes = |n: u16| (1..=n).flat_map(move |w| (1..=n).map(move |r| (n, w, r)));
    let all = sizes(3).chain(sizes(5)).collect();
    for (n, w, r) in size(vec![(3, 1, 2), (3, 2, 2)], all) {
        let options = Options {
            // The default time limit, and so the default plan, with fewer operations.
            rate: 50.0,
            seed: 1,
            ..Options::default()
        };
        let faults = perjury_nemesis::Options::new(options.nodes, options.time_limit_ms);
        let mut rng = perjury_nemesis::stream(options.seed, "nemesis");
        let mut setup = Setup::new("nwr", "register", options);
        let partition = "partition".parse().expect("a nemesis");
        setup.plan = perjury_nemesis::plan(&partition, &faults, &mut rng).expect("a plan");
        let settings = [("n", n), ("w", w), ("r", r)];
        setup.settings = settings
            .map(|(name, size)| (name.to_owned(), size.to_string()))
            .into();
        let outcome = run(&setup, &RunOptions::default()).expect("a valid setup");
        assert!(outcome.is_clean(), "N={n} W={w} R={r}: {:?}", outcome.violations);
        let expected = if w + r > n {
            Verdict::Valid
        } else {
            Verdict::Invalid
        };
        assert_eq!(
            regularity(&outcome.finished.history).verdict,
            expected,
            "N={n} W={w} R={r}"
        );
    }
}

/// A register store with all repair disabled, so that staleness depends only on latency.
fn unrepaired((n, w, r): (u16, u16, u16), seed: u64) -> Setup {
    let options = Options {
        nodes: n,
        concurrency: 8,
        rate: 100.0,
        time_limit_ms: 10_000,
        seed,
        ..Options::default()
    };
    let mut setup = Setup::new("nwr", "register", options);
    setup.workload.keys = Some(1);
    setup.network_profile = NetworkProfile {
        latency_us: 500,
        jitter_us: 5_000,
        ..NetworkProfile::FAIR
    };
    let numbers =
        [("n", n), ("w", w), ("r", r), ("anti-entropy-ms", 0)].map(|(name, of)| (name, of.to_string()));
    let off = ["read-repair", "handoff"].map(|name| (name, "off".to_owned()));
    let all = numbers.into_iter().chain(off);
    setup.settings = all.map(|(name, value)| (name.to_owned(), value)).collect();
    setup
}

/// The history without the reads that a write overlaps.
fn quiet_reads(history: &History) -> History {
    let writes = |operation: &&Operation| {
        operation.f == Function::Write && operation.completion.outcome != Outcome::Fail
    };
    let writes: Vec<&Operation> = history.operations.iter().filter(writes).collect();
    let quiet = |operation: &&Operation| {
        operation.f == Function::Write
            || writes.iter().all(|write| {
                write.returned() < operation.invoked.index || operation.returned() < write.invoked.index
            })
    };
    History {
        operations: history.operations.iter().filter(quiet).cloned().collect(),
        ..History::default()
    }
}

fn staleness_matches_the_wars_prediction() {
    for quorums in campaigns::first(1, [(3, 1, 1), (3, 1, 2), (3, 2, 1), (5, 2, 2)]) {
        let mut measured: Vec<Visibility> = Vec::new();
        for seed in 1..=size(10, 40) {
            let outcome = run(&unrepaired(quorums, seed), &RunOptions::default()).expect("a valid setup");
            assert!(outcome.is_clean(), "{quorums:?} {seed}: {:?}", outcome.violations);
            let one =
                staleness(&quiet_reads(&outcome.finished.history)).expect("answers name their replicas");
            if measured.is_empty() {
                measured = one.visibility;
            } else {
                for (sum, point) in measured.iter_mut().zip(one.visibility) {
                    (sum.reads, sum.fresh) = (sum.reads + point.reads, sum.fresh + point.fresh);
                }
            }
        }
        let times: Vec<u64> = measured.iter().map(|point| point.after_ns).collect();
        let predicted = predicted_visibility(&unrepaired(quorums, 1), &times, size(10_000, 100_000))
            .expect("settings of NWR");
        let (mut checked, mut least) = (0, 1.0_f64);
        for (place, pair) in measured.windows(2).enumerate() {
            let (reads, fresh) = (pair[0].reads - pair[1].reads, pair[0].fresh - pair[1].fresh);
            if reads < 50 {
                continue;
            }
            let (low, high) = (predicted[place].share(), predicted[place + 1].share());
            let seen = fresh as f64 / reads as f64;
            // The extra 0.01 allows for fsync waits, which WARS does not model.
            let band = |share: f64| 5.0 * (share * (1.0 - share) / reads as f64).sqrt() + 0.01;
            assert!(
                (low - band(low)..=high + band(high)).contains(&seen),
                "{quorums:?}: of {reads} reads that began after {} to {} ns {seen} saw the write, not {low} to {high}",
                times[place],
                times[place + 1]
            );
            checked += 1;
            least = least.min(seen);
        }
        assert!(
            checked >= size(3, 5) && least < 0.99,
            "{quorums:?} shows nothing: {checked} {least}"
        );
    }
}

fn swarm_skips_the_set_workload_under_lossy_settings() {
    for (name, value, drawn) in [
        ("sloppy", "on", false),
        ("versions", "clock", false),
        ("sloppy", "off", true),
    ] {
        let mut swarm = campaign("nwr", 1).swarm;
        swarm.base.settings.insert(name.to_owned(), value.to_owned());
        let mut setups = (0..50).filter_map(|seed| swarm.draw_setup(seed).ok());
        assert_eq!(
            setups.any(|setup| setup.workload.name == "set"),
            drawn,
            "{name}={value}"
        );
    }
}
