//! The full disk. Writes to space that a file has reserved with `fallocate` still succeed, also beyond the end of the file.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use rangemap::RangeSet;
use rustix::fs::{FallocateFlags, SeekFrom};
use rustix::io::Errno;

use super::errors::intended;
use super::lock;
use crate::host::beside;

/// The unit in which space is allocated: a sector, so that even a slow writer soon finds the disk full.
const BLOCK_BYTES: u64 = 512;

#[derive(Debug, Default)]
pub(super) struct Space {
    is_full: AtomicBool,
    refused: AtomicU64,
    /// By inode number.
    reserved: Mutex<BTreeMap<u64, RangeSet<u64>>>,
    /// Reservations must survive a restart of the node, and this process does not.
    saved_in: PathBuf,
}

impl Space {
    /// The reservations in a data directory. They are kept in a file beside it.
    pub fn load(directory: &Path) -> Self {
        let saved_in = beside::path(directory, beside::RESERVATIONS);
        let saved = std::fs::read(&saved_in)
            .ok()
            .and_then(|bytes| postcard::from_bytes(&bytes).ok());
        Space {
            reserved: Mutex::new(saved.unwrap_or_default()),
            saved_in,
            ..Space::default()
        }
    }

    pub fn save(&self) -> io::Result<()> {
        let reserved = lock(&self.reserved);
        if reserved.is_empty() && !self.saved_in.exists() {
            return Ok(());
        }
        std::fs::write(
            &self.saved_in,
            postcard::to_allocvec(&*reserved).map_err(io::Error::other)?,
        )
    }

    /// Makes the disk full or frees it, and returns how many writes failed since the last call.
    pub fn fill(&self, is_full: bool) -> u64 {
        self.is_full.store(is_full, Ordering::Relaxed);
        self.refused.swap(0, Ordering::Relaxed)
    }

    pub fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }

    /// Fails if the disk is full.
    pub fn allocate(&self) -> io::Result<()> {
        if !self.is_full() {
            return Ok(());
        }
        self.refused.fetch_add(1, Ordering::Relaxed);
        Err(intended(Errno::NOSPC))
    }

    /// The part of a write that fits. On a full disk, a file can still grow to the end of its last block, and into the space
    /// that it has reserved.
    pub fn fitting<'a>(&self, file: &File, offset: u64, bytes: &'a [u8]) -> io::Result<&'a [u8]> {
        if !self.is_full() {
            return Ok(bytes);
        }
        let metadata = file.metadata()?;
        let allocated = metadata.len().next_multiple_of(BLOCK_BYTES).max(offset);
        let room = self.end_from(metadata.ino(), allocated) - offset;
        if room == 0 {
            return self.allocate().map(|()| bytes);
        }
        Ok(&bytes[..room.min(bytes.len() as u64) as usize])
    }

    /// Executes `fallocate`. On a full disk, it succeeds only for space that the file already has.
    pub fn fallocate(&self, file: &File, bytes: Range<u64>, flags: FallocateFlags) -> io::Result<()> {
        let (inode, is_hole) = (file.metadata()?.ino(), flags.contains(FallocateFlags::PUNCH_HOLE));
        if !is_hole && self.is_full() {
            let written = rustix::fs::seek(file, SeekFrom::Hole(bytes.start)).unwrap_or(bytes.start);
            if self.end_from(inode, written) < bytes.end {
                self.allocate()?;
            }
        }
        rustix::fs::fallocate(file, flags, bytes.start, bytes.end - bytes.start)?;
        if is_hole {
            self.release(inode, bytes);
        } else {
            self.reserve(
                inode,
                bytes.start / BLOCK_BYTES * BLOCK_BYTES..bytes.end.next_multiple_of(BLOCK_BYTES),
            );
        }
        Ok(())
    }

    pub fn reserve(&self, inode: u64, bytes: Range<u64>) {
        lock(&self.reserved).entry(inode).or_default().insert(bytes);
    }

    pub fn release(&self, inode: u64, bytes: Range<u64>) {
        let mut reserved = lock(&self.reserved);
        let Some(ranges) = reserved.get_mut(&inode) else {
            return;
        };
        ranges.remove(bytes);
        if ranges.is_empty() {
            reserved.remove(&inode);
        }
    }

    /// The end of the reserved space that continues from an offset, or that offset if there is none.
    fn end_from(&self, inode: u64, offset: u64) -> u64 {
        let reserved = lock(&self.reserved);
        reserved
            .get(&inode)
            .and_then(|ranges| ranges.get(&offset))
            .map_or(offset, |range| range.end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disk_in(directory: &Path) -> Space {
        Space::load(&directory.join("n1"))
    }

    /// How much of a write of 4 KiB fits.
    fn room(disk: &Space, file: &File, offset: u64) -> usize {
        disk.fitting(file, offset, &[0; 4096]).map_or(0, <[u8]>::len)
    }

    #[test]
    fn reserved_space_stays_writable_on_a_full_disk_and_after_a_restart() {
        for flags in [FallocateFlags::KEEP_SIZE, FallocateFlags::empty()] {
            let directory = tempfile::tempdir().unwrap();
            let [file, other] = [(); 2].map(|()| tempfile::tempfile().unwrap());
            for bytes in [4096..8192, 0..4096] {
                let disk = disk_in(directory.path());
                disk.fallocate(&file, bytes, flags).unwrap();
                disk.save().unwrap();
            }
            let disk = disk_in(directory.path());
            disk.fill(true);
            assert_eq!(
                [0, 2048, 7168, 8192].map(|offset| room(&disk, &file, offset)),
                [4096, 4096, 1024, 0]
            );
            assert_eq!(room(&disk, &other, 0), 0);
            assert!(disk.fallocate(&file, 0..8192, flags).is_ok());
            assert!(disk.fallocate(&file, 0..8193, flags).is_err());
        }
    }

    #[test]
    fn holes_and_truncation_free_reserved_space() {
        let directory = tempfile::tempdir().unwrap();
        let (disk, file) = (disk_in(directory.path()), tempfile::tempfile().unwrap());
        disk.fallocate(&file, 0..16384, FallocateFlags::KEEP_SIZE)
            .unwrap();
        disk.fill(true);
        disk.fallocate(
            &file,
            4096..8192,
            FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE,
        )
        .unwrap();
        assert_eq!(
            [0, 4096, 8192].map(|offset| room(&disk, &file, offset)),
            [4096, 0, 4096]
        );
        disk.release(file.metadata().unwrap().ino(), 0..u64::MAX);
        assert_eq!([0, 8192].map(|offset| room(&disk, &file, offset)), [0, 0]);
    }
}
