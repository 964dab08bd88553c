//! The supervisor (subprocess role `keeper`): the parent process of an external program and all its descendants.
//!
//! On Linux it adopts orphans, so a daemon is still tracked after it has left its parent, session and environment. It executes
//! the [`SupervisorCommand`]s on its standard input. When that input closes, because the control node closed it or died, it kills all
//! descendants, including paused ones, and exits.

mod messages;

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read as _, Write};
use std::os::fd::{AsFd as _, BorrowedFd};
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitCode, ExitStatus, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::disk_users::DiskUsers;
use super::failpoints::Instrumentation;
#[cfg(target_os = "linux")]
use super::faults::Faults;
use super::launch::Launch;
use super::{Supervised, listeners, processes, spawn, sys};
use crate::subprocess;
pub use messages::{CommandConflict, LostWrites, Report, SupervisorCommand, Tail};

/// The option that precedes the directory for disk faults.
const DISK: &str = "--disk";

/// The argument before a program whose clock will never be skewed, so that its timed waits need not be intercepted.
pub const STEADY_CLOCK: &str = "--steady-clock";

/// The option that precedes an [`Instrumentation`] as JSON.
const INSTRUMENT: &str = "--instrument";

/// How many wait statuses are handled before the input is read again.
const MAX_STATUSES: usize = 64;

/// How often the supervisor checks its descendants.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long killed processes are waited for.
pub(super) const KILL_LIMIT: Duration = Duration::from_secs(5);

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

impl Instrumentation {
    /// The first arguments to append to a supervisor's [`command`].
    pub fn to_arguments(&self) -> Vec<String> {
        match serde_json::to_string(self) {
            Ok(json) if *self != Self::default() => vec![INSTRUMENT.to_owned(), json],
            _ => Vec::new(),
        }
    }
}

/// A callback for a supervisor's reports.
pub type OnReport = Box<dyn Fn(Report) + Send>;

/// The control node's handle to a program and its descendants. Dropping it kills them.
#[derive(Debug)]
pub struct SupervisorHandle {
    supervisor: Child,
    input: Option<ChildStdin>,
    /// Disconnects when all reports have been forwarded.
    forwarding: Option<mpsc::Receiver<()>>,
}

impl SupervisorHandle {
    /// Takes over a supervisor process, which must outlive this one (see [`Net::spawn`](crate::net::Net::spawn)).
    pub fn new(mut supervisor: Child) -> Self {
        // `Child::wait` would close it, and that ends the program.
        let input = supervisor.stdin.take();
        SupervisorHandle {
            supervisor,
            input,
            forwarding: None,
        }
    }

    /// The supervisor's process ID.
    pub fn id(&self) -> u32 {
        self.supervisor.id()
    }

    /// Takes the stream of [`Report`]s. Only the first call returns it.
    pub fn reports(&mut self) -> Option<ChildStdout> {
        self.supervisor.stdout.take()
    }

    /// Passes all reports to a callback, from a thread of their own. The last is always [`Report::Failed`], which matters unless
    /// the program was known to have ended.
    pub fn forward_reports(&mut self, on_report: OnReport) {
        let lines = self
            .reports()
            .map(BufReader::new)
            .into_iter()
            .flat_map(BufRead::lines);
        let reports = lines
            .map_while(Result::ok)
            .filter_map(|line| Report::parse(&line));
        let gone = Report::Failed("its supervisor has died".to_owned());
        let (done, forwarding) = mpsc::channel();
        self.forwarding = Some(forwarding);
        std::thread::spawn(move || {
            reports.chain([gone]).for_each(on_report);
            drop(done);
        });
    }

