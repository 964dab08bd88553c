//! Campaigns on many machines: the option `--shard` of `hunt` and `matrix`, and the files that shards write.

mod file;
mod set;

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use perjury_engine::TestSpec;
use perjury_results::{OutputFile, file_kinds};
use perjury_runner::exit;
use perjury_simulator::Shard;

use super::store::StoreArg;
use super::{CommandError, Outcome, outputs, repeat};
pub use file::{ShardKind, ShardWriter};
pub use set::ShardSet;

/// The folder in the store that shards write to.
const FOLDER: &str = "shards";

/// The option in a shard's header that only describes the hunt for its page. Shards may differ in it.
pub const PAGE: &str = "page";

/// Variables in which schedulers number their tasks, each with what is added to count from 1.
const TASK_NUMBERS: [(&str, u32); 2] = [("JOB_COMPLETION_INDEX", 1), ("SLURM_ARRAY_TASK_ID", 0)];

/// The option `--shard`.
#[derive(Clone, Copy, Debug, Args)]
pub struct ShardArg {
    /// Run one shard of the campaign, such as 3/16. Requires --seed; `perjury merge` combines the results. With auto/16, the
    /// shard number is the task index of a Kubernetes Indexed Job or a Slurm array.
    #[arg(long, env = "PERJURY_SHARD", value_name = "K/N", value_parser = parse_shard)]
    pub shard: Option<Shard>,
}

impl ShardArg {
    /// The first seed of the campaign. Shards cannot draw it: each would draw another.
    pub fn choose_seed(self, given: Option<u64>) -> Result<u64, CommandError> {
        if given.is_none() && self.shard.is_some() {
            return Err(CommandError::Usage(
                "--shard needs --seed\nhint: give every shard the same seed".to_owned(),
            ));
        }
        Ok(given.unwrap_or_else(repeat::draw_seed))
    }

    /// Refuses the option for a system that the simulator does not run.
    pub fn refuse_option(self, system: &str) -> Result<(), CommandError> {
        match self.shard {
            Some(_) => Err(CommandError::Usage(format!(
                "a campaign of {system} is a single run, which --shard cannot divide"
            ))),
            None => Ok(()),
        }
    }
}

fn parse_shard(text: &str) -> Result<Shard, String> {
    let malformed = || "expected K/N or auto/N, such as 3/16".to_owned();
    let (number, count) = text.split_once('/').ok_or_else(malformed)?;
    let count = count.trim().parse().map_err(|_| malformed())?;
    if number.trim() != "auto" {
        return Shard::try_from((number.trim().parse().map_err(|_| malformed())?, count));
    }
    for (variable, offset) in TASK_NUMBERS {
        if let Ok(value) = std::env::var(variable) {
            let task = value.trim().parse::<u32>().map_err(|_| "not a number".to_owned());
            return task
                .and_then(|task| Shard::try_from((task.saturating_add(offset), count)))
                .map_err(|problem| format!("{variable} is {value:?}: {problem}"));
        }
    }
    let variables = TASK_NUMBERS.map(|(variable, _)| variable).join(" nor ");
    Err(format!(
        "neither {variables} is set; give the shard number, as in 1/{count}"
    ))
}

/// The options that the runs of a campaign share, for a shard's header. It must have no credentials.
pub fn describe_test(spec: &TestSpec) -> serde_json::Value {
    let settings: BTreeMap<_, _> = spec.settings.iter().cloned().collect();
    let plan = spec
        .plan
        .as_ref()
        .and_then(|path| std::fs::read_to_string(path).ok());
    // These do not change what is tested, and neither does the order of settings or the path of a plan.
    let spec = TestSpec {
        expected_by: None,
        name: None,
        keep_data_mb: None,
        plan: None,
        ..spec.clone()
    };
    let mut json = serde_json::json!(spec);
    (json["settings"], json["plan"]) = (serde_json::json!(settings), serde_json::json!(plan));
    json
}

/// Completes the shard's file, if there is one, and then reports. A violation outranks a file that could not be written.
pub fn finish(writer: Option<ShardWriter>, report: &dyn Fn() -> Outcome) -> Outcome {
    let written = writer.is_none_or(ShardWriter::finish);
    let code = report()?;
    Ok(if written || code == exit::VIOLATION {
        code
    } else {
        exit::HARNESS
    })
}

/// The options of `merge`.
#[derive(Debug, Args)]
pub struct MergeArgs {
    /// Shard files, or directories to search. Default: the store.
    #[arg(value_name = "PATH")]
    pub paths: Vec<PathBuf>,
    /// Also write a matrix to this HTML file.
    #[arg(long, value_name = "FILE", value_parser = outputs::file(file_kinds::MATRIX))]
    pub page: Option<OutputFile>,
    /// Where failed runs are stored.
    #[command(flatten)]
    pub store: StoreArg,
    /// Print JSON. The format is that of `hunt --json` or `matrix --json`.
    #[arg(long, env = "PERJURY_JSON")]
    pub json: bool,
}
