//! Shrinks a failed run on real processes: reruns smaller cases, and measures how often the result fails.

mod aim;
mod case;
mod failed_runs;
mod gates;
mod images;
mod program;
mod reduce;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use perjury_engine::{Error, Events, Result, TestSpec, repeat};
use perjury_nemesis::faults::failpoint::describe_points;
use perjury_results::file_kinds::{BUG_REPORT, PLAN};
use perjury_results::{
    Evidence, OutputFile, RunFolder, RunOutcome, RunStore, TestRecord, VerdictRecord, bug_report, plural,
};
use perjury_verdict::regression::{RequiredCoverage, loses_coverage};

use crate::files::plan_json;
use crate::hidden;
use crate::launcher::{Launcher, ScratchRun};
use crate::regression::{RegressionFile, effective_faults, passing_time};
use aim::Cluster;
pub use case::Case;
use case::Moment;
use failed_runs::{FailedRun, FailedRuns};
pub use gates::{Control, Proof};
use gates::{Gates, MEASURED_RUNS, Score};
use images::Images;
use reduce::{Trials, search, try_without_faults};

/// A reliable case is tidied only if the result can be measured within this time.
const TIDYING_LIMIT: Duration = Duration::from_secs(150);

const MIN_RECOVERY_LIMIT: Duration = Duration::from_secs(8);

/// The file in a run's folder to which its shrunk plan is written by default.
pub const PLAN_FILE: &str = "shrunk.json";

/// How to shrink a run.
pub struct Options {
    /// From [`base_spec`].
    pub base: TestSpec,
    /// The kind of failure to preserve; by default that of the run's headline.
    pub kind: Option<String>,
    /// Settings that the runs need, but that no printed command may show.
    pub credentials: Vec<(String, String)>,
    /// Where a failing run of the result is kept.
    pub store: PathBuf,
    /// The file for the plan. The bug report is written beside it, as `.md`.
    pub output: OutputFile,
    /// The regression file.
    pub regression: OutputFile,

    /// How many clusters run at once.
    pub jobs: u16,
    /// How long shrinking may take.
    pub limit: Duration,
}

impl Options {
    /// Checks all outputs before the search, and returns the bug report's.
    fn check_outputs(&self) -> Result<OutputFile> {
        let (plan, regression) = (self.output.path(), self.regression.path());
        if self.output.is_stream() {
            return Err(Error::Usage(format!(
                "{} is not a regular file, but the runs read their plan from it\nhint: name a .json file",
                plan.display()
            )));
        }
        let report = OutputFile::unnamed(plan.with_extension("md"), BUG_REPORT);
        self.output.check(&[regression])?;
        self.regression.check(&[])?;
        report.check(&[plan, regression])?;
        Ok(report)
    }
}

/// The result of shrinking.
pub struct Shrunk {
    /// The kind of failure that had to recur.
    pub kind: String,
    /// The case of the run.
    pub original: Case,
    /// The case that proves a fix soonest.
    pub best: Case,
    /// The number of runs.
    pub runs: u64,
    /// How many runs measured the rate of the result.
    pub tries: usize,
    /// How many of them failed.
    pub hits: usize,
    /// The runs without faults, if the original had any.
    pub control: Option<Control>,
    /// A failing run of the result, unless the failure never recurred.
    pub example: Option<Evidence>,
    /// The first failing run of the measurement.
    pub kept: Option<RunFolder>,
    /// The bug report. `None` if the failure did not recur and an earlier result was left in place.
    pub bug_report: Option<PathBuf>,
    /// What its regression file needs. `None` if no measured run failed, so that none was written.
    pub proof: Option<Proof>,
    /// The command that runs the result.
    pub command: String,
}

impl Shrunk {
    /// How often the result fails, such as `7 of 10 runs`.
    pub fn rate(&self) -> String {
        match self.tries {
            0 => "not measured".to_owned(),
            tries => format!("{} of {}", self.hits, plural(tries as u64, "run")),
        }
    }
}

