//! Runs tests in child processes, so that several clusters can run at once without sharing anything.
//!
//! A child reads a [`Job`] from standard input, where other users cannot see its credentials, and prints a [`Reply`].

use std::collections::BTreeSet;
use std::io::{BufRead, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use perjury_engine::{Events, RunOptions, TestSpec};
use perjury_inject::host::spawn;
use perjury_runner::exit;
use perjury_search::{FinishedRun, Launcher};
use serde::{Deserialize, Serialize};

use super::interrupt::InterruptGuard;
use super::{CommandError, Outcome, ci, environments, stdout};

/// The first argument of a child. The second is its store.
pub const ROLE: &str = "child-test";

/// What a child is to do.
#[derive(Serialize, Deserialize)]
struct Job {
    spec: TestSpec,
    check_limit: Duration,
}

/// A child's result: a run, or a variant of [`CommandError`].
#[derive(Serialize, Deserialize)]
enum Reply {
    Stored(Box<FinishedRun>),
    Unstored { code: u8, problem: String },
    Usage(String),
    Harness(String),
}

/// The main function of a child.
pub fn main(store: PathBuf) -> Outcome {
    let reply = match run_job(store) {
        Ok(run) => Reply::Stored(Box::new(run)),
        Err(CommandError::Unkept { code, problem }) => Reply::Unstored { code, problem },
        Err(CommandError::Usage(problem)) => Reply::Usage(problem),
        Err(error) => Reply::Harness(error.to_string()),
    };
    let json = serde_json::to_string(&reply).map_err(CommandError::harness)?;
    writeln!(stdout::lock(), "{json}")?;
    Ok(exit::VALID)
}

fn run_job(store: PathBuf) -> Result<FinishedRun, CommandError> {
    let Job { spec, check_limit } =
        serde_json::from_slice(std::io::read_to_string(std::io::stdin())?.as_bytes())
            .map_err(CommandError::harness)?;
    let events = Events::default();
    let _armed = InterruptGuard::new({
        let events = events.clone();
        move || {
            if !events.interrupt() {
                std::process::exit(exit::INTERRUPTED.into());
            }
        }
    })?;
    let options = RunOptions {
        store,
        check_limit,
        writes_reports: true,
        events,
    };
    let run = perjury_engine::run(&mut *environments::of_target(&spec.target), &spec, &options)?;
    ci::publish_run(&run.evidence);
    FinishedRun::new(run, &options.store)
}

/// The tests in progress, by process id.
#[derive(Clone)]
pub struct Children {
    running: Arc<Mutex<Running>>,
    check_limit: Duration,
}

#[derive(Default)]
struct Running {
    processes: BTreeSet<u32>,
    interrupted: bool,
}

impl Children {
    /// No children yet. Each may check its history for `check_limit`.
    pub fn new(check_limit: Duration) -> Self {
        Children {
            running: Arc::default(),
            check_limit,
        }
    }

    /// Runs a test, which stores its run in `store`.
    ///
    /// # Errors
    /// The error that the same test would have had in this process. [`CommandError::Unkept`] still has its exit code.
    pub fn run(&self, spec: &TestSpec, store: &Path) -> Result<FinishedRun, CommandError> {
        self.wait_for(command(store)?, spec)
    }

    fn wait_for(&self, command: Command, spec: &TestSpec) -> Result<FinishedRun, CommandError> {
        let job = Job {
            spec: spec.clone(),
            check_limit: self.check_limit,
        };
        let job = serde_json::to_vec(&job).map_err(CommandError::harness)?;
        let mut running = self.lock();
        if running.interrupted {
            return Err(CommandError::Harness("interrupted".to_owned()));
        }
        let mut child = spawn::spawn(command)?;
        running.processes.insert(child.id());
        drop(running);
        // A child that died before reading it has no reply, which is reported below.
        let _ = child.stdin.take().map(|mut stdin| stdin.write_all(&job));
        let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
        let (out, err) = (child.stdout.take(), child.stderr.take());
        let read = std::thread::scope(|scope| {
            let errors = scope.spawn(|| err.map_or(Ok(0), |mut err| err.read_to_end(&mut stderr)));
            let output = out.map_or(Ok(0), |mut out| out.read_to_end(&mut stdout));
            output.and(errors.join().unwrap_or(Ok(0)))
        });
        self.lock().processes.remove(&child.id());
        let status = child.wait()?;
        read?;
        let last = stdout.lines().last().transpose()?.unwrap_or_default();
        match serde_json::from_slice(last.as_bytes()) {
            Ok(Reply::Stored(run)) => Ok(*run),
            Ok(Reply::Unstored { code, problem }) => Err(CommandError::Unkept { code, problem }),
            Ok(Reply::Usage(problem)) => Err(CommandError::Usage(problem)),
            Ok(Reply::Harness(problem)) => Err(CommandError::Harness(problem)),
            Err(_) => Err(CommandError::Harness(format!(
                "the test ended without a verdict ({status})\n{}",
                String::from_utf8_lossy(&stderr).trim()
            ))),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Running> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Launcher for Children {
    /// Like [`Self::run`], but the run is not reported to the CI job.
    fn launch(&self, spec: &TestSpec, store: &Path) -> Result<FinishedRun, CommandError> {
        let mut command = command(store)?;
        command
            .env_remove("GITHUB_STEP_SUMMARY")
            .env_remove("GITHUB_ACTIONS");
        self.wait_for(command, spec)
    }

    /// Has every test heal its faults, stop, and check its history so far. No further test starts.
    fn interrupt(&self) {
        let mut running = self.lock();
        if std::mem::replace(&mut running.interrupted, true) {
            // A second signal would end them without a verdict.
            return;
        }
        for process in &running.processes {
            // It is taken off the list before it is reaped, so its id has not been reused.
            let _ = i32::try_from(*process).map(|process| kill(Pid::from_raw(process), Signal::SIGINT));
        }
    }

    fn is_interrupted(&self) -> bool {
        self.lock().interrupted
    }
}

fn command(store: &Path) -> std::io::Result<Command> {
    let mut command = spawn::this_program(None)?;
    command.arg(ROLE).arg(store);
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    Ok(command)
}
