//! Expectations of a system that differ from its promise.

use clap::ValueEnum;
use perjury_checker::quorum::Promise;

use super::CommandError;

/// The property that registers are judged by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ExpectArg {
    /// Each operation takes effect at one instant between its beginning and its end.
    Linearizable,
    /// One order explains what all clients saw, and agrees with that of each client.
    Sequential,
    /// A read returns the last write that ended before it, or one that overlaps it.
    Regular,
    /// What is read was written.
    Eventual,
}

impl From<ExpectArg> for Promise {
    fn from(expect: ExpectArg) -> Self {
        match expect {
            ExpectArg::Linearizable => Promise::Linearizable,
            ExpectArg::Sequential => Promise::Sequential,
            ExpectArg::Regular => Promise::Regular,
            ExpectArg::Eventual => Promise::Eventual,
        }
    }
}

/// Refuses to expect what a workload does not judge.
pub fn is_judged(workload: &str, expected: Option<Promise>) -> Result<(), CommandError> {
    let judged = match workload {
        "register" | "probe" => true,
        "delete" => expected != Some(Promise::Sequential),
        _ => expected == Some(Promise::Linearizable) && !matches!(workload, "set" | "counter"),
    };
    if expected.is_none() || judged {
        return Ok(());
    }
    Err(CommandError::Usage(format!(
        "--expect is about registers, and the workload {workload} judges something else: add --workload register"
    )))
}
