//! Hunting and shrinking, with the clusters driven from this process.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use perjury_checker::Verdict;
use perjury_checker::words::sanitize_lines;
use perjury_engine::event_loop::Interrupter;
use perjury_engine::{Events, Rerun, RunOptions, Target, TestSpec, cargo_test};
use perjury_external::systems;
use perjury_nemesis::catalogue::SWARM;
use perjury_results::hunt::{HuntRecord, KINDS_VERSION};
use perjury_results::{OutputFile, file_kinds};
use perjury_runner::exit;
use perjury_search::hunt::{Choices, Event, Hunt, MAX_SEARCH, Page, RUN_VARIABLE, Start};
use perjury_search::{FinishedRun, Launcher, default_jobs, regression, shrink};
use perjury_system_file::SystemFile;
use perjury_verdict::NamedFailure;

use super::error::{Error, Result};
use super::report::{Report, verdict_of};
use super::test::{Setup, Test, print_event, print_line, rerun};

impl Test {
    /// Runs many short tests for up to `limit`, several at a time, as `perjury hunt` does. They differ in faults, timing and load,
    /// and up to half of the time goes to crash states, unless you name the faults.
    ///
    /// Options that you have set apply to every run, except that an excused failure is repeated
    /// with less load. [`Test::nemesis`] gives the faults to choose from. The first run of each kind of failure is kept.
    ///
    /// A [`Client`](crate::Client) serves several clusters at once, so it has to keep what belongs to one in its connections.
    ///
    /// ```no_run
    /// use std::time::Duration;
    ///
    /// # fn main() -> perjury::Result<()> {
    /// let test = || perjury::Test::from_file("tests/mykv.toml");
    /// let hunt = test()?.hunt(Duration::from_secs(600))?;
    /// for failure in hunt.failures() {
    ///     if let Some(smaller) = test()?.shrink(failure, Duration::from_secs(600))? {
    ///         println!("{smaller}");
    ///     }
    /// }
    /// hunt.assert_valid();
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If the test is invalid, has a custom workload or has no system file, or if a run had a harness error and none had a violation.
    pub fn hunt(self, limit: Duration) -> Result<HuntReport> {
        self.hunt_with(limit, None)
    }

    /// Like [`Test::hunt`], but with only crash states, as `perjury hunt --crash-states`. The verdict is unknown if none was
    /// checked. [`Test::crash_states`] limits the time for those of each run.
    ///
    /// # Errors
    /// As for [`Test::hunt`].
    pub fn hunt_crash_states(self, limit: Duration) -> Result<HuntReport> {
        self.hunt_with(limit, Some(MAX_SEARCH))
    }

