//! Runs operations on the disk of a supervisor.

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use perjury_inject::host::Supervised as _;
use perjury_inject::host::disk::recording;
use perjury_inject::host::failpoints::Instrumentation;
use perjury_inject::host::supervisor::{self, Report, SupervisorCommand, SupervisorHandle, Tail};

use super::operations::{self, Executor, Operation};
use super::tree::{self, Tree};

pub const ROLE: &str = "disk-node";

pub type Results = Vec<Result<String, String>>;

/// Prints the results of the operations and the instants after them, and keeps its files open until it is killed.
pub fn main(folder: &Path, operations: &str) -> ! {
    let operations: Vec<Operation> = serde_json::from_str(operations).unwrap();
    let mut executor = Executor::new(folder);
    let results: (Results, Vec<Duration>) = operations
        .iter()
        .map(|operation| (executor.execute(operation), recording::now()))
        .collect();
    println!("{}", serde_json::to_string(&results).unwrap());
    loop {
        std::thread::park();
    }
}

/// Returns the results, and what is below the mount after a power failure or a plain kill.
pub fn run(operations: &[Operation], entries: bool, crash: Option<Tail>) -> Result<(Results, Tree), String> {
    let parent = tempfile::tempdir().unwrap();
    let root = operations::prepare(parent.path());
    let instrumentation = Instrumentation {
        entries,
        ..Instrumentation::default()
    };
    let (results, _) = run_in(&root, operations, &instrumentation, crash)?;
    Ok((results, tree::read(&root).map_err(|error| error.to_string())?))
}

/// Mounts a prepared folder once. Returns the results, and the instant after each operation.
pub fn run_in(
    root: &Path,
    operations: &[Operation],
    instrumentation: &Instrumentation,
    crash: Option<Tail>,
) -> Result<(Results, Vec<Duration>), String> {
    let program = std::env::var_os("DISK_PERJURY").map(PathBuf::from);
    let mut child = supervisor::command(program.as_deref(), Some(root))
        .unwrap()
        .args(instrumentation.to_arguments())
        .arg(supervisor::STEADY_CLOCK)
        .args([&std::env::current_exe().unwrap(), Path::new(ROLE), root])
        .arg(serde_json::to_string(operations).unwrap())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut output = BufReader::new(child.stderr.take().unwrap())
        .lines()
        .map_while(Result::ok);
    let mut supervisor = SupervisorHandle::new(child);
    let mut reports = BufReader::new(supervisor.reports().unwrap());
    let line = output.next().unwrap_or_default();
    if let Some(tail) = crash {
        // If the supervisor is gone, its reports say why.
        let _ = supervisor.send_command(SupervisorCommand::Crash(tail));
        // It may skip the command if its input is closed before it responds.
        reports.fill_buf().unwrap();
    }
    supervisor.kill();
    let reports: Vec<_> = reports
        .lines()
        .filter_map(|line| Report::parse(&line.unwrap()))
        .collect();
    match (serde_json::from_str(&line), crash, &reports[..]) {
        (Ok(results), None, []) | (Ok(results), Some(_), [Report::Crashed(_)]) => Ok(results),
        _ => Err(format!(
            "the supervisor reported {reports:?}; output: {line:.200} {}",
            output.collect::<String>()
        )),
    }
}
