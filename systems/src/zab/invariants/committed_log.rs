//! The invariants of the committed history (paper §III-A and §V). Z-I2: every node's committed transactions are a
//! prefix of it. Z-I3: it holds the leaders' proposals, ordered by epoch and then in proposal order. Z-I5: every
//! established epoch begins with all transactions that earlier epochs committed.
//!
//! "Earlier" refers to the epoch of the leader that committed a transaction, not to the transaction's epoch or to real
//! time: a leader of an older epoch may learn late that a quorum has adopted its history.

use rustc_hash::FxHashMap;

use super::NodeStep;
use crate::replica::NodeId;
use crate::zab::Zab;
use crate::zab::types::{Epoch, Trace, Zxid};

pub(super) const NAME: (&str, &str) = ("Z-I2", "one committed history");
pub(super) const PRIMARY_ORDER: (&str, &str) = ("Z-I3", "primary order");
pub(super) const COMPLETENESS: (&str, &str) = ("Z-I5", "leader completeness");

/// A transaction that is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CommittedTxn {
    pub(super) zxid: Zxid,
    pub(super) digest: u64,
    /// The epoch of the leader that committed it first.
    pub(super) epoch: Epoch,
}

/// The committed history.
#[derive(Clone, Debug, Default)]
pub(super) struct CommittedLog {
    txns: Vec<CommittedTxn>,
    proposed: FxHashMap<Zxid, (NodeId, u64)>,
}

impl CommittedLog {
    pub(super) fn len(&self) -> usize {
        self.txns.len()
    }

    /// The last transaction that is committed.
    pub(super) fn last(&self) -> Zxid {
        self.txns.last().map_or(Zxid::default(), |txn| txn.zxid)
    }

    /// The committed transactions after this one.
    pub(super) fn committed_after(&self, zxid: Zxid) -> &[CommittedTxn] {
        let from = self.txns.partition_point(|txn| txn.zxid <= zxid);
        &self.txns[from..]
    }

    /// The committed transactions after the first `known`.
    pub(super) fn committed_since(&self, known: usize) -> &[CommittedTxn] {
        &self.txns[known..]
    }

    fn index_of(&self, zxid: Zxid) -> Option<usize> {
        self.txns.binary_search_by_key(&zxid, |txn| txn.zxid).ok()
    }

    /// The successor of a transaction in the committed history, if it is known.
    pub(super) fn next_of(&self, zxid: Zxid) -> Option<Zxid> {
        let index = if zxid == Zxid::default() {
            0
        } else {
            self.index_of(zxid)? + 1
        };
        self.txns.get(index).map(|txn| txn.zxid)
    }

    /// No two proposals have the same identifier.
    pub(super) fn note_proposals(&mut self, step: &NodeStep<'_>) -> Result<(), String> {
        for trace in step.traces {
            if let Trace::Proposed { zxid, digest } = trace {
                self.check_proposal(step.node, *zxid, *digest)?;
            }
        }
        Ok(())
    }

    pub(super) fn check_proposal(&mut self, node: NodeId, zxid: Zxid, digest: u64) -> Result<(), String> {
        if zxid.counter == 0 {
            return Err(format!("it proposed {zxid}, which is not a valid transaction ID"));
        }
        match self.proposed.insert(zxid, (node, digest)) {
            Some((earlier, _)) => Err(format!("{earlier} and {node} both proposed {zxid}")),
            None => Ok(()),
        }
    }

    pub(super) fn check_established(&self, step: &NodeStep<'_>) -> Result<(), String> {
        for trace in step.traces {
            let Trace::Established { epoch } = trace else {
                continue;
            };
            let log = step.zab.log();
            for committed in self.committed_after(log.base()) {
                let there = log.get(committed.zxid).map(|txn| txn.digest());
                if committed.epoch < *epoch && there != Some(committed.digest) {
                    return Err(format!(
                        "it leads epoch {epoch} without {}, committed in epoch {}",
                        committed.zxid, committed.epoch
                    ));
                }
            }
        }
        Ok(())
    }

    /// Records new commits, and checks the step's committed and applied transactions against them.
    pub(super) fn check_commits(&mut self, step: &NodeStep<'_>) -> Result<(), String> {
        let log = step.zab.log();
        // Start at the previous commit point. An installed snapshot is taken to be committed.
        let mut from = step.earlier().map_or(log.base(), |before| before.committed);
        for trace in step.traces {
            match trace {
                Trace::SnapshotInstalled { last, .. } => from = *last,
                Trace::Committed { zxid, epoch, counted } => {
                    // Transactions trimmed in this step are still in the mirror.
                    let seen = step.before().map(|before| before.log.txns_after(from));
                    let trimmed = seen.into_iter().flatten().filter(|(seen, _)| *seen <= log.base());
                    let there = log.after(from).map(|txn| (txn.zxid, txn.digest()));
                    for (next, digest) in trimmed.chain(there).take_while(|(next, _)| next <= zxid) {
                        self.commit(from, next, digest, counted.then_some(*epoch))?;
                        from = next;
                    }
                    from = *zxid;
                }
                Trace::Applied { zxid, digest, .. } => self.require_committed(*zxid, *digest)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn commit(&mut self, before: Zxid, zxid: Zxid, digest: u64, epoch: Option<Epoch>) -> Result<(), String> {
        if let (Some(epoch), true) = (epoch, zxid > self.last()) {
            if before < self.last() {
                return Err(format!(
                    "it committed {zxid} right after {before}, where {} is committed",
                    self.last()
                ));
            }
            if let Some((_, proposed)) = self.proposed.get(&zxid)
                && *proposed != digest
            {
                return Err(format!(
                    "it committed a transaction as {zxid} that differs from the proposed one"
                ));
            }
            self.txns.push(CommittedTxn { zxid, digest, epoch });
            return Ok(());
        }
        self.require_committed(zxid, digest)?;
        match self.next_of(before) {
            Some(next) if next != zxid => Err(format!(
                "it committed {zxid} right after {before}, where {next} is committed"
            )),
            _ => Ok(()),
        }
    }

    fn require_committed(&self, zxid: Zxid, digest: u64) -> Result<(), String> {
        match self.index_of(zxid).map(|index| self.txns[index]) {
            None => Err(format!("it relied on {zxid}, which is not committed")),
            Some(known) if known.digest != digest => Err(format!(
                "it relied on a transaction {zxid} that differs from the committed one"
            )),
            Some(_) => Ok(()),
        }
    }

    /// Compares what a node knows to be committed with the committed history.
    pub(super) fn check_everything(&self, zab: &Zab) -> Result<(), String> {
        let log = zab.log();
        for txn in log
            .after(log.base())
            .take_while(|txn| txn.zxid <= zab.committed())
        {
            self.require_committed(txn.zxid, txn.digest())?;
        }
        Ok(())
    }
}
