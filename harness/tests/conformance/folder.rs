//! The folder of a case, in which Perjury runs as a program or in a simulation.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::rc::Rc;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use perjury_engine::StoredRun;
use tempfile::TempDir;

use crate::conformance::programs;
use crate::conformance::simulation::{self, Simulation};
use crate::conformance::truth::Journal;
use crate::framework;

/// Perjury's output.
pub const OUTPUT: &str = "output.txt";

/// The store of runs.
pub const RUNS: &str = "runs";

/// A run that takes this long hangs.
const WATCHDOG: Duration = Duration::from_secs(600);

/// One in this many simulated seeds gets a report, as does a folder that is kept.
const REPORT_PERIOD: u64 = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mode {
    Processes,
    Simulated,
}

pub struct Folder {
    pub mode: Mode,
    directory: TempDir,
    /// See [`Simulation::slowdown`].
    pub slowdown: u32,
    /// See [`Simulation::service`].
    pub service: Option<Vec<String>>,
    /// The latest run, if it was simulated.
    pub simulated_run: Option<StoredRun>,
}

impl Folder {
    pub fn new(mode: Mode, name: &str) -> io::Result<Self> {
        let directory = tempfile::Builder::new()
            .prefix(&format!("perjury-{name}-"))
            .disable_cleanup(std::env::var_os("CONFORMANCE_KEEP").is_some())
            .tempdir()?;
        Ok(Folder {
            mode,
            directory,
            slowdown: 1,
            service: None,
            simulated_run: None,
        })
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    pub fn keep(self) -> PathBuf {
        if let Some(run) = &self.simulated_run {
            run.folder.write_reports(&run.evidence).expect("a report");
        }
        self.directory.keep()
    }

    /// The text of a file, which may be missing.
    pub fn read(&self, name: impl AsRef<Path>) -> String {
        fs::read_to_string(self.path().join(name)).unwrap_or_default()
    }

    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) -> io::Result<()> {
        fs::write(self.path().join(name), content)
    }

    /// The command of one of the [`programs`].
    pub fn program(&self, role: &str, seed: u64) -> io::Result<String> {
        Ok(match self.mode {
            Mode::Processes => format!("'{}' {role} {seed}", std::env::current_exe()?.display()),
            Mode::Simulated => format!("{} {role} {seed}", simulation::PROGRAM),
        })
    }

    /// Runs a command line with the folder's store, and returns its exit code if it has one.
    pub fn run(&mut self, line: &str) -> io::Result<Option<i32>> {
        self.run_until(line, None)
    }

    /// The same with Ctrl-C, this long after the first operation.
    pub fn run_until(&mut self, line: &str, interrupt_after: Option<Duration>) -> io::Result<Option<i32>> {
        if self.mode == Mode::Processes {
            let child = self
                .command()?
                .args(line.split(' '))
                .args(["--store", RUNS])
                .spawn()?;
            return self.wait(child, interrupt_after);
        }
        let simulation = Simulation {
            interrupt_after,
            slowdown: self.slowdown,
            service: self.service.clone(),
            report_period: REPORT_PERIOD,
            ..Simulation::new(
                self.path(),
                Rc::new(|words, stdio| programs::run(words, stdio).expect("a role")),
            )
        };
        let result = simulation.run(line)?;
        let code = result
            .as_ref()
            .map_or_else(|error| error.exit_code(), |run| run.summary.exit_code);
        self.simulated_run = result.ok();
        Ok(Some(code.into()))
    }

    pub fn command(&self) -> io::Result<Command> {
        let mut command = framework::clean_command(framework::program());
        let output = File::options()
            .create(true)
            .append(true)
            .open(self.path().join(OUTPUT))?;
        command
            .current_dir(self.path())
            .stdout(output.try_clone()?)
            .stderr(output);
        Ok(command)
    }

    pub fn wait(&self, mut child: Child, mut interrupt_after: Option<Duration>) -> io::Result<Option<i32>> {
        let (began, mut interrupt_at) = (Instant::now(), None);
        loop {
            if let Some(status) = child.try_wait()? {
                return Ok(status.code());
            }
            if let Some(delay) = interrupt_after.take_if(|_| Journal::read(self.path()).has_operations) {
                interrupt_at = Some(Instant::now() + delay);
            }
            if interrupt_at.take_if(|at| *at <= Instant::now()).is_some() {
                kill(Pid::from_raw(child.id() as i32), Signal::SIGINT)?;
            }
            if began.elapsed() > WATCHDOG {
                child.kill()?;
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}
