//! `perjury hunt` for an external system: many short tests of real clusters.
//!
//! It continues after a failure, because a frequent crash would otherwise hide a rare loss of data.

use std::io::IsTerminal;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use perjury_engine::{Bundled, TestSpec};
use perjury_external::system_file::schema::SystemFile;
use perjury_external::system_file::{credentials, systems};
use perjury_results::{RunOutcome, plural};
use perjury_runner::exit;
use perjury_simulator::Shard;

use super::draw::Choices;
use super::tally::{HARNESS_ERROR, KeptRun, RunLine, Tally, report};
use super::{end_progress, print_progress};
use crate::cli::args::{HuntArgs, TestArgs};
use crate::cli::child::{self, Children, ScratchRun};
use crate::cli::interrupt::InterruptGuard;
use crate::cli::shards::{self, MergeArgs, ShardKind, ShardSet, ShardWriter};
use crate::cli::store::StoreArg;
use crate::cli::{CommandError, Outcome, ci, options, repeat, spec};

/// How long a hunt takes if no limit is given.
const DEFAULT_LIMIT: Duration = Duration::from_secs(15 * 60);

/// A hunt ends if this many runs had a harness error before any had a verdict.
const MAX_FIRST_ERRORS: u64 = 3;

/// A shorter main phase shows too little.
const MIN_TIME_LIMIT: Duration = Duration::from_secs(3);

/// The kind of a violation whose run could not be stored.
const UNSTORED: &str = "violation that was not stored";

/// A run that has ended.
struct Finished {
    spec: TestSpec,
    /// Whether the end of the hunt left it less time than its seed chose.
    is_shortened: bool,
    took: Duration,
    result: Result<ScratchRun, CommandError>,
}

