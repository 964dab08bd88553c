//! Stores the journal in a directory of its own, which is removed with the disk.
//!
//! | File | Content |
//! |---|---|
//! | `records.N` | the records of segment N |
//! | `data` | the bytes of their writes, in a ring with one slot for each segment |
//! | `base` | the base image |
//! | `base.ID` | pages of a file of the base image; see [`Base`] |
//!
//! When the ring is full, its oldest segment is folded into the base. That equals a `sync` at the segment's end.
//!
//! A fold also makes durable the pages that a failed fsync dropped. The base's pages take at most as much space as the data. The
//! supervisor's memory grows with the number of existing files, but not with their data, their holes or deleted files.

use std::borrow::Cow;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write as _};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};

use nix::time::{ClockId, clock_gettime};
use perjury_disk::{Content, Crash, FileId, Image, Journal, Operation, Record, Source};
use rangemap::RangeSet;

use super::base::Base;
use super::errors::report;
use super::recording::Writer;
use super::{lock, native};

/// Smaller writes are collected until they have this size together.
const BATCH_BYTES: usize = 1 << 16;

/// The size of a journal.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// Includes the one that is being written and the one that is being folded.
    segments: u64,
    /// A segment's data, which must hold the largest write. Its records count too.
    bytes: u64,
    records: u64,
}

/// `docs/concepts/disk.md` states these.
pub(super) const LIMITS: Limits = Limits {
    segments: 8,
    bytes: 32 << 20,
    records: 1 << 15,
};

/// The time of records. All processes of a machine share this clock, and clock faults do not change it.
pub fn now() -> Duration {
    clock_gettime(ClockId::CLOCK_MONOTONIC).map_or(Duration::ZERO, Duration::from)
}

/// The Unix time at which that clock was zero.
pub(super) fn epoch() -> Duration {
    SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .saturating_sub(now())
}

/// The journal's files.
#[derive(Debug)]
pub(super) struct Storage {
    directory: PathBuf,
    base: Base,
    data: File,
    limits: Limits,
    epoch: Duration,
    /// Each [`PendingData`] holds it for reading.
    pending: RwLock<()>,
}

/// Appends to a journal.
#[derive(Debug)]
pub(super) struct Recorder {
    pub storage: Arc<Storage>,
    /// Gets a copy of each record.
    pub recording: Option<Mutex<Writer>>,
    head: Mutex<Head>,
}

/// The newest segment.
#[derive(Debug)]
struct Head {
    number: u64,
    file: BufWriter<File>,
    /// The end of its data, which is not stored yet.
    batch: Vec<u8>,
    data_bytes: u64,
    record_bytes: u64,
    records: u64,
    folding: Option<JoinHandle<io::Result<()>>>,
}

/// The data of recorded writes, which is stored when this is dropped. The program need not wait for that, but this thread must
/// record nothing else meanwhile.
#[derive(Debug)]
pub(super) struct PendingData<'a> {
    storage: &'a Storage,
    position: u64,
    data: Cow<'a, [u8]>,
    _guard: RwLockReadGuard<'a, ()>,
}

impl Drop for PendingData<'_> {
    fn drop(&mut self) {
        if let Err(error) = self.storage.write(self.position, &self.data) {
            report("writing the journal", &error);
        }
    }
}

impl Head {
    fn new(storage: &Storage, number: u64) -> io::Result<Self> {
        let file = BufWriter::new(File::create(storage.records_path(number))?);
        Ok(Head {
            number,
            file,
            batch: Vec::new(),
            data_bytes: 0,
            record_bytes: 0,
            records: 0,
            folding: None,
        })
    }

    /// The position of the next write's data.
    fn position(&self, storage: &Storage) -> u64 {
        self.number * storage.limits.bytes + self.data_bytes
    }

    fn store_batch(&mut self, storage: &Storage) -> io::Result<()> {
        let batch = std::mem::take(&mut self.batch);
        storage.write(self.position(storage) - batch.len() as u64, &batch)
    }

