//! An undo log of writes that were not fsynced, to simulate crashes.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::host::supervisor::{LostWrites, Tail};

/// The unit in which data is remembered and lost.
const PAGE: u64 = 4096;

/// Disks write whole sectors, so a torn write ends at a sector boundary.
const SECTOR: u64 = 512;

/// Linux writes a file back once its oldest unsynced change is this old: the default of `vm.dirty_expire_centisecs`.
const WRITEBACK_AGE: Duration = Duration::from_secs(30);

/// A file that has changed since it was fsynced.
#[derive(Debug)]
struct DirtyFile {
    // Keeping it open prevents reuse of its inode number.
    file: Arc<File>,
    /// When the kernel would write it back.
    expires: Instant,
    length: u64,
    /// The first byte that changed, and the one after the last.
    from: u64,
    to: u64,
    /// The old content of each page that was written since, where the page had any.
    pages: BTreeMap<u64, Vec<u8>>,
    /// Whether it was truncated or got a hole, so that its blocks may no longer hold that content.
    has_freed_blocks: bool,
}

/// The pages that a failed fsync marked clean without writing them, by inode and page number, with their content on disk.
type DroppedPages = BTreeMap<(u64, u64), (Arc<File>, Vec<u8>)>;

/// All files that have changed since they were fsynced, by inode number.
#[derive(Debug, Default)]
pub struct DirtyFiles {
    files: Mutex<HashMap<u64, DirtyFile>>,
    was_written: AtomicBool,
    dropped: Mutex<DroppedPages>,
    written_back: Mutex<Option<Instant>>,
}

impl DirtyFiles {
    fn lock(&self) -> MutexGuard<'_, HashMap<u64, DirtyFile>> {
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Call this before these bytes of a file, or its length, change. The file must be open for reading and writing.
    pub fn before_change(
        &self,
        number: u64,
        file: &Arc<File>,
        bytes: Range<u64>,
        now: Instant,
    ) -> io::Result<()> {
        let (from, to) = (bytes.start, bytes.end);
        self.was_written.fetch_or(from < to, Ordering::Relaxed);
        let mut all = self.lock();
        if all.get(&number).is_some_and(|changed| changed.expires <= now) {
            all.remove(&number);
            *self.written_back.lock().unwrap_or_else(PoisonError::into_inner) = Some(now);
        }
        // A page that is dirty again is written whole.
        let pages = (number, from / PAGE)..(number, to.div_ceil(PAGE));
        self.dropped().retain(|page, _| !pages.contains(page));
        let changed = match all.entry(number) {
            std::collections::hash_map::Entry::Occupied(entry) => entry.into_mut(),
            std::collections::hash_map::Entry::Vacant(entry) => entry.insert(DirtyFile {
                file: Arc::clone(file),
                expires: now + WRITEBACK_AGE,
                length: file.metadata()?.len(),
                from,
                to,
                pages: BTreeMap::new(),
                has_freed_blocks: false,
            }),
        };
        changed.from = changed.from.min(from);
        changed.to = changed.to.max(to);
        for page in from / PAGE..to.min(changed.length).div_ceil(PAGE) {
            if !changed.pages.contains_key(&page) {
                let begin = page * PAGE;
                let mut bytes = vec![0; PAGE.min(changed.length - begin) as usize];
                let length = read_at(&changed.file, &mut bytes, begin)?;
                bytes.truncate(length);
                changed.pages.insert(page, bytes);
            }
        }
        Ok(())
    }

    fn dropped(&self) -> MutexGuard<'_, DroppedPages> {
        self.dropped.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn note_freed_blocks(&self, number: u64) {
        self.lock()
            .entry(number)
            .and_modify(|changed| changed.has_freed_blocks = true);
    }

    /// Fails the write-back of a file as ext4 does: its pages become clean and stay readable, and its new length is kept.
    pub fn drop_pages(&self, number: u64, now: Instant) {
        let mut all = self.lock();
        if let Some(mut changed) = all
            .remove(&number)
            .filter(|changed| now < changed.expires && !changed.has_freed_blocks)
        {
            for appended in changed.length.div_ceil(PAGE)..changed.to.div_ceil(PAGE) {
                changed.pages.insert(appended, Vec::new());
            }
            let pages = changed.pages.into_iter();
            self.dropped()
                .extend(pages.map(|(page, old)| ((number, page), (Arc::clone(&changed.file), old))));
        }
    }

    /// Replaces the dropped pages by their content on disk, which is zeros where the file had grown.
    pub fn evict_dropped(&self) -> io::Result<()> {
        for ((_, page), (file, mut bytes)) in std::mem::take(&mut *self.dropped()) {
            bytes.resize(
                file.metadata()?.len().saturating_sub(page * PAGE).min(PAGE) as usize,
                0,
            );
            file.write_all_at(&bytes, page * PAGE)?;
        }
        Ok(())
    }

