//! The options of `check`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use perjury_checker::formats::Keys;
use perjury_checker::judging::results::Results;
use perjury_checker::models::NilRead;
use perjury_checker::quorum::Promise;
use perjury_results::{OutputFile, file_kinds};
use perjury_workloads::{Guarantee, Property};

use super::mapping::MappingArgs;
use super::memory;
use super::transactions::TransactionCheck;
use crate::cli::parse::duration;
use crate::cli::{CommandError, outputs};

/// The options of `check`.
#[derive(Clone, Debug, Args)]
pub struct CheckArgs {
    /// Histories or runs to check. Each is a history file, a directory with one file per client, the directory or archive of a
    /// Perjury or Jepsen run, a run ID, `latest`, or `-` for standard input. The exit code is that of the worst verdict.
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Check the files as one history. Their times have to come from one clock.
    #[arg(long)]
    pub merge: bool,
    /// Model to check against. See `perjury list models`, or pass your own as FILE.toml or FILE.toml:NAME. Default: inferred
    /// from a file's operations; a stored run is checked against its system's guarantees.
    #[arg(long, short, env = "PERJURY_MODEL")]
    pub model: Option<String>,
    /// Consistency model to check. One of linearizable, sequential, regular, eventual, mutex, fencing, or an isolation level.
    #[arg(long, value_name = "GUARANTEE")]
    pub expect: Option<Guarantee>,
    #[command(flatten)]
    pub transactions: TransactionCheck,
    /// Input format. Detected by default. See `perjury list formats`.
    #[arg(long, short, env = "PERJURY_FORMAT")]
    pub format: Option<String>,
    #[command(flatten)]
    pub mapping: MappingArgs,
    /// Initial value, as JSON. A bare word is a string. The default depends on the model and the format.
    #[arg(
        long,
        env = "PERJURY_INITIAL",
        value_name = "VALUE",
        allow_negative_numbers = true
    )]
    pub initial: Option<String>,
    /// Meaning of a read that returned null or failed with "not found". By default both meanings are tried, unless the file settles it.
    #[arg(long, env = "PERJURY_NIL_READ", value_enum)]
    pub nil_read: Option<NilReadArg>,
    /// Meaning of the results of updates, such as false, 0, a sum or a token. By default, a verdict that depends on a guess about
    /// them is unknown.
    #[arg(long, env = "PERJURY_RESULTS", value_enum)]
    pub results: Option<ResultsArg>,
    /// Where the history stores its keys. Detected by default.
    #[arg(long, env = "PERJURY_KEYS_IN", value_enum)]
    pub keys: Option<KeysArg>,
    /// Use line order where timestamps give none. Applies to events with equal times and to operations with only an end time.
    /// By default, these may have overlapped.
    #[arg(long, env = "PERJURY_IN_ORDER")]
    pub in_order: bool,
    /// Time limit for checking a history. After it, the remaining properties are reported as unknown.
    #[arg(long, env = "PERJURY_CHECK_LIMIT", default_value = "60s", value_parser = duration)]
    pub check_limit: Duration,
    /// Memory limit, such as 500M or 2G. Default: half of the free memory. Properties that need more are reported as unknown.
    #[arg(long, env = "PERJURY_MEMORY_LIMIT", value_name = "SIZE", value_parser = memory::parse_size)]
    pub memory_limit: Option<u64>,
    /// Store each history as a run in this directory. Each run includes a report and junit.xml, and keeps the model and its
    /// options for a later check.
    #[arg(long, value_name = "DIR")]
    pub store: Option<PathBuf>,
    /// Write an HTML report to this file.
    #[arg(long, value_name = "FILE", value_parser = outputs::file(file_kinds::REPORT))]
    pub report: Option<OutputFile>,
    /// Print a legal order for a valid history. The order is given per key and verified against the model's definition.
    /// Violations are explained with or without this option.
    #[arg(long, env = "PERJURY_WITNESS")]
    pub witness: bool,
    #[command(flatten)]
    pub output: crate::cli::runs::OutputArgs,
}

impl CheckArgs {
    /// Turns `--expect` into the option that it stands for, if there is one.
    pub fn resolve_expectation(&mut self) -> Result<(), CommandError> {
        let (option, given, value) = match self.expect {
            None | Some(Guarantee::Registers(_)) => return Ok(()),
            Some(Guarantee::Isolation(level)) => {
                ("--isolation", &mut self.transactions.isolation, level.name())
            }
            Some(Guarantee::Property(Property::Mutex | Property::Fencing)) => match self.implied_model() {
                Some(model) if self.model.is_some() => ("--model", &mut self.model, model),
                _ => return Ok(()),
            },
            Some(other) => {
                return Err(CommandError::Usage(format!(
                    "--expect {other} applies only to a test\nhint: for a recorded queue, pass --model fifo-queue, unordered-queue or total-queue"
                )));
            }
        };
        self.expect = None;
        match given.replace(value.to_owned()) {
            Some(other) if other != value => Err(CommandError::Usage(format!(
                "--expect contradicts {option} {other}"
            ))),
            _ => Ok(()),
        }
    }

    /// The model that checks the property of `--expect`.
    pub fn implied_model(&self) -> Option<&'static str> {
        match self.expect? {
            Guarantee::Property(Property::Mutex) => Some("lock"),
            Guarantee::Property(Property::Fencing) => Some("fencing"),
            _ => None,
        }
    }

    /// The consistency model that `--expect` names for single keys.
    pub fn expected(&self) -> Promise {
        match self.expect {
            Some(Guarantee::Registers(promise)) => promise,
            _ => Promise::Linearizable,
        }
    }
}

/// The meaning of a read of nil.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum NilReadArg {
    /// The key had no value.
    Absent,
    /// The value was not recorded, so the read constrains nothing.
    Unknown,
}

impl From<NilReadArg> for NilRead {
    fn from(meaning: NilReadArg) -> Self {
        match meaning {
            NilReadArg::Absent => NilRead::Absent,
            NilReadArg::Unknown => NilRead::Unknown,
        }
    }
}

/// The meaning of the results of updates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ResultsArg {
    /// They report refusals, tokens, sums, and whether a deleted key existed.
    Use,
    /// They mean nothing.
    Ignore,
}

impl From<ResultsArg> for Results {
    fn from(meaning: ResultsArg) -> Self {
        match meaning {
            ResultsArg::Use => Results::Use,
            ResultsArg::Ignore => Results::Ignore,
        }
    }
}

/// Where a history stores its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum KeysArg {
    /// In a separate field, or there are no keys.
    Field,
    /// In values, as [key value].
    Values,
}

impl From<KeysArg> for Keys {
    fn from(keys: KeysArg) -> Self {
        match keys {
            KeysArg::Field => Keys::Field,
            KeysArg::Values => Keys::Values,
        }
    }
}
