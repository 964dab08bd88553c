//! A journal's operations with their paths, and with the times at which they were synced.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use rangemap::RangeMap;

use crate::PAGE;
use crate::cache::ALL;
use crate::image::{FileId, Image, Name};
use crate::journal::{Journal, Operation, Record, Scope};

pub(super) const NEVER: Duration = Duration::MAX;

/// The most components of a path that are kept.
const MAX_DEPTH: usize = 32;

/// What a [`Step`] does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "most are named after their system calls")]
pub enum Action {
    Create,
    Link,
    Delete,
    Rename,
    Exchange,
    SetAttributes,
    SetXattr,
    Write,
    /// A write that replaces synced data.
    Overwrite,
    /// A change of the length that removes data.
    Truncate,
    /// Any other change of the length.
    Resize,
    /// An `fallocate` that removes data.
    Zero,
    Allocate,
    /// The end of a sync.
    Sync,
}

impl Action {
    /// The verb that precedes the path.
    pub fn name(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Link => "link",
            Self::Delete => "delete",
            Self::Rename => "rename",
            Self::Exchange => "exchange",
            Self::SetAttributes => "set attributes of",
            Self::SetXattr => "set xattr of",
            Self::Write => "write",
            Self::Overwrite => "overwrite",
            Self::Truncate => "truncate",
            Self::Resize => "resize",
            Self::Zero => "zero",
            Self::Allocate => "allocate",
            Self::Sync => "sync",
        }
    }

    /// Whether it writes data.
    pub fn writes(self) -> bool {
        matches!(self, Self::Write | Self::Overwrite)
    }

    /// Whether it changes a directory.
    pub fn changes_name(self) -> bool {
        matches!(
            self,
            Self::Create | Self::Link | Self::Delete | Self::Rename | Self::Exchange
        )
    }

    pub(super) fn destroys(self) -> bool {
        matches!(
            self,
            Self::Delete | Self::Rename | Self::Exchange | Self::Overwrite | Self::Truncate | Self::Zero
        )
    }
}

/// An operation on a file that has a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The index of its record.
    pub record: usize,
    /// The time of that record.
    pub at: Duration,
    /// What it does.
    pub action: Action,
    /// The file that it affects.
    pub file: FileId,
    /// That file's path at the time. The top directory is `.`.
    pub path: String,
    /// The second path of a rename or an exchange.
    pub to: Option<String>,
    /// The bytes that it changes, or the empty range at a new length.
    pub bytes: Option<Range<u64>>,
    /// When the first sync that covers it ended, or `Duration::MAX`. The kernel's own write-backs do not count.
    pub synced: Duration,
}

/// The steps of a journal, in order.
pub fn steps(journal: &Journal) -> Vec<Step> {
    let mut files = Files::of(&journal.base);
    let records = journal.records.iter().zip(sync_times(&journal.records));
    let step = |(record, (Record { at, operation }, synced)): (usize, (&Record, Duration))| {
        let (action, file, bytes) = files.classify(operation, *at, synced)?;
        let (path, to) = match operation {
            Operation::Rename(from, to) | Operation::Exchange(from, to) => {
                (files.path(from), Some(files.path(to)))
            }
            Operation::Sync(Scope::Disk) => ("all files".to_owned(), None),
            _ if file == FileId::ROOT => (".".to_owned(), None),
            _ => (files.path(operation.name().or_else(|| files.name(file))?), None),
        };
        files.change_names(operation);
        Some(Step {
            record,
            at: *at,
            action,
            file,
            path,
            to,
            bytes,
            synced,
        })
    };
    records.enumerate().filter_map(step).collect()
}

fn pages(bytes: &Range<u64>) -> Range<u64> {
    bytes.start / PAGE..bytes.end.div_ceil(PAGE)
}

/// The earliest ends of the syncs that start after some record.
struct LaterSyncs {
    any: Duration,
    disk: Duration,
    /// For a whole file, or one page of it.
    parts: BTreeMap<(FileId, Option<u64>), Duration>,
}

impl LaterSyncs {
    fn add(&mut self, scope: &Scope, end: Duration) {
        self.any = self.any.min(end);
        let mut cover = |part| {
            let earliest = self.parts.entry(part).or_insert(end);
            *earliest = end.min(*earliest);
        };
        match scope {
            Scope::Disk => self.disk = self.disk.min(end),
            Scope::File(file) => cover((*file, None)),
            Scope::Bytes(file, bytes) => pages(bytes).for_each(|page| cover((*file, Some(page)))),
        }
    }

    fn covering(&self, file: FileId, bytes: &Range<u64>) -> Duration {
        let of = |page| self.parts.get(&(file, page)).copied().unwrap_or(NEVER);
        let by_page = pages(bytes).map(Some).map(of).max().unwrap_or(NEVER);
        self.disk.min(of(None)).min(by_page)
    }
}

/// [`Step::synced`] for each record.
pub(super) fn sync_times(records: &[Record]) -> Vec<Duration> {
    let mut later = LaterSyncs {
        any: NEVER,
        disk: NEVER,
        parts: BTreeMap::new(),
    };
    let (mut ends, mut times) = (BTreeMap::new(), vec![NEVER; records.len()]);
    for (Record { at, operation }, time) in records.iter().zip(&mut times).rev() {
        *time = *at;
        match operation {
            Operation::Sync(scope) => later.add(scope, *at),
            Operation::SyncStart(id, scope) => later.add(scope, ends.remove(id).unwrap_or(NEVER)),
            Operation::SyncEnd(id) => _ = ends.insert(*id, *at),
            Operation::Write {
                file,
                bytes,
                is_direct: false,
                ..
            } => *time = later.covering(*file, bytes),
            _ => *time = later.any,
        }
    }
    times
}

