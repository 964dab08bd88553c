//! A node's disk: its writes, and which of them are durable.

use std::collections::VecDeque;

use perjury_systems::replica::{Durable, LogWrite, Lsn, Replica};
use perjury_systems::wal::{CorruptRecord, Decoder};
use rand_chacha::ChaCha8Rng;

use super::chance::draw_below;
use super::torn::TornWrite;

/// One node's log. It holds records as values; only a write that a crash tore is encoded and decoded.
#[derive(Debug)]
pub(crate) struct Disk<R: Replica> {
    records: VecDeque<(Lsn, R::Record)>,
    snapshot: Option<(Lsn, Vec<u8>)>,
    new_snapshots: Vec<(Lsn, Vec<u8>)>,
    durable: Lsn,
    written: Lsn,
    /// The position that the fsync in progress will make durable.
    pub(crate) syncing: Option<Lsn>,
    /// Fsyncs do not return before this moment.
    pub(crate) stalled_until: u64,
    /// The mean delay added to each fsync, in nanoseconds, and the number of delayed fsyncs.
    pub(crate) slowed_by: u64,
    pub(crate) slow_syncs: u64,
    /// The next fsync fails.
    pub(crate) fails_sync: bool,
    /// Nothing more can be written.
    pub(crate) full: bool,
    /// The write that the last crash tore.
    pub(crate) torn: Option<R::Record>,
    /// A durable record that cannot be read.
    corrupt_lsn: Option<Lsn>,
    /// Records per segment. Only whole segments are deleted, so a restart can still find released records.
    segment: usize,
}

impl<R: Replica> Disk<R> {
    pub(crate) fn new(segment: usize) -> Self {
        Disk {
            records: VecDeque::new(),
            snapshot: None,
            new_snapshots: Vec::new(),
            durable: Lsn(0),
            written: Lsn(0),
            syncing: None,
            stalled_until: 0,
            slowed_by: 0,
            slow_syncs: 0,
            fails_sync: false,
            full: false,
            torn: None,
            corrupt_lsn: None,
            segment: segment.max(1),
        }
    }

    pub(crate) fn write(&mut self, lsn: Lsn, what: LogWrite<R>) {
        self.written = lsn;
        match what {
            LogWrite::Record(record) => self.records.push_back((lsn, record)),
            LogWrite::Snapshot(bytes) => self.new_snapshots.push((lsn, bytes)),
        }
    }

    pub(crate) fn release(&mut self, before: Lsn) {
        let released = self
            .records
            .partition_point(|(lsn, _)| *lsn < before && *lsn <= self.durable);
        self.records.drain(..released - released % self.segment);
    }

    /// How many writes are not durable.
    pub(crate) fn count_unsynced(&self) -> u64 {
        self.written.0 - self.durable.0
    }

    /// The position of the last durable write.
    pub(crate) fn durable(&self) -> Lsn {
        self.durable
    }

    /// The records that are not durable.
    pub(crate) fn unsynced(&self) -> impl Iterator<Item = &(Lsn, R::Record)> {
        self.records
            .range(self.records.partition_point(|(lsn, _)| *lsn <= self.durable)..)
    }

    /// Begins an fsync up to `requested`, or of all writes, if there is something to sync and none is under way.
    pub(crate) fn begin_sync(&mut self, requested: Option<Lsn>) -> Option<Lsn> {
        let until = requested.unwrap_or(self.written);
        if self.syncing.is_some() || until <= self.durable {
            return None;
        }
        self.syncing = Some(until);
        self.syncing
    }

    /// Completes the fsync up to `lsn`.
    pub(crate) fn end_sync(&mut self, lsn: Lsn) {
        self.syncing = None;
        self.make_durable(lsn);
    }

    fn make_durable(&mut self, lsn: Lsn) {
        self.durable = lsn;
        let settled = self.new_snapshots.partition_point(|(at, _)| *at <= lsn);
        if let Some(newest) = self.new_snapshots.drain(..settled).next_back() {
            self.snapshot = Some(newest);
        }
    }

    /// Discards all but the first `kept` unsynced writes. Returns the number lost.
    pub(crate) fn crash(&mut self, kept: u64) -> u64 {
        let lost = self.count_unsynced().saturating_sub(kept);
        let end = Lsn(self.written.0 - lost);
        let first_lost = self.records.partition_point(|(lsn, _)| *lsn <= end);
        self.torn = self.records.get(first_lost).map(|(_, record)| record.clone());
        self.records
            .truncate(self.records.partition_point(|(lsn, _)| *lsn <= end));
        self.make_durable(end);
        self.new_snapshots.clear();
        self.written = end;
        self.syncing = None;
        self.stalled_until = 0;
        lost
    }

    /// Corrupts a durable record after the snapshot, but not the last, which would look like a torn write. Returns
    /// whether there was such a record.
    pub(crate) fn corrupt_record(&mut self, rng: &mut ChaCha8Rng) -> bool {
        let after = self.snapshot.as_ref().map_or(Lsn(0), |(lsn, _)| *lsn);
        let from = self.records.partition_point(|(lsn, _)| *lsn <= after);
        let candidates = self.records.len().saturating_sub(from + 1);
        if candidates > 0 {
            let index = from + draw_below(rng, candidates as u64) as usize;
            self.corrupt_lsn = Some(self.records[index].0);
        }
        candidates > 0
    }

    pub(crate) fn is_corrupt(&self) -> bool {
        self.corrupt_lsn.is_some()
    }

    /// Repairs the corrupt record.
    pub(crate) fn restore(&mut self) {
        self.corrupt_lsn = None;
    }

    /// Truncates the log at the corrupt record, as a buggy decoder would.
    pub(crate) fn end_at_damage(&mut self) {
        if let Some(corrupt_lsn) = self.corrupt_lsn.take() {
            self.records
                .truncate(self.records.partition_point(|(lsn, _)| *lsn < corrupt_lsn));
            self.written = Lsn(corrupt_lsn.0 - 1);
            self.durable = self.written;
        }
    }

    /// Decodes a torn write of `record` with `decoder`. Returns whether that added a record to the log.
    pub(crate) fn read_torn(
        &mut self,
        record: &R::Record,
        decoder: Decoder,
        random: u64,
    ) -> Result<bool, CorruptRecord> {
        let encode = |record| postcard::to_allocvec(record).unwrap_or_default();
        let stale = self
            .records
            .get((random >> 32) as usize % self.records.len().max(1));
        let write = TornWrite {
            end: self.written,
            last: self
                .records
                .back()
                .map(|(_, record)| encode(record))
                .unwrap_or_default(),
            torn: encode(record),
            stale: stale.map(|(lsn, record)| (*lsn, encode(record))),
        };
        let Some(read) = write.read(decoder, random, |bytes| postcard::from_bytes(bytes).ok())? else {
            return Ok(false);
        };
        self.written = Lsn(self.written.0 + 1);
        self.durable = self.written;
        self.records.push_back((self.written, read));
        Ok(true)
    }

    /// Erases the disk and resets its positions.
    pub(crate) fn wipe(&mut self) {
        *self = Disk {
            slowed_by: self.slowed_by,
            slow_syncs: self.slow_syncs,
            ..Disk::new(self.segment)
        };
    }

    /// The state that a starting node finds.
    pub(crate) fn read(&self) -> Durable<R::Record> {
        Durable {
            snapshot: self.snapshot.clone(),
            records: self.records.iter().cloned().collect(),
            end: self.durable,
        }
    }
}