/// The kind of failure that shrinking a run preserves; `None` if the run has no violation.
pub fn failure_kind(evidence: &Evidence) -> Option<String> {
    evidence.verdict.as_ref()?.failure_kinds().into_iter().next()
}

/// The run's spec without the options that generate faults. It has no credentials.
pub fn base_spec(test: &TestRecord) -> Option<TestSpec> {
    let mut spec = TestSpec::of_record(test)?;
    spec.clear_fault_options();
    // The default depends on the number of keys, which shrinking changes, and runs of earlier versions had none.
    if test.system_file.is_some() && matches!(&*test.workload, "register" | "cas") {
        spec.load.fresh_keys = test.load.fresh_keys.or(Some(false));
    }
    // That nemesis also chooses the Byzantine nodes.
    if test.traitors.is_empty() {
        "none".clone_into(&mut spec.nemesis);
    }
    spec.name = Some("shrink".to_owned());
    Some(spec)
}

/// Shrinks a run, and writes the plan, the bug report and the regression file. Progress goes to `events` as notes.
///
/// # Errors
/// If the run has no violation, or if a test or a file failed before the failure had recurred.
pub fn shrink(
    evidence: &Evidence,
    options: &Options,
    launcher: &dyn Launcher,
    events: &Events,
) -> Result<Shrunk> {
    let Some((verdict, kind)) = evidence.verdict.as_ref().zip(failure_kind(evidence)) else {
        return Err(Error::usage(
            "this run has no violation, so there is nothing to shrink",
        ));
    };
    let report_file = options.check_outputs()?;
    let kind = options.kind.clone().unwrap_or(kind);
    let is_hidden = !verdict.has_failure(&kind);
    if is_hidden && !hidden_kinds(evidence, launcher).contains(&kind) {
        return Err(Error::Usage(format!(
            "this run has no failure of the kind {kind:?}; expected one of {:?}",
            verdict.failure_kinds()
        )));
    }
    let original = Case::of(evidence);
    let ran = Duration::from_nanos(verdict.ran_ns + verdict.checked_ns);
    let mut shrinker = Shrinker {
        options,
        launcher,
        events,
        jobs: options.jobs.into(),
        began: Instant::now(),
        overhead: ran.saturating_sub(Duration::from_millis(original.time_limit_ms)),
        symptoms: if verdict.is_divergence(&kind) {
            verdict.failure_kinds()
        } else {
            Vec::new()
        },
        short_recovery: short_recovery_limit(verdict, &kind),
        images: (evidence.crashes.as_ref()).map(|crashes| Images::new(crashes, verdict, &kind)),
        kind,
        is_hidden,
        first_seed: evidence.test.seed,
        runs: 0,
        replaces_result: options.output.path().metadata().is_ok_and(|file| file.len() > 0),
        best: original.clone(),
        example: None,
        failed: FailedRuns::default(),
        saved: None,
        gates: Gates::default(),
        verdict,
        error: None,
    };
    shrinker.overhead = shrinker.overhead.saturating_sub(shrinker.time_saved());
    shrinker.gates.accept(&original);
    shrinker.save()?;
    events.note(format_args!(
        "shrinking \"{}\" for up to {}, {} at a time\nfrom {}",
        shrinker.kind,
        repeat::duration_arg(options.limit),
        plural(options.jobs.into(), "cluster"),
        describe(&original)
    ));
    let is_complete = match shrinker.images {
        // Its recording is short, and its crash was reduced when it was found.
        Some(_) => try_without_faults(&original, &mut shrinker).is_some(),
        None => {
            let (moments, cluster) = (Moment::all(evidence, &shrinker.kind), Cluster::of(evidence));
            shrinker.shrink_program(evidence) || search(&original, &moments, cluster, &mut shrinker).is_some()
        }
    };
    if !is_complete && shrinker.error.is_none() && !launcher.is_interrupted() {
        events.note("the search ends, to leave time for measuring; a longer limit may give a smaller case");
    }
    shrinker.overhead += shrinker.time_saved();
    shrinker.short_recovery = None;
    shrinker.measure();
    let (score, coverage, kept) = shrinker.choose();
    match shrinker.error.take() {
        // The exit code of a run that could not be stored is not that of shrinking.
        Some(Error::Unkept { problem, .. }) if shrinker.example.is_none() => {
            return Err(Error::Harness(problem));
        }
        Some(error) if shrinker.example.is_none() => return Err(error),
        Some(error) => events.note(format_args!("error: {error}")),
        None => {}
    }
    let seed = shrinker.example.as_ref().unwrap_or(evidence).test.seed;
    let [command, portable_command] = [options.output.path(), Path::new("plan.json")]
        .map(|plan| shrinker.spec(&shrinker.best, plan, seed).command());
    let proof = shrinker.write_regression(score, coverage);
    let plan = shrinker.plan_json(&shrinker.best)?;
    let mut shrunk = Shrunk {
        control: shrinker
            .gates
            .control()
            .filter(|_| !original.plan.steps.is_empty()),
        proof: None,
        bug_report: shrinker.save()?.then(|| report_file.path().to_owned()),
        kind: shrinker.kind,
        original,
        best: shrinker.best,
        runs: shrinker.runs,
        tries: score.tries,
        hits: score.hits,
        example: shrinker.example,
        kept,
        command,
    };
    if shrunk.bug_report.is_some() {
        let example = shrunk.example.as_ref().unwrap_or(evidence);
        let text = bug_report::render(example, &shrunk.kind, &plan, &portable_command, &shrunk.rate());
        report_file.write(bug_report::with_checksum(&text).as_bytes())?;
        events.note(format_args!(
            "to   {}, in {}",
            describe(&shrunk.best),
            plural(shrunk.runs, "run")
        ));
    }
    shrunk.proof = proof?;
    Ok(shrunk)
}