    /// Waits for the fold that is in progress, and stores what is buffered.
    fn settle(&mut self, storage: &Storage) -> io::Result<()> {
        if let Some(folding) = self.folding.take() {
            folding
                .join()
                .map_err(|_| io::Error::other("the fold panicked"))??;
        }
        self.store_batch(storage)?;
        self.file.flush()
    }
}

impl Recorder {
    pub fn create(directory: PathBuf, base: &Image, limits: Limits) -> io::Result<Self> {
        // A supervisor that was killed leaves its journal behind.
        if directory.join("base").exists() {
            fs::remove_dir_all(&directory)?;
        }
        fs::DirBuilder::new().mode(0o700).create(&directory)?;
        let storage = Storage {
            base: Base::new(directory.clone(), base),
            data: File::create_new(directory.join("data"))?,
            directory,
            limits,
            epoch: epoch(),
            pending: RwLock::default(),
        };
        storage.save_base(base)?;
        Ok(Recorder {
            head: Mutex::new(Head::new(&storage, 0)?),
            storage: Arc::new(storage),
            recording: None,
        })
    }

    pub fn base(&self) -> &Base {
        &self.storage.base
    }

    /// Records an operation that has succeeded, before the program learns of that.
    pub fn record(&self, operation: Operation) {
        self.record_with(&[], |_| operation);
    }

    /// Records an operation with data. `operation` gets the data's position.
    pub fn record_with<'a>(
        &'a self,
        data: &'a [u8],
        operation: impl FnOnce(u64) -> Operation,
    ) -> Option<PendingData<'a>> {
        self.record_at(None, data, operation)
    }

    /// The same with an earlier time, which must not precede that of the last record.
    pub fn record_at<'a>(
        &'a self,
        at: Option<Duration>,
        data: &'a [u8],
        operation: impl FnOnce(u64) -> Operation,
    ) -> Option<PendingData<'a>> {
        let (mut head, limits) = (lock(&self.head), self.storage.limits);
        let append = || {
            if head.records == limits.records
                || head.record_bytes + head.data_bytes + data.len() as u64 >= limits.bytes
            {
                self.start_segment(&mut head)?;
            }
            if data.len() >= BATCH_BYTES {
                head.store_batch(&self.storage)?;
            }
            let record = Record {
                at: at.unwrap_or_else(now),
                operation: operation(head.position(&self.storage)),
            };
            let encoded = postcard::to_extend(&record, Vec::with_capacity(64)).map_err(io::Error::other)?;
            if let Some(recording) = &self.recording {
                lock(recording).append(record, data);
            }
            head.file.write_all(&encoded)?;
            head.records += 1;
            head.record_bytes += encoded.len() as u64;
            head.data_bytes += data.len() as u64;
            Ok(())
        };
        append()
            .inspect_err(|error| report("writing the journal", error))
            .ok()?;
        let data = if data.len() >= BATCH_BYTES {
            Cow::Borrowed(data)
        } else {
            head.batch.extend_from_slice(data);
            if head.batch.len() < BATCH_BYTES {
                return None;
            }
            Cow::Owned(std::mem::replace(
                &mut head.batch,
                Vec::with_capacity(BATCH_BYTES),
            ))
        };
        Some(PendingData {
            storage: &self.storage,
            position: head.position(&self.storage) - data.len() as u64,
            data,
            _guard: self
                .storage
                .pending
                .read()
                .unwrap_or_else(PoisonError::into_inner),
        })
    }

    fn start_segment(&self, head: &mut Head) -> io::Result<()> {
        head.settle(&self.storage)?;
        *head = Head::new(&self.storage, head.number + 1)?;
        self.base().set_segment(head.number);
        // The segment after this one needs the oldest one's slot.
        if let Some(oldest) = (head.number + 1).checked_sub(self.storage.limits.segments) {
            let storage = Arc::clone(&self.storage);
            head.folding = Some(std::thread::Builder::new().spawn(move || storage.fold(oldest))?);
        }
        Ok(())
    }

    /// Reads the journal. Its sources are valid until more is recorded.
    pub fn load(&self) -> io::Result<Journal> {
        let mut head = lock(&self.head);
        head.settle(&self.storage)?;
        self.storage
            .load((head.number + 2).saturating_sub(self.storage.limits.segments)..head.number + 1)
    }

    /// Deletes the journal. Nothing may be recorded afterwards.
    pub fn remove(&self) -> io::Result<()> {
        // An incomplete journal no longer matters.
        let _ = lock(&self.head).settle(&self.storage);
        match fs::remove_dir_all(&self.storage.directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }
}

