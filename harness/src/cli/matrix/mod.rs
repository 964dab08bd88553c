//! `perjury matrix`: tests each mutant and reports which ones were detected.

pub mod processes;
pub mod simulation;

use perjury_engine::TestSpec;
use perjury_systems::replica::MutantInfo;

use super::args::{EnvironmentArg, MatrixArgs};
use super::shards::{self, ShardKind, ShardWriter};
use super::{CommandError, Outcome, generals, ignored};

/// Hunts every planted bug that was asked for. Exits 0 if each was found at least once, 2 if not.
pub fn matrix_command(args: &MatrixArgs) -> Outcome {
    let is_simulated =
        matches!(args.env, EnvironmentArg::Sim) && generals::find_protocol(&args.system).is_none();
    if (args.no_hints || args.no_black_box) && !is_simulated {
        let problem = "--no-hints and --no-black-box need --env sim, and a system other than om and sm";
        return Err(CommandError::Usage(problem.to_owned()));
    }
    if let Some(protocol) = generals::find_protocol(&args.system) {
        args.part.refuse_option(&args.system)?;
        return generals::matrix_command(args, protocol);
    }
    let systems = crate::cli::systems::bundled_systems(&args.system)?;
    let mutants: Vec<&'static MutantInfo> = systems
        .iter()
        .flat_map(|system| system.mutants)
        .filter(|mutant| mutant.core || !args.core)
        .filter(|mutant| {
            args.only.is_empty() || args.only.iter().any(|part| mutant.name.contains(part.as_str()))
        })
        .collect();
    if mutants.is_empty() {
        let problem = format!(
            "no mutant of {} matches\nhint: see `perjury list mutants`",
            args.system
        );
        return Err(CommandError::Usage(problem));
    }
    let first = args.part.choose_seed(args.seed)?;
    say!(
        "mutants: {}, campaigns per mutant: {}, first seed: {first}",
        mutants.len(),
        args.campaigns
    );
    match args.env {
        EnvironmentArg::Process => {
            ignored::warn(&["budget", "runs", "scheduler"], "only for --env sim");
            processes::hunt(args, &mutants, first)
        }
        EnvironmentArg::Sim => {
            ignored::warn(&["time-limit", "interval"], "only for --env process");
            if args.part.shard.is_none() {
                ignored::warn(&["store"], "a simulated matrix stores only shards");
            }
            simulation::hunt(args, &systems, &mutants, first)
        }
    }
}

/// Creates the shard's file, if this is a shard. `shared` has the options that runs on real processes take from `perjury test`.
fn create_writer(
    args: &MatrixArgs,
    kind: ShardKind,
    mutants: &[&MutantInfo],
    seed: u64,
    shared: Option<&TestSpec>,
) -> Result<Option<ShardWriter>, CommandError> {
    let text = |duration| humantime::format_duration(duration).to_string();
    let mut options = serde_json::json!({
        "system": args.system,
        "only": args.only,
        "mutants": mutants.iter().map(|mutant| mutant.id).collect::<Vec<_>>(),
        "campaigns": args.campaigns,
        "budget": text(args.budget),
        "runs": args.runs,
        "seed": seed,
        "time_limit": text(args.time_limit),
        "interval": text(args.interval),
        "scheduler": args.scheduler,
    });
    for (name, is_set) in [("no_hints", args.no_hints), ("no_black_box", args.no_black_box)] {
        if is_set {
            options[name] = true.into();
        }
    }
    if let Some(shared) = shared {
        options["test"] = shards::describe_test(shared);
    }
    let create = |shard| ShardWriter::create(&args.store, kind, shard, options);
    args.part.shard.map(create).transpose()
}
