//! Runs short commands, such as a system file's `init` and `ready`, with a timeout.
//!
//! Each has a supervisor process, which on Linux adopts the daemons that the command leaves behind. The supervisor reads the
//! command from a socket and writes the exit code to it. When the socket closes, it kills all descendants.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, Write};
use std::net::Shutdown;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::{WaitStatus, wait};
use nix::unistd::{AccessFlags, Pid, access};
use serde::{Deserialize, Serialize};

use super::disk_users::DiskUser;
use super::launch::Launch;
use super::output::MAX_BYTES;
use super::{processes, spawn, supervisor};
use crate::subprocess;

/// The exit code of a command that could not be started, as in a shell.
const NOT_STARTED: i32 = 127;

/// What a supervisor writes in place of an exit code if the command died with its disk.
const INTERRUPTED: &str = "interrupted";

/// What it adds to that line if the command may have changed a file on its disk.
const CHANGED: &str = " changed";

/// How often the size of a command's output is checked.
const SIZE_POLL: Duration = Duration::from_millis(50);

/// The result of a command.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Output {
    /// None if it was killed.
    pub code: Option<i32>,
    /// Whether it was killed because of its timeout.
    pub timed_out: bool,
    /// Whether it was killed because its simulated disk was mounted or unmounted.
    #[serde(default)]
    pub interrupted: bool,
    /// Whether it may have changed a file on its simulated disk. After a timeout, that is not known.
    #[serde(default)]
    pub changed_disk: bool,
    /// Whether it wrote more than [`MAX_BYTES`]. It then has neither a code nor output, so that a part is not taken for all.
    #[serde(default)]
    pub is_too_long: bool,
    /// Its standard output.
    pub stdout: String,
    /// Its standard error.
    pub stderr: String,
}

/// A receiver of a command's result.
pub type OnExit = Box<dyn FnOnce(Output) + Send>;

/// A handle to a command that was started.
#[derive(Debug)]
pub struct Running(Arc<UnixStream>);

impl Running {
    /// Kills the command and its descendants.
    pub fn kill(&self) {
        // This fails if all of them have exited.
        let _ = self.0.shutdown(Shutdown::Write);
    }
}

/// The commands that run or have left processes behind. Dropping it kills them.
#[derive(Debug, Default)]
pub struct Commands {
    program: Option<PathBuf>,
    supervisors: Vec<(Child, Running)>,
}

impl Commands {
    /// `program` is Perjury's executable, by default the running one.
    pub fn new(program: Option<PathBuf>) -> Self {
        Commands {
            program,
            supervisors: Vec::new(),
        }
    }

    /// Starts a command, and calls `on_exit` from another thread when it has ended. The process that `spawn` starts must outlive
    /// this one.
    ///
    /// # Errors
    /// If its program is missing or not executable, or its supervisor cannot be started.
    pub fn start(
        &mut self,
        words: &[String],
        folder: &Path,
        limit: Duration,
        spawn: &mut dyn FnMut(Command) -> io::Result<Child>,
        on_exit: OnExit,
    ) -> io::Result<Running> {
        let mut command = spawn::this_program(self.program.as_deref())?;
        let (changes_lookup, words) = (
            Launch::changes_lookup(words),
            Launch::hand_over(words, &mut command),
        );
        if !changes_lookup {
            check_executable(&words[0], folder)?;
        }
        self.supervisors
            .retain_mut(|(process, _)| matches!(process.try_wait(), Ok(None)));
        // Not pipes: a daemon that it leaves behind would hold them open.
        let (stdout, stderr) = (tempfile::tempfile()?, tempfile::tempfile()?);
        let (socket, other_end) = UnixStream::pair()?;
        command
            .arg(subprocess::COMMAND)
            .current_dir(folder)
            .stdin(OwnedFd::from(other_end))
            .stdout(stdout.try_clone()?)
            .stderr(stderr.try_clone()?);
        let socket = Arc::new(socket);
        self.supervisors
            .push((spawn(command)?, Running(Arc::clone(&socket))));
        // Not as arguments: `pgrep -f` and `pkill -f` would match the supervisor.
        (&*socket).write_all((serde_json::to_string(words)? + "\n").as_bytes())?;
        let running = Running(Arc::clone(&socket));
        std::thread::spawn(move || {
            let (mut code, began) = (String::new(), Instant::now());
            let is_oversized = |file: &File| file.metadata().is_ok_and(|file| file.len() > MAX_BYTES as u64);
            let (is_running, is_too_long) = loop {
                let wait = limit
                    .saturating_sub(began.elapsed())
                    .clamp(Duration::from_millis(1), SIZE_POLL);
                // On macOS, this fails once the other end is closed.
                let _ = socket.set_read_timeout(Some(wait));
                let result = BufReader::new(&*socket).read_line(&mut code);
                let is_running = result.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
                let is_too_long = is_oversized(&stdout) || is_oversized(&stderr);
                if !is_running || is_too_long || began.elapsed() >= limit {
                    break (is_running, is_too_long);
                }
            };
            if is_running {
                Running(Arc::clone(&socket)).kill();
                // The supervisor closes the socket once all have ended.
                let _ = socket
                    .set_read_timeout(None)
                    .and_then(|()| io::copy(&mut &*socket, &mut io::sink()));
            }
            let (changed_disk, code) = (code.contains(CHANGED), code.trim().trim_end_matches(CHANGED));
            let read = |file| {
                if is_too_long {
                    String::new()
                } else {
                    read_back(file)
                }
            };
            on_exit(Output {
                code: code.parse().ok().filter(|_| !is_too_long),
                timed_out: is_running,
                is_too_long,
                interrupted: code == INTERRUPTED,
                changed_disk,
                stdout: read(&stdout),
                stderr: read(&stderr),
            });
        });
        Ok(running)
    }
}