/// The kinds of failure that the anomalies in a run's verdict hide.
pub fn hidden_kinds(evidence: &Evidence, launcher: &dyn Launcher) -> Vec<String> {
    if evidence.test.system_file.is_none() {
        return Vec::new();
    }
    let found = hidden::find(evidence, &|_| true, launcher).found;
    found.into_iter().map(|(kind, _)| kind).collect()
}

/// Every run with a divergence waits for the whole recovery limit. The search can wait less if the cluster recovers quickly.
fn short_recovery_limit(verdict: &VerdictRecord, kind: &str) -> Option<Duration> {
    let recovery = verdict
        .recovery
        .as_ref()
        .filter(|_| verdict.is_divergence(kind))?;
    let slowest_ns = recovery
        .nodes
        .values()
        .map(|after| after.unwrap_or(recovery.limit_ns))
        .max()?;
    let limit = MIN_RECOVERY_LIMIT + 4 * Duration::from_nanos(slowest_ns);
    (limit < Duration::from_nanos(recovery.limit_ns)).then_some(limit)
}

struct Shrinker<'a> {
    options: &'a Options,
    /// The kind of failure that has to recur.
    kind: String,
    /// Whether other anomalies hid it in the original run.
    is_hidden: bool,
    /// If it is a divergence, all kinds of the original run.
    symptoms: Vec<String>,
    /// Set for a failure on a crash state.
    images: Option<Images>,
    launcher: &'a dyn Launcher,
    events: &'a Events,
    jobs: usize,
    began: Instant,
    /// What a run takes besides its main phase.
    overhead: Duration,
    /// The recovery limit during the search, if it is shorter than that of the measurement.
    short_recovery: Option<Duration>,
    first_seed: u64,
    runs: u64,
    /// Whether the output file existed before.
    replaces_result: bool,
    best: Case,
    /// A failing run of the best case.
    example: Option<Evidence>,
    failed: FailedRuns,
    /// The case in the output file.
    saved: Option<Case>,
    gates: Gates,
    /// The verdict of the original run.
    verdict: &'a VerdictRecord,

    error: Option<Error>,
}

