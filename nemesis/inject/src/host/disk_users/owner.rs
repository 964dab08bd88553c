//! The side of the disk's supervisor.

use std::cell::Cell;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use rustix::fs::{FlockOperation, flock};

#[cfg(target_os = "linux")]
use super::outside::OutsideWrites;
use super::{CHANGED, DiskUse, EXITED, OWNER, lock, pause};
use crate::host::supervisor::{CommandConflict, KILL_LIMIT, Report, send_report};
use crate::host::{beside, processes};

/// How long a command may still run when its node has exited by itself, or is about to start.
const GRACE: Duration = Duration::from_secs(2);

/// The folder of this supervisor's disk, once commands can enter it.
static FOLDER: OnceLock<PathBuf> = OnceLock::new();

/// Marks the command that a thread belongs to, if any, before the thread changes a file or opens it for writing.
/// Returns whether there is one.
#[cfg(target_os = "linux")]
pub fn note_change(thread: u32) -> bool {
    let files = FOLDER
        .get()
        .into_iter()
        .flat_map(fs::read_dir)
        .flatten()
        .flatten();
    for listed in files.filter(|listed| listed.file_name() != OWNER) {
        let parent = |child: &u32| processes::status_field(child.cast_signed(), "PPid");
        let mut ancestors =
            std::iter::successors(Some(thread), parent).take_while(|id| *id != std::process::id());
        if ancestors.any(|id| listed.file_name() == *id.to_string())
            && let Ok(entry) = File::options().read(true).append(true).open(listed.path())
        {
            if !super::is_marked_changed(&entry) {
                super::append_line(&entry, CHANGED);
            }
            return true;
        }
    }
    false
}

/// The commands of one disk.
#[derive(Debug)]
pub struct DiskUsers {
    folder: PathBuf,
    /// The disk's directory as `/proc` shows it.
    directory: PathBuf,
    has_ended: Cell<bool>,
    #[cfg(target_os = "linux")]
    outside: Option<std::sync::Arc<OutsideWrites>>,
}

/// A command that uses the disk, or the processes that it has left.
struct Entry {
    supervisor: u32,
    file: File,
    command: DiskUse,
    has_exited: bool,
    may_have_written: bool,
}

/// Commands that got SIGKILL. One that a fault blocks in a file operation exits only when that fails.
#[derive(Default)]
pub struct Killed(Vec<Entry>);

impl DiskUsers {
    /// `None` unless the mount was [announced](super::announce_mount).
    pub fn of(directory: &Path) -> Option<Self> {
        Some(DiskUsers {
            folder: beside::path(directory, beside::COMMANDS).canonicalize().ok()?,
            directory: directory.canonicalize().unwrap_or_else(|_| directory.to_owned()),
            has_ended: Cell::new(false),
            #[cfg(target_os = "linux")]
            outside: None,
        })
    }

    /// Ends the commands that began while the node was down, which would stay below the mount. Daemons are only reported, since
    /// the node may need them.
    pub fn before_mount(&mut self) -> io::Result<()> {
        // A command that has not seen the announcement has its entry by now.
        drop(lock(File::open(&self.folder)?)?);
        self.wait_for_commands(pause)?;
        let (daemons, commands): (Vec<_>, _) =
            self.entries()?.into_iter().partition(|entry| entry.has_exited);
        for daemon in daemons {
            send_report(&Report::Conflict(
                CommandConflict::DaemonOutside,
                daemon.command.program,
            ));
        }
        self.kill(commands)?.wait()?;
        #[cfg(target_os = "linux")]
        {
            self.outside = OutsideWrites::watch(&self.directory).ok();
        }
        Ok(())
    }

    /// Lets commands enter this process's mount namespace.
    pub fn after_mount(&self) -> io::Result<()> {
        #[cfg(target_os = "linux")]
        self.outside.iter().cloned().for_each(OutsideWrites::start);
        FOLDER.get_or_init(|| self.folder.clone());
        let _locked = lock(File::open(&self.folder)?)?;
        fs::write(self.folder.join(OWNER), std::process::id().to_string())
    }