/// Runs a hunt, or a shard of it, and prints what it found.
pub fn hunt(args: &HuntArgs) -> Outcome {
    let simulator_only = [
        ("--mutant", args.drawn.mutant.is_some()),
        ("--scheduler", !args.drawn.scheduler.is_timed()),
        ("--black-box", args.drawn.black_box),
    ];
    if let Some((option, _)) = simulator_only.into_iter().find(|(_, given)| *given) {
        let system = &args.drawn.system;
        return Err(CommandError::Usage(format!(
            "{option} is for bundled systems only, not for {system}"
        )));
    }
    let first_seed = args.part.choose_seed(args.seed)?;
    let defaults = options::test_defaults()?;
    let (base, system_file) = base_spec(args, &defaults)?;
    let choices = Choices::new(&args.drawn, base.clone(), &system_file)?;
    let limit = args.limit.or(args.runs.is_none().then_some(DEFAULT_LIMIT));
    // Clusters on the same remote hosts would slow each other down unnoticed.
    let mut jobs = args.jobs.unwrap_or(if system_file.is_remote() {
        1
    } else {
        child::default_jobs()
    });
    let limits = args
        .runs
        .map(|runs| plural(runs, "run"))
        .into_iter()
        .chain(limit.map(repeat::duration_arg));
    say!(
        "up to {}, {} at a time, seeds from {first_seed}\n{}",
        limits.collect::<Vec<_>>().join(" or "),
        plural(jobs.into(), "cluster"),
        choices.describe()
    );
    let shard = args.part.shard.unwrap_or(Shard::WHOLE);
    let settings: Vec<&String> = args.drawn.settings.iter().map(|(name, _)| name).collect();
    let options = serde_json::json!({
        "system": args.drawn.system, "seed": first_seed, "runs": args.runs, "choices": choices.describe(), "settings": settings,
        "test": shards::describe_test(&credentials::redact_spec(&base, &system_file)),
        "system_file": credentials::redact_file(&system_file),
    });
    let create = |shard| ShardWriter::create(&args.store, ShardKind::ClusterHunt, shard, options);
    let mut writer = args.part.shard.map(create).transpose()?;

    let children = Children::new(defaults.check_limit);
    let _armed = InterruptGuard::new({
        let children = children.clone();
        move || {
            say!("interrupted: checking the runs in progress; press Ctrl-C again to quit at once");
            children.interrupt();
        }
    })?;
    let share = args.runs.map_or(u64::MAX, |runs| shard.share_of(runs));
    let mut seeds = (0..share)
        .map(|index| first_seed.wrapping_add(shard.global_index(index)))
        .peekable();
    let (began, mut tally, mut error) = (Instant::now(), Tally::default(), None);
    std::thread::scope(|scope| {
        let (sender, finished) = mpsc::channel();
        // What a run takes besides its main phase.
        let (mut running, mut overhead) = (0, Duration::ZERO);
        loop {
            while running < jobs
                && !children.are_interrupted()
                && let Some(seed) = seeds.peek()
            {
                let mut spec = choices.draw(*seed);
                let left = limit.map(|limit| limit.saturating_sub(began.elapsed() + overhead));
                let Some(is_shortened) = fit(&mut spec, left) else {
                    break;
                };
                seeds.next();
                running += 1;
                let (sender, children) = (sender.clone(), &children);
                scope.spawn(move || {
                    let began = Instant::now();
                    let result = children.try_run(&spec, &args.store.dir);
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
            end_progress();
            let outcome = outcome_of(&run.result);
            // A run that had too little time counts only if it was decided all the same.
            let lacked_time =
                children.are_interrupted() || run.is_shortened && outcome == RunOutcome::Unknown;
            if lacked_time && !matches!(outcome, RunOutcome::Valid | RunOutcome::Invalid) {
                let evidence = run.result.as_ref().ok().and_then(|one| one.evidence().ok());
                let reason = evidence.map_or_else(String::new, |one| format!(". {}", one.headline()));
                say!(
                    "seed {}: not counted, because the hunt ended before the run was decided{reason}",
                    run.spec.seed
                );
                continue;
            }
            let was_overloaded = run
                .result
                .as_ref()
                .is_ok_and(|one| one.run.test.overload.is_some());
            if was_overloaded && args.jobs.is_none() && jobs > 1 {
                jobs -= 1;
                say!(
                    "the machine was overloaded: continuing with {} at a time",
                    plural(jobs.into(), "cluster")
                );
            }
            let mut line = RunLine::new(run.spec.seed, run.spec.workload.clone(), outcome);
            let stored = match run.result {
                Ok(scratch) => record(&mut line, scratch, &tally, &args.store),
                Err(problem) => record_error(
                    &mut line,
                    &credentials::redact_spec(&run.spec, &system_file),
                    problem,
                ),
            };
            writer.iter_mut().for_each(|writer| writer.append(&line));
            tally.add(line);
            if let Err(problem) = stored {
                say!("seed {} could not be stored, which ends the hunt", run.spec.seed);
                error = Some(problem);
            }
            if std::io::stderr().is_terminal() || tally.runs().is_multiple_of(10) {
                print_progress(&tally.summary(began.elapsed()));
            }
            let is_hopeless =
                tally.runs() >= MAX_FIRST_ERRORS && tally.runs() == tally.count(RunOutcome::HarnessFailed);
            if error.is_some() || is_hopeless {
                children.interrupt();
            }
        }
    });
    end_progress();
    match error {
        Some(error) if tally.count(RunOutcome::Invalid) == 0 => return Err(error),
        Some(error) => say!("error: {error}"),
        None => {}
    }
    shards::finish(writer, &|| {
        if share == 0 {
            say!("shard {shard} has nothing to do: there are more shards than runs");
            return Ok(exit::VALID);
        }
        report(&tally, began.elapsed(), &args.store, args.json)
    })
}

/// The options that every run has, and the system file. The hunt's own options override the defaults of `perjury test`.
fn base_spec(args: &HuntArgs, defaults: &TestArgs) -> Result<(TestSpec, SystemFile), CommandError> {
    let system = Bundled {
        system: args.drawn.system.clone(),
        ..spec::bundled(defaults)
    };
    let mut base = spec::with_target(defaults, spec::target(system, None, defaults.network)?, 0);
    if !args.drawn.settings.is_empty() {
        base.settings.clone_from(&args.drawn.settings);
    }
    base.nodes = args.drawn.nodes.or(base.nodes);
    base.workload.clone_from(&args.drawn.workload);
    base.nemesis = args.drawn.nemesis.join(",");
    base.time_limit = args.time_limit;
    base.name = Some("hunt".to_owned());
    let system_file = systems::open(&args.drawn.system, &base.settings.iter().cloned().collect(), true)?;
    Ok((base, system_file))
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
fn outcome_of(result: &Result<ScratchRun, CommandError>) -> RunOutcome {
    match result {
        Ok(scratch) => scratch.run.verdict.outcome,
        Err(error) if error.exit_code() == exit::VIOLATION => RunOutcome::Invalid,
        Err(_) => RunOutcome::HarnessFailed,
    }
}

/// Prints a run's result, and keeps the run if it is the first of its kind. After an error, `line` still has the result.
fn record(
    line: &mut RunLine,
    scratch: ScratchRun,
    tally: &Tally,
    store: &StoreArg,
) -> Result<(), CommandError> {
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
    say!(
        "seed {}, {} under {}: {}{reason}",
        test.seed,
        test.workload,
        test.nemesis.join(","),
        verdict.outcome.word()
    );
    let is_first = line.kind.as_ref().is_some_and(|kind| !tally.has_kind(kind));
    line.kept = is_first.then(|| KeptRun {
        headline,
        again: test.command.clone(),
        stored: None,
    });
    let evidence = evidence?;
    line.operations = evidence.history.operations.len() as u64;
    if let Some(kept) = &mut line.kept {
        ci::publish_run(&evidence);
        kept.stored = Some((evidence.test.id, scratch.keep(&store.dir)?.path().to_owned()));
    }
    Ok(())
}

/// Prints why a test left no run. Returns the error if the store could not take the run. `spec` has no credentials.
fn record_error(line: &mut RunLine, spec: &TestSpec, problem: CommandError) -> Result<(), CommandError> {
    let (word, kind) = match problem.exit_code() {
        exit::VIOLATION => (RunOutcome::Invalid.word(), UNSTORED),
        _ => (HARNESS_ERROR, HARNESS_ERROR),
    };
    say!("seed {}: {word}: {problem}", spec.seed);
    line.kind = Some(kind.to_owned());
    line.kept = Some(KeptRun {
        headline: problem.to_string(),
        again: spec.command(),
        stored: None,
    });
    match problem {
        CommandError::Unkept { .. } => Err(problem),
        _ => Ok(()),
    }
}

/// Adds up the runs of all shards.
pub fn merge(args: &MergeArgs, shards: ShardSet) -> Outcome {
    let (elapsed, mut tally) = (shards.elapsed(), Tally::default());
    for record in shards.into_records() {
        tally.add(record?.1);
    }
    report(&tally, elapsed, &args.store, args.json)
}

#[cfg(test)]
mod tests {
    use perjury_engine::Target;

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
            outcome_of(&Err(CommandError::Unkept {
                code,
                problem: String::new(),
            }))
        };
        assert_eq!(unstored(exit::VIOLATION), RunOutcome::Invalid);
        assert_eq!(unstored(exit::HARNESS), RunOutcome::HarnessFailed);
    }
}