/// The names and the data of a disk's files, after some record.
#[derive(Default)]
struct Files {
    entries: BTreeMap<Name, FileId>,
    names: BTreeMap<FileId, Vec<Name>>,
    /// The ranges that hold data, each with the time from which some version of it is synced.
    data: BTreeMap<FileId, RangeMap<u64, Duration>>,
    slow_syncs: BTreeMap<u64, FileId>,
}

fn file_of(scope: &Scope) -> FileId {
    match scope {
        Scope::Disk => FileId::ROOT,
        Scope::File(file) | Scope::Bytes(file, _) => *file,
    }
}

impl Files {
    fn of(base: &Image) -> Self {
        let mut files = Files::default();
        for (name, file) in &base.names {
            files.set_name(name, Some(*file));
        }
        for (id, file) in &base.files {
            let parts = file.content.parts(&ALL);
            let stored = parts.filter_map(|(bytes, source)| source.map(|_| (bytes, Duration::ZERO)));
            files.data.insert(*id, stored.collect());
        }
        files
    }

    fn name(&self, file: FileId) -> Option<&Name> {
        self.names.get(&file)?.first()
    }

    fn path(&self, name: &Name) -> String {
        let names = std::iter::successors(Some(name), |name| self.name(name.0));
        let mut parts = Vec::from_iter(names.take(MAX_DEPTH).map(|name| name.1.to_string_lossy()));
        parts.reverse();
        parts.join("/")
    }

    /// Returns the file that had the name.
    fn set_name(&mut self, name: &Name, file: Option<FileId>) -> Option<FileId> {
        let old = self.entries.remove(name);
        if let Some(old) = old {
            self.names.entry(old).or_default().retain(|other| other != name);
        }
        if let Some(file) = file {
            self.entries.insert(name.clone(), file);
            self.names.entry(file).or_default().push(name.clone());
        }
        old
    }

    fn change_names(&mut self, operation: &Operation) {
        match operation {
            Operation::Create(file, _, Some(name)) | Operation::Link(file, name) => {
                _ = self.set_name(name, Some(*file))
            }
            Operation::Unlink(name) => _ = self.set_name(name, None),
            Operation::Rename(from, to) | Operation::Exchange(from, to) => {
                let moved = self.set_name(from, None);
                let replaced = self.set_name(to, moved);
                if matches!(operation, Operation::Exchange(..)) {
                    self.set_name(from, replaced);
                }
            }
            _ => {}
        }
    }

    /// Returns whether the range held data.
    fn discard(&mut self, file: FileId, bytes: Range<u64>) -> bool {
        let data = self.data.entry(file).or_default();
        let had_data = !bytes.is_empty() && data.overlaps(&bytes);
        if had_data {
            data.remove(bytes);
        }
        had_data
    }

    fn write(&mut self, file: FileId, bytes: &Range<u64>, at: Duration, synced: Duration) -> Action {
        let data = self.data.entry(file).or_default();
        let (action, since) = match data.overlapping(bytes).any(|(_, since)| *since <= at) {
            true => (Action::Overwrite, Duration::ZERO),
            false => (Action::Write, synced),
        };
        data.insert(bytes.clone(), since);
        action
    }

    /// Applies an operation to the files' data, and returns its action, file and range.
    fn classify(
        &mut self,
        operation: &Operation,
        at: Duration,
        synced: Duration,
    ) -> Option<(Action, FileId, Option<Range<u64>>)> {
        Some(match operation {
            Operation::Create(file, ..) => (Action::Create, *file, None),
            Operation::Link(file, _) => (Action::Link, *file, None),
            Operation::Unlink(name) => (Action::Delete, *self.entries.get(name)?, None),
            Operation::Rename(name, _) => (Action::Rename, *self.entries.get(name)?, None),
            Operation::Exchange(name, _) => (Action::Exchange, *self.entries.get(name)?, None),
            Operation::SetAttributes(file, _) => (Action::SetAttributes, *file, None),
            Operation::SetXattr(file, ..) => (Action::SetXattr, *file, None),
            Operation::Write { bytes, .. } if bytes.is_empty() => return None,
            Operation::Write { file, bytes, .. } => {
                (self.write(*file, bytes, at, synced), *file, Some(bytes.clone()))
            }
            Operation::Resize(file, length) => match self.discard(*file, *length..u64::MAX) {
                true => (Action::Truncate, *file, Some(*length..*length)),
                false => (Action::Resize, *file, Some(*length..*length)),
            },
            Operation::Allocate { file, zeros, .. } => match self.discard(*file, zeros.clone()) {
                true => (Action::Zero, *file, Some(zeros.clone())),
                false => (Action::Allocate, *file, None),
            },
            Operation::Sync(scope) => (Action::Sync, file_of(scope), None),
            Operation::SyncEnd(id) => (Action::Sync, self.slow_syncs.remove(id)?, None),
            Operation::SyncStart(id, scope) => {
                self.slow_syncs.insert(*id, file_of(scope));
                return None;
            }
            Operation::Release(_) | Operation::DirectRead(..) | Operation::DropPages(_) => return None,
        })
    }
}
