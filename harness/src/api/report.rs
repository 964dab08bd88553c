//! The result of a test.

use std::fmt;
use std::path::PathBuf;

use perjury_checker::history::final_phase::without_marks;
use perjury_checker::{Finding, History, Verdict};
use perjury_results::{Evidence, RunFolder, console};
use perjury_runner::exit;

use super::error::{Error, Result};

/// The verdict of a test, with its evidence. `Display` gives the summary that `perjury test` prints.
#[must_use = "a report proves nothing until its verdict is checked, as by `assert_valid`"]
pub struct Report {
    pub(crate) folder: RunFolder,
    pub(crate) evidence: Evidence,
    pub(crate) exit_code: u8,
}

pub(super) fn verdict_of(exit_code: u8) -> Verdict {
    match exit_code {
        exit::VALID => Verdict::Valid,
        exit::VIOLATION => Verdict::Invalid,
        _ => Verdict::Unknown,
    }
}

impl Report {
    /// The report of a stored run.
    pub(super) fn read(folder: RunFolder) -> Result<Self> {
        let evidence = folder.read_evidence().map_err(Error::harness)?;
        let exit_code = evidence
            .verdict
            .as_ref()
            .map_or(exit::UNKNOWN, |verdict| verdict.exit_code);
        Ok(Report::new(folder, evidence, exit_code))
    }

    pub(super) fn new(folder: RunFolder, mut evidence: Evidence, exit_code: u8) -> Self {
        evidence.history = without_marks(evidence.history);
        Report {
            folder,
            evidence,
            exit_code,
        }
    }

    /// Invalid if a violation is proven. Valid if every property holds and the test covered enough. Otherwise unknown.
    pub fn verdict(&self) -> Verdict {
        verdict_of(self.exit_code)
    }

    /// Passes only if the verdict is valid.
    ///
    /// # Panics
    /// If it is invalid or unknown, with the counterexample, the path of the HTML report, and the command with the seed.
    #[track_caller]
    pub fn assert_valid(&self) {
        self.assert_verdict(Verdict::Valid);
    }

    /// Passes only if a violation is proven: for a test which shows that a known bug is detected.
    ///
    /// # Panics
    /// If the verdict is valid or unknown.
    #[track_caller]
    pub fn assert_invalid(&self) {
        self.assert_verdict(Verdict::Invalid);
    }

    #[track_caller]
    fn assert_verdict(&self, expected: Verdict) {
        let verdict = self.verdict();
        assert!(
            verdict == expected,
            "the verdict is {verdict}, not {expected}\n{self}"
        );
    }

    /// One finding for each property that was checked. The verdict can be invalid without an invalid finding, as when a node
    /// crashes by itself.
    pub fn findings(&self) -> &[Finding] {
        self.evidence
            .verdict
            .as_ref()
            .map_or(&[], |verdict| &verdict.findings)
    }

    /// The recorded operations.
    pub fn history(&self) -> &History {
        &self.evidence.history
    }

    /// The seed of the faults and operations; none for a [`Recorder`](crate::Recorder).
    pub fn seed(&self) -> Option<u64> {
        (!self.evidence.test.is_recorded()).then_some(self.evidence.test.seed)
    }

    /// The HTML report. Its folder also has the history, `junit.xml` and the nodes' logs.
    pub fn html_path(&self) -> PathBuf {
        self.folder.report_path()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&console::render_summary(
            &self.evidence,
            Some(&self.folder),
            false,
        ))
    }
}

impl fmt::Debug for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Report")
            .field("verdict", &self.verdict())
            .field("folder", &self.folder.path())
            .finish_non_exhaustive()
    }
}
