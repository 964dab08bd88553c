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
const OUTPUT: &str = "output.txt";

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
fn perjury() -> PathBuf {
    let chosen = std::env::var_os("CONFORMANCE_PERJURY").and_then(|path| std::path::absolute(path).ok());
    chosen.unwrap_or_else(|| env!("CARGO_BIN_EXE_perjury").into())
}

pub fn run(case: Case) -> io::Result<Outcome> {
    let prefix = format!("perjury-conformance-{}-", case.seed);
    let temporary = tempfile::Builder::new().prefix(&prefix).tempdir()?;
    let (folder, began) = (temporary.path(), Instant::now());
    let exit_code = wait(&case, folder, start(&case, folder)?)?;

    let latest = folder.join(RUNS).join("latest");
    let read = |name| std::fs::read_to_string(latest.join(name)).unwrap_or_default();
    let (journal, history) = (Journal::read(folder), History::parse(&read("history.jsonl")));
    let witness = journal
        .witnesses
        .into_iter()
        .find(|witness| history.contains(witness));
    let truth = match witness {
        Some(_) => Truth::Violated,
        None if journal.is_triggered => Truth::Unproven,
        None => Truth::Legal,
    };
    // An interrupted command exits with 130, and still stores a verdict.
    let stored: Value = serde_json::from_str(&read("verdict.json")).unwrap_or_default();
    let verdict = match (exit_code, stored["outcome"].as_str()) {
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
        _ => None,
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

fn start(case: &Case, folder: &Path) -> io::Result<Child> {
    let mut command = Command::new(perjury());
    // These would change the options, or report the bugs to the CI job.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("PERJURY_") || text.starts_with("GITHUB_") {
            command.env_remove(&name);
        }
    }
    let output = File::create(folder.join(OUTPUT))?;
    command
        .args(files::write(case, folder)?)
        .current_dir(folder)
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output)
        .spawn()
}

/// Ends the run as the case says. Returns `None` if there is no exit code.
fn wait(case: &Case, folder: &Path, mut child: Child) -> io::Result<Option<i32>> {
    let began = Instant::now();
    let mut delay = match case.ending {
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
