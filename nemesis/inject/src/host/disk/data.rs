//! Operations on the content and length of files.

use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::atomic::Ordering;

use nix::libc;
use perjury_disk::{Operation, Scope};
use rustix::fs::{self as unix, FallocateFlags, SeekFrom};
use rustix::io::Errno;

use super::errors::intended;
use super::journal::PendingData;
use super::recording::Writer;
use super::{Disk, lock};
use crate::host::failpoints::{Action, Operation as Call};
use crate::host::{maps, processes};

/// A thread's use of an open file.
#[derive(Clone, Copy, Debug)]
pub(super) struct Access {
    pub thread: u32,
    pub inode: u64,
    pub handle: u64,
}

/// The number of bytes written, and their copy for the journal, which can wait until after the reply.
pub(super) type Written<'a> = (usize, Option<PendingData<'a>>);

impl Disk {
    /// Executes a write with these flags of `open`.
    pub(super) fn write<'a>(
        &'a self,
        access: Access,
        offset: u64,
        data: &'a [u8],
        flags: i32,
    ) -> io::Result<Written<'a>> {
        let Access {
            thread,
            inode,
            handle,
        } = access;
        let is_direct = flags & libc::O_DIRECT != 0;
        let [before, after] = self.points(Call::Write, inode, None);
        let fails = self.pass(thread, before) != Action::Continue;
        if fails && (is_direct || self.try_withdraw(access, offset)?) {
            return Err(intended(Errno::IO));
        }
        let store = || self.change(|| self.store(inode, offset, data, is_direct));
        let (length, mut pending) = self.observe_write(access, offset, is_direct, store)?;
        if after.is_some() {
            pending = None;
        }
        if fails || self.pass(thread, after) != Action::Continue {
            if is_direct {
                return Err(intended(Errno::IO));
            }
            // A buffered write that has stored its bytes cannot fail any more. Its write-back can.
            lock(&self.handles).fail_write_back(inode);
        }
        // `O_SYNC` includes the `O_DSYNC` bit.
        if flags & libc::O_DSYNC != 0 {
            lock(&self.handles).add_sync_write(handle, thread, offset..offset + length as u64);
        }
        Ok((length, pending))
    }

    /// Whether a buffered write can still fail without effect. The kernel has already put its bytes into the page cache.
    fn try_withdraw(&self, access: Access, offset: u64) -> io::Result<bool> {
        let is_append = offset >= self.descriptor(access.inode)?.metadata()?.len();
        let is_unseen = is_append || !lock(&self.handles).has_reader(access.inode);
        if processes::is_dying(access.thread.cast_signed()) {
            // The cache ends with the node, but other threads may have read it without a lock.
            let process = format!("/proc/{}", access.thread);
            return Ok(is_unseen && !has_mapping(process.as_ref(), &[access.inode]));
        }
        lock(&self.handles).stale.insert(access.inode);
        Ok(is_unseen)
    }

    /// Stores pages that were changed through `mmap`. They come from the kernel, so neither failpoints nor a stall apply.
    pub(super) fn write_mapped<'a>(
        &'a self,
        inode: u64,
        offset: u64,
        data: &'a [u8],
    ) -> io::Result<Written<'a>> {
        self.with_recording(Writer::note_mapped_write);
        let _mounted = self.keep_mounted()?;
        let (length, pending) = self.store(inode, offset, data, false)?;
        if !self.delays.is_syncing_disk() && !lock(&self.handles).was_just_synced(inode) {
            return Ok((length, pending));
        }
        drop(pending);
        let id = lock(&self.inodes).id(inode)?;
        self.journal
            .record(Operation::Sync(Scope::Bytes(id, offset..offset + length as u64)));
        // An image needs that record too.
        self.with_recording(Writer::note_mapped_write);
        Ok((length, None))
    }

    fn store<'a>(
        &'a self,
        inode: u64,
        offset: u64,
        data: &'a [u8],
        is_direct: bool,
    ) -> io::Result<Written<'a>> {
        let (id, file) = self.file(inode)?;
        let data = self.space.fitting(&file, offset, data)?;
        let bytes = offset..offset + data.len() as u64;
        let _change = self.journal.base().begin_change(id, &file, bytes.clone())?;
        file.write_all_at(data, offset)?;
        self.was_written.store(true, Ordering::Relaxed);
        self.delays.note_write(id, &bytes);
        let operation = |position| Operation::Write {
            file: id,
            bytes,
            position,
            is_direct,
        };
        Ok((data.len(), self.journal.record_with(data, operation)))
    }

    /// Sets the length of a file. Unless it grows, the space beyond its end is freed.
    pub(super) fn resize(&self, inode: u64, length: u64) -> io::Result<()> {
        self.delay_at_random();
        self.change(|| {
            let (id, file) = self.file(inode)?;
            let before = file.metadata()?.len();
            self.look_for_mappings(|other| *other == inode && length < before);
            let _change = self.journal.base().begin_change(id, &file, length..before)?;
            file.set_len(length)?;
            if length <= before {
                self.space.release(inode, length..u64::MAX);
            }
            self.was_written.fetch_or(length < before, Ordering::Relaxed);
            self.journal.record(Operation::Resize(id, length));
            Ok(())
        })
    }

    pub(super) fn fallocate(
        &self,
        access: Access,
        bytes: Range<u64>,
        flags: FallocateFlags,
    ) -> io::Result<()> {
        let zeroing = FallocateFlags::PUNCH_HOLE | FallocateFlags::ZERO_RANGE;
        if !(zeroing | FallocateFlags::KEEP_SIZE).contains(flags) {
            return Err(io::Error::other(format!(
                "the mode {:#x} is not supported",
                flags.bits()
            )));
        }
        self.change(|| {
            let (id, file) = self.file(access.inode)?;
            let zeros = if flags.intersects(zeroing) {
                bytes.clone()
            } else {
                0..0
            };
            let min_length = if flags.contains(FallocateFlags::KEEP_SIZE) {
                0
            } else {
                bytes.end
            };
            let _change = self.journal.base().begin_change(id, &file, zeros.clone())?;
            self.space.fallocate(&file, bytes, flags)?;
            self.was_written.fetch_or(!zeros.is_empty(), Ordering::Relaxed);
            self.journal.record(Operation::Allocate {
                file: id,
                zeros,
                min_length,
            });
            if lock(&self.handles).is_synchronous(access.handle) {
                self.commit();
            }
            Ok(())
        })
    }

    /// Executes `SEEK_HOLE` or `SEEK_DATA`.
    pub(super) fn seek(&self, inode: u64, offset: u64, is_for_hole: bool) -> io::Result<u64> {
        let file = self.descriptor(inode)?;
        let length = file.metadata()?.len();
        let (target, without_holes) = match is_for_hole {
            true => (SeekFrom::Hole(offset), length),
            false => (SeekFrom::Data(offset), offset),
        };
        // A hole of the underlying file may have dirty mapped pages. `lseek` may always report a hole as data.
        if offset < length
            && unix::seek(&file, target) != Ok(without_holes)
            && lock(&self.handles).mappable().any(|other| other == inode)
            && is_mapped(&[inode])?
        {
            return Ok(without_holes);
        }
        Ok(unix::seek(&file, target)?)
    }
}

/// Whether a process in the disk's mount namespace has a shared mapping of one of these inodes.
pub(super) fn is_mapped(inodes: &[u64]) -> io::Result<bool> {
    let namespace = std::fs::read_link("/proc/self/ns/mnt")?;
    let is_inside =
        |process: &Path| std::fs::read_link(process.join("ns/mnt")).is_ok_and(|own| own == namespace);
    let mut all = std::fs::read_dir("/proc")?.flatten().map(|entry| entry.path());
    Ok(all.any(|process| is_inside(&process) && has_mapping(&process, inodes)))
}

/// `process` is a directory in `/proc`.
fn has_mapping(process: &Path, inodes: &[u64]) -> bool {
    let maps = maps::read(process).unwrap_or_default();
    maps::regions(&maps).any(|region| region.permissions.ends_with('s') && inodes.contains(&region.inode))
}
