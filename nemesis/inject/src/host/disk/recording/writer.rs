//! Adds one mount to a recording. A failure costs that mount its images, and does not affect the program.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use perjury_disk::{FileId, Image, Operation, Record};
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;

use super::snapshots;
use super::stored::{self, Data, MAX_BYTES, Mount};
use crate::host::beside;
use crate::host::disk::handles::MAPPED_PAGES_GRACE;
use crate::host::disk::journal::{epoch, now};
use crate::host::disk::native;
use crate::host::failpoints::RecordingOptions;

/// The longest time that a write is assumed to take from the page cache to the journal.
const MAX_TRANSIT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct Writer {
    /// The directory below the mount.
    below: Arc<File>,
    path: PathBuf,
    data: Data,
    mount: Mount,
    error: Option<io::Error>,
    has_ended: bool,
    max_delay: Duration,
    pub(super) sync_delay: Duration,
    rng: ChaCha8Rng,
    /// The last instants at which each thread and each file is known to have had no write in transit.
    threads: HashMap<u32, Duration>,
    files: HashMap<FileId, Duration>,
    /// When mapped pages may belong to the program's latest syncs.
    syncing: Range<Duration>,
}

impl Writer {
    /// `listing` has the ids that the records will use.
    pub fn create(
        directory: &Path,
        below: Arc<File>,
        listing: &Image,
        options: RecordingOptions,
    ) -> io::Result<Self> {
        let folder = beside::path(directory, beside::RECORDING);
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&folder)?;
        let path = stored::mount_paths(&folder)
            .find(|path| !path.exists())
            .unwrap_or_default();
        File::create_new(&path)?;
        let stream = format!("delays of {:?} {:?}", directory.file_name(), path.file_name());
        let mut writer = Writer {
            below,
            path,
            data: Data::open(&folder)?,
            mount: Mount::default(),
            error: None,
            has_ended: false,
            max_delay: options.max_delay,
            sync_delay: options.sync_delay,
            rng: perjury_nemesis::stream(options.seed, &stream),
            threads: HashMap::new(),
            files: HashMap::new(),
            syncing: Range::default(),
        };
        writer.attempt(|writer| writer.store_base(directory, listing));
        Ok(writer)
    }

    /// Runs a step unless one has failed.
    fn attempt(&mut self, step: impl FnOnce(&mut Self) -> io::Result<()>) {
        if self.error.is_none() {
            self.error = step(self).err();
        }
    }

    fn store_base(&mut self, directory: &Path, listing: &Image) -> io::Result<()> {
        if self.is_full() {
            return Err(io::Error::other(stored::too_large()));
        }
        let latest = stored::read(&self.path.with_file_name(stored::LATEST)).unwrap_or_default();
        self.mount.base = snapshots::with_contents(directory, listing.clone(), &latest, &mut self.data)?;
        (self.mount.span.start, self.mount.epoch) = (now(), epoch());
        Ok(())
    }

    /// `data` has the bytes of a write.
    pub fn append(&mut self, mut record: Record, data: &[u8]) {
        if self.has_ended {
            return;
        }
        self.attempt(|writer| {
            if let Operation::Write { position, .. } = &mut record.operation {
                *position = writer.data.append(data)?;
            }
            writer.mount.records.push(record);
            Ok(())
        });
    }

    /// Whether it has to end because of its size.
    pub(super) fn is_full(&self) -> bool {
        !self.has_ended && self.data.length + size_of_val(&self.mount.records[..]) as u64 >= MAX_BYTES
    }

    /// Takes the snapshot for the control. No change may be in progress.
    pub fn end(&mut self, cut_short: Option<String>) {
        if std::mem::replace(&mut self.has_ended, true) {
            return;
        }
        (self.mount.span.end, self.mount.cut_short) = (now(), cut_short);
        self.attempt(
            |Writer {
                 below, mount, data, ..
             }| {
                snapshots::take(&native::path(below), &mount.base, data).map(|last| mount.last = last)
            },
        );
    }

    /// Call this when a crash has changed the directory after the end.
    pub fn note_crash(&mut self) {
        if self.mount.cut_short.is_none() {
            self.attempt(
                |Writer {
                     below, mount, data, ..
                 }| {
                    snapshots::take(&native::path(below), &mount.last, data)
                        .map(|left| mount.left = Some((mount.span.end, left)))
                },
            );
        }
    }

    pub(super) fn save(&mut self) -> io::Result<()> {
        let mount = &mut self.mount;
        if self.error.is_none() && mount.cut_short.is_none() {
            let (_, left) = mount
                .left
                .get_or_insert_with(|| (mount.span.end, mount.last.clone()));
            stored::save(&self.path.with_file_name(stored::LATEST), left)?;
        }
        stored::save(
            &self.path,
            &self
                .error
                .as_ref()
                .map_or(Ok(mount), |error| Err(error.to_string())),
        )
    }

    /// Most delays are short, so that the program stays busy.
    pub(super) fn next_delay(&mut self) -> Duration {
        let limit = match self.rng.random_range(0..64) {
            0 => self.max_delay,
            1..16 => self.max_delay / 10,
            _ => Duration::ZERO,
        };
        limit.mul_f64(self.rng.random())
    }

    /// Notes that a thread is waiting for a reply, and that the kernel blocks writes to `locked` until then.
    pub fn note_waiting(&mut self, thread: u32, locked: Option<FileId>) {
        // Threads of an outer PID namespace all have the id 0.
        self.threads.extend((thread != 0).then(|| (thread, now())));
        self.files.extend(locked.map(|file| (file, now())));
    }

    /// Notes that readers may have seen the last write to a file before it was recorded.
    pub(super) fn note_visible_write(&mut self, thread: u32, id: FileId, has_succeeded: bool) {
        let is_write =
            |record: &&Record| matches!(record.operation, Operation::Write { file, .. } if file == id);
        let end = match self.has_ended || !has_succeeded {
            true => now(),
            false => self
                .mount
                .records
                .iter()
                .rfind(is_write)
                .map_or_else(now, |record| record.at),
        };
        let known = self.threads.get(&thread).max(self.files.get(&id));
        let start = end
            .saturating_sub(MAX_TRANSIT)
            .max(known.copied().unwrap_or_default());
        if start < end && (!self.has_ended || start < self.mount.span.end) {
            self.mount.unrecorded_writes.insert(start..end);
        }
    }

    pub(super) fn has_mapped_writes(&self) -> bool {
        self.mount.has_mapped_writes
    }

    pub fn note_mapped_write(&mut self) {
        self.mount.has_mapped_writes = true;
        let late = self.syncing.start..now();
        if self.syncing.contains(&late.end) && !late.is_empty() {
            self.mount.late_pages.insert(late);
        }
    }

    /// Notes a `sync` of the program, which does not wait for mapped pages to arrive.
    pub fn note_sync(&mut self) {
        let at = now();
        if !self.syncing.contains(&at) {
            self.syncing.start = at;
        }
        self.syncing.end = at + MAPPED_PAGES_GRACE;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn delays(seed: u64, max_delay: Duration) -> Vec<Duration> {
        let parent = tempfile::tempdir().unwrap();
        let below = File::open(parent.path()).unwrap().into();
        let options = RecordingOptions {
            seed,
            max_delay,
            ..RecordingOptions::default()
        };
        let mut writer =
            Writer::create(&parent.path().join("n1"), below, &Image::default(), options).unwrap();
        (0..1000)
            .map(|_| writer.next_delay())
            .filter(|delay| !delay.is_zero())
            .collect()
    }

    #[test]
    fn delays_follow_the_seed_and_the_limit() {
        let limit = Duration::from_millis(10);
        let some = delays(1, limit);
        assert!((200..300).contains(&some.len()) && (limit / 2..limit).contains(some.iter().max().unwrap()));
        assert!(some == delays(1, limit) && some != delays(2, limit));
        assert_eq!(delays(1, Duration::ZERO), []);
    }
}
