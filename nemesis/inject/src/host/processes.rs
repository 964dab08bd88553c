//! Inspects processes: their ancestry and their sockets.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, Read as _};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{self, Signal};
use nix::unistd::{Pid, getsid};

/// Enough for any run; some systems reject an unlimited value.
const MAX_DESCRIPTORS: u64 = 1 << 16;

/// Raises the file descriptor limit of this process and its children to the maximum. Every client may connect to every node,
/// and a supervisor holds every file of its disk open.
pub fn raise_descriptor_limit() {
    if let Ok((_, most)) = getrlimit(Resource::RLIMIT_NOFILE) {
        // If this fails, connections beyond the limit fail with their own error.
        let _ = setrlimit(Resource::RLIMIT_NOFILE, most.min(MAX_DESCRIPTORS), most);
    }
}

/// The parent of every process.
///
/// # Errors
///
/// If both `/proc` and `ps` fail.
pub fn read_parents() -> io::Result<BTreeMap<u32, u32>> {
    read_parents_of(|_| true)
}

/// May omit the processes that `matters` rejects.
fn read_parents_of(matters: impl Fn(&u32) -> bool) -> io::Result<BTreeMap<u32, u32>> {
    if !cfg!(target_os = "linux") {
        let ps = Command::new("ps")
            .args(["-A", "-o", "pid=,ppid="])
            .stdout(Stdio::piped())
            .spawn()?;
        // `ps` lists itself, as a new child of this process each time.
        let itself = ps.id();
        let listed = ps.wait_with_output()?;
        let lines = String::from_utf8_lossy(&listed.stdout);
        let pair = |line: &str| {
            let (process, parent) = line.trim().split_once(' ')?;
            Some((process.parse().ok()?, parent.trim().parse().ok()?))
        };
        return Ok(lines
            .lines()
            .filter_map(pair)
            .filter(|(process, _)| *process != itself)
            .collect());
    }
    let mut parents = BTreeMap::new();
    for entry in fs::read_dir("/proc")? {
        let name = entry?.file_name();
        let Some(process) = name.to_str().and_then(|name| name.parse().ok()).filter(&matters) else {
            continue;
        };
        let mut stat = [0; 128];
        // It may have ended since.
        if let Ok(length) =
            fs::File::open(format!("/proc/{process}/stat")).and_then(|mut file| file.read(&mut stat))
            && let Some(parent) = parse_parent(&String::from_utf8_lossy(&stat[..length]))
        {
            parents.insert(process, parent);
        }
    }
    Ok(parents)
}

/// `PID (NAME) STATE PARENT …`, where the name may hold blanks and brackets.
fn parse_parent(stat: &str) -> Option<u32> {
    let (_, rest) = stat.rsplit_once(')')?;
    rest.split_ascii_whitespace().nth(1)?.parse().ok()
}

/// The descendants of a process.
///
/// # Errors
/// See [`read_parents`].
pub fn list_descendants(process: u32) -> io::Result<BTreeSet<u32>> {
    // Most processes are kernel threads. They have no session, which is much quicker to learn than a parent.
    let lacks_session = |id: u32| getsid(Some(Pid::from_raw(id.cast_signed()))) == Ok(Pid::from_raw(0));
    let needs_all = lacks_session(process);
    let parents = read_parents_of(|other| needs_all || !lacks_session(*other))?;
    let descends = |child: &u32| {
        let mut above = parents.get(child);
        while above.is_some_and(|above| *above != process) {
            above = above.and_then(|above| parents.get(above));
        }
        above.is_some()
    };
    Ok(parents.keys().copied().filter(descends).collect())
}

/// Sends a signal to all descendants of a process, including those started meanwhile, and returns their number.
///
/// # Errors
/// See [`read_parents`].
pub fn signal_descendants(process: u32, signal: Signal) -> io::Result<usize> {
    let mut sent = BTreeSet::new();
    loop {
        let new: Vec<u32> = list_descendants(process)?.difference(&sent).copied().collect();
        if new.is_empty() {
            return Ok(sent.len());
        }
        for child in new {
            // It may have ended since.
            let _ = signal::kill(Pid::from_raw(child.cast_signed()), signal);
            sent.insert(child);
        }
    }
}