    fn hunt_with(self, limit: Duration, crash_states: Option<Duration>) -> Result<HuntReport> {
        let (chosen, setup) = (self.chosen, into_search(self)?);
        let Some(system_file) = open_system_file(&setup)? else {
            return Err(Error::usage(
                "`hunt` needs a system file; for a Maelstrom node, use `run`",
            ));
        };
        let mut base = setup.spec.clone();
        base.name = Some("hunt".to_owned());
        base.crash_states = base.crash_states.or(crash_states);
        if !chosen.nemesis {
            SWARM.clone_into(&mut base.nemesis);
        }
        let choices = Choices::new(
            &*setup.environment(),
            base,
            &system_file,
            &Events::new(print_event),
        )
        .map_err(Error::of_engine)?;
        let (given, command) = (&setup.spec, cargo_test::test_command());
        let adjust = |test: &mut TestSpec| {
            if chosen.rate {
                test.rate = given.rate;
            }
            if chosen.request_timeout {
                test.request_timeout = given.request_timeout;
            }
            if chosen.concurrency {
                test.concurrency = given.concurrency;
            }
            test.interval = given.interval.or(test.interval);
            test.rerun = rerun(test.seed, &command);
        };
        print_line(&format!(
            "hunt with seeds from {}; repeat it with: {}",
            given.seed,
            given.command()
        ));
        for warning in choices.machine_limits.warnings() {
            print_line(&format!("warning: {warning}"));
        }
        let hunt = Hunt {
            choices: &choices,
            seed_at: &|index| given.seed.wrapping_add(index),
            // The command that repeats one run sets the variables.
            start: match (std::env::var(RUN_VARIABLE), cargo_test::seed()) {
                (Ok(run), _) if !run.is_empty() => Start::Run(run),
                (_, Ok(Some(_))) => Start::Seed,
                _ => Start::Opening,
            },
            adjust: &adjust,
            covered: Default::default(),
            baseline: Default::default(),
            runs: if cargo_test::image().is_some() {
                1
            } else {
                u64::MAX
            },
            store: &setup.store,
            limit: Some(limit),
            jobs: None,
        };
        let began = Instant::now();
        let tally = hunt.run(&Threads::new(&setup), &mut |event| {
            if let Event::Note(line) = event {
                print_line(&line);
            }
        });
        let tally = tally.map_err(Error::of_engine)?;
        let totals = tally.totals();
        let (summary, failures) = (
            tally.summary(began.elapsed()),
            tally.describe_failures(&|_, _| None),
        );
        let header = HuntRecord {
            system: given.target.name().to_owned(),
            command: given.command(),
            unavailable: choices.unavailable.clone(),
            machine_limits: choices.machine_limits.clone(),
            kinds_version: KINDS_VERSION,
            ..HuntRecord::default()
        };
        let page = match Page::new(&setup.store, header, &|_, _| None).write(&tally, began.elapsed(), false) {
            Ok(path) => path.display().to_string(),
            Err(error) => format!("not written: {error}"),
        };
        let text = sanitize_lines(&format!(
            "{summary}\n{failures}report: {page}\n{}",
            totals.conclusion()
        ));
        if totals.exit_code() == exit::HARNESS {
            return Err(Error::harness(text));
        }
        Ok(HuntReport {
            verdict: verdict_of(totals.exit_code()),
            runs: tally.runs(),
            failures: tally.failures().map(Report::read).collect::<Result<_>>()?,
            text,
        })
    }

    /// Looks for fewer faults, less time and less load with which a failure recurs, for up to about `limit`, as `perjury shrink`
    /// does. This test supplies the settings and the client; the other options are those of `failure`.
    ///
    /// Returns a failing run of the smallest case, or `None` if the failure did not recur in a final measurement. The plan, a
    /// bug report and a file for [`Test::regress`] are written to `shrunk.json`, `shrunk.md` and `regression.json`, beside the HTML
    /// report of `failure`.
    ///
    /// # Errors
    /// If `failure` is not a run of the same system with a violation, the test has a custom workload, or the harness fails.
    pub fn shrink(self, failure: &Report, limit: Duration) -> Result<Option<Report>> {
        let setup = into_search(self)?;
        let is_of_this_test =
            |spec: &TestSpec| spec.target == setup.spec.target && matches!(spec.rerun, Rerun::Program(_));
        let Some(base) = shrink::base_spec(&failure.evidence.test).filter(is_of_this_test) else {
            return Err(Error::usage(
                "the report to shrink is not from a run of this test's system",
            ));
        };
        let system_file = open_system_file(&setup)?;
        let launcher = Threads::new(&setup);
        let hidden = std::iter::once_with(|| shrink::hidden_kinds(&failure.evidence, &launcher)).flatten();
        let first_new = (failure
            .evidence
            .verdict
            .iter()
            .flat_map(|verdict| verdict.failures()))
        .chain(hidden.map(|kind| NamedFailure::new(kind, String::new())))
        .find(|one| system_file.as_ref().is_none_or(|file| !file.hunt.is_known(one)));
        let mut settings = base.settings.clone();
        settings.retain(|(name, _)| {
            system_file
                .as_ref()
                .is_some_and(|file| file.hunt.settings.contains_key(name))
        });
        settings.extend_from_slice(&setup.spec.settings);
        let options = shrink::Options {
            kind: first_new.map(|one| one.kind),
            base: TestSpec { settings, ..base },
            credentials: Vec::new(),
            store: setup.store.clone(),
            output: OutputFile::unnamed(failure.folder.path().join(shrink::PLAN_FILE), file_kinds::PLAN),
            regression: OutputFile::unnamed(
                failure.folder.path().join(regression::DEFAULT_FILE),
                file_kinds::REGRESSION,
            ),
            jobs: default_jobs(system_file.as_ref()),
            limit,
        };
        let shrunk = shrink::shrink(&failure.evidence, &options, &launcher, &Events::new(print_event))
            .map_err(Error::of_engine)?;
        print_line(&format!("reproduced: {}", shrunk.rate()));
        if shrunk.proof.is_some() {
            print_line(&format!(
                "regression file: {}",
                options.regression.path().display()
            ));
        }
        shrunk.kept.map(Report::read).transpose()
    }
}

