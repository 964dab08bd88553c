//! The disk thread: writes and fsyncs the protocol's records, and reports which are durable.
//!
//! Writes are buffered in the node's memory until the thread is idle, and then committed as a group with one fsync. A killed
//! node therefore really loses its unsynced writes.

use std::sync::mpsc;
use std::time::Duration;
use std::{io, thread};

use perjury_systems::replica::{LogWrite, Lsn, Replica};
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;

use super::config::{CrashTail, DiskCondition, NodeReport};
use super::crash;
use super::storage::{self, LogWriter};

/// An operation on the disk.
#[derive(Debug)]
pub(super) enum DiskOperation {
    /// Frames of records.
    Frames {
        bytes: Vec<u8>,
        /// Where each frame begins.
        starts: Vec<usize>,
        /// The position of the last record.
        last: Lsn,
    },
    /// A snapshot.
    Snapshot { lsn: Lsn, bytes: Vec<u8> },
    /// Positions below are no longer needed.
    Release(Lsn),
}

/// A job for the disk's thread.
pub(super) enum DiskJob {
    Write(Vec<DiskOperation>),
    Ail(DiskCondition),
    Crash(CrashTail),
}

/// A report of the disk's thread.
pub(super) enum DiskEvent {
    Durable { lsn: Lsn, idle: bool },
    Failed(String),
}

/// The protocol thread's handle to the disk thread.
pub(super) struct DiskHandle {
    jobs: mpsc::Sender<DiskJob>,
    pending: Vec<DiskOperation>,
    busy: bool,
    crashing: bool,
    scratch: Vec<u8>,
}

impl DiskHandle {
    /// Starts the disk thread, which calls `notify` for each event.
    pub fn start(
        store: LogWriter,
        disk_condition: DiskCondition,
        rng: ChaCha8Rng,
        notify: Box<dyn Fn(DiskEvent) + Send>,
    ) -> io::Result<Self> {
        let (jobs, inbox) = mpsc::channel();
        thread::Builder::new()
            .name("disk".into())
            .spawn(move || run_disk_thread(FaultyDisk::new(store, disk_condition, rng), &inbox, &notify))?;
        Ok(DiskHandle {
            jobs,
            pending: Vec::new(),
            busy: false,
            crashing: false,
            scratch: Vec::new(),
        })
    }

    /// Queues a write.
    pub fn write<R: Replica>(&mut self, lsn: Lsn, what: LogWrite<R>) {
        match what {
            LogWrite::Record(record) => {
                if !matches!(self.pending.last(), Some(DiskOperation::Frames { .. })) {
                    self.pending.push(DiskOperation::Frames {
                        bytes: Vec::new(),
                        starts: Vec::new(),
                        last: lsn,
                    });
                }
                if let Some(DiskOperation::Frames { bytes, starts, last }) = self.pending.last_mut() {
                    starts.push(bytes.len());
                    storage::encode_record(lsn, &record, &mut self.scratch, bytes);
                    *last = lsn;
                }
            }
            LogWrite::Snapshot(bytes) => self.pending.push(DiskOperation::Snapshot { lsn, bytes }),
        }
    }

    /// Allows old records to be deleted.
    pub fn release(&mut self, before: Lsn) {
        self.pending.push(DiskOperation::Release(before));
    }

    /// Passes the queued writes to the thread, if it is idle.
    pub fn flush(&mut self) {
        if self.pending.is_empty() || (self.busy && !self.crashing) {
            return;
        }
        self.busy = true;
        // The thread ends only with the process.
        let _ = self.jobs.send(DiskJob::Write(std::mem::take(&mut self.pending)));
    }

    /// Notes that the thread is idle.
    pub fn on_idle(&mut self) {
        self.busy = false;
    }

    /// Sets the disk fault.
    pub fn set_disk_fault(&mut self, disk_condition: DiskCondition) {
        let _ = self.jobs.send(DiskJob::Ail(disk_condition));
    }

    /// Stops writing and crashes the process shortly afterwards.
    pub fn crash(&mut self, tail: CrashTail) {
        self.crashing = true;
        let _ = self.jobs.send(DiskJob::Crash(tail));
        self.flush();
    }
}

fn run_disk_thread(mut disk: FaultyDisk, inbox: &mpsc::Receiver<DiskJob>, notify: &dyn Fn(DiskEvent)) {
    while let Ok(job) = inbox.recv() {
        match job {
            DiskJob::Write(operations) => {
                if let Err(error) = disk.carry_out(operations, notify) {
                    notify(DiskEvent::Failed(error.to_string()));
                    return;
                }
            }
            DiskJob::Ail(disk_condition) => {
                disk.disk_condition = disk_condition;
                disk.slowed = false;
            }
            DiskJob::Crash(tail) => crash::crash(&mut disk.store, tail, inbox, disk.rng),
        }
    }
}

/// The storage, with its current fault.
struct FaultyDisk {
    store: LogWriter,
    disk_condition: DiskCondition,
    /// Whether [`NodeReport::Slowed`] was sent for the current fault.
    slowed: bool,
    rng: ChaCha8Rng,
}

impl FaultyDisk {
    fn new(store: LogWriter, disk_condition: DiskCondition, rng: ChaCha8Rng) -> Self {
        FaultyDisk {
            store,
            disk_condition,
            slowed: false,
            rng,
        }
    }

    fn carry_out(&mut self, operations: Vec<DiskOperation>, notify: &dyn Fn(DiskEvent)) -> io::Result<()> {
        let count = operations.len();
        for (index, operation) in operations.into_iter().enumerate() {
            match operation {
                DiskOperation::Frames { bytes, last, .. } => {
                    if self.disk_condition.full {
                        // A full disk causes a short write.
                        let room = self.rng.random_range(0..bytes.len());
                        self.store.write(&bytes[..room], last)?;
                        return Err(io::ErrorKind::StorageFull.into());
                    }
                    self.store.write(&bytes, last)?;
                    self.wait();
                    self.store.sync()?;
                }
                DiskOperation::Snapshot { .. } if self.disk_condition.full => {
                    return Err(io::ErrorKind::StorageFull.into());
                }
                DiskOperation::Snapshot { lsn, bytes } => {
                    self.wait();
                    self.store.snapshot(lsn, &bytes)?;
                }
                DiskOperation::Release(before) => self.store.release(before)?,
            }
            notify(DiskEvent::Durable {
                lsn: self.store.end(),
                idle: index + 1 == count,
            });
        }
        Ok(())
    }

    /// Adds the fsync latency of a slow disk.
    fn wait(&mut self) {
        let mean_ms = self.disk_condition.slow_ms;
        if mean_ms == 0 {
            return;
        }
        let delay_ms = mean_ms / 2 + self.rng.random_range(0..mean_ms);
        thread::sleep(Duration::from_millis(delay_ms));
        if !self.slowed {
            self.slowed = true;
            NodeReport::Slowed.send_report();
        }
    }
}
