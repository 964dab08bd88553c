//! Carries a test out, in either environment, and hands back what is to be judged.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use perjury_checker::quorum::{self, Promise};
use perjury_checker::{Finding, History, Options as CheckOptions, Verdict, Witness};
use perjury_results::{MutantSeen, RunWriter, StoreError, TestRecord, Timestamp};
use perjury_runner::{Finished, Notice, Options, Runner};
use perjury_simulator::{Case, Comparison, Expected, Lockstep, RunOptions, Setup, Violation, Weather, Work};
use perjury_systems::replica::{ConfigError, NodeId};
use perjury_workloads::Workload;

use super::executed::{ExecutedTest, INTERRUPTED, drive};
use super::interrupt::Armed;
use super::{Trouble, foreign, maelstrom, quorums, run_file};
use crate::bundled::environment::{ClusterConfig, LockstepResult};
use crate::bundled::process::ProcessEnvironment;
use crate::bundled::traces;
use crate::foreign::environment::ForeignConfig;
use crate::maelstrom::environment::MaelstromConfig;
use crate::progress::Progress;

/// How often the history reaches the disk.
const FLUSH_EVERY: Duration = Duration::from_millis(100);

/// A test that is ready to run: everything that can be wrong with its options was found out.
pub enum PreparedTest {
    /// On real processes.
    Processes(Box<(Runner, ClusterConfig)>),
    /// In one thread.
    Simulation(Box<Case>),
    /// On somebody's own programs.
    Foreign(Box<(Runner, ForeignConfig)>),
    /// On nodes that speak Maelstrom's protocol.
    Maelstrom(Box<(Runner, MaelstromConfig)>),
}

impl PreparedTest {
    /// Checks a test before anything is started or written.
    pub fn new(record: &TestRecord) -> Result<Self, Trouble> {
        let usage = |problem: String| Trouble::Usage(problem);
        let options = Options {
            nodes: record.nodes,
            concurrency: record.concurrency,
            rate: record.rate,
            time_limit_ms: record.time_limit_ms,
            request_timeout_ms: record.request_timeout_ms,
            recovery_limit_ms: record.recovery_limit_ms,
            stop_on_violation: record.stop_on_violation,
            seed: record.seed,
            once: record.description.is_some() || record.maelstrom,
            has_traitors: !record.traitors.is_empty(),
            ..Options::default()
        };
        if let Some(description) = foreign::recorded(record)? {
            let runner = Runner::new(options, workload_of(record)?, record.plan.clone())
                .map_err(|error| usage(error.to_string()))?;
            let config = foreign::config(description, record);
            return Ok(PreparedTest::Foreign(Box::new((runner, config))));
        }
        if record.maelstrom {
            let config = maelstrom::config(record)?;
            let runner = Runner::new(options, workload_of(record)?, record.plan.clone())
                .map_err(|error| usage(error.to_string()))?;
            return Ok(PreparedTest::Maelstrom(Box::new((runner, config))));
        }
        let mut config = config_of(record);
        if record.environment == "sim" {
            let mut setup = Setup::new(&record.system, &record.workload, options);
            setup.workload = work_of(record);
            setup.settings = record.settings.clone();
            setup.mutant = config.mutant;
            setup.traitors = config.traitors;
            setup.plan = record.plan.clone();
            setup.weather = Weather::FAIR;
            setup.max_events *= u64::from(record.nodes.div_ceil(super::args::MAX_NODES));
            perjury_simulator::validate(&setup).map_err(|error| usage(error.to_string()))?;
            return Ok(PreparedTest::Simulation(Box::new(run_file::new(setup, true))));
        }
        config.traces = true;
        config.messages = true;
        config.validate().map_err(|error| usage(error.to_string()))?;
        let workload = workload_of(record)?;
        let runner =
            Runner::new(options, workload, record.plan.clone()).map_err(|error| usage(error.to_string()))?;
        Ok(PreparedTest::Processes(Box::new((runner, config))))
    }

