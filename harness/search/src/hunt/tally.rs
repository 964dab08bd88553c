//! Adds up the runs of a hunt on real clusters.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use perjury_results::{RunFolder, RunOutcome, failpoints, plural};
use serde::{Deserialize, Serialize};

use super::Totals;

/// The kind of a run that had a harness error.
pub(super) const HARNESS_ERROR: &str = "harness error";

/// What a hunt remembers of a run. It is also the run's line in a shard's file.
#[derive(Serialize, Deserialize)]
pub struct RunLine {
    seed: u64,
    /// Shards of earlier builds lack it.
    workload: Option<String>,
    outcome: RunOutcome,
    pub(super) operations: u64,
    pub(super) faults: u64,
    pub(super) failovers: u64,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) failpoints: failpoints::Hits,
    /// The kind of failure, or `HARNESS_ERROR`.
    pub(super) kind: Option<String>,
    /// Set for the first run of its kind.
    pub(super) kept: Option<KeptRun>,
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
            failpoints: BTreeMap::new(),
            kind: None,
            kept: None,
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct KeptRun {
    pub headline: String,
    pub again: String,
    /// The id and folder of the run; `None` if it did not start or could not be stored.
    pub stored: Option<(String, PathBuf)>,
}

/// The runs of one kind.
struct Group {
    runs: u64,
    seed: u64,
    first: KeptRun,
}

/// The results of the runs so far.
#[derive(Default)]
pub struct Tally {
    /// Whether each workload had a run that was decided.
    decided: BTreeMap<String, bool>,
    outcomes: BTreeMap<RunOutcome, u64>,
    operations: u64,
    faults: u64,
    failovers: u64,
    failpoints: failpoints::Hits,
    groups: BTreeMap<String, Group>,
}

impl Tally {
    /// Counts a run.
    pub fn add(&mut self, line: RunLine) {
        if let Some(workload) = line.workload {
            *self.decided.entry(workload).or_default() |=
                matches!(line.outcome, RunOutcome::Valid | RunOutcome::Invalid);
        }
        *self.outcomes.entry(line.outcome).or_default() += 1;
        self.operations += line.operations;
        self.faults += line.faults;
        self.failovers += line.failovers;
        for (point, hits) in line.failpoints {
            *self.failpoints.entry(point).or_default() += hits;
        }
        let Some(kind) = line.kind else { return };
        if let Some(group) = self.groups.get_mut(&kind) {
            group.runs += 1;
        } else if let Some(first) = line.kept {
            self.groups.insert(
                kind,
                Group {
                    runs: 1,
                    seed: line.seed,
                    first,
                },
            );
        }
    }

    pub(super) fn has_kind(&self, kind: &str) -> bool {
        self.groups.contains_key(kind)
    }

    /// How the runs ended.
    pub fn totals(&self) -> Totals {
        let unknown = self.decided.iter().filter(|(_, is_decided)| !**is_decided);
        let failed = self.count(RunOutcome::Invalid);
        let harness_errors = self.count(RunOutcome::HarnessFailed);
        Totals {
            runs: self.runs(),
            failed,
            unknown: self.runs() - self.count(RunOutcome::Valid) - failed - harness_errors,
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

    /// The totals in one line.
    pub fn summary(&self, elapsed: Duration) -> String {
        let mut work = vec![
            plural(self.operations, "operation"),
            plural(self.faults, "fault"),
            plural(self.failovers, "failover"),
        ];
        work.extend(failpoints::counts(&self.failpoints).map(failpoints::describe));
        self.totals().summary(elapsed, &work.join(", "))
    }

    /// Some lines for each kind of failure. `shrink` returns the command that shrinks the run with an id, if there is one.
    pub fn describe_failures(&self, shrink: &dyn Fn(&str) -> Option<String>) -> String {
        let mut text = String::new();
        for (kind, Group { runs, seed, first }) in &self.groups {
            text += &format!(
                "{kind}: {}, first with seed {seed}\n  {}\n  rerun: {}\n",
                plural(*runs, "run"),
                first.headline,
                first.again
            );
            if let Some((id, folder)) = &first.stored {
                if let Some(command) = shrink(id).filter(|_| kind != HARNESS_ERROR) {
                    text += &format!("  shrink: {command}\n");
                }
                text += &format!("  saved in {}\n", folder.display());
            }
        }
        text
    }

    /// The stored run of each kind of violation.
    pub fn failures(&self) -> impl Iterator<Item = RunFolder> {
        let failures = self.groups.iter().filter(|(kind, _)| *kind != HARNESS_ERROR);
        failures.filter_map(|(_, group)| Some(RunFolder::at(&group.first.stored.as_ref()?.1)))
    }

    /// The result as JSON. The fields have the names of those of a simulated hunt.
    pub fn to_json(&self) -> serde_json::Value {
        let describe = |(kind, Group { runs, seed, first }): (&String, &Group)| {
            let (id, folder) = first.stored.clone().unzip();
            serde_json::json!({
                "seed": seed, "runs": runs, "property": kind, "violations": [first.headline],
                "run": id, "folder": folder, "again": first.again,
            })
        };
        let failures = self.groups.iter().filter(|(kind, _)| *kind != HARNESS_ERROR);
        let totals = self.totals();
        totals.to_json(serde_json::json!({
            "undecided_workloads": totals.unknown_workloads,
            "operations": self.operations,
            "failovers": self.failovers,
            "failpoints": failpoints::counts(&self.failpoints),
            "found": failures.map(describe).collect::<Vec<_>>(),
            "harness_error": self.groups.get_key_value(HARNESS_ERROR).map(describe),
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
