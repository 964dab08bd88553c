//! `perjury shrink` for a run on real processes: reruns smaller cases, and measures how often the result fails.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use perjury_checker::words::sanitize_lines;
use perjury_engine::{Rerun, TestSpec};
use perjury_external::system_file::{credentials, systems};
use perjury_results::{Evidence, RunFolder, RunOutcome, RunStore, TestRecord, bug_report, plural};
use perjury_runner::exit;

use super::ShrinkArgs;
use super::case::{Case, Moment};
use super::search::{Trials, search};
use crate::cli::child::{self, Children, ScratchRun};
use crate::cli::interrupt::InterruptGuard;
use crate::cli::{CommandError, Outcome, options, repeat, run_file, stdout};

const DEFAULT_LIMIT: Duration = Duration::from_secs(15 * 60);

/// The rate comes from fresh runs, since those that selected the case were the lucky ones.
const MEASURED_RUNS: usize = 10;

/// Shrinks a run. Exits with 0 if the result reproduced the failure, and otherwise with 2.
pub fn shrink(args: &ShrinkArgs, folder: &RunFolder) -> Outcome {
    let evidence = folder.read_evidence()?;
    let verdict = evidence.verdict.as_ref();
    let Some((verdict, kind)) = verdict.and_then(|one| Some((one, one.failure_kinds().into_iter().next()?)))
    else {
        say!(
            "{}: this run has no violation, so there is nothing to shrink",
            folder.path().display()
        );
        return Ok(exit::UNKNOWN);
    };
    let output = args
        .output
        .clone()
        .unwrap_or_else(|| folder.path().join("shrunk.json"));
    let text_file = output.with_extension("md");
    if text_file == output {
        return Err(CommandError::Usage(
            "--output names the plan, which is JSON; the bug report goes beside it, as .md".to_owned(),
        ));
    }
    let original = Case::of(&evidence);
    let ran = Duration::from_nanos(verdict.ran_ns + verdict.checked_ns);
    let is_remote = is_remote(&evidence, args)?;
    let mut shrinker = Shrinker {
        args,
        base: base_spec(&evidence.test)?,
        kind,
        children: Children::new(options::test_defaults()?.check_limit),
        jobs: args
            .jobs
            .unwrap_or(if is_remote { 1 } else { child::default_jobs() })
            .into(),
        began: Instant::now(),
        limit: args.limit.unwrap_or(DEFAULT_LIMIT),
        overhead: ran.saturating_sub(Duration::from_millis(original.time_limit_ms)),
        first_seed: evidence.test.seed,
        runs: 0,
        replaces_result: output.is_file(),
        output,
        best: original.clone(),
        example: None,
        candidates: Vec::new(),
        error: None,
    };
    shrinker.save()?;
    let children = shrinker.children.clone();
    let _armed = InterruptGuard::new(move || {
        say!("interrupted: keeping the smallest case found so far");
        children.interrupt();
    })?;
    say!(
        "shrinking \"{}\" for up to {}, {} at a time\nfrom {}",
        shrinker.kind,
        repeat::duration_arg(shrinker.limit),
        plural(shrinker.jobs as u64, "cluster"),
        describe(&original)
    );
    let is_complete = search(&original, Moment::of(&evidence), &mut shrinker).is_some();
    if !is_complete && shrinker.error.is_none() && !shrinker.children.are_interrupted() {
        say!("out of time; a longer --for may give a smaller case");
    }
    let (hits, tries, kept) = shrinker.measure();
    match shrinker.error.take() {
        // The exit code of a run that could not be stored is not the command's.
        Some(CommandError::Unkept { problem, .. }) if shrinker.example.is_none() => {
            return Err(CommandError::Harness(problem));
        }
        Some(error) if shrinker.example.is_none() => return Err(error),
        Some(error) => say!("error: {error}"),
        None => {}
    }
    if !shrinker.save()? {
        say!(
            "the failure did not recur; the earlier result in {} is unchanged",
            shrinker.output.display()
        );
        if args.json {
            let json = serde_json::json!({
                "property": shrinker.kind, "runs": shrinker.runs, "reproduced": hits, "tries": tries, "file": null,
            });
            writeln!(stdout::lock(), "{json}")?;
        }
        return Ok(exit::UNKNOWN);
    }

    let rate = match tries {
        0 => "not measured".to_owned(),
        _ => format!("{hits} of {}", plural(tries as u64, "run")),
    };
    let example = shrinker.example.as_ref().unwrap_or(&evidence);
    let command = |plan: &Path| shrinker.spec(&shrinker.best, plan, example.test.seed).command();
    let text = bug_report::render(
        example,
        &plan_json(&shrinker.best)?,
        &command(Path::new("plan.json")),
        &rate,
    );
    run_file::replace(&text_file, text.as_bytes())?;
    say!(
        "to   {}, in {}",
        describe(&shrinker.best),
        plural(shrinker.runs, "run")
    );
    let (mut out, again) = (stdout::lock(), command(&shrinker.output));
    if args.json {
        let size = |case: &Case| {
            serde_json::json!({
                "faults": case.fault_ids().len(), "time_limit_ms": case.time_limit_ms, "concurrency": case.concurrency, "keys": case.keys,
            })
        };
        let json = serde_json::json!({
            "property": shrinker.kind, "before": size(&original), "after": size(&shrinker.best), "runs": shrinker.runs,
            "reproduced": hits, "tries": tries, "file": shrinker.output, "bug_report": text_file,
            "folder": kept.as_ref().map(RunFolder::path), "again": again,
        });
        writeln!(out, "{json}")?;
    } else {
        let mut lines = bug_report::fault_steps(example);
        lines.extend([example.headline(), format!("reproduced: {rate}")]);
        lines.push(format!("plan: {}", shrinker.output.display()));
        lines.push(format!("bug report: {}", text_file.display()));
        lines.extend(kept.map(|folder| format!("report: {}", folder.report_path().display())));
        lines.push(format!("rerun: {again}"));
        writeln!(out, "{}", sanitize_lines(&lines.join("\n")))?;
    }
    Ok(if shrinker.example.is_some() && (hits > 0 || tries == 0) {
        exit::VALID
    } else {
        exit::UNKNOWN
    })
}

