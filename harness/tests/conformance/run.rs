//! Runs Perjury on one case, and compares its verdict with the ground truth.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::case::{Case, Ending};
use crate::files::{self, NODES, RUNS};
use crate::truth::{History, Journal, Witness};

/// Perjury's output, in the case's folder.
pub const OUTPUT: &str = "output.txt";

/// A run that takes this long hangs.
const WATCHDOG: Duration = Duration::from_secs(180);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Truth {
    /// There is no bug, or it was never triggered.
    Legal,
    /// The bug was triggered, but the clients need not have seen it. Any verdict is right.
    Unproven,
    /// The clients observed a witness.
    Violated,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Valid,
    Invalid,
    /// Exit code 2, 130 or 255.
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mistake {
    FalsePositive,
    MissedViolation,
    /// Valid, although not every requested node was started.
    MissingNodes,
    /// A usage error, a panic, a signal, no end, or a cluster that never started.
    NoVerdict,
    /// `perjury check` of a run without its `verdict.json` has another exit code than the run.
    RecheckDiffers {
        run: Option<i32>,
        check: Option<i32>,
    },
}

pub struct Outcome {
    pub case: Case,
    pub truth: Truth,
    pub verdict: Verdict,
    pub exit_code: Option<i32>,
    pub mistake: Option<Mistake>,
    pub witness: Option<Witness>,
    pub elapsed: Duration,
    /// The case's folder, if it was kept.
    pub folder: Option<PathBuf>,
}

/// The program under test.
pub fn perjury() -> PathBuf {
    let chosen = std::env::var_os("CONFORMANCE_PERJURY").and_then(|path| std::path::absolute(path).ok());
    chosen.unwrap_or_else(|| env!("CARGO_BIN_EXE_perjury").into())
}

pub fn run(case: Case) -> io::Result<Outcome> {
    let prefix = format!("perjury-conformance-{}-", case.seed);
    let temporary = tempfile::Builder::new().prefix(&prefix).tempdir()?;
    let (folder, began) = (temporary.path(), Instant::now());
    let child = command(folder)?.args(files::write(&case, folder)?).spawn()?;
    let exit_code = wait(case.ending, folder, child)?;

    let runs = stored_runs(folder);
    let latest = match &runs[..] {
        [only] => only.clone(),
        _ => folder.join(RUNS).join("latest"),
    };
    let read = |name| std::fs::read_to_string(latest.join(name)).unwrap_or_default();
    let (journal, history) = (Journal::read(folder), History::parse(&read("history.jsonl")));
    // A hunt deletes a run in which it saw no failure at all, not even the known one.
    let saw_nothing = case.known().is_some() && exit_code == Some(0) && runs.is_empty();
    let witness = journal
        .witnesses
        .into_iter()
        .find(|witness| saw_nothing || history.contains(witness));
    let truth = match witness {
        Some(_) => Truth::Violated,
        None if journal.is_triggered => Truth::Unproven,
        None => Truth::Legal,
    };
    // An interrupted command exits with 130, and still stores a verdict.
    let stored: Value = serde_json::from_str(&read("verdict.json")).unwrap_or_default();
    // A known failure makes its run invalid, but not the hunt.
    let outcome = stored["outcome"].as_str().filter(|_| case.known().is_none());
    let verdict = match (exit_code, outcome) {
        (Some(1), _) | (_, Some("invalid")) => Verdict::Invalid,
        (Some(0), _) | (_, Some("valid")) => Verdict::Valid,
        _ => Verdict::Unknown,
    };
    let is_cut_short = case.ending == Ending::Hunt && case.bug.is_some();
    let mistake = match (truth, verdict) {
        _ if !matches!(exit_code, Some(0 | 1 | 2 | 130 | 255)) => Some(Mistake::NoVerdict),
        _ if exit_code == Some(255) && journal.started.is_empty() => Some(Mistake::NoVerdict),
        (Truth::Legal, Verdict::Invalid) => Some(Mistake::FalsePositive),
        (Truth::Violated, Verdict::Valid) => Some(Mistake::MissedViolation),
        (Truth::Unproven, Verdict::Valid) if is_cut_short => Some(Mistake::MissedViolation),
        (_, Verdict::Valid) if journal.started.len() != NODES => Some(Mistake::MissingNodes),
        _ => recheck(&case, folder, &runs, exit_code)?,
    };
    let keeps = mistake.is_some() || std::env::var_os("CONFORMANCE_KEEP").is_some();
    Ok(Outcome {
        case,
        truth,
        verdict,
        exit_code,
        mistake,
        witness,
        elapsed: began.elapsed(),
        folder: keeps.then(|| temporary.keep()),
    })
}

/// The folders `TEST/TIME-ID` in the store.
fn stored_runs(folder: &Path) -> Vec<PathBuf> {
    let children = |parent: PathBuf| {
        let entries = parent.read_dir().into_iter().flatten().flatten();
        entries
            .map(|entry| entry.path())
            .filter(|path| !path.is_symlink())
    };
    let runs = children(folder.join(RUNS)).flat_map(children);
    runs.filter(|run| run.join("test.json").exists()).collect()
}

/// Checks that each run's observations are enough to reach its verdict again.
fn recheck(
    case: &Case,
    folder: &Path,
    runs: &[PathBuf],
    exit_code: Option<i32>,
) -> io::Result<Option<Mistake>> {
    for path in runs.iter().filter(|run| run.join("observations.json").exists()) {
        let verdict = path.join("verdict.json");
        let Ok(text) = std::fs::read_to_string(&verdict) else {
            return Ok(Some(Mistake::NoVerdict));
        };
        let stored: Value = serde_json::from_str(&text)?;
        // A hunt has an exit code of its own, and Ctrl-C may come after the verdict.
        let run = match case.ending {
            Ending::TimeLimit => exit_code,
            _ => stored["exit_code"].as_i64().map(|code| code as i32),
        };
        std::fs::remove_file(&verdict)?;
        let child = command(folder)?.arg("check").arg(path).spawn()?;
        let check = wait(Ending::TimeLimit, folder, child)?;
        std::fs::write(verdict, text)?;
        if check != run {
            return Ok(Some(Mistake::RecheckDiffers { run, check }));
        }
    }
    Ok(None)
}

pub fn command(folder: &Path) -> io::Result<Command> {
    let mut command = Command::new(perjury());
    // These would change the options, or report the bugs to the CI job.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("PERJURY_") || text.starts_with("GITHUB_") {
            command.env_remove(&name);
        }
    }
    let output = File::options()
        .create(true)
        .append(true)
        .open(folder.join(OUTPUT))?;
    command
        .current_dir(folder)
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output);
    Ok(command)
}