    /// A run that was read from a file, where its record says. Processes are led through it in step, unless something
    /// happens in it that they cannot do: then they follow its faults with times.
    pub fn of(case: &Case, record: &TestRecord) -> Result<Self, Trouble> {
        if record.environment == "sim" {
            return Ok(PreparedTest::Simulation(Box::new(case.clone())));
        }
        let mut ready = Self::new(record)?;
        if let PreparedTest::Processes(parts) = &mut ready {
            let usage = |error: ConfigError| Trouble::Usage(error.to_string());
            let (runner, config) = &mut **parts;
            config.members = case.setup.members;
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
                config.seed = case.setup.noise();
                config.lockstep = Some(Arc::new(lockstep));
            }
            config.validate().map_err(usage)?;
        }
        Ok(ready)
    }

    /// What the run is judged by, if that is not simply linearizability.
    pub fn describe_promise(&self, record: &TestRecord) -> Option<String> {
        match self {
            _ if record.expected.is_some() => foreign::describe_promise(record),
            PreparedTest::Processes(parts) => quorums::describe_promise(record, &parts.1.cluster()),
            PreparedTest::Simulation(case) => quorums::describe_promise(record, &case.setup.as_asked()),
            PreparedTest::Foreign(_) => foreign::describe_promise(record),
            PreparedTest::Maelstrom(_) => Some(format!(
                "n{} is called n0 in messages and logs, as Maelstrom counts from 0",
                record.nodes
            )),
        }
    }

    /// Runs it. What goes wrong with the harness itself is in what comes back.
    pub fn run(
        self,
        record: &TestRecord,
        writer: &mut RunWriter,
        quiet: bool,
    ) -> Result<ExecutedTest, Trouble> {
        let folder = writer.folder().path().join("nodes");
        let mut recorder = Recorder::new(writer);
        let mut progress = Progress::new(Duration::from_millis(record.time_limit_ms), quiet);
        let mut listener = |notice: &Notice| {
            recorder.notice(notice);
            progress.notice(notice);
        };
        let mut ran = match self {
            PreparedTest::Processes(ready) => on_processes(*ready, &folder, &mut listener)?,
            PreparedTest::Simulation(case) => in_simulation(*case, &mut listener)?,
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
        if record.environment != "sim" {
            recorder.correct_start(record);
        }
        ran.finished
            .trouble
            .extend(recorder.failed.map(|error| error.to_string()));
        Ok(ran)
    }
}

/// What the record of a test says of its cluster.
fn config_of(record: &TestRecord) -> ClusterConfig {
    let mut config = ClusterConfig::new(&record.system, record.nodes, PathBuf::new());
    config.settings = record.settings.clone();
    let mutant = record.mutant.as_deref().and_then(|name| name.split_once('/'));
    config.mutant = mutant.map(|(_, name)| name.to_owned());
    config.seed = record.seed;
    let traitors = record.traitors.iter();
    config.traitors = traitors
        .filter_map(|(node, lie)| Some((NodeId(node.0), lie.parse().ok()?)))
        .collect();
    config
}

/// What its system promises of registers.
fn promised(record: &TestRecord) -> Promise {
    match &record.description {
        Some(description) => description.promise.unwrap_or_default(),
        None => perjury_simulator::promised(&record.system, &config_of(record).cluster()),
    }
}

/// Judges a run's history by what was promised to its clients, or by what is expected instead.
pub fn judge(
    record: &TestRecord,
    history: &History,
    options: &CheckOptions,
) -> Result<Vec<Finding>, Trouble> {
    let workload = workload_of(record)?;
    if record.expected.is_none() {
        return Ok(workload.judge(history, options));
    }
    // What answers tell of replicas is held against what the system promises: no other rule makes it take more of them.
    let mut seen = history.clone();
    for operation in &mut seen.operations {
        operation.completion.quorum = None;
    }
    let mut findings = workload.judge(&seen, options);
    findings.extend(quorum::evidence(history, promised(record)));
    Ok(findings)
}

/// What its system promises of its registers, or what is expected of it.
pub fn promise_of(record: &TestRecord) -> Promise {
    record.expected.unwrap_or_else(|| promised(record))
}

/// What its clients do, which judges what its system promises them.
pub fn workload_of(record: &TestRecord) -> Result<Box<dyn Workload>, Trouble> {
    let agrees_within_ms = perjury_simulator::agrees_within_ms(&record.system, &config_of(record).cluster());
    let mut options = work_of(record).options(promise_of(record), agrees_within_ms);
    if record.maelstrom {
        maelstrom::apply_settings(record, &mut options)?;
    }
    perjury_workloads::build(&record.workload, &options).map_err(|error| Trouble::Usage(error.to_string()))
}

