//! Adds up the runs of a hunt on real clusters.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use perjury_engine::repeat;
use perjury_results::{RunFolder, RunOutcome, plural};
use perjury_runner::exit;
use serde::{Deserialize, Serialize};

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

    fn undecided_workloads(&self) -> Vec<&str> {
        let undecided = self.decided.iter().filter(|(_, is_decided)| !**is_decided);
        undecided.map(|(workload, _)| workload.as_str()).collect()
    }

    /// Valid only if each workload had a valid run, and no run failed.
    pub fn exit_code(&self) -> u8 {
        if self.count(RunOutcome::Invalid) > 0 {
            exit::VIOLATION
        } else if self.count(RunOutcome::HarnessFailed) > 0 {
            exit::HARNESS
        } else if self.count(RunOutcome::Valid) == 0 || !self.undecided_workloads().is_empty() {
            exit::UNKNOWN
        } else {
            exit::VALID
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
        format!(
            "{} in {}; {}, {}, {}; {} unknown, {} failed",
            plural(self.runs(), "run"),
            repeat::duration_arg(Duration::from_secs(elapsed.as_secs())),
            plural(self.operations, "operation"),
            plural(self.faults, "fault"),
            plural(self.failovers, "failover"),
            self.count(RunOutcome::Unknown) + self.count(RunOutcome::HarnessFailed),
            self.count(RunOutcome::Invalid),
        )
    }

    /// The result in one line.
    pub fn conclusion(&self) -> String {
        let (valid, failed) = (self.count(RunOutcome::Valid), self.count(RunOutcome::Invalid));
        let (undecided, runs) = (self.undecided_workloads(), plural(self.runs(), "run"));
        match (failed, valid) {
            (0, 0) if self.runs() == 0 => "unknown: no run finished".to_owned(),
            (0, 0) => format!("unknown: none of {runs} was decided"),
            (0, _) if !undecided.is_empty() => {
                format!("unknown: no run of {} was decided", undecided.join(" or "))
            }
            (0, _) => format!("no violation in {runs}, of which {valid} decided"),
            _ => format!("{failed} of {runs} failed"),
        }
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
        serde_json::json!({
            "runs": self.runs(),
            "failed": self.count(RunOutcome::Invalid),
            "undecided": self.count(RunOutcome::Unknown),
            "undecided_workloads": self.undecided_workloads(),
            "operations": self.operations,
            "failovers": self.failovers,
            "found": failures.map(describe).collect::<Vec<_>>(),
            "harness_error": self.groups.get_key_value(HARNESS_ERROR).map(describe),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn code(runs: &[(&str, RunOutcome)]) -> u8 {
        let mut tally = Tally::default();
        for (workload, outcome) in runs {
            tally.add(RunLine::new(1, Some((*workload).to_owned()), *outcome));
        }
        tally.exit_code()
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
