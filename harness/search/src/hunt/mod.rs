//! A hunt: many short tests of real clusters, with varying workloads, faults and load.
//!
//! It continues after a failure, because a frequent crash would otherwise hide a rare loss of data.

mod choices;
mod coverage;
mod load;
mod page;
mod selection;
mod tally;
mod totals;

use std::path::Path;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use perjury_engine::{Error, Result, TestSpec};
use perjury_external::system_file::credentials;
use perjury_results::hunt::HuntCoverage;
use perjury_results::{Evidence, RunOutcome, plural};
use perjury_runner::exit;

use crate::launcher::{Launcher, ScratchRun, default_jobs};
pub use choices::Choices;
pub use page::{Page, earlier_hunts};
use selection::Selection;
use tally::{Failure, HARNESS_ERROR, KeptRun};
pub use tally::{RunLine, ShrinkCommand, Tally};
pub use totals::Totals;

/// A hunt ends if this many runs had a harness error before any had a verdict.
const MAX_FIRST_ERRORS: u64 = 3;

/// After this many runs in a row without overload, a hunt that has slowed down runs one more cluster again.
const CALM_RUNS: u64 = 4;

/// A shorter main phase shows too little.
const MIN_TIME_LIMIT: Duration = Duration::from_secs(3);

/// The kind of a violation whose run could not be stored.
const UNSTORED: &str = "violation that was not stored";

