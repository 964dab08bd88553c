//! A hunt: many short tests of real clusters, with varying workloads, faults and load.
//!
//! It continues after a failure, because a frequent crash would otherwise hide a rare loss of data.

mod choices;
mod load;
mod tally;
mod totals;

use std::path::Path;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use perjury_engine::{Error, Result, TestSpec};
use perjury_external::system_file::credentials;
use perjury_external::system_file::schema::SystemFile;
use perjury_results::{Evidence, RunOutcome, plural};
use perjury_runner::exit;

use crate::launcher::{Launcher, ScratchRun, default_jobs};
pub use choices::Choices;
use tally::{HARNESS_ERROR, KeptRun};
pub use tally::{RunLine, Tally};
pub use totals::Totals;

/// A hunt ends if this many runs had a harness error before any had a verdict.
const MAX_FIRST_ERRORS: u64 = 3;

/// A shorter main phase shows too little.
const MIN_TIME_LIMIT: Duration = Duration::from_secs(3);

/// The kind of a violation whose run could not be stored.
const UNSTORED: &str = "violation that was not stored";

/// The progress of a hunt.
pub enum Event<'a> {
    /// A line for the user. It may quote a node's output, so it has to be sanitized before it goes to a terminal.
    Note(String),
    /// A run is the first of its kind of failure, and is about to be kept.
    Found(&'a Evidence),
    /// A run is about to be counted.
    Finished(&'a RunLine),
    /// It was counted.
    Progress(&'a Tally),
}

/// The options of a hunt.
pub struct Hunt<'a> {
    /// The system, whose credentials are removed from rerun commands.
    pub system_file: &'a SystemFile,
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
            .unwrap_or_else(|| default_jobs(self.system_file.is_remote()))
    }

    /// Runs the tests, until there are no more or the time is up.
    ///
    /// # Errors
    /// If a run could not be stored, and no violation was found.
    pub fn run(
        &self,
        tests: impl Iterator<Item = TestSpec>,
        launcher: &dyn Launcher,
        listener: &mut dyn FnMut(Event<'_>),
    ) -> Result<Tally> {
        let (mut tests, mut jobs, store) = (tests.peekable(), self.initial_jobs(), self.store);
        let (began, mut tally, mut error) = (Instant::now(), Tally::default(), None);
        std::thread::scope(|scope| {
            let (sender, finished) = mpsc::channel();
            // What a run takes besides its main phase.
            let (mut running, mut overhead) = (0, Duration::ZERO);
            loop {
                while running < jobs
                    && !launcher.is_interrupted()
                    && let Some(mut spec) = tests.peek().cloned()
                {
                    let left = self
                        .limit
                        .map(|limit| limit.saturating_sub(began.elapsed() + overhead));
                    let Some(is_shortened) = fit(&mut spec, left) else {
                        break;
                    };
                    tests.next();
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
                overhead = run.took.saturating_sub(run.spec.time_limit.unwrap_or_default());
                if let Some(reason) = run.reason_not_to_count(launcher.is_interrupted()) {
                    listener(Event::Note(reason));
                    continue;
                }
                let was_overloaded = run
                    .result
                    .as_ref()
                    .is_ok_and(|one| one.run.test.overload.is_some());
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
            Some(error) if tally.count(RunOutcome::Invalid) == 0 => return Err(error),
            Some(error) => listener(Event::Note(format!("error: {error}"))),
            None => {}
        }
        Ok(tally)
    }

    /// Adds a run to the tally, also if it cannot be stored.
    fn count(&self, run: Finished, tally: &mut Tally, listener: &mut dyn FnMut(Event<'_>)) -> Result<()> {
        let mut line = RunLine::new(run.spec.seed, run.spec.workload.clone(), outcome_of(&run.result));
        let stored = match run.result {
            Ok(scratch) => record(&mut line, scratch, tally, self.store, listener),
            Err(problem) => {
                let spec = credentials::redact_spec(&run.spec, self.system_file);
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

/// Reports a run's result, and keeps the run if it is the first of its kind. After an error, `line` still has the result.
fn record(
    line: &mut RunLine,
    scratch: ScratchRun,
    tally: &Tally,
    store: &Path,
    listener: &mut dyn FnMut(Event<'_>),
) -> Result<()> {
    let (test, verdict) = (&scratch.run.test, &scratch.run.verdict);
    let coverage = &verdict.coverage;
    line.kind = match verdict.outcome {
        RunOutcome::Invalid => verdict.failure_kinds().into_iter().next(),
        RunOutcome::HarnessFailed => Some(HARNESS_ERROR.to_owned()),
        _ => None,
    };
    line.faults = coverage.faults.values().map(|counts| counts.took_effect).sum();
    line.failovers = coverage
        .failovers
        .map_or(coverage.leader_changes, |failovers| failovers.observed);
    let evidence = scratch.evidence();
    let headline = evidence
        .as_ref()
        .map_or_else(ToString::to_string, |evidence| evidence.headline());
    let reason = match verdict.outcome {
        RunOutcome::Valid => String::new(),
        _ => format!(". {headline}"),
    };
    listener(Event::Note(format!(
        "seed {}, {} under {}: {}{reason}",
        test.seed,
        test.workload,
        test.nemesis.join(","),
        verdict.outcome.word()
    )));
    let is_first = line.kind.as_ref().is_some_and(|kind| !tally.has_kind(kind));
    line.kept = is_first.then(|| KeptRun {
        headline,
        again: test.command.clone(),
        stored: None,
    });
    let evidence = evidence?;
    line.failpoints = scratch.failpoints()?;
    line.operations = evidence.history.operations.len() as u64;
    if let Some(kept) = &mut line.kept {
        listener(Event::Found(&evidence));
        kept.stored = Some((evidence.test.id, scratch.keep(store)?.path().to_owned()));
    }
    Ok(())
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