/// What it says of its workload.
fn work_of(record: &TestRecord) -> Work {
    Work {
        name: record.workload.clone(),
        keys: Some(record.keys).filter(|keys| *keys > 0),
        values: record.values.map(|values| values.min(u64::from(u32::MAX)) as u32),
        ops_per_key: None,
        txn_length: record.txn_length,
        reads: record.reads,
    }
}

fn on_processes(
    (runner, mut config): (Runner, ClusterConfig),
    folder: &Path,
    listener: &mut dyn FnMut(&Notice),
) -> Result<ExecutedTest, Trouble> {
    folder.clone_into(&mut config.folder);
    let lockstep = config.lockstep.clone();
    let (system, cluster, mutant) = (config.system.clone(), config.cluster(), config.mutant.is_some());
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
    let (mut finished, summary) = drive(
        runner,
        move || interrupter.interrupt(),
        |step| environment.run(step, listener),
    )?;
    let mut observed = Vec::new();
    let mut more: Vec<Finding> = match traces::judge(&system, &cluster, folder, began, &mut observed) {
        Ok(finding) => finding.into_iter().collect(),
        Err(error) => {
            finished
                .trouble
                .push(format!("cannot read the nodes' traces: {error}"));
            Vec::new()
        }
    };
    if let (Some(lockstep), Some(led)) = (lockstep, &summary.led) {
        in_step(&lockstep, led, &mut finished, &mut more);
    } else {
        more.extend(perjury_simulator::detection::judge_processes(
            &system, &cluster, &finished,
        ));
    }
    let mutant = mutant.then_some(MutantSeen {
        reached: summary.mutant_reached,
        differed: summary.mutant_differed,
    });
    Ok(ExecutedTest {
        finished,
        more,
        mutant,
        messages: summary.messages,
        gossip: traces::gossip::condense(&observed),
        case: None,
    })
}

/// What is to be said of a run that processes were led through, besides what they left behind.
fn in_step(lockstep: &Lockstep, led: &LockstepResult, finished: &mut Finished, more: &mut Vec<Finding>) {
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
        && !more.iter().any(|finding| {
            finding.verdict == Verdict::Invalid && finding.sentence.contains(&unseen.property())
        })
    {
        // It is a property of the states, which no trace shows.
        let property = match unseen {
            Violation::Invariant(_) => traces::PROPERTY.to_owned(),
            other => other.property(),
        };
        more.retain(|finding| finding.property != property || finding.verdict == Verdict::Invalid);
        let sentence = format!(
            "After turn {turns}, with all nodes in the states of the simulation until then: {unseen}."
        );
        more.push(finding(&property, sentence, "states of the nodes, turn by turn"));
    }
}

/// Events before the breach of an invariant that are described in its story.
const DESCRIBED: u64 = 50_000;

