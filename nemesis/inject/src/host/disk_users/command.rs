//! The side of a command's supervisor.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Once};
use std::time::Instant;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::{CHANGED, DiskUse, EXITED, OWNER, append_line, create_folder, is_marked_changed, lock, pause};
use crate::host::processes::poll_interval;

/// A command that the disk's supervisor knows of.
#[derive(Debug)]
pub struct DiskUser {
    entry: File,
    path: PathBuf,
    /// Looking up this path syncs the command's files, if the disk is mounted and the command is not a check.
    sync_path: Option<PathBuf>,
    /// Readable once the directory has changed. It is set only while the node is down: a mounted disk marks the entry instead.
    changes: Option<io::Result<OwnedFd>>,
    finished: Once,
}

impl DiskUser {
    /// Moves this process, which must be single-threaded, to the disk if its node runs.
    pub fn enter(disk: &DiskUse) -> io::Result<Arc<Self>> {
        let folder = create_folder(&disk.directory)?;
        let began = Instant::now();
        let (locked, owner) = loop {
            let locked = lock(File::open(&folder)?)?;
            match fs::read_to_string(folder.join(OWNER)).map(|id| id.parse::<u32>()) {
                Ok(Ok(id)) => break (locked, Some(id)),
                Ok(Err(_)) => drop(locked),
                Err(error) if error.kind() == io::ErrorKind::NotFound => break (locked, None),
                Err(error) => return Err(error),
            }
            if !pause(poll_interval(began)) {
                return Err(io::Error::other("its node's disk was not mounted in time"));
            }
        };
        let sync_path = owner.map(|id| join(id, &disk.directory)).transpose()?;
        let path = folder.join(std::process::id().to_string());
        let mut entry = lock(File::options().read(true).append(true).create(true).open(&path)?)?;
        entry.set_len(0)?;
        writeln!(entry, "{}", serde_json::to_string(disk)?)?;
        // From here on, a fault of the disk can block this process.
        drop(locked);
        let user = Arc::new(DiskUser {
            entry,
            path,
            sync_path: sync_path.filter(|_| !disk.is_check),
            changes: (owner.is_none() && disk.has_path && !disk.is_check).then(|| watch(&disk.directory)),
            finished: Once::new(),
        });
        let watcher = Arc::clone(&user);
        std::thread::spawn(move || {
            watcher
                .has_changed(None)
                .then(|| append_line(&watcher.entry, CHANGED))
        });
        Ok(user)
    }

    /// Whether the unmounted directory may have changed within the limit.
    fn has_changed(&self, limit: Option<&Timespec>) -> bool {
        match &self.changes {
            Some(Ok(events)) => poll(&mut [PollFd::new(events, PollFlags::IN)], limit) != Ok(0),
            Some(Err(_)) => true,
            None => false,
        }
    }

    /// Whether the command may have changed a file so far.
    pub fn may_have_written(&self) -> bool {
        is_marked_changed(&self.entry) || self.has_changed(Some(&Timespec::default()))
    }

    /// Whether the disk's supervisor is killing the command.
    pub fn is_interrupted(&self) -> bool {
        !self.path.exists()
    }

    /// Makes the changes of a command that has ended durable. `cp` does not sync, and no node could survive the loss of its
    /// configuration or of a restored backup.
    pub fn finish(&self) {
        self.finished.call_once(|| {
            if !self.is_interrupted() && self.may_have_written() {
                drop(self.sync_path.as_ref().map(fs::metadata));
            }
            append_line(&self.entry, EXITED);
        });
    }

    /// Removes the entry once no process is left.
    pub fn leave(&self) {
        self.finish();
        let _ = fs::remove_file(&self.path);
    }
}

/// Enters the mount namespace of a disk's supervisor, and returns the path that syncs the files of commands.
#[cfg(target_os = "linux")]
fn join(owner: u32, directory: &Path) -> io::Result<PathBuf> {
    use crate::host::system_calls::{self, UsedDisk};

    crate::host::namespaces::join_mounts(owner)?;
    // If this machine does not allow it, the node's supervisor reports that with each power failure.
    let _ = system_calls::intercept(Some(UsedDisk::Shared(directory.to_owned())), None);
    Ok(directory.join(crate::host::disk::SYNC_COMMANDS_NAME))
}

/// Watches a tree for what any command that writes must do.
#[cfg(target_os = "linux")]
fn watch(root: &Path) -> io::Result<OwnedFd> {
    use rustix::fs::inotify::{self, CreateFlags, WatchFlags};

    let changes = WatchFlags::CLOSE_WRITE
        | WatchFlags::CREATE
        | WatchFlags::DELETE
        | WatchFlags::MOVE
        | WatchFlags::ATTRIB;
    let (events, mut pending) = (inotify::init(CreateFlags::CLOEXEC)?, vec![root.to_owned()]);
    while let Some(directory) = pending.pop() {
        inotify::add_watch(&events, &directory, changes)?;
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            pending.extend(entry.file_type()?.is_dir().then(|| entry.path()));
        }
    }
    Ok(events)
}

#[cfg(not(target_os = "linux"))]
fn join(_: u32, _: &Path) -> io::Result<PathBuf> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(not(target_os = "linux"))]
fn watch(_: &Path) -> io::Result<OwnedFd> {
    Err(io::ErrorKind::Unsupported.into())
}
