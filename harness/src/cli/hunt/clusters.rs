//! `perjury hunt` for an external system: its options, shards and output.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use perjury_checker::words::sanitize_lines;
use perjury_engine::{Bundled, TestSpec};
use perjury_external::{credentials, data_paths, systems};
use perjury_results::hunt::{HuntCoverage, HuntRecord, KINDS_VERSION};
use perjury_results::{LATEST, MachineLimits, plural};
use perjury_runner::exit;
use perjury_search::Launcher;
use perjury_search::hunt::{Baseline, Choices, Event, Hunt, MAX_SEARCH, Page, Start, Tally, earlier_hunts};
use perjury_simulator::Shard;
use perjury_system_file::SystemFile;

use super::{exit_code, progress};
use crate::cli::args::{HuntArgs, TestArgs};
use crate::cli::child::Children;
use crate::cli::heartbeat::clear_live_line;
use crate::cli::interrupt::InterruptGuard;
use crate::cli::listener::{self, Detail};
use crate::cli::shards::{self, MergeArgs, ShardKind, ShardSet, ShardWriter};
use crate::cli::store::StoreArg;
use crate::cli::{CommandError, Outcome, ci, environments, ignored, options, repeat, spec, stdout};

/// How long a hunt takes if no limit is given.
const DEFAULT_LIMIT: Duration = Duration::from_secs(15 * 60);

