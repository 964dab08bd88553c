//! Lets commands use a node's simulated disk, since locks, mapped files and the page cache work only within one mount.
//!
//! The supervisors of the disk and of the commands meet in the folder `DIRECTORY.commands`, locally and on remote hosts alike.
//! Its file `owner` is missing while the node is down, empty while it starts, and then has the id of the disk's supervisor. Each
//! command has an entry there, which its supervisor keeps locked. The lock of the folder keeps commands from entering a disk
//! that is ending.

mod command;
#[cfg(target_os = "linux")]
mod outside;
mod owner;

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};

use super::beside;
pub(super) use command::DiskUser;
pub(super) use owner::DiskUsers;
#[cfg(target_os = "linux")]
pub(super) use owner::note_change;

const OWNER: &str = "owner";

/// The lines that are appended to a command's entry.
const CHANGED: &str = "changed";
const EXITED: &str = "exited";

/// How a command uses a simulated disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskUse {
    /// The directory on which the disk is mounted while its node runs.
    pub directory: PathBuf,
    /// The command's program, for messages.
    pub program: String,
    /// Whether the command was given a path in that directory. If not, it dies with the disk only if it has a file open there.
    pub has_path: bool,
    /// Whether it only queries the node, so that it can be killed at any time.
    pub is_check: bool,
}

fn create_folder(directory: &Path) -> io::Result<PathBuf> {
    let folder = beside::path(directory, beside::COMMANDS);
    let mut builder = fs::DirBuilder::new();
    builder.recursive(true).mode(0o700).create(&folder)?;
    Ok(folder)
}

fn lock(file: File) -> io::Result<File> {
    rustix::io::retry_on_intr(|| flock(&file, FlockOperation::LockExclusive))?;
    Ok(file)
}

fn append_line(mut entry: &File, line: &str) {
    // This fails only on a full disk, which is a harness error of its own.
    let _ = entry.write_all(format!("{line}\n").as_bytes());
}

fn is_marked_changed(entry: &File) -> bool {
    let mut bytes = vec![0; entry.metadata().map_or(0, |file| file.len() as usize)];
    entry.read_exact_at(&mut bytes, 0).is_ok()
        && String::from_utf8_lossy(&bytes)
            .lines()
            .any(|line| line == CHANGED)
}

/// Makes new commands wait for the disk that a supervisor is about to mount on this directory.
///
/// # Errors
/// If the folder beside it cannot be written.
pub fn announce_mount(directory: &Path) -> io::Result<()> {
    fs::write(create_folder(directory)?.join(OWNER), "")
}

/// Waits for this time. Returns false if the standard input has ended, which asks a supervisor to exit.
fn pause(time: Duration) -> bool {
    use rustix::event::{PollFd, PollFlags, Timespec, poll};

    #[cfg(target_os = "linux")]
    let ended = PollFlags::RDHUP;
    #[cfg(not(target_os = "linux"))]
    let ended = PollFlags::HUP;
    let limit = Timespec::try_from(time).unwrap_or_default();
    poll(&mut [PollFd::new(&io::stdin(), ended)], Some(&limit)) != Ok(1)
}
