//! `perjury hunt`: runs many seeds, of a bundled system in deterministic simulation.

pub mod clusters;
pub(super) mod progress;
mod shard;

use std::collections::BTreeSet;
use std::io::Write;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use perjury_results::plural;
use perjury_runner::{Options, exit};
use perjury_search::hunt::Totals;
use perjury_simulator::{
    Campaign, FailedRun, FailureGroup, Setup, Shard, ShrinkBudget, Swarm, Tally, all_marks, group_failures,
};
use perjury_systems::registry;
use serde::{Deserialize, Serialize};

use super::args::{DrawArgs, HuntArgs};
use super::heartbeat::clear_live_line;
use super::interrupt::{InterruptGuard, is_interrupted};
use super::listener::{Detail, arm, run_options};
use super::shards::{self, ShardKind, ShardWriter};
use super::store::StoreArg;
use super::{CommandError, Outcome, ci, generals, repeat, systems};
pub use shard::merge;

/// What telling a failed run apart from others may take.
const EFFORT: ShrinkBudget = ShrinkBudget {
    events: 300_000,
    noises: 1,
};

/// Runs at most, where no limit is given.
const DEFAULT_RUNS: u64 = 1_000;

const DEFAULT_THREADS: u16 = 2;

/// The options that a hunt's result depends on.
#[derive(Serialize, Deserialize)]
struct HuntOptions {
    #[serde(flatten)]
    drawn: DrawArgs,
    seed: u64,
    /// None if only time limits it.
    runs: Option<u64>,
    keep_going: bool,
}

impl HuntOptions {
    fn campaign(&self, jobs: u16) -> Result<Campaign, CommandError> {
        let campaign = Campaign {
            swarm: build_swarm(&self.drawn)?,
            first_seed: self.seed,
            runs: self.runs.unwrap_or(u64::MAX),
            jobs: usize::from(jobs),
            keep_going: self.keep_going,
            invariants: !self.drawn.black_box,
        };
        campaign
            .validate()
            .map_err(|error| CommandError::Usage(error.to_string()))?;
        Ok(campaign)
    }
}

/// Runs a campaign, or a shard of it, and says what it found.
pub fn hunt(args: &HuntArgs) -> Outcome {
    let protocol = generals::find_protocol(&args.drawn.system);
    if protocol.is_none() && systems::is_external(&args.drawn.system)? {
        return clusters::hunt(args);
    }
    let external_only = [
        ("--failpoints", !args.failpoints.is_empty()),
        ("--crash-states", args.crash_states),
        ("--continue", args.earlier.is_some()),
        ("--baseline", args.baseline.is_some()),
        ("--keep-data", args.keep_data.is_some()),
    ];
    if let Some((option, _)) = external_only.into_iter().find(|(_, given)| *given) {
        return Err(CommandError::Usage(format!(
            "{option} is for external systems only"
        )));
    }
    if let Some(option) = args.shared.names().next() {
        return Err(CommandError::Usage(format!(
            "--{option} is for external systems only; each simulated run chooses its own options\n\
             hint: `perjury test --env sim --runs N` runs many seeds with the same options"
        )));
    }
    super::warn_of_slow_build();
    if args.time_limit.is_some() {
        return Err(CommandError::Usage(
            "--time-limit is for external systems; each simulated run has a random length\nhint: --for limits the hunt".to_owned(),
        ));
    }
    if let Some(protocol) = protocol {
        args.part.refuse_option(&args.drawn.system)?;
        return generals::hunt(args, protocol);
    }
    let first_seed = args.part.choose_seed(args.seed)?;
    let options = HuntOptions {
        drawn: args.drawn.clone(),
        seed: first_seed,
        runs: args.runs.or(args.limit.is_none().then_some(DEFAULT_RUNS)),
        keep_going: args.keep_going,
    };
    let campaign = options.campaign(args.jobs.unwrap_or(DEFAULT_THREADS))?;
    match campaign.runs {
        u64::MAX => say!("seeds from {first_seed}"),
        runs => say!("up to {}, seeds from {first_seed}", plural(runs, "run")),
    }
    let shard = args.part.shard.unwrap_or(Shard::WHOLE);
    let create = |shard| ShardWriter::create(&args.store, ShardKind::Hunt, shard, serde_json::json!(options));
    let mut writer = args.part.shard.map(create).transpose()?;
    let mut names = shard::MarkNames::default();
    let _armed = InterruptGuard::new(|| {
        clear_live_line();
        say!("interrupted: waiting for the runs in progress");
    })?;
    let began = Instant::now();
    let all: Vec<&str> = all_marks(&args.drawn.system).map(|mark| mark.name).collect();
    let over = || args.limit.is_some_and(|limit| began.elapsed() >= limit);
    let stop = move || is_interrupted() || over();
    let mut progress = progress::Progress::new();
    let tally = perjury_simulator::hunt_shard(&campaign, shard, &stop, &mut |tally, run| {
        if let Some(writer) = &mut writer {
            writer.append(&names.encode(run));
        }
        progress.show(|| {
            let left = args.limit.map(|limit| limit.saturating_sub(began.elapsed()));
            let max_runs = options.runs.map_or(u64::MAX, |runs| shard.share_of(runs));
            let head = progress::describe(&totals(tally), max_runs, left);
            format!("{head} | {}", describe_work(tally, &all, began.elapsed()))
        });
    })
    .map_err(|error| CommandError::Usage(error.to_string()))?;
    clear_live_line();
    shards::finish(writer, &|| {
        if shard.share_of(campaign.runs) == 0 {
            say!("shard {shard} has nothing to do: there are more shards than runs");
            return Ok(exit::VALID);
        }
        report_campaign(&options, shard, &tally, began.elapsed(), &args.store, args.json)
    })
}

