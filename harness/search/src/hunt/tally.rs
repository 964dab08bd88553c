//! Adds up the runs of a hunt on real clusters.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use perjury_results::hunt::{HuntCoverage, HuntRecord, RunGroup};
use perjury_results::{RunFolder, RunOutcome, failpoints, plural};
use serde::{Deserialize, Serialize};

use super::{Totals, coverage};

/// The kind of a run that had a harness error.
pub(super) const HARNESS_ERROR: &str = "harness error";

/// Returns the command that shrinks a run, if there is one, from its id and the kind of failure unless that is its first.
pub type ShrinkCommand<'a> = &'a dyn Fn(&str, Option<&str>) -> Option<String>;

/// What a hunt remembers of a run. It is also the run's line in a shard's file, where earlier versions wrote fewer fields.
#[derive(Serialize, Deserialize)]
pub struct RunLine {
    seed: u64,
    pub(super) workload: Option<String>,
    pub(super) outcome: RunOutcome,
    pub(super) operations: u64,
    pub(super) faults: u64,
    pub(super) failovers: u64,
    #[serde(default)]
    pub(super) took_ms: u64,
    /// How long at least one fault was active.
    #[serde(default)]
    pub(super) fault_ms: u64,
    #[serde(default)]
    pub(super) coverage: HuntCoverage,
    /// The first kind of failure, or `HARNESS_ERROR`.
    pub(super) kind: Option<String>,
    #[serde(default)]
    pub(super) failures: Vec<Failure>,
    /// Why it is unknown, or would be without its failures.
    pub(super) doubt: Option<String>,
    /// Set at least for the first run of each kind.
    pub(super) kept: Option<KeptRun>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Failure {
    pub kind: String,
    pub description: String,
    pub is_known: bool,
}

impl RunLine {
    pub(super) fn new(seed: u64, workload: Option<String>, outcome: RunOutcome) -> Self {
        RunLine {
            seed,
            workload,
            outcome,
            operations: 0,
            faults: 0,
            failovers: 0,
            took_ms: 0,
            fault_ms: 0,
            coverage: HuntCoverage::default(),
            kind: None,
            failures: Vec::new(),
            doubt: None,
            kept: None,
        }
    }

    /// Whether it has failures, and all are known.
    pub(super) fn is_known(&self) -> bool {
        !self.failures.is_empty() && self.failures.iter().all(|failure| failure.is_known)
    }

    /// A known failure is no evidence for anything else, so the rest of its run has to be valid.
    pub(super) fn is_decided(&self) -> bool {
        matches!(self.outcome, RunOutcome::Valid | RunOutcome::Invalid)
            && !(self.is_known() && self.doubt.is_some())
    }
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct KeptRun {
    pub headline: String,
    pub again: String,
    /// The id and folder of the run; `None` if it was not stored.
    pub stored: Option<(String, PathBuf)>,
}

/// The runs of one kind.
struct Group {
    kind: String,
    runs: u64,
    seed: u64,
    is_known: bool,
    /// Whether another failure makes the headline of its first run.
    is_secondary: bool,
    first: KeptRun,
}

impl Group {
    fn add_to(self, groups: &mut Vec<Group>) {
        match groups.iter_mut().find(|group| group.kind == self.kind) {
            Some(group) => (group.runs, group.is_known) = (group.runs + 1, group.is_known && self.is_known),
            None => groups.push(self),
        }
    }

    fn to_record(&self, shrink: ShrinkCommand<'_>) -> RunGroup {
        let stored = self.first.stored.as_ref();
        RunGroup {
            kind: self.kind.clone(),
            runs: self.runs,
            is_known: self.is_known,
            seed: self.seed,
            headline: self.first.headline.clone(),
            rerun: self.first.again.clone(),
            shrink: stored
                .filter(|_| self.kind != HARNESS_ERROR)
                .and_then(|(id, _)| shrink(id, self.is_secondary.then_some(&self.kind))),
            folder: stored.and_then(|(_, folder)| {
                Some(folder.strip_prefix(folder.parent()?.parent()?).ok()?.to_owned())
            }),
        }
    }
}

/// The results of the runs so far.
#[derive(Default)]
pub struct Tally {
    /// Whether each workload had a run that was decided.
    decided: BTreeMap<String, bool>,
    outcomes: BTreeMap<RunOutcome, u64>,
    /// The invalid runs that have only known failures.
    known: u64,
    operations: u64,
    faults: u64,
    failovers: u64,
    took_ms: u64,
    fault_ms: u64,
    pub(super) coverage: HuntCoverage,
    /// Failures and harness errors, in the order in which they were found.
    groups: Vec<Group>,
    unknown: Vec<Group>,
}

impl Tally {
    /// Adds what could be covered, or what an earlier hunt has covered.
    pub fn cover(&mut self, more: HuntCoverage) {
        coverage::add(&mut self.coverage, more);
    }