/// Looks for a program as `execvp` would, so that the common mistakes are known without waiting for the supervisor.
fn check_executable(program: &str, folder: &Path) -> io::Result<()> {
    let check = |directory: &Path| Ok(access(&directory.join(program), AccessFlags::X_OK)?);
    match std::env::var_os("PATH") {
        _ if program.contains('/') => check(folder),
        Some(path)
            if !std::env::split_paths(&path).any(|directory| check(&folder.join(directory)).is_ok()) =>
        {
            Err(nix::Error::ENOENT.into())
        }
        _ => Ok(()),
    }
}

impl Drop for Commands {
    fn drop(&mut self) {
        self.supervisors.iter().for_each(|(_, running)| running.kill());
        for (process, _) in &mut self.supervisors {
            let _ = process.wait();
        }
    }
}

/// Runs a command's supervisor.
pub fn main() -> ExitCode {
    supervise().map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

fn supervise() -> io::Result<()> {
    #[cfg(target_os = "linux")]
    nix::sys::prctl::set_child_subreaper(true)?;
    let mut socket = File::from(io::stdin().as_fd().try_clone_to_owned()?);
    let words: Vec<String> =
        serde_json::from_str(&io::stdin().lines().next().transpose()?.unwrap_or_default())?;
    let program = words.first().ok_or(io::ErrorKind::InvalidInput)?;
    let disk = Launch::received()?.disk.as_ref().map(DiskUser::enter).transpose();
    let user = disk.as_ref().ok().cloned().flatten();
    let is_interrupted = || user.as_ref().is_some_and(|user| user.is_interrupted());
    let child = disk.and_then(|_| {
        let mut command = Launch::command(words.iter().map(Into::into).collect())?;
        command.stdin(Stdio::null());
        if is_interrupted() {
            return Err(io::ErrorKind::Interrupted.into());
        }
        spawn::spawn(command)
    });
    let child = match child {
        Ok(child) => Pid::from_raw(child.id().cast_signed()),
        Err(_) if is_interrupted() => return socket.write_all(format!("{INTERRUPTED}\n").as_bytes()),
        Err(error) => {
            writeln!(io::stderr(), "cannot run {program}: {error}")?;
            return socket.write_all(format!("{NOT_STARTED}\n").as_bytes());
        }
    };
    let leaving = user.clone();
    std::thread::spawn(move || {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        supervisor::kill_all();
        leaving.iter().for_each(|user| user.leave());
        std::process::exit(0);
    });
    loop {
        let line = match wait() {
            Ok(WaitStatus::Exited(ended, code)) if ended == child => code.to_string(),
            Ok(WaitStatus::Signaled(ended, ..)) if ended == child => "killed".to_owned(),
            Err(nix::Error::ECHILD) => break,
            _ => continue,
        };
        user.iter().for_each(|user| user.finish());
        let line = if is_interrupted() { INTERRUPTED } else { &line };
        let has_written = user.as_ref().is_some_and(|user| user.may_have_written());
        let line = format!("{line}{}\n", if has_written { CHANGED } else { "" });
        // If the control node is gone, the other thread still has to kill the rest.
        let _ = socket.write_all(line.as_bytes());
    }
    user.iter().for_each(|user| user.leave());
    Ok(())
}

/// Waits for a process that leads a group; after the limit, kills the group and returns none.
pub fn wait_or_kill(child: &mut Child, limit: Duration) -> Option<ExitStatus> {
    let began = Instant::now();
    loop {
        match child.try_wait() {
            Ok(Some(status)) => return Some(status),
            Ok(None) if began.elapsed() < limit => std::thread::sleep(processes::poll_interval(began)),
            _ => {
                // If it ended just now, there is nothing to kill.
                let _ = killpg(Pid::from_raw(child.id().cast_signed()), Signal::SIGKILL);
                let _ = child.wait();
                return None;
            }
        }
    }
}

/// Reads what a program wrote to a temporary file.
pub fn read_back(mut file: &File) -> String {
    let mut bytes = Vec::new();
    // A read error leaves the output truncated or empty.
    let _ = file
        .rewind()
        .and_then(|()| file.take(MAX_BYTES as u64).read_to_end(&mut bytes));
    String::from_utf8_lossy(&bytes).into_owned()
}