/// The options that a run's seed chooses, unless the hunt is given them.
const CHOSEN_BY_SEED: [&str; 6] = ["rate", "concurrency", "keys", "interval", "target", "overlap"];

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
    let planning = InterruptGuard::without_run(&args.store.dir)?;
    let first_seed = args.part.choose_seed(args.seed)?;
    let defaults = options::test_defaults_with(args.shared.words())?;
    let (mut base, system_file) = base_spec(args, &defaults)?;
    if !args.failpoints.is_empty() {
        base.failpoints.clone_from(&args.failpoints);
    }
    let (environment, events) = (
        environments::of_target(&base.target),
        listener::events(Detail::Quiet),
    );
    let covered = earlier_coverage(args)?;
    // A continued hunt would otherwise repeat the seeds of the earlier one.
    let steps = covered.faults.values().chain([&covered.runs]);
    let first_seed = steps.fold(first_seed, |seed, steps| seed.wrapping_add(steps << 10));
    let baseline = args
        .baseline
        .as_deref()
        .map(|path| Baseline::new(read_hunt(path)?, &args.drawn.system))
        .transpose()?
        .unwrap_or_default();
    let choices = Choices::new(&*environment, base.clone(), &system_file, &events)?;
    if let Some(mistake) = choices
        .workloads
        .iter()
        .find_map(|name| perjury_clients::preview::find_mistake(&system_file, Some(name)))
    {
        return Err(CommandError::usage(mistake));
    }
    let limit = args.limit.or(args.runs.is_none().then_some(DEFAULT_LIMIT));
    let shard = args.part.shard.unwrap_or(Shard::WHOLE);
    let hunt = Hunt {
        choices: &choices,
        seed_at: &|index| first_seed.wrapping_add(shard.global_index(index)),
        // The other shards would only repeat it, and `--runs 1 --seed N` runs the test of that seed.
        start: match shard.number() == 1 && args.runs != Some(1) {
            true => Start::Opening,
            false => Start::Seed,
        },
        adjust: &|test| fix_options(test, args, &base),
        covered,
        baseline,
        runs: args.runs.map_or(u64::MAX, |runs| shard.share_of(runs)),
        store: &args.store.dir,
        limit,
        jobs: args.jobs,
    };
    if args.crash_states || args.shared.names().next().is_some() {
        hunt.validate(&*environment)?;
    }
    let limits = args
        .runs
        .map(|runs| plural(runs, "run"))
        .into_iter()
        .chain(limit.map(repeat::duration_arg));
    say!(
        "up to {}, {}, seeds from {first_seed}\n{}",
        limits.collect::<Vec<_>>().join(" or "),
        match hunt.fills_machine() {
            true => "as many clusters at a time as fit".to_owned(),
            false => format!("{} at a time", plural(hunt.initial_jobs().into(), "cluster")),
        },
        choices.describe()
    );
    warn_of(&choices.machine_limits);
    if let Some(problem) = data_paths::outside_user(&system_file)
        && choices.unavailable.values().any(|reason| *reason == problem)
    {
        say!("warning: disk faults are left out, because {problem}");
    }
    ignored::warn_for_workloads(&choices.workloads);
    if base.nemesis == "none" {
        ignored::warn_without_faults();
    }
    if !choices.has_failpoints() {
        ignored::warn(&["failpoints"], "the hunt has no faults at failpoints");
    }
    let settings: Vec<&String> = args.drawn.settings.iter().map(|(name, _)| name).collect();
    let redacted = credentials::redact_spec(&base, &system_file);
    let header = HuntRecord {
        system: args.drawn.system.clone(),
        command: command(args, &redacted, first_seed),
        unavailable: choices.unavailable.clone(),
        machine_limits: choices.machine_limits.clone(),
        kinds_version: KINDS_VERSION,
        ..HuntRecord::default()
    };
    let fixed = Vec::from_iter(CHOSEN_BY_SEED.into_iter().filter(|name| args.shared.has(name)));
    let options = serde_json::json!({
        "system": args.drawn.system, "seed": first_seed, "runs": args.runs, "choices": choices.describe(), "settings": settings,
        "test": shards::describe_test(&redacted), "baseline": hunt.baseline.kinds(), "fixed": fixed,
        shards::PAGE: hunt.initial_tally().to_record(header.clone(), &|_, _| None),
        "system_file": credentials::redact_file(&system_file),
    });
    let create = |shard| ShardWriter::create(&args.store, ShardKind::ClusterHunt, shard, options);
    let mut writer = args.part.shard.map(create).transpose()?;

    let children = Children::new(defaults.check_limit);
    let _armed = InterruptGuard::new({
        let children = children.clone();
        move || {
            clear_live_line();
            say!("interrupted: checking the runs in progress; press Ctrl-C again to quit at once");
            children.interrupt();
        }
    })?;
    drop(planning);
    let shrink = shrink_command(&args.store);
    // Shards get one page when they are merged.
    let mut page = writer
        .is_none()
        .then(|| Page::new(&args.store.dir, header, &shrink));
    let began = Instant::now();
    let mut progress = progress::Progress::new();
    let tally = hunt.run(&children, &mut |event| match event {
        Event::Note(line) => {
            clear_live_line();
            say!("{line}");
        }
        Event::Found(evidence) => ci::publish_run(evidence),
        Event::Finished(line) => writer.iter_mut().for_each(|writer| writer.append(line)),
        Event::Progress(tally) => {
            // The last write reports an error that lasts.
            let _ = page.as_mut().map(|page| page.write(tally, began.elapsed(), true));
        }
        Event::Running(runs, tally) => progress.show(|| {
            let left = limit.map(|limit| limit.saturating_sub(began.elapsed()));
            let mut line = progress::describe(&tally.totals(), hunt.runs, left);
            line.extend(runs.iter().map(progress::describe_run));
            line
        }),
    });
    clear_live_line();
    let tally = tally?;
    let path = page.and_then(|page| write_page(page, &tally, began.elapsed(), false));
    shards::finish(writer, &|| {
        if hunt.runs == 0 {
            say!("shard {shard} has nothing to do: there are more shards than runs");
            return Ok(exit::VALID);
        }
        report(
            &tally,
            &choices.machine_limits,
            began.elapsed(),
            path.as_deref(),
            &args.store,
            args.json,
        )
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
    base.crash_states = args.crash_states.then_some(MAX_SEARCH);
    base.keep_data_mb = args.keep_data.or(base.keep_data_mb);
    if !args.shared.has("name") {
        base.name = Some("hunt".to_owned());
    }
    let system_file = systems::open(&args.drawn.system, &base.settings.iter().cloned().collect(), true)?;
    crate::cli::systems::announce(&system_file)?;
    Ok((base, system_file))
}

/// Restores the options that a run would choose, if the hunt was given them.
fn fix_options(test: &mut TestSpec, args: &HuntArgs, base: &TestSpec) {
    for name in args.shared.names() {
        match name {
            "rate" => test.rate = base.rate,
            "concurrency" => test.concurrency = base.concurrency,
            "keys" => (test.keys, test.load.fresh_keys) = (base.keys, base.load.fresh_keys.or(Some(false))),
            "request-timeout" => test.request_timeout = base.request_timeout,
            "interval" => test.interval = base.interval,
            "target" => (test.fault_target, test.fault_role) = (base.fault_target, base.fault_role.clone()),
            "overlap" => (test.overlap, test.interval) = (true, base.interval),
            _ => {}
        }
    }
}

fn warn_of(limits: &MachineLimits) {
    limits.warnings().for_each(|warning| say!("warning: {warning}"));
}

fn read_hunt(path: &Path) -> Result<HuntRecord, CommandError> {
    HuntRecord::read(path).map_err(CommandError::usage)
}

/// What the hunt that `--continue` names has covered.
fn earlier_coverage(args: &HuntArgs) -> Result<HuntCoverage, CommandError> {
    let earlier = match &args.earlier {
        None => return Ok(HuntCoverage::default()),
        Some(path) if path == Path::new(LATEST) => earlier_hunts(&args.store.dir, &args.drawn.system).next(),
        Some(path) => Some(read_hunt(path)?),
    };
    match &earlier {
        Some(hunt) => say!(
            "continuing a hunt of {} with {}",
            hunt.system,
            plural(hunt.runs, "run")
        ),
        None => say!(
            "the store has no earlier hunt of {}; starting a new one",
            args.drawn.system
        ),
    }
    let HuntRecord { coverage, runs, .. } = earlier.unwrap_or_default();
    Ok(HuntCoverage {
        runs: coverage.runs.max(runs),
        ..coverage
    })
}

/// The command that repeats a hunt. `base` has no credentials.
fn command(args: &HuntArgs, base: &TestSpec, seed: u64) -> String {
    let options = [
        ("system", Some(args.drawn.system.clone())),
        ("workload", base.workload.clone()),
        (
            "nemesis",
            Some(base.nemesis.clone()).filter(|names| names != perjury_nemesis::catalogue::SWARM),
        ),
        ("nodes", base.nodes.map(|nodes| nodes.to_string())),
        ("time-limit", args.time_limit.map(repeat::duration_arg)),
        ("runs", args.runs.map(|runs| runs.to_string())),
        ("for", args.limit.map(repeat::duration_arg)),
        (
            "baseline",
            args.baseline.as_ref().map(|path| path.display().to_string()),
        ),
        ("seed", Some(seed.to_string())),
    ];
    let patterns = base
        .failpoints
        .iter()
        .map(|pattern| ("failpoints", Some(pattern.clone())));
    let mut line = repeat::program_invocation("hunt");
    for (name, value) in options.into_iter().chain(patterns) {
        line += &repeat::option(name, value);
    }
    line.extend(
        base.settings
            .iter()
            .map(|(name, value)| format!(" {}", repeat::setting_arg(name, value))),
    );
    line.extend(args.crash_states.then_some(" --crash-states"));
    line + &args.shared.as_given() + &args.store.as_given()
}

fn shrink_command(store: &StoreArg) -> impl Fn(&str, Option<&str>) -> Option<String> {
    |id, kind| {
        let kind = repeat::option("kind", kind);
        Some(format!(
            "{} {id}{kind}{}",
            repeat::program_invocation("shrink"),
            store.as_given()
        ))
    }
}

/// A page that cannot be written does not change the result.
fn write_page(mut page: Page<'_>, tally: &Tally, elapsed: Duration, is_partial: bool) -> Option<PathBuf> {
    let written = page.write(tally, elapsed, is_partial);
    written
        .map_err(|error| say!("warning: the hunt's report was not written: {error}"))
        .ok()
}

/// Adds up the runs of all shards.
pub fn merge(args: &MergeArgs, shards: ShardSet) -> Outcome {
    let elapsed = shards.elapsed();
    let (options, is_partial) = (
        shards.options::<serde_json::Value>()?,
        shards.describe_gaps().is_some(),
    );
    let header = HuntRecord {
        system: options["system"].as_str().unwrap_or_default().to_owned(),
        shards: shards.count() as u64,
        // Shards of earlier versions have no header for the page.
        ..serde_json::from_value(options[shards::PAGE].clone()).unwrap_or_default()
    };
    let limits = header.machine_limits.clone();
    let mut tally = Tally::new(header.coverage.clone(), header.crash_states.clone());
    for record in shards.into_records() {
        tally.add(record?.1);
    }
    let shrink = shrink_command(&args.store);
    let path = write_page(
        Page::new(&args.store.dir, header, &shrink),
        &tally,
        elapsed,
        is_partial,
    );
    report(&tally, &limits, elapsed, path.as_deref(), &args.store, args.json)
}

/// Prints the result, and returns the exit code.
fn report(
    tally: &Tally,
    limits: &MachineLimits,
    elapsed: Duration,
    page: Option<&Path>,
    store: &StoreArg,
    as_json: bool,
) -> Outcome {
    let totals = tally.totals();
    let (summary, conclusion) = (tally.summary(elapsed), totals.conclusion());
    warn_of(limits);
    say!("{summary}");
    ci::add(&format!(
        "### hunt: {conclusion}\n\n{}{summary}\n",
        limits.to_markdown()
    ));
    let mut out = stdout::lock();
    if as_json {
        let mut json = tally.to_json();
        json["report"] = page.map(Path::to_string_lossy).into();
        writeln!(out, "{json}")?;
    } else {
        let mut text = tally.describe_failures(&shrink_command(store));
        text.extend(tally.describe_untested());
        text.extend(page.map(|path| format!("report: {}\n", path.display())));
        writeln!(out, "{}{conclusion}", sanitize_lines(&text))?;
    }
    Ok(exit_code(&totals))
}
