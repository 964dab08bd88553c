//! The state of open files that decides what an fsync covers and returns.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::time::{Duration, Instant};

use nix::libc;

/// How long after a `sync` the dirty pages of a mapped file may still arrive: the kernel does not wait for FUSE to store them.
pub(super) const MAPPED_PAGES_GRACE: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
struct Handle {
    inode: u64,
    /// Those of `open`.
    flags: i32,
    has_error: bool,
    /// By thread, the range of its `O_SYNC` or `O_DSYNC` write. The kernel sends an fsync next, but not that range.
    sync_writes: HashMap<u32, Range<u64>>,
}

/// The open files. A mapping keeps its handle open.
#[derive(Debug, Default)]
pub(super) struct Handles {
    open: HashMap<u64, Handle>,
    last: u64,
    /// The inodes with a write-back error that no fsync has returned.
    unseen_errors: HashSet<u64>,
    /// The inodes that were written without `O_DIRECT`.
    pub buffered: HashSet<u64>,
    /// The inodes whose cached pages may have the bytes of a failed write.
    pub stale: HashSet<u64>,
    /// The inodes that commands have opened for writing.
    pub of_commands: HashSet<u64>,
    /// The time of the last `sync`, and the inodes that may have been mapped then.
    last_sync: Option<(Instant, HashSet<u64>)>,
}

impl Handles {
    pub fn open(&mut self, inode: u64, flags: i32) -> u64 {
        self.last += 1;
        let has_error = self.unseen_errors.contains(&inode);
        self.open.insert(
            self.last,
            Handle {
                inode,
                flags,
                has_error,
                ..Handle::default()
            },
        );
        self.last
    }

    pub fn close(&mut self, handle: u64) {
        self.open.remove(&handle);
    }

    /// Call this when a file is deleted, since its number can be reused.
    pub fn forget(&mut self, inode: u64) {
        self.unseen_errors.remove(&inode);
        self.buffered.remove(&inode);
        self.stale.remove(&inode);
        self.of_commands.remove(&inode);
    }

    /// The inodes that may have dirty pages which only the kernel knows.
    pub fn mappable(&self) -> impl Iterator<Item = u64> {
        self.open
            .values()
            .filter(|handle| handle.flags & libc::O_ACCMODE == libc::O_RDWR)
            .map(|handle| handle.inode)
    }

    pub fn has_reader(&self, inode: u64) -> bool {
        let mut handles = self.open.values();
        handles.any(|handle| handle.inode == inode && handle.flags & libc::O_ACCMODE != libc::O_WRONLY)
    }

    pub fn is_synchronous(&self, handle: u64) -> bool {
        self.open
            .get(&handle)
            .is_some_and(|handle| handle.flags & libc::O_DSYNC != 0)
    }

    /// As in Linux, the next fsync of each open handle fails, and so does that of a later one if none has reported the error.
    pub fn fail_write_back(&mut self, inode: u64) {
        self.unseen_errors.insert(inode);
        for handle in self.open.values_mut() {
            handle.has_error |= handle.inode == inode;
        }
    }

    pub fn take_error(&mut self, handle: u64) -> bool {
        let Some(handle) = self.open.get_mut(&handle).filter(|handle| handle.has_error) else {
            return false;
        };
        self.unseen_errors.remove(&handle.inode);
        std::mem::take(&mut handle.has_error)
    }

    /// A large write arrives in several parts.
    pub fn add_sync_write(&mut self, handle: u64, thread: u32, bytes: Range<u64>) {
        // Threads of an outer PID namespace all have the id 0.
        if let Some(handle) = self.open.get_mut(&handle).filter(|_| thread != 0) {
            let all = handle.sync_writes.entry(thread).or_insert(bytes.clone());
            *all = all.start.min(bytes.start)..all.end.max(bytes.end);
        }
    }

    pub fn take_sync_write(&mut self, handle: u64, thread: u32) -> Option<Range<u64>> {
        self.open.get_mut(&handle)?.sync_writes.remove(&thread)
    }

    pub fn note_sync(&mut self) {
        self.last_sync = Some((Instant::now(), self.mappable().collect()));
    }

    /// Whether mapped pages that arrive now may have been flushed by a `sync`.
    pub fn was_just_synced(&self, inode: u64) -> bool {
        let last = self.last_sync.as_ref();
        last.is_some_and(|(at, inodes)| at.elapsed() < MAPPED_PAGES_GRACE && inodes.contains(&inode))
    }
}
