//! A copy of a node's log as last observed, and Z-I8: in every log, the transactions of an epoch are numbered 1, 2, 3,
//! … without gaps.

use std::collections::VecDeque;

use crate::replica::Lsn;
use crate::zab::types::{Trace, Zxid};
use crate::zab::{Log, Zab};

pub(super) const NAME: (&str, &str) = ("Z-I8", "no gaps");

/// The zxids and hashes of a log's transactions. It is updated from each step's traces, to avoid copying the log.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogMirror {
    base: Zxid,
    txns: VecDeque<(Zxid, u64)>,
    durable: Zxid,
    /// The previous log, which stays on disk until the snapshot that replaced it is durable.
    shadow: Option<(Lsn, Box<LogMirror>)>,
}

impl LogMirror {
    /// Updates the mirror after a step with these traces.
    ///
    /// # Errors
    /// If the log has a gap.
    pub(super) fn follow_log(&mut self, zab: &Zab, traces: &[Trace], durable: Lsn) -> Result<(), String> {
        let log = zab.log();
        if self.shadow.as_ref().is_some_and(|(until, _)| durable >= *until) {
            self.shadow = None;
        }
        if traces.is_empty() {
            self.durable = log.durable();
            return Ok(());
        }
        for trace in traces {
            match trace {
                Trace::Truncated { after } => {
                    let keep = self.txns.partition_point(|(zxid, _)| zxid <= after);
                    self.txns.truncate(keep);
                }
                Trace::SnapshotInstalled { .. } => {
                    let mut before = std::mem::take(self);
                    before.shadow = None;
                    self.base = log.base();
                    self.shadow = Some((zab.epochs_at(), Box::new(before)));
                }
                Trace::Recovered { .. } => {
                    *self = LogMirror {
                        base: log.base(),
                        ..LogMirror::default()
                    };
                }
                _ => {}
            }
        }
        self.durable = log.durable();
        let gone = self.txns.partition_point(|(zxid, _)| *zxid <= log.base());
        self.txns.drain(..gone);
        self.base = log.base();
        self.copy_new_entries(log)
    }

    fn copy_new_entries(&mut self, log: &Log) -> Result<(), String> {
        let mut last = self.last();
        for txn in log.after(last) {
            let zxid = txn.zxid;
            if !last.precedes(zxid) {
                return Err(format!("in its log {zxid} comes right after {last}"));
            }
            self.txns.push_back((zxid, txn.digest()));
            last = zxid;
        }
        Ok(())
    }

    fn last(&self) -> Zxid {
        self.txns.back().map_or(self.base, |(zxid, _)| *zxid)
    }

    /// The transactions after this one, with their hashes, in order.
    pub(super) fn txns_after(&self, zxid: Zxid) -> impl Iterator<Item = (Zxid, u64)> {
        let from = self.txns.partition_point(|(other, _)| *other <= zxid);
        self.txns.range(from..).copied()
    }

    pub(super) fn base(&self) -> Zxid {
        self.base
    }

    pub(super) fn durable(&self) -> Zxid {
        self.durable
    }

    /// Whether the node holds this transaction, durably.
    pub(super) fn holds_durably(&self, zxid: Zxid, digest: u64) -> bool {
        let index = self.txns.partition_point(|(other, _)| *other < zxid);
        let there = self.txns.get(index) == Some(&(zxid, digest));
        let held = self.durable >= zxid && (zxid <= self.base || there);
        held || self
            .shadow
            .as_ref()
            .is_some_and(|(_, before)| before.holds_durably(zxid, digest))
    }
}
