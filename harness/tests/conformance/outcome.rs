//! The oracle: which verdicts the ground truth allows.

use std::fmt;
use std::path::PathBuf;

use serde_json::Value;

use crate::conformance::folder::{Folder, Mode, OUTPUT, RUNS};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Truth {
    /// There is no bug, or it was never triggered.
    Legal,
    /// The bug was triggered, but the clients need not have seen it. Any verdict is right.
    Unproven,
    /// The clients observed a witness.
    Violated,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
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
    /// Unknown, although the clients observed a violation and nothing disturbed the run.
    ExcusedViolation,
    /// Valid, although not every requested node was started.
    MissingNodes,
    /// A usage error, a panic, a signal, no end, or a cluster that never started.
    NoVerdict,
    /// `perjury check` of a run without its `verdict.json` has another exit code than the run.
    RecheckDiffers {
        run: Option<i32>,
        check: Option<i32>,
    },
    /// The line that a hint suggests makes a correct store fail, or such hints do not end.
    WrongHint,
}

/// A generated test with a ground truth.
pub trait Scenario: fmt::Display + Send + Sync {
    fn seed(&self) -> u64;

    /// Whether it is about something that a simulation lacks.
    fn needs_processes(&self) -> bool {
        false
    }

    fn run(&self, mode: Mode) -> std::io::Result<Outcome>;
}

pub struct Outcome {
    pub truth: Truth,
    pub verdict: Verdict,
    pub exit_code: Option<i32>,
    pub mistake: Option<Mistake>,
    /// Whether an unknown verdict has a good reason.
    pub is_disturbed: bool,
    /// Whether an unknown verdict became invalid with the lines that Perjury suggested.
    pub is_invalid_after_hints: bool,
    /// What proves the violation.
    pub witness: Option<String>,
    /// The options of the latest run as Perjury has read them, without paths.
    pub spec: Value,
    /// The case's folder, which is kept after a mistake.
    pub folder: Option<PathBuf>,
}

impl Outcome {
    /// Applies the rules that hold for every store.
    pub fn of(truth: Truth, verdict: Verdict, exit_code: Option<i32>) -> Self {
        Outcome {
            mistake: match (truth, verdict) {
                _ if !matches!(exit_code, Some(0 | 1 | 2 | 130 | 255)) => Some(Mistake::NoVerdict),
                (Truth::Legal, Verdict::Invalid) => Some(Mistake::FalsePositive),
                (Truth::Violated, Verdict::Valid) => Some(Mistake::MissedViolation),
                _ => None,
            },
            truth,
            verdict,
            exit_code,
            is_disturbed: false,
            is_invalid_after_hints: false,
            witness: None,
            spec: Value::Null,
            folder: None,
        }
    }

    /// Takes what is still needed of the folder.
    pub fn close(mut self, folder: Folder) -> Self {
        let mut record: Value =
            serde_json::from_str(&folder.read(format!("{RUNS}/latest/test.json"))).unwrap_or_default();
        self.spec = record["spec"].take();
        if let Some(spec) = self.spec.as_object_mut() {
            spec.retain(|name, _| name != "plan" && name != "target");
        }
        self.folder = self.mistake.map(|_| folder.keep());
        self
    }

    /// Describes a wrong verdict.
    pub fn failure(&self) -> Option<String> {
        let (mistake, folder) = (self.mistake?, self.folder.as_ref()?);
        let witness = self.witness.as_ref().map(|text| format!("  witness  {text}\n"));
        Some(format!(
            "  mistake  {mistake:?}\n{}  exit     {}\n  output   {}\n",
            witness.unwrap_or_default(),
            self.exit_code.map_or("none".to_owned(), |code| code.to_string()),
            folder.join(OUTPUT).display()
        ))
    }
}

impl Verdict {
    pub fn of_exit_code(code: Option<i32>) -> Self {
        match code {
            Some(0) => Verdict::Valid,
            Some(1) => Verdict::Invalid,
            _ => Verdict::Unknown,
        }
    }
}