impl Shrinker<'_> {
    fn spec(&self, case: &Case, plan: &Path, seed: u64) -> TestSpec {
        TestSpec {
            concurrency: (case.concurrency as u32).into(),
            keys: Some(case.keys as u32)
                .filter(|keys| *keys > 0)
                .or(self.options.base.keys),
            time_limit: Some(Duration::from_millis(case.time_limit_ms)),
            recovery_limit: self.short_recovery.or(self.options.base.recovery_limit),
            plan: Some(plan.to_owned()),
            crash_states: self.images.as_ref().map(Images::time_limit),
            seed,
            ..self.options.base.clone()
        }
    }

    fn plan_json(&self, case: &Case) -> Result<String> {
        plan_json(
            &case.plan,
            &case.program,
            self.images.as_ref().map(|images| &images.focus),
        )
    }

    fn write_plan(&self, file: &OutputFile, case: &Case) -> Result<()> {
        file.write(self.plan_json(case)?.as_bytes())?;
        Ok(())
    }

    /// Writes the best case to the output file, unless that would replace an earlier result by a case that never failed.
    fn save(&mut self) -> Result<bool> {
        let may_write = self.example.is_some() || !self.replaces_result;
        if may_write {
            self.write_plan(&self.options.output, &self.best)?;
            self.saved = Some(self.best.clone());
        }
        Ok(may_write)
    }

    /// Writes the regression file if a measured run failed, and returns what a fix needs to pass it.
    fn write_regression(&self, score: Score, coverage: Option<RequiredCoverage>) -> Result<Option<Proof>> {
        // The stored spec of a run has no credentials.
        let spec = self
            .example
            .as_ref()
            .and_then(|run| TestSpec::of_record(&run.test));
        let (Some(spec), Some(coverage), Some(rate)) = (spec, coverage, score.rate()) else {
            self.events
                .note("no regression file was written, because no measured run of the result failed");
            return Ok(None);
        };
        let mut file = RegressionFile::new(
            &spec,
            self.best.plan.clone(),
            &self.kind,
            rate,
            coverage,
            self.events,
        )?;
        file.program.clone_from(&self.best.program);
        if let Some(images) = &self.images {
            file.set_crash_focus(images.for_regression());
        }
        self.options.regression.write(file.to_text()?.as_bytes())?;
        let time_limit = Duration::from_millis(self.best.time_limit_ms);
        Ok(Some(Proof::new(
            rate,
            passing_time(time_limit, file.crash_focus.as_ref()),
        )))
    }

    /// Runs cases at once, each from the output file if that has it, or else from a temporary plan.
    fn try_batch(&mut self, cases: &[&Case]) -> Option<Vec<Option<ScratchRun>>> {
        let prepare = || {
            let folder = RunStore::at(&self.options.store).scratch()?;
            let mut planned = Vec::new();
            for (index, case) in cases.iter().enumerate() {
                let mut plan = self.options.output.clone();
                if self.saved.as_ref() != Some(case) {
                    plan = OutputFile::unnamed(folder.path().join(format!("{index}.json")), PLAN);
                    self.write_plan(&plan, case)?;
                }
                planned.push((*case, plan.path().to_owned()));
            }
            Ok((folder, planned))
        };
        let (_folder, planned) = prepare().map_err(|error| self.error = Some(error)).ok()?;
        self.run_batch(&planned)
    }

    fn time_saved(&self) -> Duration {
        let limits = self.options.base.recovery_limit.zip(self.short_recovery);
        limits.map_or(Duration::ZERO, |(full, short)| full.saturating_sub(short))
    }

    fn expected_time(&self, case: &Case) -> Duration {
        Duration::from_millis(case.time_limit_ms) + self.overhead
    }

    /// Runs cases at once, each with its plan file. Returns the runs in which the failure recurred, or `None` after an interrupt or an error.
    fn run_batch(&mut self, cases: &[(&Case, PathBuf)]) -> Option<Vec<Option<ScratchRun>>> {
        let began = Instant::now();
        let results: Vec<_> = std::thread::scope(|scope| {
            let start = |(number, (case, plan)): (u64, &(&Case, PathBuf))| {
                let mut spec = self.spec(case, plan, self.first_seed.wrapping_add(number));
                spec.settings.extend_from_slice(&self.options.credentials);
                let (launcher, store) = (self.launcher, &self.options.store);
                scope.spawn(move || ScratchRun::launch(launcher, &spec, store))
            };
            let threads: Vec<_> = (self.runs..).zip(cases).map(start).collect();
            threads
                .into_iter()
                .map(|thread| {
                    thread
                        .join()
                        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
                })
                .collect()
        });
        if self.launcher.is_interrupted() {
            return None;
        }
        self.runs += cases.len() as u64;
        let longest_ms = cases
            .iter()
            .map(|(case, _)| case.time_limit_ms)
            .max()
            .unwrap_or(0);
        self.overhead =
            (self.overhead + began.elapsed().saturating_sub(Duration::from_millis(longest_ms))) / 2;
        let mut recurrences = Vec::new();
        for (result, (case, _)) in results.into_iter().zip(cases) {
            let scratch = result.map_err(|error| self.error = Some(error)).ok()?;
            let verdict = &scratch.run.verdict;
            let kinds = verdict.failure_kinds();
            // Overload makes a divergence unknown, but its stale reads still show it.
            let is_excused = verdict
                .excused_failures()
                .iter()
                .any(|(failure, _)| failure.is_named(&self.kind));
            let recurred = verdict.has_failure(&self.kind)
                || is_excused && kinds.iter().any(|kind| self.symptoms.contains(kind))
                || self.is_hidden
                    && scratch
                        .evidence()
                        .is_ok_and(|run| hidden_kinds(&run, self.launcher).contains(&self.kind));
            if let Some(images) = self.images.as_mut().filter(|_| recurred) {
                images.on_recurrence(verdict);
            }
            // A fixed build could never pass such a case.
            let is_too_small = **case != self.best
                && loses_coverage(verdict, self.verdict, self.options.base.stop_on_violation);
            let result = match (kinds.first(), verdict.harness_errors.first()) {
                _ if recurred && is_too_small => "failed, but with too little coverage".to_owned(),
                _ if recurred => "reproduced".to_owned(),
                (Some(other), _) => format!("another failure, \"{other}\""),
                (None, Some(harness_error)) if verdict.outcome == RunOutcome::HarnessFailed => {
                    format!("harness error: {harness_error}")
                }
                _ => "not reproduced".to_owned(),
            };
            self.events.note(format_args!(
                "{:>5} s  {}: {result}",
                self.began.elapsed().as_secs(),
                describe(case)
            ));
            recurrences.push((recurred && !is_too_small).then_some(scratch));
        }
        Some(recurrences)
    }

    /// How long it takes to measure the best case.
    fn measuring_time(&self) -> Duration {
        (self.expected_time(&self.best) + self.time_saved()) * MEASURED_RUNS.div_ceil(self.jobs) as u32
    }

    /// Runs cases at once, records the results, and returns whether each failed.
    fn score_batch(&mut self, cases: &[&Case]) -> Option<Vec<bool>> {
        let runs = self.try_batch(cases)?;
        let recurred = runs.iter().map(Option::is_some).collect();
        for (&case, run) in cases.iter().zip(runs) {
            let is_measured = self
                .gates
                .record(case, run.is_some(), self.short_recovery.is_none());
            let Some(run) = run else { continue };
            let evidence = is_measured.then(|| run.evidence().ok()).flatten();
            self.failed.add(FailedRun {
                case: case.clone(),
                coverage: evidence
                    .as_ref()
                    .map(|one| RequiredCoverage::of(&run.run.verdict, effective_faults(one))),
                has_lasting_plan: self.saved.as_ref() == Some(case),
                run,
            });
            self.example = self.example.take().or(evidence);
        }
        Some(recurred)
    }

    /// Measures the most promising cases as far as time allows. The best case stays as it is.
    fn measure(&mut self) {
        let (smallest, first_run) = (self.best.clone(), self.runs);
        while self.error.is_none()
            && !self.launcher.is_interrupted()
            && let Some(gate) = self.gates.next(self.overhead)
        {
            let (case, count) = (gate.case.clone(), self.jobs.min(gate.missing_runs()));
            if self.runs == first_run {
                self.events.note("measuring how often it fails");
            } else if self.began.elapsed() + self.expected_time(&case) > self.options.limit {
                self.events
                    .note("no further run fits; a longer limit gives a surer rate, and so a shorter proof");
                break;
            }
            self.best = case.clone();
            match self.save() {
                Ok(_) => _ = self.score_batch(&vec![&case; count]),
                Err(error) => self.error = Some(error),
            }
        }
        self.best = smallest;
    }

    /// Chooses among the measured cases. Returns its score, the least coverage of its failures, and the stored run of one.
    fn choose(&mut self) -> (Score, Option<RequiredCoverage>, Option<RunFolder>) {
        let Some(gate) = self
            .gates
            .choose(&self.best, self.launcher.is_interrupted(), self.overhead)
        else {
            return Default::default();
        };
        let Some(failed) = self.failed.take(&gate.case).filter(|one| one.coverage.is_some()) else {
            return (gate.measured, None, None);
        };
        (self.best, self.example) = (failed.case, failed.run.evidence().ok());
        let kept = failed
            .has_lasting_plan
            .then(|| failed.run.keep(&self.options.store));
        (
            gate.measured,
            failed.coverage,
            kept.and_then(|kept| kept.map_err(|error| self.error = Some(error)).ok()),
        )
    }
}