/// Waits for the program, and interrupts it if the ending says so. Returns `None` if there is no exit code.
pub fn wait(ending: Ending, folder: &Path, mut child: Child) -> io::Result<Option<i32>> {
    let began = Instant::now();
    let mut delay = match ending {
        Ending::Interrupt { after_ms } => Some(Duration::from_millis(after_ms)),
        _ => None,
    };
    let mut interrupt_at = None;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status.code());
        }
        if let Some(delay) = delay.take_if(|_| Journal::read(folder).has_operations) {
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

impl Outcome {
    /// Describes a wrong verdict, and how to repeat it.
    pub fn failure(&self) -> Option<String> {
        let (mistake, folder, seed) = (self.mistake?, self.folder.as_ref()?, self.case.seed);
        let mut text = format!("{mistake:?} in seed {seed}\n  case     {}\n", self.case);
        if let Some(witness) = &self.witness {
            text += &format!("  witness  {}\n", serde_json::to_string(witness).expect("JSON"));
        }
        let exit = self.exit_code.map_or("none".to_owned(), |code| code.to_string());
        text += &format!(
            "  exit     {exit}\n  output   {}\n",
            folder.join(OUTPUT).display()
        );
        Some(text + &format!("  repeat   .ci/conformance {} {seed} 1\n", perjury().display()))
    }
}

/// Runs a command line in a folder, and returns its exit code.
pub fn run_line(folder: &Path, line: &str) -> io::Result<Option<i32>> {
    let child = command(folder)?
        .args(line.split(' '))
        .args(["--store", RUNS])
        .spawn()?;
    wait(Ending::TimeLimit, folder, child)
}
