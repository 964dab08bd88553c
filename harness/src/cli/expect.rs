//! `--expect` and `--isolation`: checking another guarantee than the one that the system declares.

use perjury_checker::quorum::Promise;
use perjury_checker::transactions::{Isolation, IsolationLevel, Level, Order};

use super::CommandError;
use perjury_external::foreign::description::Guarantee;

/// The guarantees that the command line asks for.
#[derive(Clone, Copy, Debug, Default)]
pub struct Expectation {
    pub registers: Option<Promise>,
    pub isolation: Option<IsolationLevel>,
}

impl Expectation {
    pub fn new(expect: Option<Guarantee>, isolation: Option<IsolationLevel>) -> Result<Self, CommandError> {
        match (expect, isolation) {
            (Some(expect), Some(level)) if expect != Guarantee::Isolation(level) => {
                Err(CommandError::Usage(format!(
                    "--expect {expect} and --isolation {level} name different guarantees; give only one of them"
                )))
            }
            (Some(Guarantee::Isolation(level)), _) | (_, Some(level)) => Ok(Expectation {
                registers: None,
                isolation: Some(level),
            }),
            (Some(Guarantee::Registers(promise)), None) => Ok(Expectation {
                registers: Some(promise),
                isolation: None,
            }),
            (None, None) => Ok(Expectation::default()),
        }
    }

    /// Rejects a guarantee that the workload does not check.
    pub fn validate(self, workload: &str, external: bool) -> Result<(), CommandError> {
        if let Some(level) = self.isolation {
            return validate_isolation(workload, level);
        }
        let is_checked = match (workload, self.registers) {
            (_, None) | ("register" | "probe", _) => true,
            ("delete", Some(promise)) => promise != Promise::Sequential,
            ("set" | "counter", _) => external,
            (_, Some(promise)) => promise == Promise::Linearizable,
        };
        if is_checked {
            return Ok(());
        }
        Err(CommandError::Usage(format!(
            "the workload {workload} does not check the guarantee that --expect names: add --workload register"
        )))
    }
}

/// Whether a workload's operations are transactions that an isolation level applies to.
pub fn has_transactions(workload: &str) -> bool {
    workload.starts_with("txn-") || matches!(workload, "bank" | "long-fork")
}

/// Rejects a level under which the workload checks nothing, or fails a correct system.
pub fn validate_isolation(workload: &str, level: IsolationLevel) -> Result<(), CommandError> {
    let least = match workload {
        "bank" => Isolation::ConsistentView,
        "long-fork" => Isolation::RepeatableRead,
        _ if has_transactions(workload) => return Ok(()),
        _ => {
            return Err(CommandError::Usage(format!(
                "{level} is an isolation level, and the workload {workload} does not check one: use --workload txn-append"
            )));
        }
    };
    let is_enough = |isolation| {
        level.implies(
            Level {
                isolation,
                order: Order::Free,
            }
            .into(),
        )
    };
    if is_enough(least) || is_enough(Isolation::SnapshotIsolation) {
        return Ok(());
    }
    Err(CommandError::Usage(format!(
        "{level} allows the anomaly that the workload {workload} looks for, so a correct system would fail: use --workload \
         txn-append"
    )))
}
