//! A FUSE file system that is mounted over a node's data directory. It passes operations through to that directory and records
//! them in a journal. At a power failure, `perjury-disk` computes the image that is left, and `restore` applies it.
//!
//! The mount ends with the process that serves it and leaves an ordinary directory.
//! FUSE does not receive `sync` and `syncfs`, so the supervisor intercepts them and calls `Disk::sync`.

mod attributes;
mod base;
mod data;
mod delays;
mod errors;
mod files;
mod flusher;
mod fuse;
mod handles;
mod inodes;
mod journal;
mod names;
mod native;
mod page_cache;
mod points;
pub mod recording;
mod restore;
mod space;
mod syncs;

use std::ffi::CString;
use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use fuser::{Config, Session, SessionACL};
use nix::libc;
use nix::sched::CloneFlags;
use perjury_disk::{Crash, FileId, Operation};
use rustix::io::Errno;
use rustix::mount::{MountFlags, MountPropagationFlags, mount, mount_change};

use super::failpoints::{Failpoints, RecordingOptions};
use super::returns::Returns;
use super::supervisor::{self, LostWrites, Report, SupervisorHandle, Tail};
use super::{beside, namespaces, spawn};
use crate::subprocess;
use delays::Delays;
use files::Files;
use flusher::Flusher;
use handles::Handles;
use inodes::Inodes;
use journal::Recorder;
use page_cache::PageCache;
use recording::Writer;
use space::Space;

/// Looking up this name syncs the disk. That is how another supervisor passes on the `sync` of its program.
pub(super) const SYNC_NAME: &str = ".perjury-sync";

/// Looking up this name syncs the files that commands have opened for writing, without a delay.
pub(super) const SYNC_COMMANDS_NAME: &str = ".perjury-sync-commands";

/// How many requests are served at once.
const THREADS: usize = 4;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The disk of a node.
#[derive(Debug)]
pub(super) struct Disk {
    inodes: Mutex<Inodes>,
    handles: Mutex<Handles>,
    journal: Recorder,
    space: Space,
    /// Set if unsynced data stays so after the mount has ended.
    page_cache: Option<PageCache>,
    delays: Delays,
    flusher: Flusher,
    returns: Returns,
    failpoints: Option<Arc<Failpoints>>,
    /// Whether a crash can undo deletions, for which old files have to be copied into the base.
    loses_entries: bool,
    was_written: AtomicBool,
    has_dropped_pages: AtomicBool,
    /// Each change holds it for reading, so that the directory and the journal agree once it is false.
    is_mounted: RwLock<bool>,
}

