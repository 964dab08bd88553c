//! Builds the recording of a disk, with one operation per microsecond.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use perjury_disk::instants::{Instants, KnownValue, Pattern, Query, choose};
use perjury_disk::{Crash, FileId, Name, Operation, Period, Record, RecordedDisk, Scope};

pub const STEP: Duration = Duration::from_micros(1);
pub const END: Duration = Duration::from_secs(4);
pub const KINDS: [Crash; 5] = [
    Crash::Kill,
    Crash::LoseData,
    Crash::LoseEntries,
    Crash::TearAtSector,
    Crash::LosePages,
];

#[derive(Default)]
pub struct Script {
    pub now: Duration,
    period: Period,
    files: BTreeMap<String, FileId>,
    lengths: BTreeMap<FileId, u64>,
}

fn name(path: &str) -> Name {
    Name(FileId::ROOT, path.into())
}

impl Script {
    pub fn record(&mut self, operation: Operation) -> &mut Self {
        self.now += STEP;
        self.period.journal.records.push(Record {
            at: self.now,
            operation,
        });
        self
    }

    /// Creates the file if it is missing.
    pub fn file(&mut self, path: &str) -> FileId {
        if !self.files.contains_key(path) {
            let file = FileId(self.lengths.len() as u64 + 1);
            self.files.insert(path.to_owned(), file);
            self.lengths.insert(file, 0);
            self.record(Operation::Create(file, Box::default(), Some(name(path))));
        }
        self.files[path]
    }

    pub fn write(&mut self, path: &str, offset: u64, data: &[u8]) -> &mut Self {
        let (file, position) = (self.file(path), self.period.data.len() as u64);
        let bytes = offset..offset + data.len() as u64;
        Arc::make_mut(&mut self.period.data).extend(data);
        self.lengths.insert(file, bytes.end.max(self.lengths[&file]));
        self.record(Operation::Write {
            file,
            bytes,
            position,
            is_direct: false,
        })
    }

    pub fn append(&mut self, path: &str, data: &[u8]) -> &mut Self {
        let file = self.file(path);
        self.write(path, self.lengths[&file], data)
    }

    pub fn sync(&mut self, path: &str) -> &mut Self {
        let file = self.file(path);
        self.record(Operation::Sync(Scope::File(file)))
    }

    pub fn rename(&mut self, from: &str, to: &str) -> &mut Self {
        let file = self.file(from);
        self.files.remove(from);
        self.files.insert(to.to_owned(), file);
        self.record(Operation::Rename(name(from), name(to)))
    }

    /// A value that is acknowledged before the next operation.
    pub fn acknowledge(&self, text: &str, sent: Duration) -> KnownValue {
        KnownValue {
            pattern: Pattern::Distinctive(text.into()),
            sent,
            known: self.now + STEP / 2,
            is_read: false,
        }
    }

    pub fn finish(mut self) -> RecordedDisk {
        self.period.span = Duration::ZERO..END;
        RecordedDisk {
            name: "n1".to_owned(),
            periods: vec![self.period],
        }
    }
}

/// Chooses among all instants and kinds.
pub fn choose_any(
    disks: &[RecordedDisk],
    values: &[KnownValue],
    tried: &BTreeMap<String, u64>,
    seed: u64,
) -> Instants {
    choose(
        disks,
        &Query {
            span: Duration::ZERO..END,
            kinds: &KINDS,
            values,
            tried,
            seed,
        },
    )
}
