//! What a case states about an excuse, and how that is checked.

use std::time::Duration;

use libtest_mimic::Failed;
use perjury_results::RunFolder;
use perjury_verdict::{ExcuseKind, Observations, VerdictRecord, exit};
use serde_json::json;

use super::observed::{self, Change};
use crate::conformance::folder::RUNS;
use crate::conformance::scripted::Scripted;
use crate::conformance::simulation::{Decide, check_stored};
use crate::framework::Test;

pub struct Case {
    pub excuse: ExcuseKind,
    /// A correct store that gets a worse result without the excuse.
    pub correct: Run,
    pub result: Expected,
    /// Stores that resemble it.
    pub bugs: &'static [Bug],
}

/// The result of a correct store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expected {
    Valid,
    Unknown,
    /// Unknown, and a hunt with this run cannot pass.
    Unresolved,
    HarnessError,
}

pub enum Bug {
    /// The run is invalid, with a failure whose kind contains this text.
    Invalid(Run, &'static str),
    /// The observations do not prove it, so it is excused. The run is still not valid.
    NotValid(Run),
}

/// A store, with a name for its test.
pub enum Run {
    Simulated(&'static str, fn() -> Scripted),
    /// Changes to the observations of a healthy run.
    Observed(&'static str, &'static [Change]),
}

struct Recorded {
    observations: Observations,
    decide: Decide,
    output: String,
}

impl Recorded {
    fn verdict(&self, disabled_excuse: Option<ExcuseKind>) -> VerdictRecord {
        let run = Observations {
            disabled_excuse,
            ..self.observations.clone()
        };
        (self.decide)(&run).to_record(&run, "", Duration::ZERO)
    }

    fn require(&self, holds: bool, expected: &str, verdict: &VerdictRecord) -> Result<(), Failed> {
        if holds {
            return Ok(());
        }
        let excuses = Vec::from_iter(verdict.excused.iter().map(|one| (one.excuse, one.is_unresolved)));
        let (outcome, failures) = (verdict.outcome, failure_kinds(verdict));
        Err(format!(
            "expected {expected}, found {outcome:?} with {failures:?} and the excuses {excuses:?}\n{}",
            self.output
        )
        .into())
    }
}

impl Run {
    fn name(&self) -> &'static str {
        match self {
            Run::Simulated(name, _) | Run::Observed(name, _) => name,
        }
    }

    fn record(&self) -> Result<Recorded, Failed> {
        match self {
            Run::Simulated(_, store) => simulate(store()),
            Run::Observed(_, changes) => Ok(Recorded {
                observations: observed::observe(changes),
                decide: Box::new(observed::verdict_of),
                output: String::new(),
            }),
        }
    }
}

/// Runs a store, and reads the stored run as `perjury check` does.
fn simulate(store: Scripted) -> Result<Recorded, Failed> {
    let finished = store.run()?;
    let summary = finished.summary.ok_or(&finished.output)?;
    let folder = RunFolder::at(finished.folder.path().join(RUNS).join("latest"));
    let (observations, decide) = check_stored(&folder)?;
    let again = decide(&observations);
    assert_eq!(
        (again.outcome, again.excused.len()),
        (summary.outcome, summary.excused.len()),
        "the stored run has another verdict"
    );
    Ok(Recorded {
        observations,
        decide,
        output: finished.output,
    })
}

fn failure_kinds(verdict: &VerdictRecord) -> Vec<String> {
    verdict
        .failures()
        .into_iter()
        .map(|failure| failure.kind)
        .collect()
}

impl Case {
    pub fn tests(&'static self) -> impl Iterator<Item = Test> {
        let rule = json!(self.excuse).to_string().replace('"', "");
        let name = move |role: &str, run: &Run| format!("{rule}::{role}::{}", run.name());
        let correct = test!(name("correct", &self.correct), || self.check_correct());
        let bugs = self
            .bugs
            .iter()
            .map(move |bug| test!(name("bug", bug.run()), || bug.check()));
        [correct].into_iter().chain(bugs)
    }

    fn check_correct(&self) -> Result<(), Failed> {
        let run = self.correct.record()?;
        let (with, without) = (run.verdict(None), run.verdict(Some(self.excuse)));
        let result = match with.exit_code {
            exit::VALID => Some(Expected::Valid),
            exit::UNKNOWN if with.excused.iter().any(|one| one.is_unresolved) => Some(Expected::Unresolved),
            exit::UNKNOWN => Some(Expected::Unknown),
            exit::HARNESS => Some(Expected::HarnessError),
            _ => None,
        };
        let expected = format!("{:?} with {:?}", self.result, self.excuse);
        let applies = with.excused.iter().any(|one| one.excuse == self.excuse);
        run.require(result == Some(self.result) && applies, &expected, &with)?;

        let is_worse = without.exit_code == exit::VIOLATION
            || with.exit_code == exit::VALID && without.exit_code != exit::VALID;
        run.require(is_worse, "a worse result without the rule", &without)?;

        // The record keeps what the excuse has removed from the verdict.
        let keeps = with.excused_failures().into_iter().all(|(failure, why)| {
            let is_kept = |finding| without.findings.contains(finding);
            why.excuse != self.excuse
                || without.failures().contains(&failure) && why.finding.iter().all(is_kept)
        });
        run.require(keeps, "the excused failures without the rule", &without)
    }
}

impl Bug {
    fn run(&self) -> &Run {
        let (Bug::Invalid(run, _) | Bug::NotValid(run)) = self;
        run
    }

    fn check(&self) -> Result<(), Failed> {
        let run = self.run().record()?;
        let verdict = run.verdict(None);
        match self {
            Bug::Invalid(_, kind) => {
                let has_kind = failure_kinds(&verdict).iter().any(|own| own.contains(kind));
                run.require(
                    verdict.exit_code == exit::VIOLATION && has_kind,
                    &format!("Invalid with {kind:?}"),
                    &verdict,
                )
            }
            Bug::NotValid(_) => {
                let is_open = ![exit::VALID, exit::VIOLATION].contains(&verdict.exit_code);
                run.require(
                    is_open && verdict.open_excuses().next().is_some(),
                    "an excused failure that is not allowed",
                    &verdict,
                )
            }
        }
    }
}
