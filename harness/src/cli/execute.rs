//! Carries a test out, in any environment, and hands back what is to be judged.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use perjury_checker::{Finding, Verdict, Witness};
use perjury_results::{BreachRecord, INVARIANTS, MutantSeen, RunWriter, StoreError, TestRecord, Timestamp};
use perjury_runner::{FinishedTest, Notice, Phase, Runner};
use perjury_simulator::{Comparison, ExpectedOutcome, Lockstep, ReplayCase, RunOptions, Setup, Violation};
use perjury_systems::invariants::Breach;
use perjury_systems::replica::ConfigError;

use super::checks::workload_of;
use super::executed::{ExecutedTest, INTERRUPTED, drive_to_end};
use super::interrupt::InterruptGuard;
use super::overload::{self, LoadMonitor};
use super::test_record::to_setup;
use super::{CommandError, foreign, maelstrom, quorums, run_file, timing};
use perjury_node::environment::{ClusterConfig, LockstepResult};
use perjury_node::process::ProcessEnvironment;
use perjury_node::traces;
use perjury_external::foreign::environment::ForeignConfig;
use perjury_external::maelstrom::environment::MaelstromConfig;
use super::progress::ProgressDisplay;

/// How often the history reaches the disk.
const FLUSH_EVERY: Duration = Duration::from_millis(100);

/// A test that is ready to run: everything that can be wrong with its options was found out.
pub enum PreparedTest {
    /// On real processes.
    Processes(Box<(Runner, ClusterConfig)>),
    /// In one thread.
    Simulation(Box<ReplayCase>),
    /// On somebody's own programs.
    Foreign(Box<(Runner, ForeignConfig)>),
    /// On nodes that speak Maelstrom's protocol.
    Maelstrom(Box<(Runner, MaelstromConfig)>),
}

impl PreparedTest {
    /// Checks a test before anything is started or written.
    pub fn new(record: &TestRecord) -> Result<Self, CommandError> {
        let usage = |error: &dyn std::fmt::Display| CommandError::Usage(error.to_string());
        let mut setup = to_setup(record);
        let runner = |setup: &Setup| {
            Runner::new(setup.options.clone(), workload_of(record)?, setup.plan.clone())
                .map_err(|error| usage(&error))
        };
        if let Some(description) = foreign::recorded_description(record)? {
            setup.options.external = Some(timing::external(record, &description));
            let patience_ms = description.start_timeout.unwrap_or_default().as_millis() as u64;
            setup.options.start_limit_ms = setup.options.start_limit_ms.max(patience_ms);
            let config = foreign::build_config(description, record);
            return Ok(PreparedTest::Foreign(Box::new((runner(&setup)?, config))));
        }
        if record.maelstrom {
            let config = maelstrom::build_config(record)?;
            return Ok(PreparedTest::Maelstrom(Box::new((runner(&setup)?, config))));
        }
        if record.environment == "sim" {
            setup.max_events *= u64::from(record.nodes.div_ceil(super::args::MAX_NODES));
            perjury_simulator::validate(&setup).map_err(|error| usage(&error))?;
            return Ok(PreparedTest::Simulation(Box::new(run_file::new(setup, true))));
        }
        let mut config = ClusterConfig::for_test(setup, PathBuf::new());
        config.traces = true;
        config.messages = true;
        config.validate().map_err(|error| usage(&error))?;
        Ok(PreparedTest::Processes(Box::new((
            runner(&config.setup)?,
            config,
        ))))
    }

    /// A run that was read from a file, where its record says. Processes are led through it in step, unless something
    /// happens in it that they cannot do: then they follow its faults with times.
    pub fn from_case(case: &ReplayCase, record: &TestRecord) -> Result<Self, CommandError> {
        if record.environment == "sim" {
            return Ok(PreparedTest::Simulation(Box::new(case.clone())));
        }
        let mut ready = Self::new(record)?;
        if let PreparedTest::Processes(parts) = &mut ready {
            let usage = |error: ConfigError| CommandError::Usage(error.to_string());
            let (runner, config) = &mut **parts;
            config.setup.members = case.setup.members;
            say!("simulating the run first, to know each node's steps; a long run takes a while");
            let (lockstep, as_simulated) =
                perjury_simulator::record_lockstep(&case.setup, case.invariants).map_err(usage)?;
            if let Some(obstacle) = lockstep.log.obstacle {
                say!(
                    "in this run {obstacle}, which real processes cannot repeat step by step: they get only its \
                     settings and its timed faults (--env sim repeats all of it)"
                );
            } else {
                *runner = as_simulated;
                config.setup.noise = Some(case.setup.noise_seed());
                config.lockstep = Some(Arc::new(lockstep));
            }
            config.validate().map_err(usage)?;
        }
        Ok(ready)
    }

