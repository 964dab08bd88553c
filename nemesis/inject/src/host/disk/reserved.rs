//! The space that files have reserved with `fallocate`. Writes to it succeed on a full disk, also beyond the end of the file.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// By inode number, ranges of bytes that are sorted and do not touch.
type Ranges = BTreeMap<u64, Vec<Range<u64>>>;

/// The reservations of a disk.
#[derive(Debug, Default)]
pub struct Reservations {
    ranges: Mutex<Ranges>,
    /// Saved to a file, because reservations must survive a restart of the node, and this process does not.
    saved_in: PathBuf,
}

impl Reservations {
    /// The reservations in a data directory. They are kept in a file beside it.
    pub fn load(directory: &Path) -> Self {
        let mut saved_in = directory.as_os_str().to_owned();
        saved_in.push(".reserved");
        let saved = std::fs::read(&saved_in).ok();
        let ranges = saved.and_then(|bytes| serde_json::from_slice(&bytes).ok());
        Reservations {
            ranges: Mutex::new(ranges.unwrap_or_default()),
            saved_in: saved_in.into(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Ranges> {
        self.ranges.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn reserve(&self, inode: u64, mut bytes: Range<u64>) {
        let mut all = self.lock();
        let ranges = all.entry(inode).or_default();
        ranges.retain(|other| {
            let is_apart = other.end < bytes.start || bytes.end < other.start;
            if !is_apart {
                bytes = bytes.start.min(other.start)..bytes.end.max(other.end);
            }
            is_apart
        });
        ranges.insert(ranges.partition_point(|other| other.start < bytes.start), bytes);
        self.save(&all);
    }

    pub fn release(&self, inode: u64, bytes: Range<u64>) {
        let mut all = self.lock();
        let Some(ranges) = all.remove(&inode) else { return };
        let parts = ranges.into_iter().flat_map(|range| {
            [
                range.start..range.end.min(bytes.start),
                range.start.max(bytes.end)..range.end,
            ]
        });
        let left: Vec<_> = parts.filter(|part| !part.is_empty()).collect();
        if !left.is_empty() {
            all.insert(inode, left);
        }
        self.save(&all);
    }

    /// The end of the reserved space that continues from an offset, or that offset if there is none.
    pub fn end_from(&self, inode: u64, offset: u64) -> u64 {
        let all = self.lock();
        let mut ranges = all.get(&inode).into_iter().flatten();
        ranges
            .find(|range| range.contains(&offset))
            .map_or(offset, |range| range.end)
    }

    fn save(&self, ranges: &Ranges) {
        let next = self.saved_in.with_extension("reserving");
        // Best effort: without the file they still last until the node restarts, so do not fail its call.
        let _ = serde_json::to_vec(ranges)
            .map_err(std::io::Error::from)
            .and_then(|bytes| std::fs::write(&next, bytes))
            .and_then(|()| std::fs::rename(&next, &self.saved_in));
    }
}
