//! Removes the shared memory that killed nodes leave behind: System V segments and files in `/dev/shm`.
//!
//! It is removed only when the run ends, because on a real machine it also survives the crash of a process. Who owns a segment
//! can be seen only while the owner lives, so new segments are examined as they appear. Without `/proc` nothing is found.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::host::{maps, processes};

const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Reading the maps of many processes is slow, and some servers create segments all the time. The watcher pauses this many times
/// as long as it worked, so that it does not take processor time from the nodes.
const PAUSE_FACTOR: u32 = 20;
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// How often a new file is examined: it is created before it is mapped.
const MAX_LOOKS: u32 = 40;

/// How long the processes that use a segment may take to die.
const DETACH_LIMIT: Duration = Duration::from_secs(3);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Segment {
    File {
        path: PathBuf,
        inode: u64,
    },
    SystemV {
        id: u32,
        creator: u32,
        owner: u32,
        group: u32,
    },
}

/// Watches for segments that the descendants of a process create.
pub(super) struct Watcher {
    stop: Sender<()>,
    thread: JoinHandle<BTreeSet<Segment>>,
}

impl Watcher {
    pub fn start(ancestor: u32) -> Self {
        let (stop, stopped) = mpsc::channel();
        // Existing segments are not ours, even if a node maps them.
        let mut looks: BTreeMap<Segment, u32> =
            list().into_keys().map(|segment| (segment, MAX_LOOKS)).collect();
        let thread = std::thread::spawn(move || {
            let mut ours = BTreeSet::new();
            let mut pause = POLL_INTERVAL;
            while stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                let began = Instant::now();
                let present = list();
                looks.retain(|segment, _| present.contains_key(segment));
                ours.retain(|segment| present.contains_key(segment));
                let due: Vec<Segment> = (present.into_keys().filter(|segment| !ours.contains(segment)))
                    .filter(|segment| {
                        let count = looks.entry(segment.clone()).or_default();
                        *count = count.saturating_add(1);
                        *count < MAX_LOOKS && count.is_power_of_two()
                    })
                    .collect();
                if !due.is_empty() {
                    let family = processes::list_descendants(ancestor).unwrap_or_default();
                    let mapped = mapped_files(family.iter().copied());
                    ours.extend(due.into_iter().filter(|segment| match segment {
                        Segment::File { path, .. } => mapped.contains(path),
                        Segment::SystemV { creator, .. } => family.contains(creator),
                    }));
                }
                pause = (began.elapsed() * PAUSE_FACTOR).clamp(POLL_INTERVAL, MAX_PAUSE);
            }
            ours
        });
        Watcher { stop, thread }
    }

    /// Removes the segments that were found, once no process uses them.
    pub fn remove_leftovers(self) {
        drop(self.stop);
        let mut ours = self.thread.join().unwrap_or_default();
        let deadline = Instant::now() + DETACH_LIMIT;
        while !ours.is_empty() {
            let present = list();
            let mapped = mapped_files(processes::read_parents().unwrap_or_default().into_keys());
            ours.retain(|segment| {
                let Some(attached) = present.get(segment) else {
                    return false;
                };
                match segment {
                    Segment::File { path, .. } if !mapped.contains(path) => drop(fs::remove_file(path)),
                    Segment::SystemV { id, owner, group, .. } if !attached => {
                        drop(
                            command_as("ipcrm", *owner, *group)
                                .args(["-m", &id.to_string()])
                                .output(),
                        );
                    }
                    _ => return true,
                }
                false
            });
            if ours.is_empty() || Instant::now() >= deadline {
                return;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

/// All segments, each with whether the kernel reports it as attached.
fn list() -> BTreeMap<Segment, bool> {
    let files = fs::read_dir("/dev/shm")
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|entry| {
            let inode = entry.metadata().ok().filter(fs::Metadata::is_file)?.ino();
            Some((
                Segment::File {
                    path: entry.path(),
                    inode,
                },
                false,
            ))
        });
    let table = fs::read_to_string("/proc/sysvipc/shm").unwrap_or_default();
    // key shmid perms size cpid lpid nattch uid gid …
    let segments = table.lines().filter_map(|line| {
        let column = |index| line.split_whitespace().nth(index)?.parse::<u32>().ok();
        let segment = Segment::SystemV {
            id: column(1)?,
            creator: column(4)?,
            owner: column(7)?,
            group: column(8)?,
        };
        Some((segment, column(6)? > 0))
    });
    files.chain(segments).collect()
}

/// The files in `/dev/shm` that these processes have mapped.
fn mapped_files(processes: impl Iterator<Item = u32>) -> BTreeSet<PathBuf> {
    let mut files = BTreeSet::new();
    for process in processes {
        let path = format!("/proc/{process}/maps");
        let maps = fs::read(&path).ok().or_else(|| {
            let owner = fs::metadata(&path)
                .ok()
                .filter(|owner| owner.uid() != 0 && nix::unistd::geteuid().is_root())?;
            Some(
                command_as("cat", owner.uid(), owner.gid())
                    .arg(&path)
                    .output()
                    .ok()?
                    .stdout,
            )
        });
        let maps = String::from_utf8_lossy(maps.as_deref().unwrap_or_default());
        let paths = maps::regions(&maps).map(|region| PathBuf::from(region.path));
        files.extend(paths.filter(|path| path.starts_with("/dev/shm")));
    }
    files
}

/// In a container, root lacks the capabilities to inspect another user's process or remove its segment, but can become that user.
fn command_as(program: &str, user: u32, group: u32) -> Command {
    let mut command = Command::new(program);
    if nix::unistd::geteuid().is_root() {
        command.uid(user).gid(group);
    }
    command
}
