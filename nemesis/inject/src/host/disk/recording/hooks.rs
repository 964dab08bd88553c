//! What the disk does only while it is recorded.
//!
//! A kill keeps the page cache, which can be ahead of the journal. A mount therefore has no images of kills if a file was changed
//! through a shared mapping, or shortened while it had one. Nor has the time in which an overwrite of a file that is open for
//! reading may have been on its way here: since the last operation of that thread or on that file, for at most a second.

use std::collections::BTreeSet;
use std::io;
use std::sync::{PoisonError, mpsc};
use std::time::Duration;

use super::stored::too_large;
use super::writer::Writer;
use crate::host::disk::data::{Access, is_mapped};
use crate::host::disk::{Disk, lock};

/// The search for mappings can wait for an `munmap`, which in turn waits for the request that is being served.
const MAPPING_SEARCH_LIMIT: Duration = Duration::from_secs(1);

impl Disk {
    pub(in crate::host::disk) fn with_recording<T>(
        &self,
        action: impl FnOnce(&mut Writer) -> T,
    ) -> Option<T> {
        Some(action(&mut lock(self.journal.recording.as_ref()?)))
    }

    /// Sometimes waits, as a real disk may, which widens the program's races.
    pub(in crate::host::disk) fn delay_at_random(&self) {
        std::thread::sleep(self.with_recording(Writer::next_delay).unwrap_or_default());
    }

    /// The same before an fsync, which may also have a fixed delay.
    pub(in crate::host::disk) fn delay_sync(&self) {
        let delay = self.with_recording(|writer| writer.sync_delay + writer.next_delay());
        std::thread::sleep(delay.unwrap_or_default());
    }

    /// Runs `apply`, which executes a write. The kernel has already put its bytes into the page cache, where readers see them
    /// unless they are beyond the file's end.
    pub(in crate::host::disk) fn observe_write<T>(
        &self,
        Access { thread, inode, .. }: Access,
        offset: u64,
        is_direct: bool,
        apply: impl FnOnce() -> io::Result<T>,
    ) -> io::Result<T> {
        if self.journal.recording.is_none() {
            return apply();
        }
        let (id, file) = self.file(inode)?;
        let is_overwrite = offset < file.metadata()?.len();
        let is_visible = is_overwrite && lock(&self.handles).has_reader(inode);
        if !is_overwrite {
            self.delay_at_random();
        }
        let result = apply();
        if is_visible {
            self.with_recording(|writer| writer.note_visible_write(thread, id, result.is_ok()));
        }
        if is_overwrite {
            self.delay_at_random();
        }
        // Direct writes can be asynchronous.
        if !is_direct {
            self.with_recording(|writer| writer.note_waiting(thread, Some(id)));
        }
        result
    }

    /// Call this before the dirty mapped pages of some inodes are discarded. All others arrive when their mapping ends.
    pub(in crate::host::disk) fn look_for_mappings(&self, is_affected: impl Fn(&u64) -> bool) {
        if self.with_recording(|writer| writer.has_mapped_writes()) != Some(false) {
            return;
        }
        let inodes = BTreeSet::from_iter(lock(&self.handles).mappable().filter(is_affected));
        if inodes.is_empty() {
            return;
        }
        let (sender, found) = mpsc::channel();
        std::thread::spawn(move || sender.send(is_mapped(&Vec::from_iter(inodes))));
        if !matches!(found.recv_timeout(MAPPING_SEARCH_LIMIT), Ok(Ok(false))) {
            self.with_recording(Writer::note_mapped_write);
        }
    }

    pub(in crate::host::disk) fn end_full_recording(&self) {
        if self.with_recording(|writer| writer.is_full()) == Some(true) {
            let _no_changes = self.is_mounted.write().unwrap_or_else(PoisonError::into_inner);
            self.with_recording(|writer| writer.end(Some(too_large())));
        }
    }

    pub(in crate::host::disk) fn save_recording(&self) -> io::Result<()> {
        // The users of a shared disk can outlive it.
        self.look_for_mappings(|_| true);
        self.with_recording(Writer::save).unwrap_or(Ok(()))
    }
}
