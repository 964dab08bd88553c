//! From the outcome of a run to its report: shrinks, describes and stores it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use perjury_core::Verdict;
use perjury_core::words::sanitize_lines;
use perjury_engine::{
    Environment, ExecutedTest, Expectation, Profile, RunContext, TestSpec, UnsupportedFaults, cargo_test,
    record,
};
use perjury_nemesis::Nemesis;
use perjury_results::TestRecord;
use perjury_runner::exit;
use perjury_simulator::counterexample::describe_run;
use perjury_simulator::run::RunFn;
use perjury_simulator::shrink::{Subject, shrink_with};
use perjury_simulator::{Outcome, ReplayCase, RunOptions, RunSize, Setup, ShrinkBudget, ShrunkRun};
use perjury_systems::replica::ConfigError;

use super::session::{Session, diagnose_nondeterminism, repeats, rerun_command, simulate, test_name, watch};
use crate::protocol::Protocol;
use crate::report::{Error, Report, Result};
use crate::stored;
use crate::watchdog::Watchdog;

const MAX_LINES: usize = 40;
/// A trace is chosen from this many last events, which bounds its memory.
const MAX_TRACED_EVENTS: u64 = 200_000;
const DEFAULT_SHRINK_LIMIT: Duration = Duration::from_secs(60);
/// How often nondeterministic code is run again for a trace of its failure.
const TRACE_ATTEMPTS: usize = 5;

impl<P: Protocol> Session<'_, P> {
    /// Runs a setup, and stores it whatever its verdict.
    pub(super) fn run(&self, setup: Setup, shrink: bool) -> Result<Report> {
        let wanted = stored::run_options(&stored::new_case(setup.clone(), true));
        let outcome = self.simulate(&setup, &wanted)?;
        Ok(self.report(setup, outcome, shrink)?.0)
    }

    /// Stores a run, shrunk if it fails. Also returns it as a regression case.
    pub(super) fn report(
        &self,
        mut setup: Setup,
        mut outcome: Outcome,
        shrink: bool,
    ) -> Result<(Report, ReplayCase)> {
        let (seed, watchdog) = (setup.options.seed, self.watchdog);
        let is_deterministic = repeats::<P>(watchdog, &setup, &mut outcome);
        if outcome.is_clean() && !is_deterministic && self.options.check_determinism {
            outcome = diagnose_nondeterminism::<P>(watchdog, &setup)?;
        }
        let is_clean = outcome.is_clean();
        let mut summary = format!("seed {seed} fails");
        let varied = setup
            .settings
            .iter()
            .filter(|(name, _)| self.options.variations.contains_key(*name));
        for (index, (name, value)) in varied.enumerate() {
            summary += &format!("{} {name}={value}", if index == 0 { " with" } else { "," });
        }
        if !is_deterministic {
            summary += "; not shrunk, because the protocol is not deterministic, and a rerun may pass";
        } else if shrink && !is_clean {
            let deadline = self
                .deadline
                .unwrap_or_else(|| Instant::now() + DEFAULT_SHRINK_LIMIT);
            if let Some(shrunk) = self.shrink(&setup, &outcome, deadline) {
                let (from, to) = (shrunk.before, shrunk.size);
                summary += &format!(
                    "; shrunk from {} operations and {} messages to {} and {}",
                    from.operations, from.delivered, to.operations, to.delivered
                );
                (setup, outcome) = (shrunk.setup, shrunk.outcome);
            }
            if Instant::now() >= deadline {
                summary += "; shrinking stopped at the time limit";
            }
        }

        let mut case = stored::new_case(setup, true);
        if !is_clean {
            outcome = self.with_details(&case, outcome);
            case.story = describe_run(&case.setup, &outcome, MAX_LINES)
                .iter()
                .map(ToString::to_string)
                .collect();
        }
        let is_safety = outcome.violates_safety();
        let record = stored::from_setup(
            &case.setup,
            &record::short_name(&test_name()),
            "sim",
            rerun_command(seed),
        );
        let options = perjury_engine::RunOptions {
            store: self.options.store.clone().unwrap_or_else(cargo_test::store),
            check_limit: cargo_test::CHECK_LIMIT,
            writes_reports: true,
            events: Default::default(),
        };
        let repeat: &RunFn = &|setup, wanted| simulate::<P>(watchdog, setup, wanted);
        let mut finished = FinishedRun {
            case: &case,
            outcome: Some(outcome),
            run: is_deterministic.then_some(repeat),
        };
        let run = perjury_engine::execute(&mut finished, &record, &options).map_err(Error::new)?;
        let verdict = match run.summary.exit_code {
            _ if !is_clean => Verdict::Invalid,
            exit::VALID => Verdict::Valid,
            exit::VIOLATION => Verdict::Invalid,
            _ => Verdict::Unknown,
        };
        if is_clean {
            summary = perjury_results::console::render_summary(&run.evidence, None, false)
                .trim_end()
                .to_owned();
        }
        let report = Report {
            verdict,
            summary,
            runs: 1,
            seed,
            counterexample: case.story.clone(),
            folder: Some(run.folder),
            rerun: rerun_command(seed),
            unsaved: None,
        };
        // Shrinking may have left too little time for the fixed protocol to recover.
        case.setup.safety_only |= is_safety;
        Ok((report, case))
    }

    fn shrink(&self, original: &Setup, outcome: &Outcome, deadline: Instant) -> Option<ShrunkRun> {
        let watchdog = Watchdog {
            deadline: Some(deadline),
            ..self.watchdog
        };
        let (is_safety, is_stuck) = (outcome.violates_safety(), AtomicBool::new(false));
        let min_nodes = self.options.nodes.unwrap_or(3);
        let run = |setup: &Setup, wanted: &RunOptions| {
            // With other settings, fewer nodes or less time to recover, even the fixed protocol might fail.
            let has_time = is_safety || setup.options.recovery_limit_ms == original.options.recovery_limit_ms;
            if setup.settings != original.settings || setup.options.nodes < min_nodes || !has_time {
                return Err(ConfigError("outside the simulation's options".to_owned()));
            }
            // Each blocked candidate leaves a thread behind, so the first one ends shrinking.
            watch::<P>(watchdog, setup, wanted).map_err(|stopped| {
                is_stuck.fetch_or(stopped.is_blocked, Ordering::Relaxed);
                ConfigError(stopped.reason)
            })
        };
        let mut show = |_, size: &RunSize| {
            let (
                seed,
                RunSize {
                    operations,
                    delivered,
                    ..
                },
            ) = (original.options.seed, size);
            self.progress.set(format!(
                "shrinking seed {seed}: {operations} operations and {delivered} messages"
            ));
        };
        show(0, &RunSize::of(original, outcome));
        let stop = || is_stuck.load(Ordering::Relaxed) || Instant::now() >= deadline;
        let subject = Subject {
            run: &run,
            invariants: true,
            may_script: !P::FIFO,
        };
        shrink_with(subject, original, ShrinkBudget::default(), &stop, &mut show).ok()?
    }

    /// The same failure with its messages and a transcript. If it does not recur, it stays without them.
    fn with_details(&self, case: &ReplayCase, outcome: Outcome) -> Outcome {
        let traced = (outcome.events.saturating_sub(MAX_TRACED_EVENTS), u64::MAX);
        let wanted = RunOptions {
            transcript: Some(traced),
            ..stored::run_options(case)
        };
        let mut repeated = (0..TRACE_ATTEMPTS).map_while(|_| self.simulate(&case.setup, &wanted).ok());
        repeated
            .find(|again| again.failure_kind() == outcome.failure_kind())
            .unwrap_or(outcome)
    }
}

