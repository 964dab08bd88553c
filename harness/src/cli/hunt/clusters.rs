//! `perjury hunt` for an external system: its options, shards and output.

use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

use perjury_checker::words::sanitize_lines;
use perjury_engine::{Bundled, TestSpec};
use perjury_external::system_file::schema::SystemFile;
use perjury_external::system_file::{credentials, systems};
use perjury_results::plural;
use perjury_runner::exit;
use perjury_search::Launcher;
use perjury_search::hunt::{Choices, Event, Hunt, Tally};
use perjury_simulator::Shard;

use super::{end_progress, exit_code, print_progress};
use crate::cli::args::{HuntArgs, TestArgs};
use crate::cli::child::Children;
use crate::cli::interrupt::InterruptGuard;
use crate::cli::listener::{self, Detail};
use crate::cli::shards::{self, MergeArgs, ShardKind, ShardSet, ShardWriter};
use crate::cli::store::StoreArg;
use crate::cli::{CommandError, Outcome, ci, environments, options, repeat, spec, stdout};

/// How long a hunt takes if no limit is given.
const DEFAULT_LIMIT: Duration = Duration::from_secs(15 * 60);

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
    let (mut base, system_file) = base_spec(args, &defaults)?;
    if !args.failpoints.is_empty() {
        base.failpoints.clone_from(&args.failpoints);
    }
    let (environment, events) = (
        environments::of_target(&base.target),
        listener::events(Detail::Quiet),
    );
    let choices = Choices::new(&*environment, base.clone(), &system_file, &events)?;
    let limit = args.limit.or(args.runs.is_none().then_some(DEFAULT_LIMIT));
    let hunt = Hunt {
        system_file: &system_file,
        store: &args.store.dir,
        limit,
        jobs: args.jobs,
    };
    let limits = args
        .runs
        .map(|runs| plural(runs, "run"))
        .into_iter()
        .chain(limit.map(repeat::duration_arg));
    say!(
        "up to {}, {} at a time, seeds from {first_seed}\n{}",
        limits.collect::<Vec<_>>().join(" or "),
        plural(hunt.initial_jobs().into(), "cluster"),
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
    let tests = (0..share).map(|index| choices.test_for(first_seed.wrapping_add(shard.global_index(index))));
    let began = Instant::now();
    let tally = hunt.run(tests, &children, &mut |event| match event {
        Event::Note(line) => {
            end_progress();
            say!("{line}");
        }
        Event::Found(evidence) => ci::publish_run(evidence),
        Event::Finished(line) => writer.iter_mut().for_each(|writer| writer.append(line)),
        Event::Progress(tally) => {
            if std::io::stderr().is_terminal() || tally.runs().is_multiple_of(10) {
                print_progress(&tally.summary(began.elapsed()));
            }
        }
    });
    end_progress();
    let tally = tally?;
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

/// Adds up the runs of all shards.
pub fn merge(args: &MergeArgs, shards: ShardSet) -> Outcome {
    let (elapsed, mut tally) = (shards.elapsed(), Tally::default());
    for record in shards.into_records() {
        tally.add(record?.1);
    }
    report(&tally, elapsed, &args.store, args.json)
}

/// Prints the result, and returns the exit code.
fn report(tally: &Tally, elapsed: Duration, store: &StoreArg, as_json: bool) -> Outcome {
    let totals = tally.totals();
    let (summary, conclusion) = (tally.summary(elapsed), totals.conclusion());
    say!("{summary}");
    ci::add(&format!("### hunt: {conclusion}\n\n{summary}\n"));
    let mut out = stdout::lock();
    if as_json {
        writeln!(out, "{}", tally.to_json())?;
    } else {
        let shrink = |id: &str| {
            Some(format!(
                "{} {id}{}",
                repeat::program_invocation("shrink"),
                store.as_given()
            ))
        };
        writeln!(
            out,
            "{}{conclusion}",
            sanitize_lines(&tally.describe_failures(&shrink))
        )?;
    }
    Ok(exit_code(&totals))
}
