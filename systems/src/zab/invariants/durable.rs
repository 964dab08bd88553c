//! Z-I4: every committed transaction is in the durable log or snapshot of a quorum of voters, and no leader makes a
//! learner truncate a transaction that an earlier epoch committed (paper §V). Checked at commit, and again when a node
//! loses data.

use super::NodeStep;
use super::committed_log::{CommittedLog, CommittedTxn};
use crate::replica::NodeId;
use crate::zab::types::{Trace, Zxid};

pub(super) const NAME: (&str, &str) = ("Z-I4", "durable quorum");

/// `known` is how many were committed before this step.
pub(super) fn check(step: &NodeStep<'_>, oracle: &CommittedLog, known: usize) -> Result<(), String> {
    for committed in oracle.committed_since(known) {
        held_by_quorum(step, committed, "committed")?;
    }
    let loses = |trace: &Trace| {
        matches!(
            trace,
            Trace::Truncated { .. } | Trace::SnapshotInstalled { .. } | Trace::Recovered { .. }
        )
    };
    for trace in step.traces {
        if let Trace::Truncated { after } = trace {
            keeps_committed(step, oracle, *after)?;
        }
    }
    let Some(before) = step.before().filter(|_| step.traces.iter().any(loses)) else {
        return Ok(());
    };
    let until = before.log.durable();
    // Start at the earlier base, because a snapshot can be lost too.
    let base = before.log.base().min(step.zab.log().base());
    let mut lost = oracle
        .committed_after(base)
        .iter()
        .take_while(|txn| txn.zxid <= until);
    lost.try_for_each(|committed| held_by_quorum(step, committed, "still committed"))
}

/// Checks that a truncation keeps all transactions committed in earlier epochs, which the leader must have.
fn keeps_committed(step: &NodeStep<'_>, oracle: &CommittedLog, after: Zxid) -> Result<(), String> {
    let Some(before) = step.before() else {
        return Ok(());
    };
    let accepted = step.zab.epochs().accepted;
    let had = |txn: &&CommittedTxn| txn.epoch < accepted && before.log.holds_durably(txn.zxid, txn.digest);
    match oracle.committed_after(after).iter().find(had) {
        Some(CommittedTxn { zxid, epoch, .. }) => Err(format!(
            "it removed {zxid}, committed in epoch {epoch}, from its log for epoch {accepted}"
        )),
        None => Ok(()),
    }
}

fn held_by_quorum(step: &NodeStep<'_>, committed: &CommittedTxn, word: &str) -> Result<(), String> {
    let CommittedTxn { zxid, digest, .. } = *committed;
    let log = step.zab.log();
    let itself = log.durable() >= zxid
        && (zxid <= log.base() || log.get(zxid).is_some_and(|txn| txn.digest() == digest));
    // A newly installed snapshot is not durable yet, so the previous log still counts.
    let replaced = step
        .traces
        .iter()
        .any(|trace| matches!(trace, Trace::SnapshotInstalled { .. }));
    let holds = |node: &NodeId| {
        let seen = step
            .views
            .get(*node)
            .is_some_and(|view| view.log.holds_durably(zxid, digest));
        if *node == step.node {
            itself || (replaced && seen)
        } else {
            seen
        }
    };
    let voters = step.zab.voters();
    if voters.iter().filter(|node| holds(node)).count() > voters.len() / 2 {
        return Ok(());
    }
    let holders = voters.iter().filter(|node| holds(node));
    let holders: Vec<String> = holders.map(ToString::to_string).collect();
    Err(format!(
        "{zxid} is {word}, but durable only at [{}]",
        holders.join(", ")
    ))
}