    /// When a file was last written back because of its age.
    pub fn last_write_back(&self, now: Instant) -> Option<Instant> {
        let pending = self
            .lock()
            .values()
            .map(|changed| changed.expires)
            .filter(|at| *at <= now)
            .max();
        pending.max(*self.written_back.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Forgets a file that was fsynced or deleted.
    pub fn forget(&self, number: u64) {
        self.lock().remove(&number);
    }

    /// All files were synced.
    pub fn forget_all(&self) {
        self.lock().clear();
    }

    /// Undoes the writes that were neither fsynced nor written back, and names the files relative to `root`. All
    /// writers must have exited.
    pub fn lose_all(&self, tail: Tail, root: &Path, now: Instant) -> io::Result<LostWrites> {
        let mut lost = LostWrites {
            was_written: self.was_written.load(Ordering::Relaxed),
            ..LostWrites::default()
        };
        for (_, changed) in self.lock().drain().filter(|(_, changed)| now < changed.expires) {
            let bytes = changed.undo(tail)?;
            // An unlinked temporary file does not count as a loss.
            if bytes > 0 && changed.file.metadata()?.nlink() > 0 {
                let name = std::fs::read_link(path(&changed.file))?;
                let name = name.strip_prefix(root).unwrap_or(&name);
                lost.add(&LostWrites {
                    files: 1,
                    bytes,
                    largest: vec![(name.display().to_string(), bytes)],
                    ..LostWrites::default()
                });
            }
        }
        Ok(lost)
    }
}

impl DirtyFile {
    /// Undoes the unsynced writes, and returns the number of bytes undone.
    fn undo(&self, tail: Tail) -> io::Result<u64> {
        let now = self.file.metadata()?.len();
        // Everything from this offset on is restored.
        let cut = match tail {
            // Not past the end of a truncated file: the gap would hold zeros that were never written.
            Tail::Torn => self.from.midpoint(self.to).min(now) / SECTOR * SECTOR,
            _ => 0,
        };
        for (page, bytes) in &self.pages {
            let at = page * PAGE;
            let kept = (cut.saturating_sub(at) as usize).min(bytes.len());
            self.file.write_all_at(&bytes[kept..], at + kept as u64)?;
        }
        // Keep the part of any growth that reached the disk.
        self.file.set_len(self.length.max(cut))?;
        Ok(self.to - self.from.max(cut).min(self.to))
    }
}

/// The path of a file descriptor, which is the only form that every system call accepts.
pub fn path(descriptor: &File) -> PathBuf {
    Path::new("/proc/self/fd").join(descriptor.as_raw_fd().to_string())
}

/// Reads until the buffer is full or the file ends.
pub fn read_at(file: &File, bytes: &mut [u8], at: u64) -> io::Result<usize> {
    let mut length = 0;
    while length < bytes.len() {
        match file.read_at(&mut bytes[length..], at + length as u64) {
            Ok(0) => break,
            Ok(more) => length += more,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(length)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes `durable`, fsyncs, applies the changes, crashes, and returns the file's content.
    fn crash(durable: &[u8], changes: &[(u64, &[u8])], tail: Tail) -> Vec<u8> {
        let file = Arc::new(tempfile::tempfile().expect("a file"));
        let unsynced = DirtyFiles::default();
        for (at, bytes) in [(0, durable)].iter().chain(changes) {
            let end = at + bytes.len() as u64;
            unsynced
                .before_change(7, &file, *at..end, Instant::now())
                .expect("remembered");
            file.write_all_at(bytes, *at).expect("written");
            if *bytes == durable {
                unsynced.forget(7);
            }
        }
        unsynced
            .lose_all(tail, Path::new("/"), Instant::now())
            .expect("undone");
        let mut left = vec![0; 1 << 16];
        let length = read_at(&file, &mut left, 0).expect("read");
        left.truncate(length);
        left
    }

    #[test]
    fn a_crash_undoes_what_was_not_fsynced() {
        let durable = [1; 5000];
        assert_eq!(crash(&durable, &[], Tail::Lost), durable);
        assert_eq!(
            crash(&durable, &[(5000, &[2; 9000])], Tail::Lost),
            durable,
            "appended"
        );
        assert_eq!(
            crash(&durable, &[(10, &[2; 10]), (4990, &[3; 100])], Tail::Lost),
            durable,
            "overwritten"
        );
        assert!(
            crash(&[], &[(0, &[2; 10])], Tail::Lost).is_empty(),
            "never fsynced"
        );
    }

    #[test]
    fn a_file_is_written_back_when_its_oldest_change_is_thirty_seconds_old() {
        // One byte is appended at each of these seconds.
        for (writes, crash, kept) in [
            (&[0, 20][..], 29, 0),
            (&[0, 20], 30, 2),
            (&[0, 20, 40], 69, 2),
            (&[0, 20, 40], 70, 3),
        ] {
            let start = Instant::now();
            let at = |seconds| start + Duration::from_secs(seconds);
            let file = Arc::new(tempfile::tempfile().expect("a file"));
            let unsynced = DirtyFiles::default();
            for (offset, &second) in (0..).zip(writes) {
                unsynced
                    .before_change(7, &file, offset..offset + 1, at(second))
                    .expect("remembered");
                file.write_all_at(b"x", offset).expect("written");
            }
            unsynced
                .lose_all(Tail::Lost, Path::new("/"), at(crash))
                .expect("undone");
            assert_eq!(
                file.metadata().expect("a length").len(),
                kept,
                "{writes:?}, crash at {crash}"
            );
        }
    }

    #[test]
    fn a_torn_truncation_invents_no_bytes() {
        let file = Arc::new(tempfile::tempfile().expect("a file"));
        file.write_all_at(&[1; 8192], 0).expect("written");
        let unsynced = DirtyFiles::default();
        unsynced
            .before_change(7, &file, 100..8192, Instant::now())
            .expect("remembered");
        file.set_len(100).expect("cut short");
        unsynced
            .lose_all(Tail::Torn, Path::new("/"), Instant::now())
            .expect("undone");
        let mut left = [0; 8192];
        read_at(&file, &mut left, 0).expect("read");
        assert_eq!(left, [1; 8192]);
    }

    #[test]
    fn a_torn_write_leaves_its_beginning() {
        let left = crash(&[1; 1024], &[(1024, &[2; 4096])], Tail::Torn);
        assert!((1025..5120).contains(&left.len()), "{} bytes", left.len());
        assert_eq!(left[..1024], [1; 1024]);
        assert!(left[1024..].iter().all(|byte| *byte == 2));
    }
}
