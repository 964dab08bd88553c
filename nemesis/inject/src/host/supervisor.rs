//! The supervisor (subprocess role `keeper`): the parent process of an external program and all its descendants.
//!
//! On Linux it adopts orphans, so a daemon is still tracked after it has left its parent, session and environment. It executes
//! the [`SupervisorCommand`]s on its standard input. When that input closes, because the control node closed it or died, it kills all
//! descendants, including paused ones, and exits.

use std::ffi::OsString;
use std::fmt;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read as _, Write};
use std::os::fd::AsFd as _;
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitCode, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::{Deserialize, Serialize};

#[cfg(target_os = "linux")]
use super::faults::Faults;
use super::{Supervised, listeners, processes, spawn, sys};
use crate::subprocess;

/// The option that precedes the directory for disk faults.
const DISK: &str = "--disk";

/// The argument before a program whose clock will never be skewed, so that its timed waits need not be intercepted.
pub const STEADY_CLOCK: &str = "--steady-clock";

/// The number of lost files that are named.
const MAX_NAMED_FILES: usize = 4;

/// How often the supervisor checks whether its program has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long killed processes are waited for.
const KILL_LIMIT: Duration = Duration::from_secs(5);

/// A command for the supervisor: one line of JSON on its standard input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", rename_all_fields = "snake_case")]
pub enum SupervisorCommand {
    /// Skews the program's wall clock; an offset of zero heals it.
    Clock {
        /// The offset; negative is behind.
        offset_ms: i64,
        /// The interval at which the clock alternates between skewed and correct; `None` for a constant skew.
        flips_every_ms: Option<u64>,
    },
    /// Delays each fsync.
    SlowDisk {
        /// The delay; zero heals the fault.
        fsync_ms: u64,
    },
    /// Makes the disk full, so that allocating space fails, or frees it again.
    FullDisk(bool),
    /// Sends SIGTERM to the program. This command has no report.
    Terminate,
    /// Kills the program and discards its unsynced writes.
    Crash(Tail),
    /// Makes all writes so far durable. This command has no report.
    WriteBack,
}

/// How much of the unsynced data a crash discards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Tail {
    /// Everything.
    Lost,
    /// The second half, which leaves a torn write.
    Torn,
}

/// The writes that a crash undid.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LostWrites {
    /// How many files had changed since they were fsynced.
    pub files: u64,
    /// The number of unsynced bytes.
    pub bytes: u64,
    /// The files that lost the most bytes, by their paths in the data directory.
    pub largest: Vec<(String, u64)>,
    /// Whether the program had written to its data directory at all.
    pub was_written: bool,
    /// Whether calls of `sync` and `syncfs` could not be seen, so that data they made durable may be among the losses.
    pub sync_unseen: bool,
}

impl LostWrites {
    /// Adds the losses of another file or node. Files with the same path are listed once.
    pub fn add(&mut self, other: &LostWrites) {
        self.files += other.files;
        self.bytes += other.bytes;
        self.was_written |= other.was_written;
        self.sync_unseen |= other.sync_unseen;
        for (path, bytes) in &other.largest {
            match self.largest.iter_mut().find(|(known, _)| known == path) {
                Some((_, sum)) => *sum += bytes,
                None => self.largest.push((path.clone(), *bytes)),
            }
        }
        self.largest
            .sort_by(|one, other| (other.1, &one.0).cmp(&(one.1, &other.0)));
        // One more than is named, to know whether the list is complete.
        self.largest.truncate(MAX_NAMED_FILES + 1);
    }
}