impl Trials for Shrinker<'_> {
    fn width(&self) -> usize {
        self.jobs
    }

    fn run(&mut self, cases: &[&Case]) -> Option<Vec<bool>> {
        let measuring = self.measuring_time().min(self.options.limit / 2);
        let batch = cases.iter().map(|case| self.expected_time(case)).max()?;
        if self.error.is_some() || self.began.elapsed() + batch + measuring > self.options.limit {
            return None;
        }
        self.score_batch(cases)
    }

    fn may_tidy(&self) -> bool {
        self.began.elapsed() + self.measuring_time() < TIDYING_LIMIT.max(self.options.limit / 6)
    }

    fn accept(&mut self, case: &Case) {
        self.events.note(format_args!("best so far: {}", describe(case)));
        self.best = case.clone();
        // Random programs may stop reaching the failure when they change.
        if !case.program.is_empty() {
            self.gates = Gates::default();
        }
        self.gates.accept(case);
        self.example = self.failed.narrow_to(case).and_then(|run| run.evidence().ok());
        // A process that is killed leaves its best case so far, but not in place of a finished result.
        if !self.replaces_result {
            self.error = self.save().err();
        }
    }
}

fn describe(case: &Case) -> String {
    if !case.program.is_empty() && case.plan.steps.is_empty() {
        return format!("a program of {}", plural(case.program.len() as u64, "step"));
    }
    let keys = match case.keys {
        0 => String::new(),
        keys => format!(", {}", plural(keys as u64, "key")),
    };
    format!(
        "{}{}, {:.1} s, {}{keys}",
        plural(case.fault_ids().len() as u64, "fault"),
        describe_points(&case.points()),
        case.time_limit_ms as f64 / 1e3,
        plural(case.concurrency as u64, "client")
    )
}
