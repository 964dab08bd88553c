//! One node's transaction log: the transactions after the last trimmed one, and which of them are durable.

use std::collections::VecDeque;

use super::types::{Shared, Zxid};
use crate::replica::Lsn;

/// A transaction and where it was written.
#[derive(Clone, Debug)]
struct WrittenTxn {
    txn: Shared,
    lsn: Lsn,
    /// Whether it is available for synchronising learners.
    listed: bool,
}

impl WrittenTxn {
    fn zxid(&self) -> Zxid {
        self.txn.zxid
    }
}

/// The log, with transactions in zxid order.
#[derive(Clone, Debug, Default)]
pub struct Log {
    base: Zxid,
    slots: VecDeque<WrittenTxn>,
    durable: Zxid,
    unsynced: VecDeque<(Lsn, Zxid)>,
}

impl Log {
    /// A log whose transactions up to `base` are in a snapshot.
    pub fn starting_after(base: Zxid) -> Self {
        Log {
            base,
            durable: base,
            ..Log::default()
        }
    }

    /// The last transaction that was trimmed.
    pub fn base(&self) -> Zxid {
        self.base
    }

    /// The last transaction.
    pub fn last(&self) -> Zxid {
        self.slots.back().map_or(self.base, WrittenTxn::zxid)
    }

    /// The last durable transaction.
    pub fn durable(&self) -> Zxid {
        self.durable
    }

    /// How many transactions it holds.
    pub fn len(&self) -> usize {
        self.slots.len()
    }

    /// Whether it holds none.
    pub fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// The index of the first transaction after `zxid`.
    fn index_after(&self, zxid: Zxid) -> usize {
        self.slots.partition_point(|slot| slot.zxid() <= zxid)
    }

    /// A transaction by its identifier.
    pub fn get(&self, zxid: Zxid) -> Option<&Shared> {
        let index = self.index_after(zxid).checked_sub(1)?;
        self.slots
            .get(index)
            .map(|slot| &slot.txn)
            .filter(|txn| txn.zxid == zxid)
    }

    /// The first transaction after this one.
    pub fn next_after(&self, zxid: Zxid) -> Option<&Shared> {
        self.slots.get(self.index_after(zxid)).map(|slot| &slot.txn)
    }

    /// The transactions after this one, in order.
    pub fn after(&self, zxid: Zxid) -> impl Iterator<Item = &Shared> {
        let from = self.index_after(zxid);
        self.slots.range(from..).map(|slot| &slot.txn)
    }

    /// The transactions after this one that are available for synchronising learners.
    pub fn listed_after(&self, zxid: Zxid) -> impl Iterator<Item = &Shared> {
        let from = self.index_after(zxid);
        let listed = self.slots.range(from..).filter(|slot| slot.listed);
        listed.map(|slot| &slot.txn)
    }

    /// The latest transaction that is not later than this one; none if it was trimmed.
    pub fn at_or_before(&self, zxid: Zxid) -> Option<Zxid> {
        match self.index_after(zxid).checked_sub(1) {
            Some(index) => self.slots.get(index).map(WrittenTxn::zxid),
            None => (self.base <= zxid).then_some(self.base),
        }
    }

    /// The one before a transaction of the log.
    pub fn before(&self, zxid: Zxid) -> Zxid {
        let index = self.slots.partition_point(|slot| slot.zxid() < zxid);
        index
            .checked_sub(1)
            .and_then(|index| self.slots.get(index))
            .map_or(self.base, WrittenTxn::zxid)
    }

    /// The transaction `count` entries before this one, or the last trimmed one if the log is shorter.
    pub fn back_from(&self, zxid: Zxid, count: usize) -> Zxid {
        let index = self.index_after(zxid).checked_sub(1 + count);
        index
            .and_then(|index| self.slots.get(index))
            .map_or(self.base, WrittenTxn::zxid)
    }

    /// Appends a transaction. Returns false if it is not later than the last one.
    #[must_use]
    pub fn push(&mut self, txn: Shared, lsn: Lsn, listed: bool) -> bool {
        let zxid = txn.zxid;
        if zxid <= self.last() {
            return false;
        }
        self.slots.push_back(WrittenTxn { txn, lsn, listed });
        self.unsynced.push_back((lsn, zxid));
        true
    }