/// The run's spec without the options that generate faults. It has no credentials.
fn base_spec(test: &TestRecord) -> Result<TestSpec, CommandError> {
    let Some(mut spec) = TestSpec::of_record(test).filter(|spec| spec.rerun == Rerun::Test) else {
        return Err(CommandError::Usage(format!(
            "run {} cannot be shrunk: its faults and load were not chosen by options of `perjury test`",
            test.id
        )));
    };
    (spec.interval, spec.fault_target, spec.fault_role) = (None, None, None);
    // That nemesis also chooses the Byzantine nodes.
    if test.traitors.is_empty() {
        "none".clone_into(&mut spec.nemesis);
    }
    spec.name = Some("shrink".to_owned());
    Ok(spec)
}

/// Whether the nodes are on other hosts. Fails if the system file or a credential is missing.
fn is_remote(evidence: &Evidence, args: &ShrinkArgs) -> Result<bool, CommandError> {
    let mut test = evidence.test.clone();
    if test.system_file.as_ref().is_none_or(|file| file.embedded) {
        return Ok(false);
    }
    credentials::restore(&mut test, &args.settings)?;
    let system_file = systems::open(&test.system, &test.settings, true).map_err(|error| {
        CommandError::Usage(format!(
            "{error}\nhint: run `shrink` in the folder in which the test ran"
        ))
    })?;
    if test
        .system_file
        .is_some_and(|stored| stored.text != system_file.text)
    {
        say!(
            "warning: {} has changed since the run; shrinking uses the current file",
            system_file.file
        );
    }
    Ok(system_file.is_remote())
}

struct Shrinker<'a> {
    args: &'a ShrinkArgs,
    base: TestSpec,
    /// The kind of failure that has to recur.
    kind: String,
    children: Children,
    jobs: usize,
    began: Instant,
    limit: Duration,
    /// What a run takes besides its main phase.
    overhead: Duration,
    first_seed: u64,
    runs: u64,
    output: PathBuf,
    /// Whether the output file existed before.
    replaces_result: bool,
    best: Case,
    /// A failing run of the best case.
    example: Option<Evidence>,
    /// A failing run of each candidate that had one.
    candidates: Vec<(Case, ScratchRun)>,
    error: Option<CommandError>,
}

