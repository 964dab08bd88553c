//! Runs regression files from a Rust test.

use std::fmt;
use std::mem::discriminant;
use std::path::Path;

use perjury_checker::Verdict;
use perjury_engine::{Events, TestSpec};
use perjury_runner::exit;
use perjury_search::regression;

use super::error::{Error, Result};
use super::report::{Report, verdict_of};
use super::search::Threads;
use super::test::{Test, print_event, print_line};

impl Test {
    /// Runs a regression file from `shrink`, or a folder of them, as `perjury regress` does. Each file runs as often as its
    /// failure rate requires, or until its first violation.
    ///
    /// This test supplies the system, the client and any settings that replace those of the files.
    ///
    /// ```no_run
    /// # fn main() -> perjury::Result<()> {
    /// perjury::Test::from_file("tests/mykv.toml")?
    ///     .regress("tests/regressions")?
    ///     .assert_valid();
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If there is no file or one is invalid, if the test sets an option that the files decide, such as the workload or the
    /// faults, or if a run had a harness error and none had a violation.
    pub fn regress(self, path: impl AsRef<Path>) -> Result<RegressionReport> {
        let (chosen, setup) = (self.chosen, self.into_setup()?);
        let given = &setup.spec;
        let plain = TestSpec {
            settings: given.settings.clone(),
            rerun: given.rerun.clone(),
            ..TestSpec::new(given.target.clone(), given.seed)
        };
        if *given != plain || chosen.nemesis || chosen.rate || chosen.concurrency || setup.workload.is_some()
        {
            return Err(Error::usage(
                "a regression file has its own options; before `regress`, call only `set`, `client`, `seed`, `store` and `check_limit`",
            ));
        }
        let mut files = regression::load(path.as_ref(), Some(given.target.name()), &given.settings)
            .map_err(Error::of_engine)?;
        for file in &mut files {
            if discriminant(&file.spec.target) != discriminant(&given.target) {
                return Err(Error::usage(format!(
                    "{} is for another kind of system than this test",
                    file.path.display()
                )));
            }
            file.spec.rerun = given.rerun.clone();
            file.validate(&*setup.environment()).map_err(Error::of_engine)?;
        }
        print_line(&format!(
            "seeds from {}; repeat them with: {}",
            given.seed,
            given.command()
        ));
        let (mut code, mut failures, mut lines) = (exit::VALID, Vec::new(), Vec::new());
        for file in &files {
            let result = file.run(
                given.seed,
                &setup.store,
                &Threads::new(&setup),
                &Events::new(print_event),
            );
            code = exit::worst([code, result.exit_code()]);
            lines.push(result.to_string());
            if result.exit_code() == exit::VIOLATION {
                failures.extend(result.kept.map(Report::read).transpose()?);
            }
        }
        let text = lines.join("\n");
        if code == exit::HARNESS {
            return Err(Error::harness(text));
        }
        Ok(RegressionReport {
            verdict: verdict_of(code),
            failures,
            text,
        })
    }
}

/// The result of [`Test::regress`]. `Display` gives each file's result, and how strong a pass is.
#[derive(Debug)]
#[must_use = "a report proves nothing until its verdict is checked, as by `assert_valid`"]
pub struct RegressionReport {
    verdict: Verdict,
    failures: Vec<Report>,
    text: String,
}

impl RegressionReport {
    /// Invalid if any run has a violation. Valid if enough runs of each file passed. Otherwise unknown.
    pub fn verdict(&self) -> Verdict {
        self.verdict
    }

    /// Passes only if the verdict is valid.
    ///
    /// # Panics
    /// If it is invalid or unknown, with each file's result.
    #[track_caller]
    pub fn assert_valid(&self) {
        assert!(
            self.verdict == Verdict::Valid,
            "the verdict is {}, not valid\n{self}",
            self.verdict
        );
    }

    /// The failing run of each file that had one.
    pub fn failures(&self) -> &[Report] {
        &self.failures
    }
}

impl fmt::Display for RegressionReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