fn in_simulation(mut case: Case, listener: &mut dyn FnMut(&Notice)) -> Result<ExecutedTest, Trouble> {
    let usage = |error: ConfigError| Trouble::Usage(error.to_string());
    let wanted = RunOptions {
        notices: true,
        messages: true,
        ..case.wanted()
    };
    let stopped = Arc::new(AtomicBool::new(false));
    let stop = Arc::clone(&stopped);
    let _armed = Armed::new(move || {
        say!("{INTERRUPTED}");
        stop.store(true, Ordering::SeqCst);
    })?;
    let stop = || stopped.load(Ordering::SeqCst);
    let mut outcome = perjury_simulator::run_until(&case.setup, &wanted, &stop).map_err(usage)?;
    let breached = outcome
        .violations
        .iter()
        .any(|violation| matches!(violation, Violation::Invariant(_)));
    let cut_short = outcome.finished.interrupted;
    let compared = match cut_short {
        true => Comparison::Nothing,
        false => case.compare(&outcome).map_err(usage)?,
    };
    // The whole run comes to something else.
    case.expected = (!cut_short).then(|| Expected::of(&outcome));
    case.version = env!("CARGO_PKG_VERSION").to_owned();
    say!(
        "{} events in {:.1} s of virtual time{}, trace hash {:016x}",
        outcome.events,
        outcome.virtual_ns as f64 / 1e9,
        if breached { " until an invariant broke" } else { "" },
        outcome.hash
    );
    let setup = &case.setup;
    let mut more: Vec<Finding> = outcome
        .violations
        .iter()
        .filter_map(|violation| match violation {
            // The history is judged with the budget that was asked for; failures are in what the test left behind.
            Violation::History(_) | Violation::System(_) => None,
            Violation::Invariant(breach) => Some((traces::PROPERTY.to_owned(), breach.to_string())),
            Violation::Stalled { .. } | Violation::Runaway | Violation::Stuck => {
                Some((violation.property(), violation.to_string()))
            }
        })
        .map(|(property, what)| broken(&property, &what, outcome.virtual_ns))
        .collect();
    if breached {
        // The breach ended the run before clients could see what comes of it. The same run again, without looking
        // inside, shows that; and this time with what the nodes did before.
        let at = outcome.events;
        let subject = outcome
            .violations
            .iter()
            .find_map(Violation::subject)
            .map(str::to_owned);
        // A transaction that is found half done in the end may have begun at any time.
        let from = if subject.is_some() {
            0
        } else {
            at.saturating_sub(DESCRIBED)
        };
        let wanted = RunOptions {
            invariants: false,
            transcript: Some((from, at + 1)),
            ..wanted
        };
        outcome = perjury_simulator::run_until(setup, &wanted, &stop).map_err(usage)?;
        if let Some(finding) = more.first_mut()
            && let Some(witness) = finding.witnesses.first_mut()
        {
            let story = traces::retold(
                &setup.system,
                &outcome.transcript,
                subject.as_deref(),
                &finding.sentence,
            );
            witness.story.splice(0..0, story);
        }
    }
    for notice in &outcome.notices {
        listener(notice);
    }
    if more.is_empty() {
        more.push(Finding {
            property: traces::PROPERTY.to_owned(),
            verdict: Verdict::Valid,
            sentence: traces::unbroken(outcome.events, "events", outcome.measured.as_deref()),
            method: "after every step".to_owned(),
            operations: 0,
            states: 0,
            witnesses: Vec::new(),
            linearizations: Vec::new(),
            levels: Vec::new(),
        });
    }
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
        more,
        mutant,
        messages: outcome.messages,
        gossip: traces::gossip::condense(&outcome.observations),
        case: Some((case, compared)),
    })
}

fn broken(property: &str, what: &str, virtual_ns: u64) -> Finding {
    let sentence = format!("At {:.3} s: {what}.", virtual_ns as f64 / 1e9);
    finding(property, sentence, "after every step")
}

fn finding(property: &str, sentence: String, method: &str) -> Finding {
    let witness = Witness {
        key: None,
        operations: Vec::new(),
        culprit: None,
        story: vec![sentence.clone()],
        orders: Vec::new(),
    };
    Finding {
        property: property.to_owned(),
        verdict: Verdict::Invalid,
        sentence,
        method: method.to_owned(),
        operations: 0,
        states: 0,
        witnesses: vec![witness],
        linearizations: Vec::new(),
        levels: Vec::new(),
    }
}

/// Writes notices down as they come. When that fails the run goes on, but the failure is the harness's.
struct Recorder<'a> {
    writer: &'a mut RunWriter,
    flushed: Instant,
    failed: Option<StoreError>,
    /// The wall clock at time zero of the history, which comes only after the cluster's processes were started.
    time_zero: Option<Timestamp>,
}

impl<'a> Recorder<'a> {
    fn new(writer: &'a mut RunWriter) -> Self {
        Recorder {
            writer,
            flushed: Instant::now(),
            failed: None,
            time_zero: None,
        }
    }

    /// Records time zero as the start of the run: the nodes' logs are put beside the operations by it.
    fn correct_start(&mut self, record: &TestRecord) {
        if let (Some(started_at), None) = (self.time_zero, &self.failed) {
            self.failed = self
                .writer
                .write_test(&TestRecord {
                    started_at,
                    ..record.clone()
                })
                .err();
        }
    }

    fn notice(&mut self, notice: &Notice) {
        if let (None, Notice::Phase { at, .. }) = (self.time_zero, notice) {
            self.time_zero = Timestamp::now().checked_sub(Duration::from_nanos(*at)).ok();
        }
        if self.failed.is_some() {
            return;
        }
        let mut done = self.writer.notice(notice);
        if self.flushed.elapsed() >= FLUSH_EVERY {
            done = done.and_then(|()| self.writer.flush());
            self.flushed = Instant::now();
        }
        self.failed = done.err();
    }
}