    /// Kills the commands and daemons that use the disk. New ones wait until this process has exited.
    pub fn end(&self) -> io::Result<Killed> {
        if self.has_ended.replace(true) {
            return Ok(Killed::default());
        }
        // A command that has stopped the node may be about to finish.
        self.wait_for_commands(|time| {
            std::thread::sleep(time);
            processes::list_descendants(std::process::id()).is_ok_and(|left| left.is_empty())
        })?;
        std::mem::forget(lock(File::open(&self.folder)?)?);
        fs::remove_file(self.folder.join(OWNER))?;
        self.kill(self.entries()?)
    }

    fn wait_for_commands(&self, keeps_waiting: impl Fn(Duration) -> bool) -> io::Result<()> {
        let is_working = |entry: &Entry| !entry.has_exited && !entry.command.is_check;
        let began = Instant::now();
        while self.entries()?.iter().any(is_working)
            && began.elapsed() < GRACE
            && keeps_waiting(processes::poll_interval(began))
        {}
        Ok(())
    }

    fn kill(&self, entries: Vec<Entry>) -> io::Result<Killed> {
        for entry in &entries {
            // This shows its supervisor why it dies. It fails if all its processes have just exited.
            if fs::remove_file(self.folder.join(entry.supervisor.to_string())).is_err() {
                continue;
            }
            processes::signal_descendants(entry.supervisor, Signal::SIGKILL)?;
            let conflict = match entry.has_exited {
                true => CommandConflict::DaemonKilled,
                false if entry.may_have_written && !entry.command.is_check => CommandConflict::WriterKilled,
                false => continue,
            };
            send_report(&Report::Conflict(conflict, entry.command.program.clone()));
        }
        Ok(Killed(entries))
    }

    fn entries(&self) -> io::Result<Vec<Entry>> {
        let files = fs::read_dir(&self.folder)?.flatten();
        Ok(files.filter_map(|file| self.read_entry(&file)).collect())
    }

    fn read_entry(&self, listed: &fs::DirEntry) -> Option<Entry> {
        let supervisor = listed.file_name().to_str()?.parse().ok()?;
        let file = File::open(listed.path()).ok().filter(is_locked)?;
        let text = io::read_to_string(&file).ok()?;
        let command: DiskUse = serde_json::from_str(text.lines().next()?).ok()?;
        let has = |wanted| text.lines().any(|line| line == wanted);
        let processes = processes::list_descendants(supervisor).ok()?;
        let open = Vec::from_iter(processes.iter().flat_map(|process| self.open_files(*process)));
        let is_over = has(EXITED) && processes.is_empty();
        (!is_over && (command.has_path || !open.is_empty())).then(|| Entry {
            supervisor,
            file,
            command,
            has_exited: has(EXITED),
            may_have_written: has(CHANGED) || open.contains(&true),
        })
    }

    /// For each file or directory of the disk that a process has open, whether it can write to it. It must not access the disk.
    fn open_files(&self, process: u32) -> Vec<bool> {
        let is_on_disk =
            |link: &Path| fs::read_link(link).is_ok_and(|path| path.starts_with(&self.directory));
        let folder = PathBuf::from(format!("/proc/{process}"));
        let links = ["fd", "map_files"]
            .into_iter()
            .flat_map(|name| fs::read_dir(folder.join(name)));
        links
            .flatten()
            .flatten()
            .filter(|link| is_on_disk(&link.path()))
            // The link's own permissions show the access mode.
            .map(|link| link.metadata().is_ok_and(|link| !link.permissions().readonly()))
            .chain(is_on_disk(&folder.join("cwd")).then_some(false))
            .collect()
    }
}

impl Drop for DiskUsers {
    fn drop(&mut self) {
        // This matters if the program could not be started.
        let _ = self.end().and_then(Killed::wait);
        #[cfg(target_os = "linux")]
        self.outside.iter().for_each(|outside| outside.check());
    }
}

impl Killed {
    /// Waits until they have exited.
    pub fn wait(self) -> io::Result<()> {
        let began = Instant::now();
        for entry in self.0 {
            while is_locked(&entry.file) && began.elapsed() < KILL_LIMIT {
                // Its supervisor may have been about to start it.
                processes::signal_descendants(entry.supervisor, Signal::SIGKILL)?;
                std::thread::sleep(processes::poll_interval(began));
            }
        }
        Ok(())
    }
}

/// Whether the supervisor of an entry lives.
fn is_locked(entry: &File) -> bool {
    flock(entry, FlockOperation::NonBlockingLockShared).is_err()
}
