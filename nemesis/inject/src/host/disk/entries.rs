//! An undo log of the creations, renames and deletions that ext4's journal would not have committed yet.
//!
//! The journal is ordered, so a crash loses only the latest changes. An early commit is always possible, which covers every
//! change that this log cannot undo.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::unsynced::path;

/// The default of ext4's `commit` option.
const COMMIT_INTERVAL: Duration = Duration::from_secs(5);

/// Bounds the descriptors that the log keeps open.
const MAX_CHANGES: usize = 256;

/// A name in a directory.
#[derive(Clone, Debug)]
pub(super) struct Entry(pub Arc<File>, pub OsString);

impl Entry {
    pub fn new(directory: Arc<File>, name: &OsStr) -> Self {
        Entry(directory, name.to_owned())
    }

    pub fn path(&self) -> PathBuf {
        path(&self.0).join(&self.1)
    }
}

/// A change to an [`Entry`].
#[derive(Debug)]
pub(super) enum Change {
    Create,
    Unlink,
    RenameFrom(Entry),
    /// One that cannot be undone.
    Other,
}

#[derive(Debug)]
struct Record {
    at: Instant,
    entry: Entry,
    change: Change,
    /// The file that had the name before.
    previous: Option<File>,
}

#[derive(Debug, Default)]
pub(super) struct Journal {
    records: Vec<Record>,
    /// The inodes of files whose deletion was committed.
    pub deleted: Vec<u64>,
}

impl Journal {
    /// Applies a change and records it.
    pub fn apply<T>(
        &mut self,
        entry: &Entry,
        change: Change,
        now: Instant,
        apply: impl FnOnce() -> io::Result<T>,
    ) -> io::Result<T> {
        self.commit_if_due(now);
        let existing = entry.path().symlink_metadata().ok();
        let is_plain = existing
            .as_ref()
            .is_some_and(|found| found.is_file() && found.nlink() == 1);
        let previous = is_plain.then(|| File::open(entry.path()).ok()).flatten();
        let result = apply()?;
        let can_undo = match change {
            Change::Create => existing.is_none(),
            Change::Unlink | Change::RenameFrom(_) => existing.is_some() == previous.is_some(),
            Change::Other => false,
        };
        match can_undo {
            true => self.records.push(Record {
                at: now,
                entry: entry.clone(),
                change,
                previous,
            }),
            false => self.commit(),
        }
        Ok(result)
    }

    pub fn commit(&mut self) {
        let files = self
            .records
            .drain(..)
            .filter_map(|record| record.previous?.metadata().ok());
        self.deleted.extend(files.map(|file| file.ino()));
    }

    fn commit_if_due(&mut self, now: Instant) {
        if self.records.len() >= MAX_CHANGES
            || self
                .records
                .first()
                .is_some_and(|first| first.at + COMMIT_INTERVAL <= now)
        {
            self.commit();
        }
    }

    /// Undoes the uncommitted changes, the latest first, and returns their entries. Those before `written_back` stay, because
    /// a file's new length was committed then.
    pub fn undo(&mut self, written_back: Option<Instant>, now: Instant) -> io::Result<Vec<Entry>> {
        self.commit_if_due(now);
        let mut undone = Vec::new();
        for record in self
            .records
            .drain(..)
            .rev()
            .take_while(|record| Some(record.at) > written_back)
        {
            let path = record.entry.path();
            let result = match &record.change {
                Change::Create => fs::remove_file(&path).or_else(|_| fs::remove_dir(&path)),
                Change::RenameFrom(source) => fs::rename(&path, source.path()),
                Change::Unlink | Change::Other => Ok(()),
            };
            // A command outside the node has changed the directory since.
            if result.is_err() {
                break;
            }
            // A file without a name cannot be linked again.
            if let Some(mut previous) = record.previous {
                let (mut copy, metadata) = (File::create(&path)?, previous.metadata()?);
                io::copy(&mut previous, &mut copy)?;
                std::os::unix::fs::fchown(&copy, Some(metadata.uid()), Some(metadata.gid()))?;
                copy.set_permissions(metadata.permissions())?;
                copy.set_modified(metadata.modified()?)?;
            }
            undone.push(record.entry);
        }
        Ok(undone)
    }
}

#[cfg(test)]
mod tests {
    use rand::RngExt;

    use super::*;

    #[test]
    fn a_crash_restores_the_directory_as_of_the_last_commit() {
        let mut losses = 0;
        for seed in 0..200 {
            let rng = &mut perjury_nemesis::stream(seed, "entries");
            let folder = tempfile::tempdir().unwrap();
            let directory = Arc::new(File::open(folder.path()).unwrap());
            let entries = ["a", "b", "c"].map(|name| Entry::new(Arc::clone(&directory), name.as_ref()));
            let state = || entries.each_ref().map(|entry| fs::read(entry.path()).ok());
            let (mut journal, mut now, mut committed) = (Journal::default(), Instant::now(), state());
            for step in 0..20 {
                let index = rng.random_range(0..3);
                let (entry, other) = (&entries[index], &entries[(index + rng.random_range(1..3)) % 3]);
                let create = || File::create_new(entry.path()).and_then(|_| fs::write(entry.path(), [step]));
                let rename = || fs::rename(other.path(), entry.path());
                match rng.random_range(0..12) {
                    0..4 => drop(journal.apply(entry, Change::Create, now, create)),
                    4..8 => drop(journal.apply(entry, Change::RenameFrom(other.clone()), now, rename)),
                    8..10 => {
                        drop(journal.apply(entry, Change::Unlink, now, || fs::remove_file(entry.path())))
                    }
                    10 => (now, committed) = (now + COMMIT_INTERVAL, state()),
                    _ => {
                        journal.commit();
                        committed = state();
                    }
                }
            }
            losses += usize::from(state() != committed);
            journal.undo(None, now).unwrap();
            assert_eq!(state(), committed, "seed {seed}");
        }
        assert!(losses > 50, "{losses}");
    }
}