impl Storage {
    fn ring_bytes(&self) -> u64 {
        self.limits.segments * self.limits.bytes
    }

    fn records_path(&self, segment: u64) -> PathBuf {
        self.directory.join(format!("records.{segment}"))
    }

    fn write(&self, position: u64, data: &[u8]) -> io::Result<()> {
        self.data.write_all_at(data, position % self.ring_bytes())
    }

    fn save_base(&self, base: &Image) -> io::Result<()> {
        fs::write(
            self.directory.join("base"),
            postcard::to_allocvec(base).map_err(io::Error::other)?,
        )
    }

    fn load(&self, segments: Range<u64>) -> io::Result<Journal> {
        drop(self.pending.write());
        let base = postcard::from_bytes(&fs::read(self.directory.join("base"))?).map_err(io::Error::other)?;
        let mut records = Vec::new();
        for segment in segments {
            let bytes = fs::read(self.records_path(segment))?;
            let mut rest = &bytes[..];
            while !rest.is_empty() {
                let (record, after) = postcard::take_from_bytes(rest).map_err(io::Error::other)?;
                records.push(record);
                rest = after;
            }
        }
        Ok(Journal {
            base,
            records,
            epoch: self.epoch,
        })
    }

    fn fold(&self, segment: u64) -> io::Result<()> {
        let journal = self.load(segment..segment + 1)?;
        let (mut image, empty) = (
            perjury_disk::crash(&journal, now(), Crash::Kill, 0).before,
            Content::default(),
        );
        for (id, file) in &mut image.files {
            let old = journal.base.files.get(id).map_or(&empty, |old| &old.content);
            let changed_later = self.base.advance(*id, segment, file.content.length());
            if file.content != *old {
                let copy = self.base.open(*id)?;
                copy.set_len(file.content.length())?;
                self.fill(
                    *id,
                    &copy,
                    &file.content,
                    &old.difference(&file.content) & &changed_later,
                )?;
                file.content = Content::base(file.content.length());
            }
        }
        for id in journal
            .base
            .files
            .keys()
            .filter(|id| !image.files.contains_key(id))
        {
            self.base.remove_copy(*id);
        }
        self.save_base(&image)?;
        fs::remove_file(self.records_path(segment))
    }

    /// Changes a file from one content to another, and writes only where they differ.
    pub fn rewrite(&self, id: FileId, file: &File, from: &Content, to: &Content) -> io::Result<()> {
        // Even an unchanged length would free the space that is reserved beyond it.
        if from.length() != to.length() {
            file.set_len(to.length())?;
        }
        self.fill(id, file, to, from.difference(to))
    }

