//! Runs regression files against the current build, as often as their failure rates require.

mod file;
mod paths;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use perjury_engine::{Environment, Error, Events, Result, Target, TestSpec};
use perjury_external::systems;
use perjury_results::crash_states::CrashFocus;
use perjury_results::regression::RegressionResult;
use perjury_results::{Evidence, RunOutcome, plural};
use perjury_verdict::ExcuseKind;
use perjury_verdict::regression::count_operations;

use crate::launcher::{Launcher, ScratchRun};
pub(crate) use file::RegressionFile;
pub use file::is_regression_file;

/// The file in a run's folder to which `shrink` writes by default.
pub const DEFAULT_FILE: &str = "regression.json";

/// The folder of the store that has the kept runs.
pub const TEST_NAME: &str = "regress";

/// A file is unknown once this many runs did not count, plus two for each pass.
const MAX_UNKNOWN_RUNS: u32 = 8;

/// If a run does too little work, the next ones get this much more time than it would have needed, up to a multiple of the file's.
const EXTENSION_MARGIN: f64 = 1.25;
const MAX_EXTENSION: u32 = 30;

/// With fewer operations during a fault, a run has not tested it.
const MIN_TRIES_DURING_FAULT: usize = 10;

/// What a run takes besides its main phase, until one has been timed.
const TYPICAL_OVERHEAD: Duration = Duration::from_secs(3);

/// How long a run is expected to take if it passes. A failing run says little about that, since it waits for missing data.
pub(crate) fn passing_time(time_limit: Duration, focus: Option<&CrashFocus>) -> Duration {
    let images = focus.map_or(0, |focus| {
        (u64::from(focus.images) + 1) * u64::from(focus.image_ms)
    });
    time_limit + TYPICAL_OVERHEAD + Duration::from_millis(images)
}

/// An expected time: `40 s`, `3 min`.
pub fn describe_wait(time: Duration) -> String {
    match time.as_secs() {
        seconds @ 0..120 => format!("{} s", seconds.max(1)),
        seconds => format!("{} min", (seconds + 30) / 60),
    }
}

/// A regression file that is ready to run.
pub struct Regression {
    /// Its test. Only the seed differs between runs.
    pub spec: TestSpec,
    /// How many runs must pass.
    pub required: u32,
    /// Where it was read from.
    pub path: PathBuf,
    file: RegressionFile,
}

/// Reads a file, or those in a folder. `system` and `settings` override what they say.
///
/// # Errors
/// If there is no file, or one is invalid, lacks a setting or names a system file that is missing.
pub fn load(path: &Path, system: Option<&str>, settings: &[(String, String)]) -> Result<Vec<Regression>> {
    let problem = |path: &Path, problem: &str| Error::Usage(format!("{}: {problem}", path.display()));
    let files = paths::list_files(path)?;
    if files.is_empty() {
        return Err(problem(
            path,
            "the folder has no .json file\nhint: `perjury shrink RUN --regression FILE` writes one",
        ));
    }
    let open = |file: &PathBuf| {
        Regression::open(file, system, settings).map_err(|error| problem(file, &error.to_string()))
    };
    files.iter().map(open).collect()
}

/// The number of faults that took effect. In an external system, a fault at the leader also has to have found it.
pub(crate) fn effective_faults(evidence: &Evidence) -> usize {
    let faults = evidence.test.plan.faults().filter(|(id, fault)| {
        let needs_leader = evidence.test.system_file.is_some() && fault.targets_leader();
        let record = evidence.faults.iter().find(|record| record.id == *id);
        record.is_some_and(|record| record.effect.took_effect && (record.leader.is_some() || !needs_leader))
    });
    faults.count()
}