    /// What the run is judged by, if that is not simply linearizability.
    pub fn describe_promise(&self, record: &TestRecord) -> Option<String> {
        match self {
            _ if record.expected.is_some() || record.isolation.is_some() => foreign::describe_promise(record),
            PreparedTest::Processes(parts) => quorums::describe_promise(record, &parts.1.setup.cluster()),
            PreparedTest::Simulation(case) => {
                quorums::describe_promise(record, &case.setup.effective_cluster())
            }
            PreparedTest::Foreign(_) => foreign::describe_promise(record),
            PreparedTest::Maelstrom(parts) => (parts.1.settings.first_node == 0).then(|| {
                format!(
                    "n{} is called n0 in messages and logs, as Maelstrom counts from 0",
                    record.nodes
                )
            }),
        }
    }

    /// Runs it, and adds to the record what only the run could tell. Harness errors are part of the result.
    pub fn run(
        self,
        record: &mut TestRecord,
        writer: &mut RunWriter,
        quiet: bool,
    ) -> Result<ExecutedTest, CommandError> {
        let folder = writer.folder().path().join("nodes");
        let mut recorder = NoticeWriter::new(writer);
        // A progress bar would draw over the printed logs.
        let quiet = quiet
            || matches!(&self, PreparedTest::Maelstrom(parts) if parts.1.settings.logs != <_>::default());
        let mut progress = ProgressDisplay::new(Duration::from_millis(record.time_limit_ms), quiet);
        let monitor = (record.environment != "sim").then(LoadMonitor::start);
        let mut deadlines_since = Instant::now();
        let mut listener = |notice: &Notice| {
            if matches!(
                notice,
                Notice::Phase {
                    phase: Phase::Heal,
                    ..
                }
            ) {
                deadlines_since = Instant::now();
            }
            recorder.write_notice(notice);
            progress.on_notice(notice);
        };
        let mut ran = match self {
            PreparedTest::Processes(ready) => on_processes(*ready, &folder, &mut listener)?,
            PreparedTest::Simulation(case) => run_in_simulation(*case, &mut listener)?,
            PreparedTest::Foreign(ready) => {
                let (runner, config) = *ready;
                foreign::run(runner, config, record, &folder, &mut listener)?
            }
            PreparedTest::Maelstrom(ready) => {
                let (runner, config) = *ready;
                maelstrom::run(runner, config, &folder, &mut listener)?
            }
        };
        progress.finish();
        if let Some(monitor) = monitor {
            record.overload = monitor.finish(deadlines_since);
            if let Some((plan, main_ms)) = ran.finished.realized.take() {
                (record.plan, record.time_limit_ms) = (plan, main_ms.max(1));
                record.waits.clear();
            }
            recorder.rewrite_record(record);
        }
        if let Some(overload) = &record.overload {
            overload::excuse_timeouts(overload, &mut ran.finished, &mut ran.environment_findings);
        }
        ran.finished
            .trouble
            .extend(recorder.failed.map(|error| error.to_string()));
        Ok(ran)
    }
}