    /// Counts a run.
    pub fn add(&mut self, mut line: RunLine) {
        if let Some(workload) = line.workload.take() {
            *self.coverage.workloads.entry(workload.clone()).or_default() += u64::from(line.is_decided());
            *self.decided.entry(workload).or_default() |= line.is_decided();
        }
        *self.outcomes.entry(line.outcome).or_default() += 1;
        self.known += u64::from(line.outcome == RunOutcome::Invalid && line.is_known());
        self.operations += line.operations;
        self.faults += line.faults;
        self.failovers += line.failovers;
        self.took_ms += line.took_ms;
        self.fault_ms += line.fault_ms;
        self.cover(line.coverage);
        let Some(first) = line.kept else {
            let groups = self
                .groups
                .iter_mut()
                .filter(|group| line.kind.as_ref() == Some(&group.kind));
            return groups.for_each(|group| group.runs += 1);
        };
        let group = |kind| Group {
            kind,
            runs: 1,
            seed: line.seed,
            is_known: false,
            is_secondary: false,
            first: first.clone(),
        };
        if let Some(doubt) = line.doubt.filter(|_| line.outcome == RunOutcome::Unknown) {
            group(doubt).add_to(&mut self.unknown);
        }
        if let Some(kind) = line
            .kind
            .filter(|kind| line.failures.iter().all(|failure| failure.kind != *kind))
        {
            group(kind).add_to(&mut self.groups);
        }
        for (position, failure) in line.failures.into_iter().enumerate() {
            let mut group = Group {
                is_known: failure.is_known,
                is_secondary: position > 0,
                ..group(failure.kind)
            };
            if group.is_secondary {
                group.first.headline = failure.description;
            }
            group.add_to(&mut self.groups);
        }
    }

    pub(super) fn has_kind(&self, kind: &str) -> bool {
        self.groups.iter().any(|group| group.kind == kind)
    }

    fn findings(&self, is_known: bool) -> impl Iterator<Item = &Group> {
        self.groups
            .iter()
            .filter(move |group| group.kind != HARNESS_ERROR && group.is_known == is_known)
    }

    fn harness_errors(&self) -> Option<&Group> {
        self.groups.iter().find(|group| group.kind == HARNESS_ERROR)
    }

    /// How the runs ended.
    pub fn totals(&self) -> Totals {
        let unknown = self.decided.iter().filter(|(_, is_decided)| !**is_decided);
        let invalid = self.count(RunOutcome::Invalid);
        let harness_errors = self.count(RunOutcome::HarnessFailed);
        Totals {
            runs: self.runs(),
            failed: invalid - self.known,
            known: self.known,
            unknown: self.runs() - self.count(RunOutcome::Valid) - invalid - harness_errors,
            harness_errors,
            exceeded_budgets: 0,
            unknown_workloads: unknown.map(|(workload, _)| workload.clone()).collect(),
        }
    }

    pub(super) fn count(&self, outcome: RunOutcome) -> u64 {
        self.outcomes.get(&outcome).copied().unwrap_or(0)
    }

    /// The number of runs.
    pub fn runs(&self) -> u64 {
        self.outcomes.values().sum()
    }

    fn fault_time_percent(&self) -> Option<u64> {
        (100 * self.fault_ms).checked_div(self.took_ms)
    }

    /// The totals in one line.
    pub fn summary(&self, elapsed: Duration) -> String {
        let share = self.fault_time_percent().filter(|_| self.faults > 0);
        let share = share.map(|percent| format!(" (active {percent}% of the time)"));
        let mut work = vec![
            plural(self.operations, "operation"),
            plural(self.faults, "fault") + &share.unwrap_or_default(),
            plural(self.failovers, "failover"),
        ];
        work.extend(failpoints::counts(&self.coverage.failpoints).map(failpoints::describe));
        self.totals().summary(elapsed, &work.join(", "))
    }

    /// Some lines for each kind of failure.
    pub fn describe_failures(&self, shrink: ShrinkCommand<'_>) -> String {
        let (mut text, mut previous_seed) = (String::new(), None);
        for group in self.findings(true) {
            text += &format!("known: {}: {}\n", group.kind, plural(group.runs, "run"));
        }
        for group in self.findings(false).chain(self.harness_errors()) {
            let RunGroup {
                kind,
                runs,
                seed,
                headline,
                rerun,
                shrink,
                ..
            } = group.to_record(shrink);
            text += &format!("{kind}: {}, first with seed {seed}\n", plural(runs, "run"));
            if previous_seed.replace(seed) != Some(seed) {
                text += &format!("  {headline}\n  rerun: {rerun}\n");
                text.extend(shrink.map(|command| format!("  shrink: {command}\n")));
                text.extend(
                    group
                        .first
                        .stored
                        .iter()
                        .map(|(_, folder)| format!("  saved in {}\n", folder.display())),
                );
            }
        }
        text
    }

    /// The stored runs that were the first with a kind of violation that is not known.
    pub fn failures(&self) -> impl Iterator<Item = RunFolder> {
        let mut folders: Vec<_> = self
            .findings(false)
            .filter_map(|group| group.first.stored.as_ref())
            .collect();
        folders.dedup();
        folders.into_iter().map(|(_, folder)| RunFolder::at(folder))
    }