impl fmt::Display for LostWrites {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.was_written {
            return f.write_str("nothing was written to the data directory, so nothing could be lost");
        }
        if self.bytes == 0 {
            return f.write_str("lost 0 bytes, all writes were durable");
        }
        let files = if self.files == 1 { "file" } else { "files" };
        write!(f, "lost {} unsynced bytes in {} {files}", self.bytes, self.files)?;
        for (index, (path, bytes)) in self.largest.iter().enumerate() {
            match index {
                0 => write!(f, ": {} ({bytes})", path.escape_debug())?,
                1..MAX_NAMED_FILES => write!(f, ", {} ({bytes})", path.escape_debug())?,
                _ => f.write_str(", …")?,
            }
        }
        if self.sync_unseen {
            f.write_str("; sync() and syncfs() cannot be observed on this machine and were ignored")?;
        }
        Ok(())
    }
}

/// A supervisor's report: one line of JSON on its standard output.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Report {
    /// There is no such program, or it cannot be run.
    NotStarted(String),
    /// The program has ended.
    Ended {
        /// Its exit code, if it exited.
        code: Option<i32>,
        /// The signal that killed it, if any.
        signal: Option<i32>,
        /// How many processes it left behind: it is a daemon if there are any.
        left: usize,
    },
    /// The number of processes whose wall clocks were set.
    Skewed(usize),
    /// Confirms a new fsync delay, with the number of fsyncs that were delayed since the last such report.
    Slowed(u64),
    /// Confirms a command to fill or free the disk, with the number of writes that failed since the last such report.
    Refused(u64),
    /// The program was killed, and these writes were discarded.
    Crashed(LostWrites),
    /// A command failed, for this reason.
    NotDone(String),
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Report::NotStarted(why) => write!(f, "it cannot be started: {why}"),
            Report::Ended { code: Some(code), .. } => write!(f, "it exited with code {code}"),
            Report::Ended {
                signal: Some(signal), ..
            } => write!(f, "it was killed by signal {signal}"),
            Report::Ended { .. } => f.write_str("it ended"),
            Report::Skewed(processes) => write!(f, "set the clocks of {processes} processes"),
            Report::Slowed(fsyncs) => write!(f, "slowed down {fsyncs} fsyncs"),
            Report::Refused(writes) => write!(f, "rejected {writes} writes"),
            Report::Crashed(lost) => lost.fmt(f),
            Report::NotDone(why) => f.write_str(why),
        }
    }
}

impl Report {
    /// Whether the program has exited or never started.
    pub fn is_end(&self) -> bool {
        matches!(self, Report::NotStarted(_) | Report::Ended { .. })
    }

    /// Parses a line of the supervisor's output.
    pub fn parse(line: &str) -> Option<Self> {
        serde_json::from_str(line).ok()
    }
}

/// Builds the command that runs a supervisor; the caller appends the supervised program and its arguments. The program's output
/// goes to the command's standard error. `this` is Perjury's executable, by default the running one. `disk` is the program's
/// data directory, if it needs disk faults.
///
/// # Errors
///
/// If the path of the running executable is unknown.
pub fn command(this: Option<&Path>, disk: Option<&Path>) -> io::Result<Command> {
    let mut command = spawn::this_program(this)?;
    command
        .arg(subprocess::SUPERVISOR)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    if let Some(disk) = disk {
        command.arg(DISK).arg(disk);
    }
    Ok(command)
}

/// A callback for a supervisor's reports.
pub type OnReport = Box<dyn Fn(Report) + Send>;

/// The control node's handle to a program and its descendants. Dropping it kills them.
#[derive(Debug)]
pub struct SupervisorHandle {
    supervisor: Child,
    input: Option<ChildStdin>,
}

impl SupervisorHandle {
    /// Takes over a supervisor process, which must outlive this one (see [`Net::spawn`](crate::net::Net::spawn)).
    pub fn new(mut supervisor: Child) -> Self {
        // `Child::wait` would close it, and that ends the program.
        let input = supervisor.stdin.take();
        SupervisorHandle { supervisor, input }
    }

    /// The supervisor's process ID.
    pub fn id(&self) -> u32 {
        self.supervisor.id()
    }

    /// Takes the stream of [`Report`]s. Only the first call returns it.
    pub fn reports(&mut self) -> Option<ChildStdout> {
        self.supervisor.stdout.take()
    }

