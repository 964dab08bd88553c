//! Runs Perjury on one case of the main store, and compares its verdict with the ground truth.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use perjury_results::RunFolder;
use perjury_runner::Phase;
use serde_json::Value;

use crate::conformance::case::{Bug, Case, Ending, MODEL_OPENING_MS, Workload};
use crate::conformance::files;
use crate::conformance::folder::{Folder, Mode, OUTPUT, RUNS};
use crate::conformance::habit::Habit;
use crate::conformance::outcome::{Mistake, Outcome, Scenario, Truth, Verdict};
use crate::conformance::simulation;
use crate::conformance::truth::{History, Journal};

/// A second check costs as much as the first, so only one in this many simulated runs gets it.
const RECHECK_PERIOD: u64 = 7;

impl Scenario for Case {
    fn seed(&self) -> u64 {
        self.seed
    }

    /// A hunt starts Perjury again, and a user's checker is a program.
    fn needs_processes(&self) -> bool {
        matches!(self.ending, Ending::Hunt | Ending::HuntWithKnown(_)) || self.workload == Workload::Rows
    }

    fn run(&self, mode: Mode) -> io::Result<Outcome> {
        let mut folder = Folder::new(mode, &format!("conformance-{}", self.seed))?;
        if self.has(Habit::Overloaded) {
            folder.slowdown = 5;
        }
        let interrupt_after = match self.ending {
            Ending::Interrupt { after_ms } => Some(Duration::from_millis(after_ms)),
            _ => None,
        };
        let line = files::write(self, &mut folder)?;
        let exit_code = folder.run_until(&line, interrupt_after)?;

        let runs = stored_runs(folder.path());
        let latest = match &runs[..] {
            [only] => only.clone(),
            _ => folder.path().join(RUNS).join("latest"),
        };
        let journal = Journal::read(folder.path());
        // A hunt deletes a run in which it saw no failure at all, not even the known one.
        let saw_nothing = self.known().is_some() && exit_code == Some(0) && runs.is_empty();
        let history = std::cell::LazyCell::new(|| History::parse(&folder.read(latest.join("history.jsonl"))));
        let witness = journal
            .witnesses
            .iter()
            .find(|witness| saw_nothing || history.contains(witness));
        let truth = match witness {
            Some(_) if self.hides_broken_node() => Truth::Unproven,
            // The file allows a node that never serves such a request.
            Some(_)
                if self.rejects_at_one_node()
                    && !history.has_success_at(self.target, &journal.served_before) =>
            {
                Truth::Unproven
            }
            Some(_) => Truth::Violated,
            None if journal.is_triggered => Truth::Unproven,
            None => Truth::Legal,
        };
        // An interrupted command exits with 130, and still stores a verdict.
        let stored: Value =
            serde_json::from_str(&folder.read(latest.join("verdict.json"))).unwrap_or_default();
        // A known failure makes its run invalid, but not the hunt.
        let outcome = stored["outcome"].as_str().filter(|_| self.known().is_none());
        let verdict = match (exit_code, outcome) {
            (Some(1), _) | (_, Some("invalid")) => Verdict::Invalid,
            (Some(0), _) | (_, Some("valid")) => Verdict::Valid,
            _ => Verdict::Unknown,
        };
        let mut outcome = Outcome::of(truth, verdict, exit_code);
        // The bug may begin while a model's calls are still made one at a time.
        let is_in_opening = truth != Truth::Legal && self.workload.has_model() && has_long_opening(&latest);
        let is_overloaded = self.has(Habit::Overloaded) && self.bug.is_some() && mode == Mode::Simulated;
        let is_plain = truth == Truth::Violated && self.has_plain_witnesses();
        // A correct queue with a message from an earlier run has the same history.
        let may_be_old = self.is(Bug::PhantomValue) && history.begins_with_unsent_message();
        // So has a file whose writes are wrong.
        let never_wrote = self.is(Bug::NoWritesAfterRestart) && history.has_only_reads(false);
        // Resends wait until the store accepts updates again.
        let never_resent = self.is(Bug::ForgetsRequestIds) && history.has_only_reads(true);
        outcome.is_disturbed = is_in_opening
            || may_be_old
            || never_wrote
            || never_resent
            || !is_plain && (self.is_disturbed() || is_overloaded);
        let is_cut_short = self.ending == Ending::Hunt && self.bug.is_some();
        outcome.mistake = match (truth, verdict) {
            _ if outcome.mistake.is_some() => outcome.mistake,
            _ if exit_code == Some(255) && journal.started.is_empty() => Some(Mistake::NoVerdict),
            (Truth::Unproven, Verdict::Valid) if is_cut_short => Some(Mistake::MissedViolation),
            // A busy machine may disturb any real run.
            (Truth::Violated, Verdict::Unknown) if !outcome.is_disturbed && mode == Mode::Simulated => {
                let hints = [
                    (files::FORMS_ARE_NORMAL, Habit::DeclaresFormsNormal),
                    ("let `renew_login`", Habit::RenewsLogin),
                ];
                let (output, mut case) = (folder.read(OUTPUT), self.clone());
                // A login only explains that a node listens and is not ready.
                let may_be_login = output.contains("`ready` failed") && !self.is(Bug::NeverListensAgain);
                let mut offered = hints.into_iter().filter(|(hint, habit)| {
                    output.contains(hint) && (*habit != Habit::RenewsLogin || may_be_login)
                });
                if offered.any(|(_, habit)| case.habits.insert(habit)) {
                    // The verdict without the hint still counts for the shares.
                    return Ok(Outcome {
                        verdict,
                        ..case.run(mode)?
                    });
                }
                Some(Mistake::ExcusedViolation)
            }
            (_, Verdict::Valid) if journal.started.len() != self.nodes() => Some(Mistake::MissingNodes),
            _ => recheck(self, &folder, &runs, exit_code)?,
        };
        outcome.witness = witness.map(|witness| serde_json::to_string(witness).expect("JSON"));
        Ok(outcome.close(folder))
    }
}

fn has_long_opening(run: &Path) -> bool {
    let observations = RunFolder::at(run).observations().ok().flatten();
    observations.is_some_and(|seen| {
        seen.began(Phase::Main)
            .is_none_or(|at_ns| at_ns / 1_000_000 > MODEL_OPENING_MS)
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
    folder: &Folder,
    runs: &[PathBuf],
    exit_code: Option<i32>,
) -> io::Result<Option<Mistake>> {
    if folder.mode == Mode::Simulated {
        let run = folder
            .simulated_run
            .as_ref()
            .filter(|_| case.seed.is_multiple_of(RECHECK_PERIOD));
        let check = run.map(simulation::recheck).filter(|check| *check != exit_code);
        return Ok(check.map(|check| Mistake::RecheckDiffers {
            run: exit_code,
            check,
        }));
    }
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
        let check = folder.wait(folder.command()?.arg("check").arg(path).spawn()?, None)?;
        std::fs::write(verdict, text)?;
        if check != run {
            return Ok(Some(Mistake::RecheckDiffers { run, check }));
        }
    }
    Ok(None)
}
