//! Selects the next run of a hunt: of the coming seeds, the one whose test has the most that was not tried yet.
//!
//! A seed always stands for the same test, so a run can be repeated without the hunt that selected it.

use std::collections::BTreeMap;

use perjury_engine::TestSpec;
use perjury_nemesis::faults::failpoint::{Effect, is_file_point};
use perjury_nemesis::faults::graceful_restart;
use perjury_nemesis::{ExternalSort, FaultSort, NamedNemesis, stream};
use perjury_results::hunt::HuntCoverage;
use rand::RngExt;

use super::choices::{Choices, MAIN_FAULTS, effect_of};
use super::schedule::Schedule;

const CANDIDATES: u64 = 512;

/// The faults of the first runs. They find most bugs of a system that has not been tested before.
const OPENING: [&str; 3] = ["partition", "kill", graceful_restart::KIND];

/// Graceful restarts take runs away from kills, so they get about one in this many at most.
const RUNS_PER_GRACEFUL: u64 = 12;

/// How much more a choice is worth while it is not covered.
const UNCOVERED: f64 = 4.0;

/// The attempts after which a fault that never took effect becomes rare.
const MAX_ATTEMPTS: u64 = 2;

/// These workloads never overwrite a value, so they show any write that is lost or reordered, and get more runs.
const CUMULATIVE_WORKLOADS: [&str; 3] = ["txn-append", "set", "append"];
const CUMULATIVE_SHARE: f64 = 8.0;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Choice {
    Fault(&'static str),
    /// A custom fault or a membership change that overlaps a main fault.
    Interrupted(&'static str),
    Overlap(&'static str, &'static str),
    Workload(String),
    WorkloadUnder(String, &'static str),
    Setting(String),
}

impl Choice {
    /// How many attempts count as one.
    fn share(&self, is_covered: bool) -> f64 {
        match self {
            Choice::Workload(name) | Choice::WorkloadUnder(name, _)
                if CUMULATIVE_WORKLOADS.contains(&&**name) =>
            {
                CUMULATIVE_SHARE
            }
            // Once covered, a value that the file lists twice gets twice the runs.
            Choice::Setting(_) if is_covered => f64::INFINITY,
            _ => 1.0,
        }
    }

    fn is_covered(&self, coverage: &HuntCoverage) -> bool {
        let count = match self {
            Choice::Fault(name) => coverage.faults.get(*name),
            Choice::Interrupted(name) => {
                return MAIN_FAULTS
                    .iter()
                    .any(|main| overlap(name, main).is_covered(coverage));
            }
            Choice::Overlap(one, other) => coverage.overlaps.get(*one).and_then(|others| others.get(*other)),
            Choice::Workload(name) | Choice::WorkloadUnder(name, _) => coverage.workloads.get(name),
            Choice::Setting(setting) => coverage.settings.get(setting),
        };
        count > Some(&0)
    }
}

fn overlap(one: &'static str, other: &'static str) -> Choice {
    Choice::Overlap(one.min(other), one.max(other))
}

fn is_operation(fault: &NamedNemesis) -> bool {
    matches!(
        fault.parts,
        [FaultSort::Membership | FaultSort::External(ExternalSort::Defined(_))]
    )
}

/// Lowest for a test that has this fault and none outside [`OPENING`]. Partitions should last until a failover, and come alone:
/// a node that cannot restart would hide what they show.
fn rank_in_opening(fault: &str, schedule: Schedule, test: &TestSpec) -> [bool; 5] {
    let names = || test.nemesis.split(',');
    let is_basic = matches!(schedule, Schedule::Plain | Schedule::Restarts)
        && names().all(|name| OPENING.contains(&name));
    [
        !names().any(|name| name == fault),
        !is_basic,
        // These check only a feature, not the stored data.
        matches!(test.workload.as_deref(), Some("lock" | "watch")),
        fault == "partition" && test.interval.is_some(),
        fault == "partition" && names().count() > 1,
    ]
}

pub(super) struct Selection<'a> {
    choices: &'a Choices,
    seed_at: &'a dyn Fn(u64) -> u64,
    next: u64,
    /// The faults of [`OPENING`] that have not had their run yet.
    opening: Vec<&'static str>,
    runs: BTreeMap<Schedule, u64>,
    attempts: BTreeMap<Choice, u64>,
    runs_with_holds: u64,
}

impl<'a> Selection<'a> {
    pub fn new(choices: &'a Choices, seed_at: &'a dyn Fn(u64) -> u64) -> Self {
        Selection {
            choices,
            seed_at,
            next: 0,
            opening: Vec::new(),
            runs: BTreeMap::new(),
            attempts: BTreeMap::new(),
            runs_with_holds: 0,
        }
    }

    /// Begins with the faults of [`OPENING`] that no earlier hunt has covered, unless the user chose the faults.
    pub fn plan_opening(&mut self, covered: &HuntCoverage) {
        let choices = self.choices;
        let is_due = |name: &&'static str| {
            choices.is_free
                && choices.all_faults().any(|fault| fault.name == *name)
                && !Choice::Fault(name).is_covered(covered)
        };
        self.opening = OPENING.into_iter().filter(is_due).collect();
        if !self.opening.is_empty() {
            // Few seeds fit, so hunts with adjacent first seeds would otherwise select the same ones.
            self.next = stream((self.seed_at)(0), "hunt/opening").random_range(1..1 << 18);
        }
    }

    /// Without an opening, the first test is that of the first seed.
    pub fn select(&mut self, coverage: &HuntCoverage) -> TestSpec {
        let opening = (!self.opening.is_empty()).then(|| self.opening.remove(0));
        let count = match (opening, self.next) {
            (Some(_), _) => 4 * CANDIDATES,
            (None, 0) => 1,
            _ => CANDIDATES,
        };
        let candidates =
            (self.next..self.next + count).map(|index| (index, self.choices.test_for((self.seed_at)(index))));
        // One run shows that a node, such as an interpreter, has no function that can be held.
        let holds_are_futile = coverage.failpoints.keys().all(|point| is_file_point(point))
            && self.is_backing_off(self.runs_with_holds);
        let best = candidates.min_by_key(|(_, (schedule, test))| {
            // Most kinds of faults occur only in a few schedules, which get more runs until each kind was tried.
            let weight = schedule.weight() + 2 * u64::from(self.has_untried_fault(test, coverage));
            let due = 1_000 * (2 * self.runs.get(schedule).unwrap_or(&0) + 1) / weight;
            let (is_futile, value) = self.rate(*schedule, test, coverage);
            // Positive numbers sort as their bits do.
            (
                opening.map(|fault| rank_in_opening(fault, *schedule, test)),
                is_futile || holds_are_futile && self.has_holds(test) || self.is_graceful_too_soon(test),
                due,
                std::cmp::Reverse(value.to_bits()),
            )
        });
        let (index, (schedule, test)) = best.expect("there is a candidate");
        self.next = index + 1;
        self.runs_with_holds += u64::from(self.has_holds(&test));
        // The opening does not postpone later runs of its schedules.
        *self.runs.entry(schedule).or_default() += u64::from(opening.is_none());
        for (choice, _) in self.choices_of(schedule, &test) {
            *self.attempts.entry(choice).or_default() += 1;
        }
        test
    }

    fn has_untried_fault(&self, test: &TestSpec, coverage: &HuntCoverage) -> bool {
        let mut faults = self
            .choices
            .faults_of(test)
            .into_iter()
            .map(|fault| Choice::Fault(fault.name));
        faults.any(|fault| !self.attempts.contains_key(&fault) && !fault.is_covered(coverage))
    }

    fn is_graceful_too_soon(&self, test: &TestSpec) -> bool {
        self.choices.instead_of_kill.is_some_and(|fault| {
            let attempts = self.attempts.get(&Choice::Fault(fault.name)).unwrap_or(&0);
            self.choices.faults_of(test).contains(&fault)
                && self.runs.values().sum::<u64>() < attempts * RUNS_PER_GRACEFUL
        })
    }

    fn has_holds(&self, test: &TestSpec) -> bool {
        self.choices
            .faults_of(test)
            .iter()
            .filter_map(effect_of)
            .any(Effect::is_at_function)
    }

    /// Whether it is too early to retry what had no effect in all attempts.
    fn is_backing_off(&self, attempts: u64) -> bool {
        self.runs.values().sum::<u64>() < 20 * attempts.pow(2)
    }

    /// Whether a test has a fault that keeps having no effect, and how much of it is new.
    fn rate(&self, schedule: Schedule, test: &TestSpec, coverage: &HuntCoverage) -> (bool, f64) {
        let (mut is_futile, mut value) = (false, 0.0);
        for (choice, weight) in self.choices_of(schedule, test) {
            let (attempts, is_covered) = (
                *self.attempts.get(&choice).unwrap_or(&0),
                choice.is_covered(coverage),
            );
            is_futile |= matches!(choice, Choice::Fault(_))
                && !is_covered
                && attempts >= MAX_ATTEMPTS
                && self.is_backing_off(attempts + 1 - MAX_ATTEMPTS);
            value += weight * if is_covered { 1.0 } else { UNCOVERED }
                / (1.0 + attempts as f64 / choice.share(is_covered)).powi(2);
        }
        // A crash point is tried about once, so the workload has to show any write that is lost there.
        let is_cumulative = test
            .workload
            .as_deref()
            .is_some_and(|name| CUMULATIVE_WORKLOADS.contains(&name));
        if is_cumulative
            && matches!(
                schedule,
                Schedule::FunctionKills | Schedule::FileCrashes | Schedule::PowerFailures
            )
        {
            value += UNCOVERED;
        }
        (is_futile, value)
    }

    /// The choices of a test, with their weights. Its faults share one, or runs with the most faults would always win.
    fn choices_of(&self, schedule: Schedule, test: &TestSpec) -> Vec<(Choice, f64)> {
        let faults = self.choices.faults_of(test);
        let share = 1.0 / faults.len() as f64;
        let settings = self
            .choices
            .settings_of(test)
            .into_iter()
            .map(|setting| (Choice::Setting(setting), 0.3));
        let mut choices: Vec<_> = settings
            .chain(test.workload.clone().map(|name| (Choice::Workload(name), 1.0)))
            .collect();
        let saturated = test.workload.clone().filter(|_| schedule == Schedule::Saturated);
        choices.extend(saturated.map(|name| (Choice::WorkloadUnder(name, "saturation"), 1.0)));
        for (position, fault) in faults.iter().enumerate() {
            choices.push((Choice::Fault(fault.name), 2.0 * share));
            choices.extend(
                test.workload
                    .clone()
                    .map(|name| (Choice::WorkloadUnder(name, fault.name), 0.5 * share)),
            );
            if test.overlap {
                choices.extend(
                    faults[..position]
                        .iter()
                        .map(|other| (overlap(fault.name, other.name), 0.2)),
                );
                let is_interrupted = is_operation(fault) && schedule == Schedule::Overlap;
                choices.extend(is_interrupted.then_some((Choice::Interrupted(fault.name), 2.0)));
            }
        }
        choices
    }
}

#[cfg(test)]
mod tests {
    use super::super::choices::tests::choices;
    use super::*;

    /// The tests of a hunt in which every fault but `futile` takes effect. If that is `hold`, no function is seen.
    fn hunt(first_seed: u64, runs: usize, futile: &str, coverage: &mut HuntCoverage) -> Vec<TestSpec> {
        let (choices, seed_at) = (choices(), |index| first_seed + index);
        let mut selection = Selection::new(&choices, &seed_at);
        let run = |_| {
            let test = selection.select(coverage);
            assert_eq!(test, choices.test_for(test.seed).1);
            let faults = test.nemesis.split(',').filter(|name| *name != futile);
            coverage.faults.extend(faults.map(|name| (name.to_owned(), 1)));
            let point = if futile == "hold" {
                "after fsync wal"
            } else {
                "apply"
            };
            coverage.failpoints.insert(point.to_owned(), 1);
            coverage
                .workloads
                .extend(test.workload.clone().map(|name| (name, 1)));
            coverage
                .settings
                .extend(choices.settings_of(&test).into_iter().map(|name| (name, 1)));
            test
        };
        (0..runs).map(run).collect()
    }

    #[test]
    fn a_hunt_opens_with_partitions_kills_and_graceful_restarts() {
        let choices = choices();
        let mut seeds = std::collections::BTreeSet::new();
        for first in 0..10 {
            let (seed_at, mut coverage) = (|index| first + index, choices.scope());
            let mut selection = Selection::new(&choices, &seed_at);
            selection.plan_opening(&coverage);
            for fault in OPENING {
                let test = selection.select(&coverage);
                assert!(seeds.insert(test.seed));
                let names = Vec::from_iter(test.nemesis.split(','));
                assert!(
                    names.contains(&fault) && names.iter().all(|name| OPENING.contains(name)),
                    "{test:?}"
                );
                assert_eq!(test, choices.test_for(test.seed).1);
            }
            coverage.faults.insert("partition".to_owned(), 1);
            selection.plan_opening(&coverage);
            assert_eq!(selection.opening, OPENING[1..]);
        }
    }

    #[test]
    fn thirty_runs_try_everything_and_interrupt_the_custom_fault() {
        for seed in [1, 100_000, 200_000] {
            let mut coverage = choices().scope();
            let tests = hunt(seed, 30, "", &mut coverage);
            assert_eq!(tests[0].seed, seed);
            for (name, count) in [coverage.faults, coverage.workloads, coverage.settings]
                .into_iter()
                .flatten()
            {
                assert_eq!(count, 1, "{name} with seed {seed}");
            }
            assert!(
                tests
                    .iter()
                    .any(|test| test.overlap && test.nemesis.contains("wipe"))
            );
        }
    }

    #[test]
    fn a_workload_that_keeps_every_write_gets_more_runs() {
        let tests = hunt(1, 40, "", &mut HuntCoverage::default());
        let runs = |name| {
            tests
                .iter()
                .filter(|test| test.workload.as_deref() == Some(name))
                .count()
        };
        assert!(runs("set") >= 2 * runs("cas") && runs("cas") >= 3);
        let mut kills = tests[1..].iter().filter(|test| test.nemesis == "hold-kill");
        assert!(kills.all(|test| test.workload.as_deref() == Some("set")));
    }

    #[test]
    fn holds_and_crashes_at_file_points_get_several_runs_of_their_own() {
        let tests = hunt(1, 40, "", &mut HuntCoverage::default());
        for names in [&["hold"][..], &["file-kill", "file-power-failure"]] {
            let has_only = |test: &&TestSpec| test.nemesis.split(',').all(|name| names.contains(&name));
            assert!(tests.iter().filter(has_only).count() >= 4, "{names:?}");
        }
    }

    #[test]
    fn continued_hunt_starts_with_uncovered_faults() {
        for left in ["clock", "file-error", "disk-slow"] {
            let mut coverage = choices().scope();
            coverage
                .faults
                .iter_mut()
                .for_each(|(name, count)| *count = u64::from(name != left));
            let pairs = coverage.overlaps.values_mut().flat_map(BTreeMap::values_mut);
            pairs.for_each(|count| *count = 1);
            hunt(1, 9, "", &mut coverage);
            assert_eq!(coverage.faults[left], 1, "{left}");
        }
    }

    #[test]
    fn a_fault_without_effect_becomes_rare() {
        let runs = |futile| {
            let tests = hunt(1, 33, futile, &mut HuntCoverage::default());
            tests
                .iter()
                .filter(|test| test.nemesis.contains("hold-kill"))
                .count()
        };
        assert!(runs("hold-kill") == 3 && runs("") >= 6);
    }

    #[test]
    fn an_interpreter_gets_one_run_with_holds_and_several_with_rapid_restarts() {
        let tests = hunt(1, 20, "hold", &mut HuntCoverage::default());
        let with = |name| tests.iter().filter(move |test| test.nemesis.contains(name));
        assert_eq!(with("hold").count(), 1);
        let is_rapid = |test: &&TestSpec| test.interval.is_some_and(|interval| interval.as_secs() <= 2);
        let restarts = with("kill").chain(with(graceful_restart::KIND));
        assert!(restarts.filter(is_rapid).count() >= 2);
    }
}