fn on_processes(
    (runner, mut config): (Runner, ClusterConfig),
    folder: &Path,
    listener: &mut dyn FnMut(&Notice),
) -> Result<ExecutedTest, CommandError> {
    folder.clone_into(&mut config.folder);
    let lockstep = config.lockstep.clone();
    let setup = config.setup.clone();
    let environment = match ProcessEnvironment::start(config) {
        Ok(environment) => environment,
        Err(error) => return Ok(ExecutedTest::not_started(runner, &error)),
    };
    let interrupter = environment.interrupter();
    let began = environment.began().unwrap_or_else(|| {
        SystemTime::now()
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default()
    });
    let (mut finished, summary) = drive_to_end(
        runner,
        move || interrupter.interrupt(),
        |step| environment.run(step, listener),
    )?;
    let traced = traces::judge(&setup, folder, began).unwrap_or_else(|error| {
        finished
            .trouble
            .push(format!("cannot read the nodes' traces: {error}"));
        traces::TraceJudgement::default()
    });
    let mut more = Vec::from_iter(traced.finding);
    let (breach, evidence) = traced.breach.unzip();
    if let (Some(lockstep), Some(led)) = (lockstep, &summary.led) {
        report_lockstep(&lockstep, led, breach, &mut finished, &mut more);
    } else {
        more.extend(perjury_simulator::detection::judge_processes(
            &setup.system,
            &setup.cluster(),
            &finished,
        ));
    }
    let mutant = setup.mutant.is_some().then_some(MutantSeen {
        reached: summary.mutant_reached,
        differed: summary.mutant_differed,
    });
    Ok(ExecutedTest {
        finished,
        environment_findings: more,
        mutant,
        messages: summary.messages,
        gossip: traces::gossip::condense(&traced.observed),
        breach: evidence,
        elections: traced.elections,
        case: None,
    })
}

/// What is to be said of a run that processes were led through, besides what they left behind.
fn report_lockstep(
    lockstep: &Lockstep,
    led: &LockstepResult,
    traced: Option<Breach>,
    finished: &mut FinishedTest,
    more: &mut Vec<Finding>,
) {
    if let Some(why) = &led.stopped {
        finished.trouble.push(format!(
            "the processes could not follow the run to its end: {why}"
        ));
    }
    match &led.difference {
        Some(difference) => say!("the processes deviated from the simulated nodes: {difference}"),
        None => say!("{} steps, all as in the simulation", led.turns),
    }
    if let Some((turns, unseen)) = &lockstep.unseen
        && led.difference.is_none()
        && led.turns >= *turns
        && traced.is_none_or(|breach| breach.invariant != unseen.property())
    {
        // It is a property of the states, which no trace shows.
        let property = property_of(unseen);
        more.retain(|finding| finding.property != property || finding.verdict == Verdict::Invalid);
        let sentence = format!(
            "After turn {turns}, with all nodes in the states of the simulation until then: {unseen}."
        );
        let witnesses = vec![Witness::from_story(vec![sentence.clone()])];
        let finding = Finding::new(
            property,
            Verdict::Invalid,
            sentence,
            "states of the nodes, turn by turn",
        );
        more.push(finding.with_evidence(0, witnesses));
    }
}

/// All invariants of a protocol are one property of a verdict.
fn property_of(violation: &Violation) -> String {
    violation
        .breach()
        .map_or_else(|| violation.property(), |_| INVARIANTS.to_owned())
}

/// Events before the breach of an invariant that are described in its story.
const MAX_STORY_EVENTS: u64 = 50_000;

