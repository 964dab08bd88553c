//! Applies a journal's records in order, with the commits and write-backs that the kernel does by itself.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use crate::cache::{CachedFile, whole_pages};
use crate::content::{Content, intersection};
use crate::image::{FileId, Image, Name};
use crate::journal::{Journal, Operation, Record, Scope};

/// The default of ext4's `commit` option.
const COMMIT_INTERVAL: Duration = Duration::from_secs(5);

/// Linux writes a file back once its oldest unsynced change is this old: the default of `vm.dirty_expire_centisecs`.
const WRITE_BACK_AGE: Duration = Duration::from_secs(30);

/// A point between two records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    /// The number of records before it.
    pub records: usize,
    pub at: Duration,
}

/// The state of a disk at a position.
#[derive(Debug, Default)]
pub(crate) struct Replay {
    /// Lacks the content of the files in `cache`.
    metadata: Image,
    pub cache: BTreeMap<FileId, CachedFile>,
    pub last_commit: Position,
    now: Position,
    epoch: Duration,
    next_commit: Option<Duration>,
    /// When each file with unsynced writes is written back.
    deadlines: BTreeMap<FileId, Duration>,
    /// The same in order, including deadlines that a sync has cancelled.
    queue: VecDeque<(FileId, Duration)>,
    /// The `O_DIRECT` writes in the device's cache, which any sync flushes.
    direct: Vec<(FileId, Range<u64>)>,
}

impl Replay {
    /// `ended` has the ids of the slow syncs that take effect.
    pub fn until(journal: &Journal, end: Position, ended: &BTreeSet<u64>) -> Self {
        let mut replay = Replay {
            metadata: journal.base.clone(),
            epoch: journal.epoch,
            ..Replay::default()
        };
        for Record { at, operation } in &journal.records[..end.records] {
            replay.advance(*at);
            replay.now.records += 1;
            if operation.changes_metadata() {
                replay.next_commit.get_or_insert(*at + COMMIT_INTERVAL);
            }
            replay.apply(operation, ended);
        }
        replay.advance(end.at);
        replay
    }

    pub fn image(&self, content: fn(&CachedFile) -> &Content) -> Image {
        let mut image = self.metadata.clone();
        for (id, cached) in &self.cache {
            image.files.entry(*id).or_default().content = content(cached).clone();
        }
        image
    }

    pub fn dirty_since(&self, file: FileId) -> Option<Duration> {
        Some(*self.deadlines.get(&file)? - WRITE_BACK_AGE)
    }

    fn advance(&mut self, at: Duration) {
        self.now.at = at;
        while let Some(&(file, deadline)) = self.queue.front().filter(|(_, deadline)| *deadline <= at) {
            self.queue.pop_front();
            if self.deadlines.get(&file) == Some(&deadline) {
                self.sync(&Scope::File(file));
            }
        }
        if self.next_commit.is_some_and(|due| due <= at) {
            self.commit();
        }
    }

    pub fn commit(&mut self) {
        (self.last_commit, self.next_commit) = (self.now, None);
        for (file, bytes) in self.direct.drain(..) {
            if let Some(cached) = self.cache.get_mut(&file) {
                cached.write_back(&bytes);
            }
        }
    }

    /// Puts the pages of a range into the device's cache. The length that they need is a change of metadata.
    fn send_to_device(&mut self, file: FileId, bytes: &Range<u64>) {
        let pages = whole_pages(bytes);
        self.cached(file).extend_to(pages.end);
        self.direct.push((file, pages));
    }

    fn sync(&mut self, scope: &Scope) {
        match scope {
            Scope::Disk => {
                for file in std::mem::take(&mut self.deadlines).into_keys() {
                    self.cached(file).sync();
                }
            }
            Scope::File(file) => {
                self.deadlines.remove(file);
                self.cached(*file).sync();
            }
            Scope::Bytes(file, bytes) => _ = self.cached(*file).write_back(&whole_pages(bytes)),
        }
        self.commit();
    }

    fn cached(&mut self, file: FileId) -> &mut CachedFile {
        self.cache.entry(file).or_insert_with(|| {
            CachedFile::new(std::mem::take(
                &mut self.metadata.files.entry(file).or_default().content,
            ))
        })
    }

    fn touch(&mut self, file: FileId) {
        self.metadata.files.entry(file).or_default().attributes.modified = self.epoch + self.now.at;
    }

    /// Returns the file that had the name.
    fn set_name(&mut self, name: &Name, file: Option<FileId>) -> Option<FileId> {
        self.touch(name.0);
        match file {
            Some(file) => self.metadata.names.insert(name.clone(), file),
            None => self.metadata.names.remove(name),
        }
    }

    fn apply(&mut self, operation: &Operation, ended: &BTreeSet<u64>) {
        match operation {
            Operation::Create(id, file, name) => {
                self.metadata.files.insert(*id, (**file).clone());
                if let Some(name) = name {
                    self.set_name(name, Some(*id));
                }
            }
            Operation::Link(file, name) => _ = self.set_name(name, Some(*file)),
            Operation::Unlink(name) => _ = self.set_name(name, None),
            Operation::Rename(from, to) | Operation::Exchange(from, to) => {
                let moved = self.set_name(from, None);
                let replaced = self.set_name(to, moved);
                if matches!(operation, Operation::Exchange(..)) {
                    self.set_name(from, replaced);
                }
            }
            Operation::Release(file) => {
                self.metadata.files.remove(file);
                self.cache.remove(file);
                self.deadlines.remove(file);
            }
            Operation::SetAttributes(file, attributes) => {
                self.metadata.files.entry(*file).or_default().attributes = *attributes;
            }
            Operation::SetXattr(file, name, value) => {
                let xattrs = &mut self.metadata.files.entry(*file).or_default().xattrs;
                match value {
                    Some(value) => xattrs.insert(name.clone(), value.clone()),
                    None => xattrs.remove(name),
                };
            }
            Operation::Write { bytes, .. } if bytes.is_empty() => {}
            Operation::Write {
                file,
                bytes,
                position,
                is_direct,
            } => {
                self.touch(*file);
                self.cached(*file).write(bytes, *position);
                if *is_direct {
                    self.send_to_device(*file, bytes);
                }
                self.deadlines.entry(*file).or_insert_with(|| {
                    let deadline = self.now.at + WRITE_BACK_AGE;
                    self.queue.push_back((*file, deadline));
                    deadline
                });
            }
            Operation::DirectRead(file, bytes) => {
                let pages = whole_pages(bytes);
                for part in Vec::from_iter(self.cached(*file).dirty.overlapping(&pages).cloned()) {
                    self.send_to_device(*file, &intersection(&part, &pages));
                }
            }
            Operation::Resize(file, length) => {
                self.touch(*file);
                self.cached(*file).resize(*length);
            }
            Operation::Allocate {
                file,
                zeros,
                min_length,
            } => {
                self.touch(*file);
                self.cached(*file).allocate(zeros, *min_length);
            }
            Operation::Sync(scope) => self.sync(scope),
            Operation::SyncStart(id, scope) if ended.contains(id) => self.sync(scope),
            Operation::SyncStart(..) | Operation::SyncEnd(_) => {}
            Operation::DropPages(file) => {
                // Direct writes have left the cache, so they cannot be dropped from it.
                self.commit();
                self.cached(*file).drop_pages();
            }
        }
    }
}