impl Disk {
    /// Mounts the disk over a directory, for this process and its future children. The process must be single-threaded.
    ///
    /// # Errors
    ///
    /// If this machine or user cannot mount it. The error suggests a fix.
    pub(super) fn mount(
        directory: &Path,
        failpoints: Option<Arc<Failpoints>>,
        loses_entries: bool,
        keeps_page_cache: bool,
        returns: Returns,
        recording: Option<RecordingOptions>,
    ) -> io::Result<Arc<Self>> {
        let mut options = OpenOptions::new();
        // This descriptor keeps the underlying directory reachable after the mount.
        let below = options
            .read(true)
            .custom_flags(libc::O_PATH | libc::O_DIRECTORY)
            .open(directory)?;
        let root = directory.canonicalize()?;
        namespaces::enter(CloneFlags::CLONE_NEWNS)?;
        // Keep the mount from propagating to other namespaces.
        mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)?;
        let flusher = Flusher::start(root.clone())?;
        let device = OpenOptions::new()
            .read(true)
            .write(true)
            .open("/dev/fuse")
            .map_err(|error| {
                io::Error::other(format!(
                    "cannot use /dev/fuse ({error}); to allow it, run `sudo modprobe fuse && sudo chmod 666 /dev/fuse`"
                ))
            })?;
        let (mut inodes, mut base) =
            Inodes::scan(below).map_err(|error| errors::internal("cannot list the data directory", error))?;
        // Each period of a recording begins with a durable image.
        let page_cache = (keeps_page_cache && recording.is_none()).then(|| PageCache::of(&root));
        let dirty = Vec::from_iter(page_cache.iter().flat_map(|cache| cache.load(&root, &mut base)));
        let journal = beside::path(&root, beside::JOURNAL);
        let mut journal = Recorder::create(journal.clone(), &base, journal::LIMITS)
            .map_err(|error| errors::internal(&format!("cannot create {}", journal.display()), error))?;
        let was_written = !dirty.is_empty();
        if let Some(cache) = &page_cache {
            cache
                .replay(&root, dirty, &journal)
                .map_err(|error| errors::internal("cannot restore the unsynced data", error))?;
        }
        if let Some(options) = recording {
            let writer = Writer::create(&root, inodes.descriptor(inodes::ROOT)?, &base, options)
                .map_err(|error| errors::internal("cannot start the recording", error))?;
            journal.recording = Some(Mutex::new(writer));
        }
        let disk = Arc::new(Disk {
            inodes: Mutex::new(inodes),
            handles: Mutex::default(),
            journal,
            space: Space::load(&root),
            page_cache,
            delays: Delays::default(),
            flusher,
            returns,
            failpoints,
            loses_entries,
            was_written: AtomicBool::new(was_written),
            has_dropped_pages: AtomicBool::new(false),
            is_mounted: RwLock::new(true),
        });
        errors::report_panics();
        disk.serve(directory, device)?;
        Ok(disk)
    }

    fn serve(self: &Arc<Self>, directory: &Path, device: File) -> io::Result<()> {
        let (user, group) = (nix::unistd::geteuid(), nix::unistd::getegid());
        let options = format!(
            "fd={},rootmode=40000,user_id={user},group_id={group},default_permissions,allow_other",
            device.as_raw_fd()
        );
        let options = CString::new(options)?;
        let flags = MountFlags::NOSUID | MountFlags::NODEV;
        mount("perjury", directory, "fuse.perjury", flags, &*options)?;
        let mut config = Config::default();
        config.n_threads = Some(THREADS);
        let files = Files::new(Arc::clone(self));
        let session = Session::from_fd(files, device.into(), SessionACL::All, config)?;
        // It is served as long as this process lives.
        drop(session.spawn()?);
        Ok(())
    }

    fn descriptor(&self, inode: u64) -> io::Result<Arc<File>> {
        lock(&self.inodes).descriptor(inode)
    }

    /// The id and descriptor of a file that is about to change.
    fn file(&self, inode: u64) -> io::Result<(FileId, Arc<File>)> {
        let mut inodes = lock(&self.inodes);
        Ok((inodes.id(inode)?, inodes.descriptor(inode)?))
    }

    fn keep_mounted(&self) -> io::Result<RwLockReadGuard<'_, bool>> {
        self.end_full_recording();
        let guard = self.is_mounted.read().unwrap_or_else(PoisonError::into_inner);
        guard.then_some(guard).ok_or_else(|| errors::intended(Errno::IO))
    }

    /// Runs `apply`, which changes the directory and records that.
    fn change<T>(&self, apply: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        self.delays.wait_to_change()?;
        let _mounted = self.keep_mounted()?;
        apply()
    }

    /// Records an operation that does not change the directory.
    fn record(&self, operation: Operation) {
        if let Ok(_mounted) = self.keep_mounted() {
            self.journal.record(operation);
        }
    }

    /// Adds this delay to each fsync, and returns how many were delayed since the last call.
    pub fn slow_down(&self, by: Duration) -> u64 {
        self.delays.slow_down(by)
    }

    /// Makes the disk full or frees it, and returns how many writes failed since the last call.
    pub fn fill(&self, is_full: bool) -> u64 {
        self.space.fill(is_full)
    }

    /// Fails all fsyncs and stalled operations, so that killed processes that are blocked in one can exit.
    pub fn fail_fsyncs(&self) {
        self.delays.end();
    }

    /// Executes a power failure. `kill` ends all processes that use the disk.
    ///
    /// # Errors
    ///
    /// If the directory could not be brought to the crash's image.
    pub fn cut_power(&self, tail: Tail, kill: impl FnOnce() -> io::Result<()>) -> io::Result<LostWrites> {
        let mut lost = self.delays.stall_for(tail);
        kill()?;
        self.stop_changes();
        let (kind, seed) = match tail {
            Tail::LostWithEntries if self.loses_entries => (Crash::LoseEntries, 0),
            Tail::Lost | Tail::LostWithEntries | Tail::LostDuringFsync | Tail::LostAfterStall => {
                (Crash::LoseData, 0)
            }
            Tail::Torn => (Crash::TearInHalf, 0),
            Tail::Sectors(seed) => (Crash::TearAtSector, seed),
            Tail::Pages(seed) => (Crash::LosePages, seed),
        };
        lost.add(&self.crash(kind, seed)?);
        lost.was_written = self.was_written.load(Ordering::Relaxed);
        Ok(lost)
    }

    /// Evicts the pages that a failed fsync left only in the cache, and removes the journal. All users must have exited.
    pub fn close(&self) {
        let evicted = match (self.stop_changes(), &self.page_cache) {
            (true, _) if self.has_dropped_pages.load(Ordering::Relaxed) => {
                self.crash(Crash::Kill, 0).map(drop)
            }
            (true, Some(cache)) => self
                .descriptor(inodes::ROOT)
                .and_then(|root| cache.save(&native::path(&root), &self.journal)),
            _ => Ok(()),
        };
        let saved = self.space.save().and(self.save_recording());
        if let Err(error) = evicted.and(self.journal.remove()).and(saved) {
            errors::report("unmounting", &error);
        }
    }

    /// Waits for the changes in progress, and rejects later ones. Returns false if that was done before.
    fn stop_changes(&self) -> bool {
        let mut is_mounted = self.is_mounted.write().unwrap_or_else(PoisonError::into_inner);
        self.with_recording(|writer| writer.end(None));
        std::mem::take(&mut is_mounted)
    }

    fn crash(&self, kind: Crash, seed: u64) -> io::Result<LostWrites> {
        let at = journal::now();
        let outcome = perjury_disk::crash(&self.journal.load()?, at, kind, seed);
        let root = self.descriptor(inodes::ROOT)?;
        for inode in restore::restore(&native::path(&root), &self.journal.storage, &outcome)? {
            // Its reservations were released with it, and too many cannot make a correct program fail.
            self.space.reserve(inode, 0..u64::MAX);
        }
        self.with_recording(Writer::note_crash);
        Ok(restore::losses(&outcome))
    }
}

/// Tests the disk by mounting it over a temporary directory and running a helper process there.
///
/// # Errors
///
/// If this machine or user cannot mount it. The error suggests a fix.
pub(super) fn try_out() -> io::Result<()> {
    let directory = tempfile::tempdir()?;
    let data = directory.path().join("data");
    std::fs::create_dir(&data)?;
    let mut command = supervisor::command(None, Some(&data))?;
    // The helper exits immediately, at the end of its input.
    command.arg(subprocess::RUNNING).arg(subprocess::GUARD);
    let mut kept = SupervisorHandle::new(spawn::spawn(command)?);
    let mut lines = kept
        .reports()
        .map(BufReader::new)
        .into_iter()
        .flat_map(BufRead::lines);
    let report = lines.next().transpose()?;
    match report.as_deref().and_then(Report::parse) {
        Some(Report::Ended { .. }) => Ok(()),
        Some(Report::NotStarted(why)) => Err(io::Error::other(why)),
        Some(other) => Err(io::Error::other(other.to_string())),
        None => Err(io::Error::other("the test process died")),
    }
}