    /// Writes some ranges of a content to a file that already has its length.
    pub fn fill(&self, id: FileId, file: &File, to: &Content, ranges: RangeSet<u64>) -> io::Result<()> {
        for changed in ranges.into_iter().filter(|changed| changed.start < to.length()) {
            for (bytes, source) in to.parts(&(changed.start..changed.end.min(to.length()))) {
                match source {
                    None => native::zero(file, bytes)?,
                    Some(Source::Base) => native::copy_sparse(&*self.base.open(id)?, file, bytes)?,
                    // No slot is filled to its end, so these bytes do not wrap around.
                    Some(Source::Journal(shift)) => {
                        native::copy(
                            &self.data,
                            bytes.start.wrapping_add(shift) % self.ring_bytes(),
                            file,
                            bytes,
                        )?;
                    }
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use perjury_disk::Scope;
    use rand::RngExt as _;

    use super::*;

    const ID: FileId = FileId(1);
    const SMALL: Limits = Limits {
        segments: 3,
        bytes: 200_000,
        records: 7,
    };

    fn count_files(recorder: &Recorder) -> usize {
        fs::read_dir(&recorder.storage.directory).unwrap().count()
    }

    #[test]
    fn a_file_returns_to_its_last_sync_or_fold() {
        let mut ended_by_fold = 0;
        for seed in 0..200 {
            let rng = &mut perjury_nemesis::stream(seed, "journal");
            let (folder, file) = (tempfile::tempdir().unwrap(), tempfile::tempfile().unwrap());
            file.write_all_at(&[255; 100_000], 90_000).unwrap();
            let read = || fs::read(native::path(&file)).unwrap();
            let mut base = Image::default();
            base.files.entry(ID).or_default().content = Content::base(190_000);
            let recorder = Recorder::create(folder.path().join("journal"), &base, SMALL).unwrap();
            let (mut states, mut synced) = (vec![read()], 0);
            for step in 1..rng.random_range(2..80) {
                let offset = rng.random_range(0..250_000);
                match rng.random_range(0..20) {
                    0 => {
                        recorder.record(Operation::Sync(Scope::Disk));
                        synced = states.len();
                    }
                    1..3 => {
                        let _change = recorder.base().begin_change(ID, &file, offset..u64::MAX).unwrap();
                        file.set_len(offset).unwrap();
                        recorder.record(Operation::Resize(ID, offset));
                    }
                    3..6 => {
                        let zeros = offset..offset + 80_000;
                        let _change = recorder.base().begin_change(ID, &file, zeros.clone()).unwrap();
                        native::zero(&file, zeros.clone()).unwrap();
                        recorder.record(Operation::Allocate {
                            file: ID,
                            zeros,
                            min_length: 0,
                        });
                    }
                    _ => {
                        let data = [step, 200, step + 100]
                            .repeat(rng.random_range(1..[100, 9000, 30_000][usize::from(step % 3)]));
                        let bytes = offset..offset + data.len() as u64;
                        let _change = recorder.base().begin_change(ID, &file, bytes.clone()).unwrap();
                        file.write_all_at(&data, offset).unwrap();
                        recorder.record_with(&data, |position| Operation::Write {
                            file: ID,
                            bytes,
                            position,
                            is_direct: false,
                        });
                    }
                }
                states.push(read());
            }
            let mut journal = recorder.load().unwrap();
            // A slow machine must not reach the periodic commit.
            journal
                .records
                .iter_mut()
                .for_each(|record| record.at = Duration::ZERO);
            let outcome = perjury_disk::crash(&journal, Duration::ZERO, Crash::LoseEntries, 0);
            let [from, to] = [&outcome.before, &outcome.image].map(|image| &image.files[&ID].content);
            recorder.storage.rewrite(ID, &file, from, to).unwrap();
            let folded = states.len() - 1 - journal.records.len();
            assert!(read() == states[synced.max(folded)], "seed {seed}");
            assert!(journal.records.len() <= 14 && count_files(&recorder) <= 5);
            assert!(recorder.storage.data.metadata().unwrap().len() <= 600_000);
            ended_by_fold += usize::from(folded > synced);
        }
        assert!((40..160).contains(&ended_by_fold), "{ended_by_fold}");
    }

    #[test]
    fn deleted_files_leave_the_base() {
        let folder = tempfile::tempdir().unwrap();
        let recorder = Recorder::create(folder.path().join("journal"), &Image::default(), SMALL).unwrap();
        for file in (1..200).map(FileId) {
            recorder.record(Operation::Create(file, Box::default(), None));
            recorder.record_with(b"x", |position| Operation::Write {
                file,
                bytes: 0..1,
                position,
                is_direct: false,
            });
            recorder.record(Operation::Release(file));
        }
        assert!(recorder.load().unwrap().base.files.len() <= 1 && count_files(&recorder) <= 5);
    }
}