/// Prints the result of a campaign and keeps its failures.
fn report_campaign(
    options: &HuntOptions,
    shard: Shard,
    tally: &Tally,
    elapsed: Duration,
    store: &StoreArg,
    as_json: bool,
) -> Outcome {
    let all: Vec<&str> = all_marks(&options.drawn.system).map(|mark| mark.name).collect();
    say!("{}", format_line(tally, &all, elapsed));
    let unreached = tally.unreached_marks(all.iter().copied());
    if !unreached.is_empty() {
        let unreached: Vec<&str> = unreached.into_iter().collect();
        say!("coverage marks never reached: {}", unreached.join(", "));
    }
    if let Some((seed, harness_error)) = &tally.first_harness_error {
        say!("first harness error, with seed {seed}: {harness_error}");
    }
    for (unit, median, limit) in tally.costs.worst_medians() {
        say!("up to {median:.2} {unit} in the median run; the budget is {limit}");
    }
    // Grouping shrinks runs, which can take longer than a shard does; `merge` does it once for all.
    let kinds = if options.keep_going && shard == Shard::WHOLE {
        say!("grouping {} failed runs", tally.found.len());
        let stop = || is_interrupted();
        group_failures(&tally.found, !options.drawn.black_box, EFFORT, &stop)
            .map_err(|error| CommandError::Usage(error.to_string()))?
    } else {
        let alone = |found: &FailedRun| FailureGroup {
            found: found.clone(),
            shape: Vec::new(),
            runs: tally.properties[&found.property()],
        };
        let mut properties = BTreeSet::new();
        let firsts = tally
            .found
            .iter()
            .filter(|found| properties.insert(found.property()));
        firsts.map(alone).collect()
    };
    let mut kept = Vec::new();
    for kind in &kinds {
        kept.push(store_failure(&options.drawn, store, &kind.found));
    }
    let mut costly = Vec::new();
    for seed in &tally.costs.overspent_seeds {
        let run = options
            .campaign(1)?
            .repeat_seed(*seed)
            .map_err(CommandError::usage)?;
        costly.push(store_failure(&options.drawn, store, &run));
    }
    let totals = totals(tally);
    let mut paragraphs = vec![format!("### hunt: {}", totals.conclusion())];
    paragraphs.extend((!kinds.is_empty()).then(|| plural(kinds.len() as u64, "distinct failure")));
    paragraphs.extend(tally.costs.overspent.iter().cloned());
    paragraphs.push(format_line(tally, &all, elapsed));
    ci::add(&(paragraphs.join("\n\n") + "\n"));
    let mut out = crate::cli::stdout::lock();
    if as_json {
        writeln!(out, "{}", to_json(tally, &kinds, &kept, &costly))?;
    } else {
        for (kind, kept) in kinds.iter().zip(&kept) {
            print_failure(&mut out, &kind.found)?;
            if !kind.shape.is_empty() {
                let (shape, runs) = (kind.shape.join(", "), kind.runs);
                writeln!(out, "  needs: {shape} ({runs} of the failed runs)")?;
            }
            writeln!(out, "  rerun: {}", kept.repeat_command)?;
            if let Some((id, folder)) = &kept.run {
                let store = store.as_given();
                writeln!(
                    out,
                    "  shrink: {} {id}{store}",
                    repeat::program_invocation("shrink")
                )?;
                writeln!(out, "  saved in {}", folder.display())?;
            }
        }
        for (sentence, kept) in tally.costs.overspent.iter().zip(&costly) {
            writeln!(out, "{sentence}\n  rerun the median run: {}", kept.repeat_command)?;
            if let Some((_, folder)) = &kept.run {
                writeln!(out, "  saved in {}", folder.display())?;
            }
        }
        if tally.is_clean() {
            writeln!(out, "{}", totals.conclusion())?;
        }
    }
    Ok(exit_code(&totals))
}