fn into_search(test: Test) -> Result<Setup> {
    let setup = test.into_setup()?;
    // Its state would carry over from one cluster to another, and its check could then fail a correct system.
    if setup.workload.is_some() {
        return Err(Error::usage(
            "a custom workload serves one run, so `hunt` and `shrink` need a named workload",
        ));
    }
    Ok(setup)
}

/// `None` for a Maelstrom node.
fn open_system_file(setup: &Setup) -> Result<Option<SystemFile>> {
    let Target::External { system, .. } = &setup.spec.target else {
        return Ok(None);
    };
    let settings = setup.spec.settings.iter().cloned().collect();
    let mut file = systems::open(system, &settings, setup.client.is_none()).map_err(Error::of_engine)?;
    file.clients.embedded = setup.client.is_some();
    Ok(Some(file))
}

/// Runs each test on the calling thread, because a client cannot move to another process.
pub(super) struct Threads<'a> {
    setup: &'a Setup,
    /// The handles of the runs in progress, by seed; `None` once the search is interrupted.
    running: Arc<Mutex<Option<BTreeMap<u64, Interrupter>>>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<'a> Threads<'a> {
    pub(super) fn new(setup: &'a Setup) -> Self {
        Threads {
            setup,
            running: Arc::new(Mutex::new(Some(BTreeMap::new()))),
        }
    }
}

impl Launcher for Threads<'_> {
    fn launch(&self, spec: &TestSpec, store: &Path) -> perjury_engine::Result<FinishedRun> {
        let (running, seed) = (Arc::clone(&self.running), spec.seed);
        let options = RunOptions {
            store: store.to_owned(),
            check_limit: self.setup.check_limit,
            writes_reports: true,
            events: Events::new(move |event| match (event, &mut *lock(&running)) {
                (perjury_engine::Event::Running(handle), Some(running)) => {
                    drop(running.insert(seed, handle.clone()))
                }
                (perjury_engine::Event::Running(handle), None) => handle.interrupt(),
                (perjury_engine::Event::Stopped, Some(running)) => drop(running.remove(&seed)),
                _ => {}
            }),
        };
        FinishedRun::new(self.setup.run(spec, &options)?, store)
    }

    fn interrupt(&self) {
        let running = lock(&self.running).take();
        running
            .iter()
            .flat_map(BTreeMap::values)
            .for_each(Interrupter::interrupt);
    }

    fn is_interrupted(&self) -> bool {
        lock(&self.running).is_none()
    }
}

/// The result of [`Test::hunt`]. `Display` gives the summary that `perjury hunt` prints.
#[derive(Debug)]
#[must_use = "a report proves nothing until its verdict is checked, as by `assert_valid`"]
pub struct HuntReport {
    verdict: Verdict,
    runs: u64,
    failures: Vec<Report>,
    text: String,
}

impl HuntReport {
    /// Invalid if any run has a violation that the system file does not list as known. Valid if each workload has a valid run,
    /// and each `sometimes` assertion held in some run. Otherwise unknown.
    pub fn verdict(&self) -> Verdict {
        self.verdict
    }

    /// Passes only if the verdict is valid.
    ///
    /// # Panics
    /// If it is invalid or unknown, with each kind of failure and the command that repeats it.
    #[track_caller]
    pub fn assert_valid(&self) {
        assert!(
            self.verdict == Verdict::Valid,
            "the verdict is {}, not valid\n{self}",
            self.verdict
        );
    }

    /// The first run of each kind of failure.
    pub fn failures(&self) -> &[Report] {
        &self.failures
    }

    /// The number of runs.
    pub fn runs(&self) -> u64 {
        self.runs
    }
}

impl fmt::Display for HuntReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
