//! Counts how an external system served while no fault was active.

use std::collections::BTreeMap;
use std::ops::Range;

use perjury_checker::{Function, Operation, Outcome};
use perjury_verdict::QuietOperations;
use perjury_workloads::is_write;

use crate::availability::has_written;
use crate::finished::FinishedTest;
use crate::options::MS;
use crate::step::{DRIVER_TIMEOUT, Phase};

/// How long a cluster may take to accept a write after a fault, unless twice its declared failover time is longer.
const GRACE_MS: u64 = 5_000;

/// In each such interval, only the node that served most counts. The others may be followers.
const INTERVAL_NS: u64 = 1_000 * MS;

fn ended(operation: &Operation) -> u64 {
    operation.completion.at.unwrap_or(operation.invoked).time
}

impl FinishedTest {
    /// `faults` are the times at which faults were active.
    pub(crate) fn count_quiet_operations(&self, faults: &[Range<u64>]) -> Option<QuietOperations> {
        let main = self.began(Phase::Main)?..self.began(Phase::Heal)?;
        if !self.test.is_external || self.test.is_short {
            return None;
        }
        let operations = &self.history.operations;
        let grace_ns = GRACE_MS.max(2 * self.cluster.declared_failover_ms.unwrap_or(0)) * MS;
        let disturbed = Vec::from_iter(faults.iter().map(|fault| {
            let later = &operations[operations.partition_point(|one| one.invoked.time < fault.end)..];
            let served_ns = later.iter().find(|one| has_written(one)).map_or(u64::MAX, ended);
            fault.start..served_ns.min(fault.end.saturating_add(grace_ns))
        }));
        let (mut intervals, mut quiet) = (BTreeMap::new(), QuietOperations::default());
        for operation in operations.iter().filter(|one| main.contains(&one.invoked.time)) {
            let (began, completion) = (operation.invoked.time, &operation.completion);
            let has_succeeded = completion.outcome == Outcome::Ok || operation.precondition_failed();
            if disturbed
                .iter()
                .any(|time| time.start <= ended(operation) && began < time.end)
                || !has_succeeded && self.may_be_legal_failure(operation)
            {
                continue;
            }
            let interval = (began / INTERVAL_NS, is_write(&operation.f, &operation.argument));
            let nodes: &mut BTreeMap<_, (u64, u64)> = intervals.entry(interval).or_default();
            let (succeeded, failed) = nodes.entry(&completion.node).or_default();
            *if has_succeeded { succeeded } else { failed } += 1;
            if let Some(error) = completion.error.as_ref().filter(|_| !has_succeeded) {
                quiet.error = error.to_string();
            }
        }
        for nodes in intervals.values() {
            let (succeeded, failed) = match nodes.values().max() {
                Some(best @ (1.., _)) => *best,
                _ => (0, nodes.values().map(|(_, failed)| failed).sum()),
            };
            quiet.succeeded += succeeded;
            quiet.failed += failed;
        }
        Some(quiet)
    }

    /// Whether it may be an abort, a refusal of the user's own operation, a silent driver, or a dequeue that waited for a message.
    fn may_be_legal_failure(&self, operation: &Operation) -> bool {
        let may_be_refused =
            self.test.has_own_operations || matches!(operation.f, Function::Txn | Function::Other(_));
        operation.completion.outcome == Outcome::Fail && may_be_refused
            || operation.completion.error.as_deref() == Some(DRIVER_TIMEOUT)
            || self.test.reads_may_block && operation.f.name() == "dequeue"
    }
}