fn totals(tally: &Tally) -> Totals {
    Totals {
        runs: tally.runs,
        failed: tally.failed,
        unknown: tally.undecided,
        harness_errors: tally.harness_errors,
        exceeded_budgets: tally.costs.overspent.len() as u64,
        ..Totals::default()
    }
}

/// An interruption does not hide a violation or a harness error.
fn exit_code(totals: &Totals) -> u8 {
    match totals.exit_code() {
        exit::VALID | exit::UNKNOWN if is_interrupted() => exit::INTERRUPTED,
        code => code,
    }
}

/// What runs are drawn from.
pub fn build_swarm(args: &DrawArgs) -> Result<Swarm, CommandError> {
    let (mutant, settings) =
        perjury_node::testing::choices::resolve_mutant(&args.system, args.mutant.as_deref(), &args.settings)?;
    let workload = perjury_node::testing::choices::choose_workload(
        &args.system,
        args.workload.as_deref(),
        &settings,
        None,
    )?;
    let mut options = Options::default();
    if let Some(nodes) = args.nodes {
        options.nodes = nodes;
    }
    let mut base = Setup::new(&args.system, workload, options);
    base.settings = settings;
    base.scheduler = args.scheduler;
    let mut swarm = match mutant.as_deref().and_then(registry::find_mutant) {
        Some(mutant) => Swarm::for_mutant(base, mutant),
        None => Swarm::new(base),
    };
    if !args.nemesis.is_empty() {
        swarm.nemesis = args.nemesis.join(",");
    }
    swarm.draws.workload = args.workload.is_none();
    swarm.draws.nodes = args.nodes.is_none();
    Ok(swarm)
}

fn format_line(tally: &Tally, all: &[&str], took: Duration) -> String {
    totals(tally).summary(took, &describe_work(tally, all, took))
}

fn describe_work(tally: &Tally, all: &[&str], took: Duration) -> String {
    let reached = all.len() - tally.unreached_marks(all.iter().copied()).len();
    let seconds = took.as_secs_f64();
    // Shards that did not finish have not recorded their time.
    let speed = if took.is_zero() {
        String::new()
    } else {
        format!(
            "{:.1} runs and {:.0} s of virtual time per second; ",
            tally.runs as f64 / seconds,
            tally.virtual_ns as f64 / 1e9 / seconds
        )
    };
    let faults: u64 = tally.faults.values().sum::<u64>() + tally.struck;
    format!(
        "{speed}{}, {}; {reached} of {} coverage marks reached",
        plural(tally.operations, "operation"),
        plural(faults, "fault"),
        all.len()
    )
}

fn print_failure(out: &mut impl Write, found: &FailedRun) -> std::io::Result<()> {
    writeln!(
        out,
        "seed {}: after {:.1} s of virtual time",
        found.seed,
        found.virtual_ns as f64 / 1e9
    )?;
    for violation in &found.violations {
        writeln!(out, "  {violation}")?;
    }
    writeln!(out, "  {} events, trace hash {:016x}", found.events, found.hash)
}