impl Regression {
    fn open(path: &Path, given_system: Option<&str>, given: &[(String, String)]) -> Result<Self> {
        let (file, mut spec) = RegressionFile::parse(&std::fs::read(path)?).map_err(Error::Usage)?;
        match (&mut spec.target, given_system) {
            (Target::External { system: name, .. } | Target::Maelstrom { program: name }, Some(given)) => {
                given.clone_into(name)
            }
            (Target::Bundled(bundled), Some(given)) => given.clone_into(&mut bundled.system),
            (Target::External { system, .. }, None) if systems::text_of(system).is_none() => {
                *system = paths::find_system(system, path).ok_or_else(|| {
                    Error::Usage(format!(
                        "cannot find the system file {system}\nhint: name it with --system"
                    ))
                })?;
            }
            _ => {}
        }
        let system_dir = match &spec.target {
            Target::External { system, .. } => paths::system_dir(system)?,
            _ => std::env::current_dir()?,
        };
        let mut missing = String::new();
        for (name, value) in &file.settings {
            match value {
                _ if given.iter().any(|(other, _)| other == name) => {}
                Some(value) => spec.settings.push((
                    name.clone(),
                    value.replace(paths::SYSTEM_DIR, &system_dir.to_string_lossy()),
                )),
                None => missing += &format!(" --set {name}=VALUE"),
            }
        }
        if !missing.is_empty() {
            return Err(Error::Usage(format!(
                "a regression file stores no credentials and no absolute paths\nhint: add{missing}, or call `Test::set`"
            )));
        }
        spec.settings.extend_from_slice(given);
        spec.plan = Some(path.to_owned());
        spec.name = Some(TEST_NAME.to_owned());
        spec.expected_by =
            (spec.expect.is_some() || spec.isolation.is_some()).then(|| path.display().to_string());
        Ok(Regression {
            spec,
            required: file.reproduced.required_passes(),
            path: path.to_owned(),
            file,
        })
    }

    /// Checks its test without running it.
    ///
    /// # Errors
    /// If the test does not fit the current system file.
    pub fn validate(&self, environment: &dyn Environment) -> Result<()> {
        perjury_engine::plan(environment, &self.spec)
            .and_then(|record| environment.validate(&record))
            .map_err(|error| match error {
                Error::Usage(problem) => {
                    Error::Usage(format!("cannot run {}: {problem}", self.path.display()))
                }
                other => other,
            })
    }

    /// Runs it with consecutive seeds until enough runs have passed, or one has a violation, an unresolved failure or a harness error. Unless it
    /// passes, its last run is kept in `store`.
    pub fn run(
        &self,
        first_seed: u64,
        store: &Path,
        launcher: &dyn Launcher,
        events: &Events,
    ) -> RegressionResult {
        let mut result = RegressionResult {
            file: self.path.display().to_string(),
            failure: self.file.failure.clone(),
            reproduced: self.file.reproduced,
            crash: (self.file.crash_focus.iter().flat_map(|focus| &focus.crashes))
                .map(|crash| crash.kind)
                .max(),
            outcome: RunOutcome::Unknown,
            required: self.required,
            passed: 0,
            runs: 0,
            found: None,
            reason: None,
            kept: None,
            allowed: Default::default(),
        };
        events.note(format_args!(
            "{}: testing {} for \"{}\"; {} must pass, which takes about {}",
            result.file,
            self.spec.target.name(),
            result.failure,
            plural(self.required.into(), "run"),
            describe_wait(
                passing_time(
                    self.spec.time_limit.unwrap_or_default(),
                    self.file.crash_focus.as_ref()
                )
                .saturating_mul(self.required)
            )
        ));
        if let Err(error) = self.repeat(&mut result, first_seed, store, launcher, events) {
            // A violation stands even if its run could not be stored.
            result.outcome =
                if result.found.is_some() || error.exit_code() == perjury_verdict::exit::VIOLATION {
                    RunOutcome::Invalid
                } else if launcher.is_interrupted() {
                    RunOutcome::Interrupted
                } else {
                    RunOutcome::HarnessFailed
                };
            result.reason = (result.outcome != RunOutcome::Interrupted).then(|| error.to_string());
        }
        result
    }

