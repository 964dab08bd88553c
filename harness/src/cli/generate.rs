//! `perjury generate`: synthetic histories.

use std::io::{self, BufWriter, Write};

use perjury_checker::formats::{FileFormat, mark_as_own};
use perjury_checker::generate::{Generator, Load, Plant, Recipe};
use perjury_checker::models::ModelName;
use perjury_results::OutputFile;
use perjury_results::file_kinds::{FileKind, head};
use perjury_runner::exit;

use super::parse::permille;
use super::{CommandError, Outcome, outputs, repeat};

/// A recorded history cannot be made again, so only one with our mark counts. The two log formats have no place for it, and
/// so are never replaced.
const GENERATED: FileKind = FileKind {
    name: "a generated history",
    recognizes: |path| {
        let text = head(path);
        let first = text.lines().next().unwrap_or_default();
        ["{\"perjury\":1,", "{:perjury 1,"]
            .iter()
            .any(|mark| first.starts_with(mark))
    },
};

/// The options of `generate`.
#[derive(Debug, clap::Args)]
pub struct GenerateArgs {
    /// Model of the generated history. See `perjury list models`.
    #[arg(long, short, env = "PERJURY_MODEL", default_value = "register")]
    pub model: String,
    /// Number of operations.
    #[arg(long, env = "PERJURY_OPERATIONS", default_value_t = 1000)]
    pub operations: u64,
    /// Number of concurrent clients.
    #[arg(long, short, visible_alias = "clients", env = "PERJURY_CONCURRENCY", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub concurrency: u32,
    /// Number of keys.
    #[arg(long, env = "PERJURY_KEYS", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub keys: u32,
    /// Write random values from 1 to N. By default, every written value is unique.
    #[arg(long, env = "PERJURY_VALUES", value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub values: Option<u32>,
    /// Fraction of indeterminate operations. Write it as 0.05 or 5%.
    #[arg(long, env = "PERJURY_UNKNOWN", value_name = "SHARE", default_value = "0", value_parser = permille)]
    pub unknown: u64,
    /// Violation to insert. One of stale-read, lost-write, dirty-read, phantom, lost-update (models with compare-and-set),
    /// double-grant (locks and leases), stale-token (fenced-lock), doubled (queues, stack, unique-ids), out-of-order
    /// (fifo-queue, stack).
    #[arg(long, env = "PERJURY_PLANT", value_name = "VIOLATION")]
    pub plant: Option<String>,
    /// Random seed. Default: chosen at random and printed to standard error.
    #[arg(long, short, env = "PERJURY_SEED")]
    pub seed: Option<u64>,
    /// Output format. See `perjury list formats`.
    #[arg(long, short, env = "PERJURY_FORMAT", default_value = "jsonl")]
    pub format: String,
    /// Output file. Default: standard output.
    #[arg(long, short, env = "PERJURY_OUTPUT", value_name = "FILE", value_parser = outputs::file(GENERATED))]
    pub output: Option<OutputFile>,
}

/// Makes a history and prints it, or writes it into a file.
pub fn generate(args: &GenerateArgs) -> Outcome {
    let load = load(&args.model)?;
    let format: FileFormat = parse_name(&args.format)?;
    let plant = args
        .plant
        .as_deref()
        .map(|name| parse_plant(name, load))
        .transpose()?;
    if args.values.is_some() && !load.draws_values() {
        let problem = format!(
            "--values does not apply to the model {}, whose clients write no values",
            load.model()
        );
        return Err(CommandError::Usage(problem));
    }
    if format == FileFormat::EtcdLog && args.keys > 1 {
        let problem = "--format etcd-log has no keys\nhint: use --keys 1 or another format";
        return Err(CommandError::Usage(problem.to_owned()));
    }
    let seed = args.seed.unwrap_or_else(repeat::draw_seed);
    say!("seed {seed}");
    let recipe = Recipe {
        load,
        operations: args.operations,
        clients: u64::from(args.concurrency),
        keys: u64::from(args.keys),
        values: args.values.map(u64::from),
        unknown_permille: args.unknown,
        plant,
        seed,
    };
    let mut generator = Generator::new(&recipe);
    let mut problem = None;
    let mut produce = |out: &mut dyn Write| write(&mut generator, format, BufWriter::new(out), &mut problem);
    let written = match &args.output {
        None => produce(&mut super::stdout::lock()).map_err(CommandError::from),
        Some(file) => file.write_with(produce).map_err(CommandError::from),
    };
    if let Some(problem) = problem {
        return Err(CommandError::Usage(format!(
            "--format {format} cannot represent this history: {problem}"
        )));
    }
    written?;
    if let Some(index) = generator.planted() {
        let name = args.plant.as_deref().unwrap_or_default();
        say!("inserted a violation ({name}), completed by event {index}");
    }
    Ok(exit::VALID)
}

/// If the format cannot represent an event, this fails and sets `problem`.
fn write(
    generator: &mut Generator,
    format: FileFormat,
    mut out: impl Write,
    problem: &mut Option<String>,
) -> io::Result<()> {
    let mut line = Vec::new();
    let mut first = matches!(format, FileFormat::Jsonl | FileFormat::Json | FileFormat::Edn);
    for event in generator.take_while(|_| !super::stdout::has_failed()) {
        line.clear();
        format.write(&event, &mut line).map_err(|error| {
            *problem = Some(error.problem);
            io::ErrorKind::InvalidInput
        })?;
        if std::mem::take(&mut first) {
            mark_as_own(&mut line);
        }
        out.write_all(&line)?;
    }
    out.flush()
}

fn parse_name<T: std::str::FromStr>(name: &str) -> Result<T, CommandError>
where
    T::Err: std::fmt::Display,
{
    name.parse()
        .map_err(|error: T::Err| CommandError::Usage(error.to_string()))
}

fn load(model: &str) -> Result<Load, CommandError> {
    let model: ModelName = parse_name(model)?;
    let load = Load::ALL.into_iter().find(|load| load.model() == model);
    load.ok_or_else(|| {
        let names: Vec<&str> = Load::ALL.iter().map(|load| load.model().name()).collect();
        CommandError::Usage(format!(
            "cannot generate histories for the model {model}; expected one of: {}",
            names.join(", ")
        ))
    })
}

fn parse_plant(name: &str, load: Load) -> Result<Plant, CommandError> {
    let plant: Plant = parse_name(name)?;
    if plant.fits(load) {
        return Ok(plant);
    }
    let fitting = Plant::ALL.into_iter().filter(|plant| plant.fits(load));
    let names: Vec<&str> = fitting.map(Plant::name).collect();
    let (model, names) = (load.model(), names.join(", "));
    Err(CommandError::Usage(format!(
        "--plant {name} does not apply to the model {model}; expected one of: {names}"
    )))
}