impl Shrinker<'_> {
    fn spec(&self, case: &Case, plan: &Path, seed: u64) -> TestSpec {
        TestSpec {
            concurrency: (case.concurrency as u32).into(),
            keys: Some(case.keys as u32).filter(|keys| *keys > 0).or(self.base.keys),
            time_limit: Some(Duration::from_millis(case.time_limit_ms)),
            plan: Some(plan.to_owned()),
            seed,
            ..self.base.clone()
        }
    }

    /// Writes the best case to the output file, unless that would replace an earlier result by a case that never failed.
    fn save(&self) -> Result<bool, CommandError> {
        let may_write = self.example.is_some() || !self.replaces_result;
        if may_write {
            write_plan(&self.output, &self.best)?;
        }
        Ok(may_write)
    }

    /// Runs cases at once from plan files that are not kept.
    fn try_batch(&mut self, cases: &[&Case]) -> Option<Vec<Option<ScratchRun>>> {
        let prepare = || {
            let folder = RunStore::at(&self.args.store.dir).scratch()?;
            let mut planned = Vec::new();
            for (index, case) in cases.iter().enumerate() {
                let plan = folder.path().join(format!("{index}.json"));
                write_plan(&plan, case)?;
                planned.push((*case, plan));
            }
            Ok((folder, planned))
        };
        let (_folder, planned) = prepare().map_err(|error| self.error = Some(error)).ok()?;
        self.run_batch(&planned)
    }

    fn expected_time(&self, case: &Case) -> Duration {
        Duration::from_millis(case.time_limit_ms) + self.overhead
    }

    /// Runs cases at once, each with its plan file. Returns the runs in which the failure recurred, or `None` after Ctrl-C or an error.
    fn run_batch(&mut self, cases: &[(&Case, PathBuf)]) -> Option<Vec<Option<ScratchRun>>> {
        let began = Instant::now();
        let results: Vec<_> = std::thread::scope(|scope| {
            let start = |(number, (case, plan)): (u64, &(&Case, PathBuf))| {
                let mut spec = self.spec(case, plan, self.first_seed.wrapping_add(number));
                spec.settings.extend_from_slice(&self.args.settings);
                let (children, store) = (&self.children, &self.args.store.dir);
                scope.spawn(move || children.try_run(&spec, store))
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
        if self.children.are_interrupted() {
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
            let recurred = kinds.contains(&self.kind);
            let result = match (kinds.first(), verdict.harness_errors.first()) {
                _ if recurred => "reproduced".to_owned(),
                (Some(other), _) => format!("another failure, \"{other}\""),
                (None, Some(harness_error)) if verdict.outcome == RunOutcome::HarnessFailed => {
                    format!("harness error: {harness_error}")
                }
                _ => "not reproduced".to_owned(),
            };
            say!(
                "{:>5} s  {}: {result}",
                self.began.elapsed().as_secs(),
                describe(case)
            );
            recurrences.push(recurred.then_some(scratch));
        }
        Some(recurrences)
    }

    /// Runs the best case as often as time allows. Returns the failures, the runs, and the stored run of the first failure.
    fn measure(&mut self) -> (usize, usize, Option<RunFolder>) {
        let (best, mut hits, mut tries, mut kept) = (self.best.clone(), 0, 0, None);
        while tries < MEASURED_RUNS && self.error.is_none() && !self.children.are_interrupted() {
            if tries == 0 {
                say!("measuring how often it fails");
            } else if self.began.elapsed() + self.expected_time(&best) > self.limit {
                break;
            }
            let cases = vec![&best; self.jobs.min(MEASURED_RUNS - tries)];
            let Ok(is_saved) = self.save().map_err(|error| self.error = Some(error)) else {
                break;
            };
            let runs = match is_saved {
                true => self.run_batch(
                    &cases
                        .iter()
                        .map(|case| (*case, self.output.clone()))
                        .collect::<Vec<_>>(),
                ),
                false => self.try_batch(&cases),
            };
            let Some(runs) = runs else { break };
            tries += runs.len();
            for scratch in runs.into_iter().flatten() {
                hits += 1;
                if kept.is_none() {
                    self.example = scratch.evidence().ok().or(self.example.take());
                    // The rerun command of a kept run names its plan file, which has to stay.
                    let keep = is_saved.then(|| scratch.keep(&self.args.store.dir));
                    kept = keep.and_then(|kept| kept.map_err(|error| self.error = Some(error)).ok());
                }
            }
        }
        (hits, tries, kept)
    }
}

impl Trials for Shrinker<'_> {
    fn width(&self) -> usize {
        self.jobs
    }

    fn run(&mut self, cases: &[&Case]) -> Option<Vec<bool>> {
        let measuring = self.expected_time(&self.best) * MEASURED_RUNS.div_ceil(self.jobs) as u32;
        let batch = cases.iter().map(|case| self.expected_time(case)).max()?;
        if self.error.is_some() || self.began.elapsed() + batch + measuring.min(self.limit / 2) > self.limit {
            return None;
        }
        let runs = self.try_batch(cases)?;
        let recurred = runs.iter().map(Option::is_some).collect();
        let failed = cases
            .iter()
            .zip(runs)
            .filter_map(|(case, run)| Some(((*case).clone(), run?)));
        self.candidates.extend(failed);
        Some(recurred)
    }

    fn accept(&mut self, case: &Case) {
        say!("best so far: {}", describe(case));
        self.best = case.clone();
        let run = self.candidates.drain(..).find(|(candidate, _)| candidate == case);
        self.example = run.and_then(|(_, run)| run.evidence().ok());
        // A process that is killed leaves its best case so far, but not in place of a finished result.
        if !self.replaces_result {
            self.error = self.save().err();
        }
    }
}

fn describe(case: &Case) -> String {
    let keys = match case.keys {
        0 => String::new(),
        keys => format!(", {}", plural(keys as u64, "key")),
    };
    format!(
        "{}, {:.1} s, {}{keys}",
        plural(case.fault_ids().len() as u64, "fault"),
        case.time_limit_ms as f64 / 1e3,
        plural(case.concurrency as u64, "client")
    )
}

/// The plan with one step on each line.
fn plan_json(case: &Case) -> Result<String, CommandError> {
    let lines = case
        .plan
        .steps
        .iter()
        .map(|step| Ok(format!("\n  {}", serde_json::to_string(step)?)));
    let lines = lines.collect::<std::io::Result<Vec<_>>>()?;
    Ok(format!("{{\"steps\": [{}\n]}}\n", lines.join(",")))
}

fn write_plan(path: &Path, case: &Case) -> Result<(), CommandError> {
    run_file::replace(path, plan_json(case)?.as_bytes())
}
