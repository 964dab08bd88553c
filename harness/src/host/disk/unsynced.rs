//! An undo log of writes that were not fsynced, for crashes.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::host::keeper::{LostWrites, Tail};

/// The unit in which data is remembered and lost.
const PAGE: u64 = 4096;

/// Disks write whole sectors: what is torn is torn between them.
const SECTOR: u64 = 512;

/// A file that has changed since it was fsynced.
#[derive(Debug)]
struct DirtyFile {
    // As long as it is open, no other file gets its number.
    file: Arc<File>,
    length: u64,
    /// The first byte that changed, and the one after the last.
    from: u64,
    to: u64,
    /// What the pages held that were written since, as far as there was anything.
    pages: BTreeMap<u64, Vec<u8>>,
}

/// All files that have changed since they were fsynced, by their numbers.
#[derive(Debug, Default)]
pub struct DirtyFiles(Mutex<HashMap<u64, DirtyFile>>);

impl DirtyFiles {
    fn lock(&self) -> MutexGuard<'_, HashMap<u64, DirtyFile>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// These bytes of a file are about to change, or its length is. The file has to be open for reading and writing.
    pub fn before_change(&self, number: u64, file: &Arc<File>, from: u64, to: u64) -> io::Result<()> {
        let mut all = self.lock();
        let changed = match all.entry(number) {
            std::collections::hash_map::Entry::Occupied(entry) => entry.into_mut(),
            std::collections::hash_map::Entry::Vacant(entry) => entry.insert(DirtyFile {
                file: Arc::clone(file),
                length: file.metadata()?.len(),
                from,
                to,
                pages: BTreeMap::new(),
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

    /// A file was fsynced, or is gone.
    pub fn forget(&self, number: u64) {
        self.lock().remove(&number);
    }

    /// Undoes what was not fsynced. Nobody may write any more.
    pub fn lose_all(&self, tail: Tail) -> io::Result<LostWrites> {
        let mut lost = LostWrites::default();
        for changed in self.lock().drain().map(|(_, changed)| changed) {
            let bytes = changed.undo(tail)?;
            lost.bytes += bytes;
            lost.files += u64::from(bytes > 0);
        }
        Ok(lost)
    }
}

impl DirtyFile {
    /// Says how many bytes it undid.
    fn undo(&self, tail: Tail) -> io::Result<u64> {
        let now = self.file.metadata()?.len();
        // From here on everything is as it was.
        let cut = match tail {
            Tail::Lost => 0,
            // Not past the end of a file that was cut short: the gap would hold zeros that nobody wrote.
            Tail::Torn => self.from.midpoint(self.to).min(now) / SECTOR * SECTOR,
        };
        for (page, bytes) in &self.pages {
            let at = page * PAGE;
            let kept = (cut.saturating_sub(at) as usize).min(bytes.len());
            self.file.write_all_at(&bytes[kept..], at + kept as u64)?;
        }
        // What it had grown by stays as far as it reached the disk.
        self.file.set_len(self.length.max(cut))?;
        Ok(self.to - self.from.max(cut).min(self.to))
    }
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

    /// Writes `durable`, fsyncs, makes the changes, crashes; says what is there then.
    fn crash(durable: &[u8], changes: &[(u64, &[u8])], tail: Tail) -> Vec<u8> {
        let file = Arc::new(tempfile::tempfile().expect("a file"));
        let unsynced = DirtyFiles::default();
        for (at, bytes) in [(0, durable)].iter().chain(changes) {
            let end = at + bytes.len() as u64;
            unsynced.before_change(7, &file, *at, end).expect("remembered");
            file.write_all_at(bytes, *at).expect("written");
            if *bytes == durable {
                unsynced.forget(7);
            }
        }
        unsynced.lose_all(tail).expect("undone");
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
    fn a_torn_truncation_invents_no_bytes() {
        let file = Arc::new(tempfile::tempfile().expect("a file"));
        file.write_all_at(&[1; 8192], 0).expect("written");
        let unsynced = DirtyFiles::default();
        unsynced.before_change(7, &file, 100, 8192).expect("remembered");
        file.set_len(100).expect("cut short");
        unsynced.lose_all(Tail::Torn).expect("undone");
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
