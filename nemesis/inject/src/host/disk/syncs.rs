//! Executes fsyncs and `sync`, which only add records to the journal.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use perjury_disk::{FileId, Operation, Scope};
use rustix::io::Errno;

use super::data::Access;
use super::errors::intended;
use super::recording::Writer;
use super::{Disk, lock};
use crate::host::failpoints::{Action, Operation as Call};

impl Disk {
    /// Makes everything durable at once.
    pub fn write_back(&self) {
        self.sync_mapped_pages();
        self.record(Operation::Sync(Scope::Disk));
    }

    /// Syncing the node's other files too would hide a missing fsync.
    pub(super) fn sync_files_of_commands(&self) {
        let inodes = lock(&self.handles).of_commands.clone();
        let files = inodes.into_iter().flat_map(|inode| lock(&self.inodes).id(inode));
        for file in files.chain([FileId::ROOT]) {
            self.record(Operation::Sync(Scope::File(file)));
        }
    }

    fn sync_mapped_pages(&self) {
        let mut handles = lock(&self.handles);
        handles.note_sync();
        if handles.mappable().next().is_some() {
            self.flusher.flush();
        }
    }

    /// Makes all changes of metadata durable, as the kernel may at any time. Call it within [`Disk::change`].
    pub(super) fn commit(&self) {
        self.journal.record(Operation::Sync(Scope::File(FileId::ROOT)));
    }

    /// Records a read with `O_DIRECT`, if the file may have dirty pages for it to write back.
    pub(super) fn note_direct_read(&self, inode: u64, bytes: Range<u64>) {
        if !lock(&self.handles).buffered.contains(&inode) {
            return;
        }
        let file = lock(&self.inodes).id(inode);
        if let Ok(file) = file {
            self.record(Operation::DirectRead(file, bytes));
        }
    }

    /// Executes a `sync` or `syncfs`, which is delayed and blocked like an fsync.
    pub fn sync(self: &Arc<Self>, done: impl FnOnce(io::Result<()>) + Send + 'static) {
        let note = |disk: &Disk| {
            if lock(&disk.handles).mappable().next().is_some() {
                disk.with_recording(Writer::note_sync);
            }
        };
        note(self);
        self.sync_mapped_pages();
        let Some(id) = self.start_sync(Scope::Disk) else {
            return done(Ok(()));
        };
        let disk = Arc::clone(self);
        std::thread::spawn(move || {
            done(disk.end_sync(id, || {
                note(&disk);
                lock(&disk.handles).note_sync();
            }));
        });
    }

    /// Syncs a file or a directory, and calls `reply` with the result.
    pub(super) fn fsync(
        self: &Arc<Self>,
        access: Access,
        reply: impl FnOnce(io::Result<()>) + Send + 'static,
    ) {
        let Access {
            thread,
            inode,
            handle,
        } = access;
        let bytes = lock(&self.handles).take_sync_write(handle, thread);
        let file = lock(&self.inodes).id(inode);
        let file = match file {
            Ok(file) => file,
            Err(error) => return reply(Err(error)),
        };
        let [before, after] = self.points(Call::Fsync, inode, None);
        let action = self.pass(thread, before);
        if action == Action::DropPages {
            lock(&self.handles).fail_write_back(inode);
            self.has_dropped_pages.store(true, Ordering::Relaxed);
            self.record(Operation::DropPages(file));
        }
        if lock(&self.handles).take_error(handle) || action != Action::Continue {
            return reply(Err(intended(Errno::IO)));
        }
        self.delay_sync();
        let Some(id) = self.start_sync(bytes.map_or(Scope::File(file), |bytes| Scope::Bytes(file, bytes)))
        else {
            self.with_recording(|writer| writer.note_waiting(thread, Some(file)));
            return reply(self.pass_or_fail(thread, after));
        };
        let disk = Arc::clone(self);
        std::thread::spawn(move || {
            // FUSE blocks writes to the file until the reply, which ext4 does not. So reply at once and hold the thread
            // instead, unless a failpoint may still change the result.
            let is_decided = !disk
                .failpoints
                .as_ref()
                .is_some_and(|failpoints| failpoints.is_armed());
            let Some(held) = is_decided.then(|| disk.returns.hold(thread)).flatten() else {
                return reply(
                    disk.end_sync(id, || ())
                        .and_then(|()| disk.pass_or_fail(thread, after)),
                );
            };
            reply(Ok(()));
            if disk.end_sync(id, || ()).is_err() {
                // The thread must never see that success.
                std::mem::forget(held);
            }
        });
    }

    /// Records a sync. If it is slow, returns the id for [`Disk::end_sync`].
    fn start_sync(&self, scope: Scope) -> Option<u64> {
        let id = self.delays.start_sync(&scope);
        self.record(match id {
            Some(id) => Operation::SyncStart(id, scope),
            None => Operation::Sync(scope),
        });
        id
    }

    /// Waits until a slow sync ends. `on_end` runs while it still counts as pending.
    fn end_sync(&self, id: u64, on_end: impl FnOnce()) -> io::Result<()> {
        self.delays.wait_for_sync(id, on_end)?;
        let _mounted = self.keep_mounted()?;
        self.journal.record(Operation::SyncEnd(id));
        Ok(())
    }
}
