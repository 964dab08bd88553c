//! The options of `check`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use perjury_checker::formats::Keys;
use perjury_checker::models::NilRead;

use super::memory;
use super::transactions::TransactionCheck;
use crate::cli::parse::duration;

/// The options of `check`.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// Files with histories, or the folders or archives of runs, of perjury or of Jepsen; a run's id or `latest`; `-` for
    /// standard input. The worst verdict of all is the exit code.
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Model: the object that the system promises to be; `perjury list models` names them. If not given, the operations of a
    /// file tell, and a run is checked against what its system promised.
    #[arg(long, short, env = "PERJURY_MODEL")]
    pub model: Option<String>,
    #[command(flatten)]
    pub transactions: TransactionCheck,
    /// Format of the file; `perjury list formats` names them. Recognised if not given.
    #[arg(long, short, env = "PERJURY_FORMAT")]
    pub format: Option<String>,
    /// Read a field or column in a role, as in value=val; can be repeated. Roles: process, type, f, key, value, output,
    /// expected, time, index, start, end, status, error, node, observed, version.
    #[arg(long, value_name = "ROLE=NAME")]
    pub field: Vec<String>,
    /// Declare that a field or column does not matter; can be repeated.
    #[arg(long, value_name = "NAME")]
    pub ignore_field: Vec<String>,
    /// Initial value, in JSON; a bare word is a text. That of the model or the format if not given.
    #[arg(long, env = "PERJURY_INITIAL", value_name = "VALUE")]
    pub initial: Option<String>,
    /// Meaning of a read that returned null. If not given and not told by the file, both are tried.
    #[arg(long, env = "PERJURY_NIL_READ", value_enum)]
    pub nil_read: Option<NilReadArg>,
    /// Where the keys are. Recognised if not given.
    #[arg(long, env = "PERJURY_KEYS_IN", value_enum)]
    pub keys: Option<KeysArg>,
    /// Events that have the same time, and operations that only tell their end, happened in the order of their lines. If not
    /// given, they may have overlapped.
    #[arg(long, env = "PERJURY_IN_ORDER")]
    pub in_order: bool,
    /// Time limit for checking a history; what is undecided by then is unknown.
    #[arg(long, env = "PERJURY_CHECK_LIMIT", default_value = "60s", value_parser = duration)]
    pub check_limit: Duration,
    /// Memory limit, as 500M or 2G; half of what is free if not given. What is undecided beyond it is unknown.
    #[arg(long, env = "PERJURY_MEMORY_LIMIT", value_name = "SIZE", value_parser = memory::parse_size)]
    pub memory_limit: Option<u64>,
    /// Store each history as a run in this folder, with report and junit.xml.
    #[arg(long, value_name = "DIR")]
    pub store: Option<PathBuf>,
    /// Write the report to this file, as one HTML page.
    #[arg(long, value_name = "FILE")]
    pub report: Option<PathBuf>,
    /// Show, for a valid history, an order in which its operations can have taken effect, key by key, verified by the
    /// definition. A violation is always explained.
    #[arg(long, env = "PERJURY_WITNESS")]
    pub witness: bool,
    #[command(flatten)]
    pub output: crate::cli::runs::OutputArgs,
}

/// The meaning of a read of nil.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum NilReadArg {
    /// The key had no value.
    Absent,
    /// The value was not recorded, so the read says nothing.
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

/// Where keys are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum KeysArg {
    /// In a field of their own, or nowhere.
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