    /// Kills the program and its descendants, and waits for them to exit.
    pub fn kill(&mut self) {
        drop(self.input.take());
        // The supervisor exits immediately.
        let _ = self.supervisor.wait();
        // Its last report may be an error of the disk.
        if let Some(forwarding) = self.forwarding.take() {
            let _ = forwarding.recv_timeout(KILL_LIMIT);
        }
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

/// Runs a supervisor: `keeper [--disk DIRECTORY] [--instrument JSON] [--steady-clock] PROGRAM ARGUMENTS…`.
pub fn main(arguments: impl Iterator<Item = OsString>) -> ExitCode {
    match run_supervisor(arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            send_report(&Report::NotStarted(error.to_string()));
            ExitCode::FAILURE
        }
    }
}

fn run_supervisor(arguments: impl Iterator<Item = OsString>) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    nix::sys::prctl::set_child_subreaper(true)?;
    let mut arguments = arguments.peekable();
    let mut option = |name: &str| {
        arguments
            .next_if(|word| word == name)
            .and_then(|_| arguments.next())
    };
    let disk = option(DISK);
    let instrumentation: Instrumentation = match option(INSTRUMENT) {
        Some(json) => serde_json::from_slice(json.as_encoded_bytes())?,
        None => Instrumentation::default(),
    };
    let is_clock_steady = arguments.next_if(|word| word == STEADY_CLOCK).is_some();
    let (words, disk) = (Vec::from_iter(arguments), disk.as_deref().map(Path::new));
    let users = disk.and_then(DiskUsers::of);
    let has_disk = disk.is_some() || instrumentation.shared_disk.is_some();
    let report_error = |error: &io::Error| {
        if has_disk {
            send_report(&Report::DiskError(error.to_string()));
        }
    };
    // This may create the working directory, which must not happen below a shared disk.
    let early = instrumentation
        .shared_disk
        .is_none()
        .then(|| Launch::command(words.clone()))
        .transpose()?;
    // A fault may have removed it, which is not the disk's error.
    disk.map(std::fs::metadata).transpose()?;
    let mut faults = prepare_faults(disk, instrumentation, users).inspect_err(report_error)?;
    let mut command = early.map_or_else(|| Launch::command(words), Ok)?;
    faults.intercept_system_calls(!is_clock_steady);
    let output = io::stderr().as_fd().try_clone_to_owned()?;
    command.stdin(Stdio::null()).stdout(output);
    let mut commands = Commands::new()?;
    let program = start_program(command, &commands)?;
    let result = program.map_or(Ok(()), |program| supervise(program, &mut commands, &mut faults));
    if let Err(error) = result {
        send_report(&Report::Failed(format!("its supervisor has failed: {error}")));
    }
    faults.shut_down().inspect_err(report_error)
}

/// Mounts the disk, if there is one, while no command works in its directory.
fn prepare_faults(
    disk: Option<&Path>,
    instrumentation: Instrumentation,
    mut users: Option<DiskUsers>,
) -> io::Result<Faults> {
    users.iter_mut().try_for_each(DiskUsers::before_mount)?;
    let mut faults = Faults::new(disk, instrumentation)?;
    users.iter().try_for_each(DiskUsers::after_mount)?;
    faults.set_disk_users(users);
    Ok(faults)
}

/// Executes commands until the input closes or no process is left.
fn supervise(program: u32, commands: &mut Commands, faults: &mut Faults) -> io::Result<()> {
    faults.attach()?;
    let (mut wait, mut exit) = (Duration::ZERO, sys::watch_exit(program));
    loop {
        let wake_up = faults.wake_up().or(exit.as_ref().map(|exit| exit.as_fd()));
        match commands.next(faults.wait(wait), wake_up)? {
            // If it has just ended, its report follows.
            Next::SupervisorCommand(SupervisorCommand::Terminate) => {
                _ = kill(Pid::from_raw(program.cast_signed()), Signal::SIGTERM)
            }
            Next::SupervisorCommand(command) => {
                let is_last = matches!(command, SupervisorCommand::Crash(_));
                let report = faults.execute(command);
                if is_last && let Some(Report::NotDone(why)) = &report {
                    send_report(&Report::DiskError(format!("cannot apply a power failure: {why}")));
                }
                report.iter().for_each(send_report);
                if is_last {
                    return Ok(());
                }
            }
            Next::Nothing => {}
            // A crash just before the kill is still reported.
            Next::End => return reap(program, faults).map(drop),
        }
        faults.tick();
        // It would stay readable while a daemon runs on.
        exit.take_if(|exit| {
            poll(
                &mut [PollFd::new(exit, PollFlags::IN)],
                Some(&Timespec::default()),
            ) == Ok(1)
        });
        match reap(program, faults)? {
            Some(next) => wait = next,
            None => return Ok(()),
        }
    }
}