    /// Removes everything after a transaction.
    pub fn truncate(&mut self, after: Zxid) {
        self.slots.truncate(self.index_after(after));
        self.durable = self.durable.min(self.last());
        self.unsynced.retain(|(_, zxid)| *zxid <= after);
    }

    /// Drops the transactions up to `through`, which a snapshot covers.
    pub fn trim(&mut self, through: Zxid) {
        if through > self.base {
            self.slots.drain(..self.index_after(through));
            self.base = through;
        }
    }

    /// Clears the log, which continues after `base`, a state that was written at `lsn`.
    pub fn restart(&mut self, base: Zxid, lsn: Lsn) {
        let durable = self.durable.min(base);
        *self = Log {
            durable,
            ..Log::starting_after(base)
        };
        self.unsynced.push_back((lsn, base));
    }

    /// Everything written up to `lsn` is durable.
    pub fn on_synced(&mut self, lsn: Lsn) {
        while let Some((written, zxid)) = self.unsynced.front()
            && *written <= lsn
        {
            self.durable = self.durable.max(*zxid);
            self.unsynced.pop_front();
        }
    }

    /// The earliest position that holds a transaction still in the log.
    pub fn first_lsn(&self) -> Option<Lsn> {
        self.slots.front().map(|slot| slot.lsn)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::types::{Change, Txn};
    use super::*;
    use crate::api::Reply;
    use crate::replica::NodeId;

    fn z(epoch: u32, counter: u32) -> Zxid {
        Zxid::new(epoch, counter)
    }

    fn txn(zxid: Zxid) -> Shared {
        let txn = Txn {
            zxid,
            origin: (NodeId(1), 1),
            session: None,
            outcome: Ok(Reply::default()),
            change: Change::Values(Vec::new()),
        };
        Arc::new(txn.into())
    }

    fn log(zxids: &[Zxid]) -> Log {
        let mut log = Log::default();
        for (index, zxid) in zxids.iter().enumerate() {
            assert!(log.push(txn(*zxid), Lsn(index as u64 + 1), true));
        }
        log
    }

    #[test]
    fn zxid_lookups_work_across_epochs() {
        let log = log(&[z(1, 1), z(1, 2), z(3, 1), z(3, 2)]);
        assert_eq!(log.at_or_before(z(2, 7)), Some(z(1, 2)));
        assert_eq!(log.at_or_before(z(3, 1)), Some(z(3, 1)));
        assert_eq!(log.next_after(z(1, 9)).map(|txn| txn.zxid), Some(z(3, 1)));
        assert_eq!((log.before(z(3, 1)), log.before(z(1, 1))), (z(1, 2), z(0, 0)));
        assert_eq!(
            (log.back_from(z(3, 2), 2), log.back_from(z(3, 2), 9)),
            (z(1, 2), z(0, 0))
        );
        assert!(log.get(z(2, 1)).is_none() && log.get(z(3, 2)).is_some());
    }

    #[test]
    fn truncation_lowers_the_durable_zxid() {
        let mut log = log(&[z(1, 1), z(1, 2), z(1, 3)]);
        log.on_synced(Lsn(2));
        assert_eq!(log.durable(), z(1, 2));
        log.truncate(z(1, 1));
        assert_eq!((log.last(), log.durable()), (z(1, 1), z(1, 1)));
        assert!(log.push(txn(z(2, 1)), Lsn(9), true));
        log.on_synced(Lsn(8));
        assert_eq!(log.durable(), z(1, 1));
        log.on_synced(Lsn(9));
        assert_eq!(log.durable(), z(2, 1));
    }

    #[test]
    fn push_rejects_an_earlier_zxid() {
        let mut log = log(&[z(1, 1), z(2, 1)]);
        assert!(!log.push(txn(z(1, 2)), Lsn(3), true));
        assert_eq!(log.len(), 2);
    }

    #[test]
    fn lookup_before_the_trim_point_returns_none() {
        let mut log = log(&[z(1, 1), z(1, 2), z(2, 1)]);
        log.trim(z(1, 2));
        assert_eq!((log.base(), log.len()), (z(1, 2), 1));
        assert_eq!(log.at_or_before(z(1, 1)), None);
        assert_eq!(log.at_or_before(z(1, 2)), Some(z(1, 2)));
    }
}