/// A failure, and the run of it in the store, by its id and where it is; none if it could not be kept.
struct StoredFailure {
    run: Option<(String, PathBuf)>,
    repeat_command: String,
}

/// How long the checker may take for a run that is kept.
const CHECK_LIMIT: Duration = Duration::from_secs(60);

/// Runs a failure once more, to leave behind what every run leaves behind.
fn store_failure(drawn: &DrawArgs, store: &StoreArg, found: &FailedRun) -> StoredFailure {
    let again = rerun_command(drawn, found.seed, Some(&format!("{:016x}", found.hash)));
    let case = perjury_node::testing::new_case(found.setup.clone(), !drawn.black_box);
    let record = perjury_node::testing::setup::from_setup(&case.setup, "hunt", "sim", again.clone());
    let options = run_options(store, CHECK_LIMIT, Detail::Quiet);
    // What was found is stored even if there is no handler.
    let _armed = arm(&options);
    let run = match perjury_engine::execute(
        &mut perjury_node::BundledSystem::repeating(case),
        &record,
        &options,
    ) {
        Ok(run) => {
            ci::publish_run(&run.evidence);
            Some((record.id, run.folder.path().to_owned()))
        }
        // What was found is told all the same.
        Err(why) => {
            say!("cannot store the run of seed {}: {why}", found.seed);
            None
        }
    };
    StoredFailure {
        run,
        repeat_command: again,
    }
}

/// The command that runs one seed of the campaign again.
pub fn rerun_command(args: &DrawArgs, seed: u64, hash: Option<&str>) -> String {
    let mut words = vec![
        format!("{} {seed}", repeat::program_invocation("replay")),
        format!("--system {}", args.system),
    ];
    if !args.nemesis.is_empty() {
        words.push(format!("--nemesis {}", args.nemesis.join(",")));
    }
    words.extend(
        args.workload
            .iter()
            .map(|workload| format!("--workload {workload}")),
    );
    words.extend(args.nodes.iter().map(|nodes| format!("--nodes {nodes}")));
    words.extend(args.mutant.iter().map(|mutant| format!("--mutant {mutant}")));
    words.extend(
        args.settings
            .iter()
            .map(|(name, value)| repeat::setting_arg(name, value)),
    );
    if !args.scheduler.is_timed() {
        words.push(format!("--scheduler {}", args.scheduler));
    }
    words.extend(args.black_box.then(|| "--black-box".to_owned()));
    words.extend(hash.map(|hash| format!("--hash {hash}")));
    words.join(" ")
}

fn to_json(
    tally: &Tally,
    kinds: &[FailureGroup],
    kept: &[StoredFailure],
    costly: &[StoredFailure],
) -> serde_json::Value {
    let found: Vec<_> = kinds
        .iter()
        .zip(kept)
        .map(|(kind, kept)| {
            let found = &kind.found;
            serde_json::json!({
                "seed": found.seed,
                "shape": kind.shape,
                "runs": kind.runs,
                "property": found.property(),
                "violations": found.violations.iter().map(ToString::to_string).collect::<Vec<_>>(),
                "events": found.events,
                "virtual_s": found.virtual_ns as f64 / 1e9,
                "hash": format!("{:016x}", found.hash),
                "setup": found.setup,
                "run": kept.run.as_ref().map(|(id, _)| id),
                "folder": kept.run.as_ref().map(|(_, folder)| folder),
                "again": kept.repeat_command,
            })
        })
        .collect();
    totals(tally).to_json(serde_json::json!({
        "overspent": tally.costs.overspent,
        "overspent_again": costly.iter().map(|kept| &kept.repeat_command).collect::<Vec<_>>(),
        "events": tally.events,
        "operations": tally.operations,
        "virtual_s": tally.virtual_ns as f64 / 1e9,
        "faults": tally.faults,
        "marks": tally.marks,
        "reached": tally.mutant.reached,
        "differed": tally.mutant.differed,
        "found": found,
    }))
}