/// Starts the program and returns its id, or `None` if the input closes first. A pause can stop the child before its `exec`,
/// which `spawn` waits for.
fn start_program(mut command: Command, commands: &Commands) -> io::Result<Option<u32>> {
    sys::die_with_parent(&mut command);
    sys::unblock_child_signal(&mut command);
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

/// Handles the children that have exited or stopped, and reports the program's exit. Returns the time until the next call, or
/// `None` if no child remains.
fn reap(program: u32, faults: &mut Faults) -> io::Result<Option<Duration>> {
    let (mut end, mut count) = (None, 0);
    let next = loop {
        let (child, raw) = match sys::poll_children() {
            Ok(Some(changed)) => changed,
            Ok(None) => break Some(POLL_INTERVAL),
            Err(_) => break None,
        };
        faults.on_status(child, raw)?;
        let status = ExitStatus::from_raw(raw);
        if child.cast_unsigned() == program && status.stopped_signal().is_none() {
            end = Some((status.code(), status.signal()));
        }
        count += 1;
        if count == MAX_STATUSES {
            break Some(Duration::ZERO);
        }
    };
    if let Some((code, signal)) = end {
        let left = match next {
            Some(_) => processes::list_descendants(std::process::id())?.len(),
            None => 0,
        };
        send_report(&Report::Ended { code, signal, left });
    }
    Ok(next)
}

/// Kills all descendants, and waits for them to exit. One that is blocked on this process's FUSE disk exits when this
/// process does.
pub(super) fn kill_all() {
    let (begun, mut next_scan) = (Instant::now(), Duration::ZERO);
    while begun.elapsed() < KILL_LIMIT {
        loop {
            match sys::poll_children() {
                Ok(None) => break,
                Ok(_) | Err(nix::Error::EINTR) => {}
                Err(_) => return,
            }
        }
        if begun.elapsed() < next_scan {
            std::thread::sleep(processes::poll_interval(begun));
        } else {
            // If the descendants cannot be listed, just wait for them.
            let _ = processes::signal_descendants(std::process::id(), Signal::SIGKILL);
            next_scan = begun.elapsed() + POLL_INTERVAL;
        }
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

    /// Waits for the next command, for at most `limit` or until `wake_up` is readable.
    fn next(&mut self, limit: Duration, wake_up: Option<BorrowedFd<'_>>) -> io::Result<Next> {
        if !self.read.contains(&b'\n') {
            let limit = Timespec::try_from(limit).map_err(io::Error::other)?;
            let sources = [self.input.as_fd()].into_iter().chain(wake_up);
            let mut sources: Vec<_> = sources
                .map(|source| PollFd::from_borrowed_fd(source, PollFlags::IN))
                .collect();
            match poll(&mut sources, Some(&limit)) {
                Ok(_) if sources[0].revents().is_empty() => return Ok(Next::Nothing),
                Err(rustix::io::Errno::INTR) => return Ok(Next::Nothing),
                result => result?,
            };
            let mut bytes = [0; 1 << 14];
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
struct Faults;

#[cfg(not(target_os = "linux"))]
impl Faults {
    fn new(disk: Option<&Path>, instrumentation: Instrumentation) -> io::Result<Self> {
        let is_plain = disk.is_none() && instrumentation == Instrumentation::default();
        is_plain
            .then_some(Faults)
            .ok_or_else(|| io::Error::other("disk faults and failpoints require Linux"))
    }

    fn attach(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn wake_up(&self) -> Option<BorrowedFd<'_>> {
        None
    }

    fn on_status(&mut self, _: i32, _: i32) -> io::Result<()> {
        Ok(())
    }

    fn shut_down(&self) -> io::Result<()> {
        kill_all();
        Ok(())
    }

    fn intercept_system_calls(&mut self, _: bool) {}

    fn execute(&mut self, command: SupervisorCommand) -> Option<Report> {
        (command != SupervisorCommand::WriteBack)
            .then(|| Report::NotDone("clock and disk faults require Linux".to_owned()))
    }

    fn set_disk_users(&mut self, _: Option<DiskUsers>) {}

    fn tick(&mut self) {}

    fn wait(&self, most: Duration) -> Duration {
        most
    }
}

pub(crate) fn send_report(report: &Report) {
    if let Ok(mut line) = serde_json::to_string(report) {
        line.push('\n');
        // A write fails only if the control node is gone.
        let _ = io::stdout().write_all(line.as_bytes());
    }
}