/// The progress of a hunt.
pub enum Event<'a> {
    /// A line for the user. It may quote a node's output, so it has to be sanitized before it goes to a terminal.
    Note(String),
    /// A run is the first with a kind of failure that is not known, and is about to be kept.
    Found(&'a Evidence),
    /// A run is about to be counted.
    Finished(&'a RunLine),
    /// It was counted.
    Progress(&'a Tally),
}

/// The options of a hunt.
pub struct Hunt<'a> {
    /// What its runs are chosen from.
    pub choices: &'a Choices,
    /// The seeds that it selects from, by index.
    pub seed_at: &'a dyn Fn(u64) -> u64,
    /// Overrides options of a selected test.
    pub adjust: &'a dyn Fn(&mut TestSpec),
    /// What earlier hunts have covered.
    pub covered: HuntCoverage,
    /// The known kinds of failure, besides those in the system file.
    pub baseline: Vec<String>,
    /// The most runs.
    pub runs: u64,
    /// Where the first run of each kind of failure is kept.
    pub store: &'a Path,
    /// How long the hunt may take.
    pub limit: Option<Duration>,
    /// How many clusters run at once. By default, the number falls if the machine is overloaded.
    pub jobs: Option<u16>,
}

/// A run that has ended.
struct Finished {
    spec: TestSpec,
    /// Whether the end of the hunt left it less time than its seed chose.
    is_shortened: bool,
    took: Duration,
    result: Result<ScratchRun>,
}

impl Hunt<'_> {
    /// How many clusters run at once in the beginning.
    pub fn initial_jobs(&self) -> u16 {
        self.jobs
            .unwrap_or_else(|| default_jobs(self.choices.system_file.is_remote()))
    }

    /// The tally before the first run: what can be covered, and what earlier hunts have covered.
    pub fn initial_tally(&self) -> Tally {
        let mut tally = Tally::default();
        tally.cover(self.choices.scope());
        tally.cover(self.covered.clone());
        tally
    }

    /// Runs the tests, until there are no more or the time is up.
    ///
    /// # Errors
    /// If a run could not be stored, and no violation was found.
    pub fn run(&self, launcher: &dyn Launcher, listener: &mut dyn FnMut(Event<'_>)) -> Result<Tally> {
        let (mut selection, mut jobs, store) = (
            Selection::new(self.choices, self.seed_at),
            self.initial_jobs(),
            self.store,
        );
        let (began, mut tally, mut error) = (Instant::now(), self.initial_tally(), None);
        std::thread::scope(|scope| {
            let (sender, finished) = mpsc::channel();
            let (mut started, mut running, mut calm_runs) = (0, 0, 0);
            // The least that a run took besides its main phase. One that fails may wait for minutes.
            let mut overhead: Option<Duration> = None;
            loop {
                while running < jobs && !launcher.is_interrupted() && started < self.runs {
                    let mut spec = self.complete(selection.select(&tally.coverage), &tally.coverage);
                    let left = self
                        .limit
                        .map(|limit| limit.saturating_sub(began.elapsed() + overhead.unwrap_or_default()));
                    let Some(is_shortened) = fit(&mut spec, left) else {
                        break;
                    };
                    started += 1;
                    running += 1;
                    let sender = sender.clone();
                    scope.spawn(move || {
                        let began = Instant::now();
                        let result = ScratchRun::launch(launcher, &spec, store);
                        drop(sender.send(Finished {
                            spec,
                            is_shortened,
                            took: began.elapsed(),
                            result,
                        }));
                    });
                }
                let Some(Ok(run)) = (running > 0).then(|| finished.recv()) else {
                    break;
                };
                running -= 1;
                overhead = overhead
                    .into_iter()
                    .chain(run.took.checked_sub(run.spec.time_limit.unwrap_or_default()))
                    .min();
                if let Some(reason) = run.reason_not_to_count(launcher.is_interrupted()) {
                    listener(Event::Note(reason));
                    continue;
                }
                // A valid run recovers so quickly that its load is measured only once or twice.
                let was_overloaded = run.result.as_ref().is_ok_and(|one| {
                    one.run.test.overload.is_some() && one.run.verdict.outcome != RunOutcome::Valid
                });
                calm_runs = if was_overloaded { 0 } else { calm_runs + 1 };
                if calm_runs >= CALM_RUNS && jobs < self.initial_jobs() {
                    (jobs, calm_runs) = (jobs + 1, 0);
                }
                if was_overloaded && self.jobs.is_none() && jobs > 1 {
                    jobs -= 1;
                    listener(Event::Note(format!(
                        "the machine was overloaded: continuing with {} at a time",
                        plural(jobs.into(), "cluster")
                    )));
                }
                error = self.count(run, &mut tally, listener).err().or(error.take());
                let is_hopeless = tally.runs() >= MAX_FIRST_ERRORS
                    && tally.runs() == tally.count(RunOutcome::HarnessFailed);
                if error.is_some() || is_hopeless {
                    launcher.interrupt();
                }
            }
        });
        match error {
            Some(error) if tally.totals().failed == 0 => return Err(error),
            Some(error) => listener(Event::Note(format!("error: {error}"))),
            None => {}
        }
        Ok(tally)
    }

    /// Adds the options that play no part in the selection.
    fn complete(&self, mut spec: TestSpec, coverage: &HuntCoverage) -> TestSpec {
        let tried = |kind: &str| Some((kind.to_owned(), coverage.tried.get(kind)?.clone()));
        spec.tried_failpoints = spec.nemesis.split(',').filter_map(tried).collect();
        spec.restart_crashed |= !self.baseline.is_empty() || self.choices.system_file.hunt.has_known();
        (self.adjust)(&mut spec);
        let rng = &mut perjury_nemesis::stream(spec.seed, "hunt/load");
        load::vary(&mut spec, &self.choices.system_file, rng);
        spec
    }

    /// Adds a run to the tally, also if it cannot be stored.
    fn count(&self, run: Finished, tally: &mut Tally, listener: &mut dyn FnMut(Event<'_>)) -> Result<()> {
        let mut line = RunLine::new(run.spec.seed, run.spec.workload.clone(), outcome_of(&run.result));
        line.took_ms = run.took.as_millis() as u64;
        let stored = match run.result {
            Ok(scratch) => self.record(&mut line, &run.spec, scratch, tally, listener),
            Err(problem) => {
                let spec = credentials::redact_spec(&run.spec, &self.choices.system_file);
                record_error(&mut line, &spec, problem, listener)
            }
        };
        listener(Event::Finished(&line));
        tally.add(line);
        if stored.is_err() {
            let seed = run.spec.seed;
            listener(Event::Note(format!(
                "seed {seed} could not be stored, which ends the hunt"
            )));
        }
        listener(Event::Progress(tally));
        stored
    }

    /// Reports a run's result, and keeps the run if it is the first of a kind. After an error, `line` still has the result.
    fn record(
        &self,
        line: &mut RunLine,
        spec: &TestSpec,
        scratch: ScratchRun,
        tally: &Tally,
        listener: &mut dyn FnMut(Event<'_>),
    ) -> Result<()> {
        let (test, verdict) = (&scratch.run.test, &scratch.run.verdict);
        let failure = |perjury_verdict::NamedFailure {
                           kind, description, ..
                       }| Failure {
            is_known: self.baseline.contains(&kind) || self.choices.system_file.hunt.is_known(&kind),
            kind,
            description,
        };
        line.workload = Some(test.workload.clone());
        line.failures = verdict.failures().into_iter().map(failure).collect();
        line.doubt = verdict.doubt();
        let evidence = scratch.evidence();
        let mut headline = evidence
            .as_ref()
            .map_or_else(ToString::to_string, |evidence| evidence.headline());
        if let Some(error) = verdict.harness_errors.first().filter(|_| line.is_known()) {
            (line.outcome, headline) = (RunOutcome::HarnessFailed, error.clone());
            line.failures.clear();
        }
        // The headline may have no room for the reason.
        if let Some(gap) = verdict
            .coverage
            .missing
            .first()
            .filter(|_| line.outcome == RunOutcome::Unknown && verdict.open_check().is_none())
        {
            headline = format!("Coverage was too low: {gap}");
        }
        line.kind = match line.outcome {
            RunOutcome::HarnessFailed => Some(HARNESS_ERROR.to_owned()),
            _ => line.failures.first().map(|failure| failure.kind.clone()),
        };
        let counts = &verdict.coverage;
        line.faults = counts.faults.values().map(|counts| counts.took_effect).sum();
        line.failovers = counts
            .failovers
            .map_or(counts.leader_changes, |failovers| failovers.observed);
        let result = match line.outcome {
            RunOutcome::Valid => line.outcome.word().to_owned(),
            _ if line.is_known() => match &line.doubt {
                Some(doubt) => format!("known failure, and otherwise unknown ({doubt}). {headline}"),
                None => format!("known failure. {headline}"),
            },
            outcome => match line.failures.iter().position(|failure| !failure.is_known) {
                Some(new @ 1..) => format!("{}. {}", outcome.word(), line.failures[new].description),
                _ => format!("{}. {headline}", outcome.word()),
            },
        };
        let faults = test.nemesis.join(",");
        listener(Event::Note(format!(
            "seed {}, {} under {faults}: {result}",
            test.seed, test.workload
        )));
        line.kept = (line.outcome != RunOutcome::Valid).then(|| KeptRun {
            headline,
            again: test.command.clone(),
            stored: None,
        });

        let evidence = evidence?;
        line.operations = evidence.history.operations.len() as u64;
        line.fault_ms = coverage::active_ns(&evidence.faults) / 1_000_000;
        let settings = self.choices.settings_of(spec).into_iter();
        line.coverage = HuntCoverage {
            settings: settings
                .map(|setting| (setting, line.is_decided().into()))
                .collect(),
            failpoints: scratch.failpoints()?,
            ..coverage::of_faults(&evidence.faults, &self.choices.faults_of(spec))
        };
        let mut kinds = line
            .kind
            .iter()
            .chain(line.failures.iter().map(|failure| &failure.kind));
        let (is_first, is_known) = (kinds.any(|kind| !tally.has_kind(kind)), line.is_known());
        if let Some(kept) = line.kept.as_mut().filter(|_| is_first) {
            if !is_known {
                listener(Event::Found(&evidence));
            }
            kept.stored = Some((evidence.test.id, scratch.keep(self.store)?.path().to_owned()));
        }
        Ok(())
    }
}

impl Finished {
    /// A run that had too little time counts only if it is valid or invalid all the same.
    fn reason_not_to_count(&self, is_interrupted: bool) -> Option<String> {
        let outcome = outcome_of(&self.result);
        let lacked_time = is_interrupted || self.is_shortened && outcome == RunOutcome::Unknown;
        (lacked_time && !matches!(outcome, RunOutcome::Valid | RunOutcome::Invalid)).then(|| {
            let evidence = self.result.as_ref().ok().and_then(|one| one.evidence().ok());
            let reason = evidence.map_or_else(String::new, |one| format!(". {}", one.headline()));
            let seed = self.spec.seed;
            format!("seed {seed}: not counted, because the hunt ended before the run had a verdict{reason}")
        })
    }
}

/// Shortens a test's main phase to the time that is left, so that the end of the hunt never takes away its recovery and
/// final reads. Returns whether that was necessary, or `None` if too little time is left.
fn fit(spec: &mut TestSpec, left: Option<Duration>) -> Option<bool> {
    let Some(left) = left.filter(|left| Some(*left) < spec.time_limit) else {
        return Some(false);
    };
    let seconds = Duration::from_secs(left.as_secs_f64().round() as u64);
    spec.time_limit = spec.time_limit.min(Some(seconds));
    (seconds >= MIN_TIME_LIMIT).then_some(true)
}

/// A violation stays one if its run could not be stored.
fn outcome_of(result: &Result<ScratchRun>) -> RunOutcome {
    match result {
        Ok(scratch) => scratch.run.verdict.outcome,
        Err(error) if error.exit_code() == exit::VIOLATION => RunOutcome::Invalid,
        Err(_) => RunOutcome::HarnessFailed,
    }
}

/// Reports why a test left no run. Returns the error if the store could not take the run. `spec` has no credentials.
fn record_error(
    line: &mut RunLine,
    spec: &TestSpec,
    problem: Error,
    listener: &mut dyn FnMut(Event<'_>),
) -> Result<()> {
    let (word, kind) = match problem.exit_code() {
        exit::VIOLATION => (RunOutcome::Invalid.word(), UNSTORED),
        _ => (HARNESS_ERROR, HARNESS_ERROR),
    };
    listener(Event::Note(format!("seed {}: {word}: {problem}", spec.seed)));
    line.kind = Some(kind.to_owned());
    line.kept = Some(KeptRun {
        headline: problem.to_string(),
        again: spec.command(),
        stored: None,
    });
    match problem {
        Error::Unkept { .. } => Err(problem),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use perjury_engine::{Bundled, Target};

    use super::*;

    #[test]
    fn the_last_runs_are_shortened_or_not_started() {
        let fitted = |left_ms: Option<u64>| {
            let mut spec = TestSpec::new(Target::Bundled(Bundled::default()), 1);
            spec.time_limit = Some(Duration::from_secs(30));
            let is_shortened = fit(&mut spec, left_ms.map(Duration::from_millis))?;
            Some((is_shortened, spec.time_limit?.as_secs()))
        };
        assert_eq!([fitted(None), fitted(Some(30_000))], [Some((false, 30)); 2]);
        assert_eq!(
            [fitted(Some(5_990)), fitted(Some(2_000))],
            [Some((true, 6)), None]
        );
    }

    #[test]
    fn a_violation_that_cannot_be_stored_is_still_a_violation() {
        let unstored = |code| {
            outcome_of(&Err(Error::Unkept {
                code,
                problem: String::new(),
            }))
        };
        assert_eq!(unstored(exit::VIOLATION), RunOutcome::Invalid);
        assert_eq!(unstored(exit::HARNESS), RunOutcome::HarnessFailed);
    }
}