    fn repeat(
        &self,
        result: &mut RegressionResult,
        first_seed: u64,
        store: &Path,
        launcher: &dyn Launcher,
        events: &Events,
    ) -> Result<()> {
        let (began, mut time_limit) = (Instant::now(), self.spec.time_limit);
        while result.passed < self.required {
            let seed = first_seed.wrapping_add(result.runs.into());
            // The faults stay at the end, so that they meet as much data as in the failing runs.
            let delay = time_limit.unwrap_or_default() - self.spec.time_limit.unwrap_or_default();
            let plan = (!delay.is_zero())
                .then(|| self.file.delayed_plan(delay))
                .transpose()?;
            let scratch = ScratchRun::launch(
                launcher,
                &TestSpec {
                    seed,
                    time_limit,
                    plan: Some(plan.as_deref().unwrap_or(&self.path).to_owned()),
                    ..self.spec.clone()
                },
                store,
            )?;
            result.runs += 1;
            let verdict = &scratch.run.verdict;
            let kinds = Vec::from_iter(
                verdict
                    .failure_kinds()
                    .iter()
                    .map(|kind| paths::portable_kind(kind)),
            );
            result.found = match kinds.contains(&result.failure) || verdict.has_failure(&result.failure) {
                true => Some(result.failure.clone()),
                false => kinds.into_iter().next(),
            };
            let evidence = scratch.evidence()?;
            let (faults, coverage) = (effective_faults(&evidence), &self.file.coverage);
            let (operations, is_tried) = (count_operations(verdict), has_tried_during_faults(&evidence));
            let outcome = coverage.count(verdict, faults, is_tried);
            let factor = EXTENSION_MARGIN * coverage.operations as f64 / operations.max(1) as f64;
            if operations < coverage.operations || factor < 0.5 {
                let longest = self.spec.time_limit.map(|limit| limit * MAX_EXTENSION);
                let scaled =
                    |limit: Duration| Duration::from_millis((limit.as_millis() as f64 * factor) as u64);
                time_limit = time_limit.map(scaled).clamp(self.spec.time_limit, longest);
            }
            for (what, count) in verdict.allowed_failures() {
                *result.allowed.entry(what).or_default() += count;
            }
            // Repeating such a run until it passes would certify a faulty build.
            let excused = verdict.excused_failures().into_iter();
            let recurrences = excused.filter(|(failure, why)| {
                failure.is_named(&result.failure) && why.excuse != ExcuseKind::Overload
            });
            let recurrences = recurrences.map(|(failure, _)| failure);
            let unresolved = verdict
                .unresolved_failures()
                .into_iter()
                .chain(recurrences)
                .next();
            let reason = match (outcome, &unresolved) {
                (RunOutcome::Unknown, Some(failure)) => format!(
                    "Run {} has a failure that is neither proven nor ruled out: {}",
                    result.runs, failure.description
                ),
                (RunOutcome::Unknown, None) if operations < coverage.operations => format!(
                    "Only {} succeeded, but every failing run had at least {}, so further runs are longer.",
                    plural(operations, "operation"),
                    coverage.operations
                ),
                (RunOutcome::Unknown, None)
                    if coverage.count(verdict, usize::MAX, is_tried) == RunOutcome::Valid =>
                {
                    format!(
                        "Only {} took effect on the intended nodes, but every failing run had at least {}.",
                        plural(faults as u64, "fault"),
                        coverage.effective_faults
                    )
                }
                (RunOutcome::Unknown, None) if verdict.outcome == RunOutcome::Valid => format!(
                    "It ran without fresh keys: {}",
                    verdict.coverage.no_fresh_keys.as_deref().unwrap_or_default()
                ),
                _ => evidence.headline(),
            };
            let status = match outcome {
                RunOutcome::Valid if result.passed + 1 < self.required => format!(
                    "passed; about {} left",
                    describe_wait(began.elapsed() / result.runs * (self.required - result.passed - 1))
                ),
                RunOutcome::Valid => "passed".to_owned(),
                RunOutcome::Unknown if unresolved.is_none() => format!("does not count. {reason}"),
                other => other.word().to_owned(),
            };
            events.note(format_args!("  run {}, seed {seed}: {status}", result.runs));
            match outcome {
                RunOutcome::Valid => result.passed += 1,
                RunOutcome::Unknown
                    if unresolved.is_none()
                        && result.runs - result.passed < MAX_UNKNOWN_RUNS + 2 * result.passed => {}
                _ => {
                    (result.outcome, result.reason) = (outcome, Some(reason));
                    result.kept = Some(scratch.keep(store)?);
                    return Ok(());
                }
            }
        }
        result.outcome = RunOutcome::Valid;
        Ok(())
    }
}

/// Whether clients began enough operations while each fault was active.
fn has_tried_during_faults(evidence: &Evidence) -> bool {
    let mut spans = evidence
        .faults
        .iter()
        .filter_map(|fault| Some(fault.injected_at?..fault.healed_at?));
    spans.all(|span| {
        let during = evidence
            .history
            .operations
            .iter()
            .filter(|one| span.contains(&one.invoked.time));
        during.count() >= MIN_TRIES_DURING_FAULT
    })
}
