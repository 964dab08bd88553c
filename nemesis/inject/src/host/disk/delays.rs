//! Slow fsyncs, and the stalls that give a power failure something to lose.

use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::sync::{Condvar, Mutex, PoisonError};
use std::thread::sleep;
use std::time::Duration;

use perjury_disk::{FileId, SECTOR, Scope};
use rustix::io::Errno;

use super::errors::intended;
use super::lock;
use crate::host::supervisor::{LostWrites, Tail};

/// How long the disk stalls before a power failure.
const STALL: Duration = Duration::from_millis(100);

/// How long [`Tail::LostDuringFsync`] waits for an fsync and a write during it.
const OVERLAP_WAIT: Duration = Duration::from_millis(400);

/// How long [`Tail::Sectors`] waits for a write that it can tear.
const TEARABLE_WAIT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Stall {
    #[default]
    None,
    /// Fsyncs stall after the next write that crosses a sector boundary.
    AfterTearableWrite,
    Fsyncs,
    AllChanges,
    /// The processes were killed, and what they wait for fails, so that they can exit.
    Ended,
}

#[derive(Debug)]
struct SlowSync {
    /// None for the whole disk.
    file: Option<FileId>,
    delay: Duration,
    has_missed_write: bool,
    /// Whether it ends in spite of its delay and the stall.
    is_released: bool,
}

#[derive(Debug, Default)]
struct State {
    stall: Stall,
    delay: Duration,
    syncs: HashMap<u64, SlowSync>,
    last_id: u64,
    slowed: u64,
    blocked: u64,
}

#[derive(Debug, Default)]
pub(super) struct Delays {
    state: Mutex<State>,
    changed: Condvar,
}

impl Delays {
    /// Adds this delay to each fsync, and returns how many were delayed since the last call.
    pub fn slow_down(&self, delay: Duration) -> u64 {
        let mut state = lock(&self.state);
        state.delay = delay;
        std::mem::take(&mut state.slowed)
    }

    fn set(&self, stall: Stall) {
        lock(&self.state).stall = stall;
        self.changed.notify_all();
    }

    pub fn end(&self) {
        self.set(Stall::Ended);
    }

    /// Stalls the disk, and returns when the power should fail. The result has the counts of what the stall hit.
    pub fn stall_for(&self, tail: Tail) -> LostWrites {
        let mut counts = LostWrites::default();
        match tail {
            Tail::LostAfterStall => {
                self.set(Stall::AllChanges);
                sleep(STALL);
                let state = lock(&self.state);
                counts.stalled = state.blocked + state.syncs.len() as u64;
            }
            Tail::Sectors(_) => {
                self.set(Stall::AfterTearableWrite);
                drop(
                    self.changed
                        .wait_timeout_while(lock(&self.state), TEARABLE_WAIT, |state| {
                            state.stall < Stall::Fsyncs
                        }),
                );
                self.set(Stall::Fsyncs);
                sleep(STALL);
            }
            Tail::Torn | Tail::Pages(_) | Tail::LostWithEntries => {
                self.set(Stall::Fsyncs);
                sleep(STALL);
            }
            Tail::Lost => counts.overlapped = self.overlap(STALL / 2, STALL / 2),
            Tail::LostDuringFsync => counts.overlapped = self.overlap(OVERLAP_WAIT, STALL),
        }
        counts
    }

    /// Stalls fsyncs for two periods. In between, those that have missed a write return; the result is their number.
    fn overlap(&self, first: Duration, second: Duration) -> u64 {
        self.set(Stall::Fsyncs);
        sleep(first);
        let mut count = 0;
        for sync in lock(&self.state)
            .syncs
            .values_mut()
            .filter(|sync| sync.has_missed_write)
        {
            sync.is_released = true;
            count += 1;
        }
        self.changed.notify_all();
        sleep(second);
        count
    }

    /// Blocks while the whole disk stalls, which only ends with the power failure.
    pub fn wait_to_change(&self) -> io::Result<()> {
        let mut state = lock(&self.state);
        if state.stall != Stall::AllChanges {
            return Ok(());
        }
        state.blocked += 1;
        drop(
            self.changed
                .wait_while(state, |state| state.stall != Stall::Ended),
        );
        Err(intended(Errno::IO))
    }

    pub fn note_write(&self, file: FileId, bytes: &Range<u64>) {
        let mut state = lock(&self.state);
        for sync in state.syncs.values_mut() {
            sync.has_missed_write |= sync.file.is_none_or(|synced| synced == file);
        }
        if state.stall == Stall::AfterTearableWrite && (bytes.start + 1).next_multiple_of(SECTOR) < bytes.end
        {
            state.stall = Stall::Fsyncs;
            self.changed.notify_all();
        }
    }

    /// Returns an id if the sync has to wait.
    pub fn start_sync(&self, scope: &Scope) -> Option<u64> {
        let mut state = lock(&self.state);
        if state.stall < Stall::Fsyncs && state.delay.is_zero() {
            return None;
        }
        let file = match scope {
            Scope::Disk => None,
            Scope::File(file) | Scope::Bytes(file, _) => Some(*file),
        };
        state.last_id += 1;
        let (id, delay) = (state.last_id, state.delay);
        state.slowed += u64::from(!delay.is_zero());
        state.syncs.insert(
            id,
            SlowSync {
                file,
                delay,
                has_missed_write: false,
                is_released: false,
            },
        );
        Some(id)
    }

    pub fn is_syncing_disk(&self) -> bool {
        lock(&self.state).syncs.values().any(|sync| sync.file.is_none())
    }

    /// Fails if the processes are killed first. `on_end` runs just before the sync stops being pending.
    pub fn wait_for_sync(&self, id: u64, on_end: impl FnOnce()) -> io::Result<()> {
        let waits = |state: &mut State| state.stall != Stall::Ended && !state.syncs[&id].is_released;
        let state = lock(&self.state);
        let delay = state.syncs[&id].delay;
        let (state, _) = self
            .changed
            .wait_timeout_while(state, delay, waits)
            .unwrap_or_else(PoisonError::into_inner);
        let state = self
            .changed
            .wait_while(state, |state| state.stall >= Stall::Fsyncs && waits(state));
        let mut state = state.unwrap_or_else(PoisonError::into_inner);
        state.syncs.remove(&id);
        if state.stall == Stall::Ended {
            return Err(intended(Errno::IO));
        }
        on_end();
        Ok(())
    }
}