    /// Passes all reports to a callback, from a thread of their own.
    pub fn forward_reports(&mut self, on_report: OnReport) {
        let lines = self
            .reports()
            .map(BufReader::new)
            .into_iter()
            .flat_map(BufRead::lines);
        let reports = lines
            .map_while(Result::ok)
            .filter_map(|line| Report::parse(&line));
        std::thread::spawn(move || reports.for_each(on_report));
    }

    /// Kills the program and its descendants, and waits for them to exit.
    pub fn kill(&mut self) {
        drop(self.input.take());
        // The supervisor exits immediately.
        let _ = self.supervisor.wait();
    }
}

impl Supervised for SupervisorHandle {
    fn send_command(&mut self, command: SupervisorCommand) -> io::Result<()> {
        let mut line = serde_json::to_string(&command)?;
        line.push('\n');
        let input = self.input.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
        input.write_all(line.as_bytes())
    }

    fn pause(&self) -> io::Result<usize> {
        processes::signal_descendants(self.id(), Signal::SIGSTOP)
    }

    fn resume(&self) -> io::Result<usize> {
        processes::signal_descendants(self.id(), Signal::SIGCONT)
    }

    fn listeners(&self) -> Vec<String> {
        listeners::of(self.id())
    }
}

impl Drop for SupervisorHandle {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Runs a supervisor: `keeper [--disk DIRECTORY] [--steady-clock] PROGRAM ARGUMENTS…`.
pub fn main(arguments: impl Iterator<Item = OsString>) -> ExitCode {
    match run_supervisor(arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            send_report(&Report::NotStarted(error.to_string()));
            ExitCode::FAILURE
        }
    }
}

fn run_supervisor(mut arguments: impl Iterator<Item = OsString>) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    nix::sys::prctl::set_child_subreaper(true)?;
    let mut faults = Faults::default();
    let mut program = arguments.next().unwrap_or_default();
    if program == DISK {
        faults.mount(Path::new(&arguments.next().unwrap_or_default()))?;
        program = arguments.next().unwrap_or_default();
    }
    let steady_clock = program == STEADY_CLOCK;
    if steady_clock {
        program = arguments.next().unwrap_or_default();
    }
    faults.intercept_system_calls(!steady_clock);
    let output = io::stderr().as_fd().try_clone_to_owned()?;
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(output);
    let mut commands = Commands::new()?;
    let Some(program) = start_program(command, &commands)? else {
        kill_all();
        return Ok(());
    };
    loop {
        match commands.next(faults.wait(POLL_INTERVAL))? {
            // If it has just ended, its report follows.
            Next::SupervisorCommand(SupervisorCommand::Terminate) => {
                _ = kill(Pid::from_raw(program.cast_signed()), Signal::SIGTERM)
            }
            Next::SupervisorCommand(command) => {
                faults.execute(command).iter().for_each(send_report);
                if matches!(command, SupervisorCommand::Crash(_)) {
                    return Ok(());
                }
            }
            Next::Nothing => {}
            Next::End => {
                kill_all();
                return Ok(());
            }
        }
        faults.tick();
        if !reap(program)? {
            return Ok(());
        }
    }
}

/// Starts the program and returns its id, or `None` if the input closes first. A pause can stop the child before its `exec`,
/// which `spawn` waits for.
fn start_program(mut command: Command, commands: &Commands) -> io::Result<Option<u32>> {
    sys::die_with_parent(&mut command);
    let (sender, started) = mpsc::channel();
    std::thread::spawn(move || {
        let _ = sender.send(command.spawn().map(|child| child.id()));
        // The program is killed when this thread ends.
        loop {
            std::thread::park();
        }
    });
    loop {
        match started.recv_timeout(POLL_INTERVAL) {
            Ok(result) => return result.map(Some),
            Err(_) if commands.is_closed() => return Ok(None),
            Err(_) => {}
        }
    }
}