/// The time until the next check in a wait that has lasted since `began`. Most waits for a process are short.
pub(super) fn poll_interval(began: Instant) -> Duration {
    (began.elapsed() / 4).clamp(Duration::from_micros(100), Duration::from_millis(5))
}

/// The ids of a process's threads.
///
/// # Errors
/// If it has exited.
pub fn list_threads(process: u32) -> io::Result<Vec<i32>> {
    let entries = fs::read_dir(format!("/proc/{process}/task"))?.flatten();
    Ok(entries
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .collect())
}

/// The first word of a field of a thread's `/proc/ID/status`.
pub fn status_field<T: std::str::FromStr>(thread: i32, name: &str) -> Option<T> {
    let status = fs::read(format!("/proc/{thread}/status")).ok()?;
    let status = String::from_utf8_lossy(&status);
    let value = status
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
    value.split_whitespace().next()?.parse().ok()
}

/// Whether a thread has exited. A zombie has no memory.
pub fn has_exited(thread: i32) -> bool {
    status_field::<u64>(thread, "VmRSS").is_none()
}

/// Whether a thread has SIGKILL pending, as all others do when one ends the process.
pub fn is_dying(thread: i32) -> bool {
    let pending =
        status_field::<String>(thread, "SigPnd").and_then(|mask| u64::from_str_radix(&mask, 16).ok());
    pending.is_some_and(|mask| mask & 1 << (Signal::SIGKILL as u32 - 1) != 0)
}

/// Waits until a thread is blocked in the kernel, and returns the number of its system call and its program counter. `None` if it
/// has exited or may not be traced.
#[cfg(target_os = "linux")]
pub(super) fn await_blocked(thread: i32) -> Option<(nix::libc::c_long, u64)> {
    loop {
        let state = fs::read_to_string(format!("/proc/{thread}/syscall")).ok()?;
        if let Some((call, counter)) = state.trim().rsplit_once(" 0x") {
            return Some((
                call.split(' ').next()?.parse().ok()?,
                u64::from_str_radix(counter, 16).ok()?,
            ));
        }
        std::thread::sleep(Duration::from_micros(200));
    }
}

/// An id under which `/proc` shows a process's memory, even if its main thread has exited.
pub fn live_thread(process: i32) -> i32 {
    let mut threads = list_threads(process.cast_unsigned()).into_iter().flatten();
    threads.find(|thread| !has_exited(*thread)).unwrap_or(process)
}

/// The non-empty regular files that a process has open for writing.
pub fn list_written_files(process: u32) -> Vec<std::path::PathBuf> {
    let links = fs::read_dir(format!("/proc/{process}/fd"))
        .into_iter()
        .flatten()
        .flatten();
    links
        // The link's own permissions show the access mode.
        .filter(|link| link.metadata().is_ok_and(|link| !link.permissions().readonly()))
        .filter_map(|link| fs::read_link(link.path()).ok())
        .filter(|path| path.metadata().is_ok_and(|file| file.is_file() && file.len() > 0))
        .collect()
}

/// The inodes of a process's sockets.
///
/// # Errors
///
/// If the process has exited, or this user may not inspect it.
pub fn list_sockets(process: u32) -> io::Result<impl Iterator<Item = u32>> {
    let entries = fs::read_dir(format!("/proc/{process}/fd"))?;
    Ok(entries.flatten().filter_map(|entry| {
        let target = fs::read_link(entry.path()).ok()?;
        let number = target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?;
        number.parse().ok()
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_name_may_contain_spaces_and_parentheses() {
        assert_eq!(parse_parent("12 (a) S 3) 4) R 56 12 12 0 -1"), Some(56));
        assert_eq!(parse_parent("12 (cat) S 7 12"), Some(7));
        assert_eq!(parse_parent("12 (cat"), None);
    }
}