/// Hands a run to the engine, which checks and stores it.
struct FinishedRun<'a> {
    case: &'a ReplayCase,
    outcome: Option<Outcome>,
    run: Option<&'a RunFn<'a>>,
}

impl Environment for FinishedRun<'_> {
    fn describe(&self, _: &TestSpec, _: Expectation, _: &mut TestRecord) -> perjury_engine::Result<Profile> {
        Err(perjury_engine::Error::harness(
            "a simulated run is planned by its seed",
        ))
    }

    fn unsupported_faults(&self, _: &TestRecord, _: &Nemesis) -> perjury_engine::Result<UnsupportedFaults> {
        Ok(UnsupportedFaults::new())
    }

    fn validate(&self, _: &TestRecord) -> perjury_engine::Result<()> {
        Ok(())
    }

    fn run(&mut self, _: &TestRecord, context: &mut RunContext<'_>) -> perjury_engine::Result<ExecutedTest> {
        let outcome = self
            .outcome
            .take()
            .ok_or_else(|| perjury_engine::Error::harness("the run is already stored"))?;
        let trace = String::from_iter(
            outcome
                .transcript
                .iter()
                .map(|line| sanitize_lines(&line.to_string()) + "\n"),
        );
        let (mut executed, ..) = stored::convert(outcome, self.run, self.case.clone(), context)?;
        executed
            .files
            .extend((!trace.is_empty()).then(|| ("trace.txt", trace.into_bytes())));
        // The protocol may have no invariants, so the report must not say that they held.
        executed
            .finished
            .checked
            .findings
            .retain(|finding| finding.verdict != Verdict::Valid);
        Ok(executed)
    }
}