/// Reaps exited children, and reports if the program is among them. Returns whether any children remain.
fn reap(program: u32) -> io::Result<bool> {
    let mut end = None;
    let any = loop {
        let (ended, code, signal) = match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::Exited(child, code)) => (child, Some(code), None),
            Ok(WaitStatus::Signaled(child, signal, _)) => (child, None, Some(signal as i32)),
            Ok(WaitStatus::StillAlive) => break true,
            Ok(_) | Err(nix::Error::EINTR) => continue,
            Err(_) => break false,
        };
        if ended.as_raw().cast_unsigned() == program {
            end = Some((code, signal));
        }
    };
    if let Some((code, signal)) = end {
        let left = processes::list_descendants(std::process::id())?.len();
        send_report(&Report::Ended { code, signal, left });
    }
    Ok(any)
}

/// Kills all descendants, and waits for them to exit. One that is blocked on this process's FUSE disk exits when this
/// process does.
pub(super) fn kill_all() {
    let begun = Instant::now();
    while begun.elapsed() < KILL_LIMIT {
        // If the descendants cannot be listed, just wait for them.
        let _ = processes::signal_descendants(std::process::id(), Signal::SIGKILL);
        loop {
            match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
                Ok(WaitStatus::StillAlive) => break,
                Ok(_) | Err(nix::Error::EINTR) => {}
                Err(_) => return,
            }
        }
        std::thread::sleep(Duration::from_millis(2));
    }
}

enum Next {
    SupervisorCommand(SupervisorCommand),
    Nothing,
    End,
}

/// The commands on standard input.
struct Commands {
    input: File,
    read: Vec<u8>,
}

impl Commands {
    fn new() -> io::Result<Self> {
        Ok(Commands {
            input: io::stdin().as_fd().try_clone_to_owned()?.into(),
            read: Vec::new(),
        })
    }

    fn is_closed(&self) -> bool {
        let mut input = [PollFd::new(&self.input, PollFlags::IN)];
        poll(&mut input, Some(&Timespec::default())).is_ok() && input[0].revents().contains(PollFlags::HUP)
    }

    /// Waits for the next command, for at most `limit`.
    fn next(&mut self, limit: Duration) -> io::Result<Next> {
        if !self.read.contains(&b'\n') {
            let limit = Timespec::try_from(limit).map_err(io::Error::other)?;
            match poll(&mut [PollFd::new(&self.input, PollFlags::IN)], Some(&limit)) {
                Ok(0) | Err(rustix::io::Errno::INTR) => return Ok(Next::Nothing),
                result => result?,
            };
            let mut bytes = [0; 1024];
            match self.input.read(&mut bytes)? {
                0 => return Ok(Next::End),
                length => self.read.extend(&bytes[..length]),
            }
        }
        let Some(end) = self.read.iter().position(|byte| *byte == b'\n') else {
            return Ok(Next::Nothing);
        };
        let line: Vec<u8> = self.read.drain(..=end).collect();
        Ok(Next::SupervisorCommand(serde_json::from_slice(&line)?))
    }
}

/// A stub: other platforms have no clock or disk faults.
#[cfg(not(target_os = "linux"))]
#[derive(Default)]
struct Faults;

#[cfg(not(target_os = "linux"))]
impl Faults {
    fn mount(&mut self, _: &Path) -> io::Result<()> {
        Err(io::Error::other("disk faults for external systems require Linux"))
    }

    fn intercept_system_calls(&mut self, _: bool) {}

    fn execute(&mut self, command: SupervisorCommand) -> Option<Report> {
        (command != SupervisorCommand::WriteBack)
            .then(|| Report::NotDone("clock and disk faults require Linux".to_owned()))
    }

    fn tick(&mut self) {}

    fn wait(&self, most: Duration) -> Duration {
        most
    }
}

fn send_report(report: &Report) {
    if let Ok(mut line) = serde_json::to_string(report) {
        line.push('\n');
        // A write fails only if the control node is gone.
        let _ = io::stdout().write_all(line.as_bytes());
    }
}