fn run_in_simulation(
    mut case: ReplayCase,
    listener: &mut dyn FnMut(&Notice),
) -> Result<ExecutedTest, CommandError> {
    let usage = |error: ConfigError| CommandError::Usage(error.to_string());
    let wanted = RunOptions {
        notices: true,
        messages: true,
        ..case.run_options()
    };
    let stopped = Arc::new(AtomicBool::new(false));
    let stop = Arc::clone(&stopped);
    let _armed = InterruptGuard::new(move || {
        say!("{INTERRUPTED}");
        stop.store(true, Ordering::SeqCst);
    })?;
    let stop = || stopped.load(Ordering::SeqCst);
    let mut outcome = perjury_simulator::run_until(&case.setup, &wanted, &stop).map_err(usage)?;
    // The history is judged with the budget that was asked for; failures are in what the test left behind.
    let ends_run =
        |violation: &&Violation| !matches!(violation, Violation::History(_) | Violation::System(_));
    let violation = outcome.violations.iter().find(ends_run).cloned();
    let breach = violation.as_ref().and_then(Violation::breach);
    let cut_short = outcome.finished.interrupted;
    let compared = match cut_short {
        true => Comparison::Nothing,
        false => case.compare(&outcome).map_err(usage)?,
    };
    // The whole run comes to something else.
    case.expected = (!cut_short).then(|| ExpectedOutcome::of(&outcome));
    case.version = env!("CARGO_PKG_VERSION").to_owned();
    say!(
        "{} events in {:.1} s of virtual time{}, trace hash {:016x}",
        outcome.events,
        outcome.virtual_ns as f64 / 1e9,
        if breach.is_some() {
            " until an invariant broke"
        } else {
            ""
        },
        outcome.hash
    );
    let setup = &case.setup;
    let mut evidence = violation.as_ref().map(|violation| BreachRecord {
        property: property_of(violation),
        at: outcome.virtual_ns,
        steps: Vec::new(),
    });
    if let (Some(breach), Some(evidence)) = (breach, &mut evidence) {
        // The breach ended the run before clients could see what comes of it. The same run again, without looking
        // inside, shows that; and this time with what the nodes did before.
        let from = match breach.subject {
            // A transaction that is found half done in the end may have begun at any time.
            Some(_) => 0,
            None => outcome.events.saturating_sub(MAX_STORY_EVENTS),
        };
        let wanted = RunOptions {
            invariants: false,
            transcript: Some((from, outcome.events + 1)),
            ..wanted
        };
        outcome = perjury_simulator::run_until(setup, &wanted, &stop).map_err(usage)?;
        evidence.steps = traces::proving_steps(&setup.system, &outcome.transcript, breach);
    }
    outcome.notices.iter().for_each(listener);
    let method = "after every step";
    let mut more = vec![match evidence.as_ref().zip(violation) {
        Some((evidence, violation)) => evidence.to_finding(&violation, method),
        None => {
            let sentence =
                traces::describe_unbroken(outcome.events, "events", outcome.measurements.as_deref());
            Finding::new(INVARIANTS, Verdict::Valid, sentence, method)
        }
    }];
    more.extend(perjury_simulator::detection::judge_simulated(
        setup,
        &outcome.finished,
    ));
    if !outcome.observations.is_empty() {
        let node_seconds = f64::from(setup.options.nodes) * outcome.virtual_ns as f64 / 1e9;
        say!(
            "a node sent {:.1} messages a second on average",
            outcome.packets.0 as f64 / node_seconds
        );
    }
    let mutant = setup.mutant.is_some().then_some(MutantSeen {
        reached: outcome.mutant.reached,
        differed: outcome.mutant.differed,
    });
    Ok(ExecutedTest {
        finished: outcome.finished,
        environment_findings: more,
        mutant,
        messages: outcome.messages,
        gossip: traces::gossip::condense(&outcome.observations),
        breach: evidence,
        elections: Vec::new(),
        case: Some((case, compared)),
    })
}

/// Writes notices down as they come. When that fails the run goes on, but the failure is the harness's.
struct NoticeWriter<'a> {
    writer: &'a mut RunWriter,
    flushed_at: Instant,
    failed: Option<StoreError>,
    /// The wall clock at time zero of the history, which comes only after the cluster's processes were started.
    time_zero: Option<Timestamp>,
}

impl<'a> NoticeWriter<'a> {
    fn new(writer: &'a mut RunWriter) -> Self {
        NoticeWriter {
            writer,
            flushed_at: Instant::now(),
            failed: None,
            time_zero: None,
        }
    }

    /// Stores the record again, with time zero as its start: the nodes' logs are aligned with the history by it.
    fn rewrite_record(&mut self, record: &mut TestRecord) {
        record.started_at = self.time_zero.unwrap_or(record.started_at);
        if self.failed.is_none() {
            self.failed = self.writer.write_test(record).err();
        }
    }

    fn write_notice(&mut self, notice: &Notice) {
        if let (None, Notice::Phase { at, .. }) = (self.time_zero, notice) {
            self.time_zero = Timestamp::now().checked_sub(Duration::from_nanos(*at)).ok();
        }
        if self.failed.is_some() {
            return;
        }
        let mut done = self.writer.write_notice(notice);
        if self.flushed_at.elapsed() >= FLUSH_EVERY {
            done = done.and_then(|()| self.writer.flush());
            self.flushed_at = Instant::now();
        }
        self.failed = done.err();
    }
}