    /// The results for the hunt's page. `header` has what the runs do not say.
    pub fn to_record(&self, header: HuntRecord, shrink: ShrinkCommand<'_>) -> HuntRecord {
        let (totals, record) = (self.totals(), |group: &Group| group.to_record(shrink));
        HuntRecord {
            exit_code: totals.exit_code(),
            conclusion: totals.conclusion(),
            runs: totals.runs,
            valid: self.count(RunOutcome::Valid),
            failed: totals.failed,
            known: totals.known,
            operations: self.operations,
            faults: self.faults,
            fault_time_percent: self.fault_time_percent().unwrap_or(0),
            findings: self
                .findings(false)
                .chain(self.findings(true))
                .map(record)
                .collect(),
            unknown: self.unknown.iter().map(record).collect(),
            harness_errors: self.harness_errors().map(record),
            coverage: self.coverage.clone(),
            ..header
        }
    }

    /// The result as JSON. The fields have the names of those of a simulated hunt.
    pub fn to_json(&self) -> serde_json::Value {
        let describe = |Group {
                            kind,
                            runs,
                            seed,
                            first,
                            ..
                        }: &Group| {
            let (id, folder) = first.stored.clone().unzip();
            serde_json::json!({
                "seed": seed, "runs": runs, "property": kind, "violations": [first.headline],
                "run": id, "folder": folder, "again": first.again,
            })
        };
        let totals = self.totals();
        totals.to_json(serde_json::json!({
            "undecided_workloads": totals.unknown_workloads,
            "operations": self.operations,
            "failovers": self.failovers,
            "failpoints": failpoints::counts(&self.coverage.failpoints),
            "found": self.findings(false).map(describe).collect::<Vec<_>>(),
            "known": self.findings(true).map(describe).collect::<Vec<_>>(),
            "harness_error": self.harness_errors().map(describe),
        }))
    }
}

#[cfg(test)]
mod tests {
    use perjury_runner::exit;

    use super::*;

    fn code(runs: &[(&str, RunOutcome)]) -> u8 {
        let mut tally = Tally::default();
        for (workload, outcome) in runs {
            tally.add(RunLine::new(1, Some((*workload).to_owned()), *outcome));
        }
        tally.totals().exit_code()
    }

    #[test]
    fn a_known_failure_hides_neither_a_new_one_nor_a_doubt() {
        let code = |known: &[bool], doubt: Option<&str>| {
            let mut line = RunLine::new(1, Some("set".to_owned()), RunOutcome::Invalid);
            let failure = |is_known: &bool| Failure {
                kind: is_known.to_string(),
                description: String::new(),
                is_known: *is_known,
            };
            (line.failures, line.doubt) = (known.iter().map(failure).collect(), doubt.map(str::to_owned));
            let mut tally = Tally::default();
            tally.add(line);
            tally.totals().exit_code()
        };
        assert_eq!(code(&[true], None), exit::VALID);
        assert_eq!(code(&[true, false], None), exit::VIOLATION);
        assert_eq!(code(&[true], Some("cut short")), exit::UNKNOWN);
    }

    #[test]
    fn the_lines_of_released_shards_are_counted() {
        let mut tally = Tally::default();
        for kept in [
            r#"{"headline": "h", "again": "a", "stored": ["id", "s/hunt/id"]}"#,
            "null",
        ] {
            let line = format!(
                r#"{{"seed": 1, "outcome": "invalid", "operations": 5, "faults": 1, "failovers": 0, "kind": "k", "kept": {kept}}}"#
            );
            tally.add(serde_json::from_str(&line).unwrap());
        }
        let record = tally.to_record(HuntRecord::default(), &|_, _| None);
        assert_eq!((record.failed, record.findings[0].runs), (2, 2));
        assert_eq!(record.findings[0].folder, Some("hunt/id".into()));
    }

    #[test]
    fn text_and_json_count_harness_errors_apart_from_unknown_runs() {
        let mut tally = Tally::default();
        for outcome in [RunOutcome::Valid, RunOutcome::Unknown, RunOutcome::HarnessFailed] {
            tally.add(RunLine::new(1, None, outcome));
        }
        let summary = tally.summary(Duration::ZERO);
        assert!(summary.ends_with("1 unknown, 0 failed, 1 with a harness error"));
        assert_eq!(tally.totals().conclusion(), "1 of 3 runs had a harness error");
        assert_eq!(tally.to_json()["undecided"], 1);
        assert_eq!(tally.to_json()["harness_errors"], 1);
    }

    #[test]
    fn a_hunt_is_valid_only_if_each_workload_was_decided() {
        use RunOutcome::{Invalid, Unknown, Valid};

        assert_eq!(code(&[]), exit::UNKNOWN);
        assert_eq!(code(&[("set", Unknown)]), exit::UNKNOWN);
        assert_eq!(code(&[("set", Valid), ("cas", Unknown)]), exit::UNKNOWN);
        assert_eq!(code(&[("set", Valid), ("set", Unknown)]), exit::VALID);
        assert_eq!(code(&[("set", Invalid), ("cas", Unknown)]), exit::VIOLATION);
    }
}
