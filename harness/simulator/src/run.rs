//! Executes one simulated run, from its setup to its outcome.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZero;

use perjury_checker::budget::Budget;
use perjury_checker::{Finding, Options as Checking, Verdict};
use perjury_nemesis::Node;
use perjury_runner::{Failure, FinishedTest, Messages, Notice, Runner, Summary};
use perjury_systems::api::Command;
use perjury_systems::invariants::Breach;
use perjury_systems::observation::Observation;
use perjury_systems::replica::{ConfigError, MutantCounts};
use perjury_systems::skeleton::marks::Mark;
use perjury_systems::{registry, with_system};
use serde::{Deserialize, Serialize};

use crate::environment::{Environment, RunEnd};
use crate::setup::{Branch, Setup};
use crate::systems::{self, Simulated, agrees_within_ms_as, promise_of};
use crate::world::turns::TurnLog;
use crate::world::{
    Invariants, MILLISECOND, MessageLog, NoInvariants, Recording, ScriptEffects, Transcript, TranscriptLine,
};

/// The checks and records of a run besides its outcome. Nothing here changes what happens in it, but for `invariants` (a
/// breach ends the run) and `branch`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunOptions {
    /// Check the system's invariants after every step.
    pub invariants: bool,
    /// Keep everything that the runner tells its listeners.
    pub notices: bool,
    /// Keep the hash after every event.
    pub hashes: bool,
    /// Describe the events from this one up to that one in full.
    pub transcript: Option<(u64, u64)>,
    /// Keep the messages between nodes.
    pub messages: bool,
    /// Have the history judged.
    pub judge: bool,
    /// Keep what a script could be made of.
    pub recording: bool,
    /// Keep what processes can be led through; together with `recording`.
    pub turn_log: bool,
    /// Draw the noise anew from some event on.
    pub branch: Option<Branch>,
}

impl Default for RunOptions {
    fn default() -> Self {
        RunOptions {
            invariants: true,
            notices: false,
            hashes: false,
            transcript: None,
            messages: false,
            judge: true,
            recording: false,
            turn_log: false,
            branch: None,
        }
    }
}

/// The kind of evidence against a system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ViolationKind {
    /// The clients' history alone.
    History,
    /// The state inside the nodes.
    Invariant,
    /// A node died, or a healthy cluster did not serve or did not come to rest.
    Liveness,
    /// The median cost of many runs.
    Cost,
}

/// Why a run failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Violation {
    /// The history proves it.
    History(Finding),
    /// An invariant of the protocol broke.
    Invariant(Breach),
    /// A node died, or the cluster did not recover.
    System(Failure),
    /// A majority of healthy nodes did not serve while the others were down.
    Stalled {
        /// The majority.
        quorum: Vec<Node>,
        /// How long it had, in milliseconds.
        limit_ms: u64,
        /// What keeps them from it, as far as they know.
        obstacles: Vec<(Node, String)>,
    },
    /// There were more events than any run needs.
    Runaway,
    /// Nothing was planned any more, though the test was not over.
    Stuck,
}

impl Violation {
    /// The violated property, as one word: the same word is the same property.
    pub fn property(&self) -> String {
        match self {
            Violation::History(finding) => finding.property.clone(),
            Violation::Invariant(breach) => breach.invariant.clone(),
            Violation::System(Failure::NodeDied { .. }) => "node-died".to_owned(),
            Violation::System(Failure::NeverServed { .. }) => "never-serves".to_owned(),
            Violation::System(Failure::DidNotRecover { .. }) => "does-not-recover".to_owned(),
            Violation::System(Failure::DidNotRejoin { .. }) => "does-not-rejoin".to_owned(),
            Violation::System(Failure::FinalReadsFailed { .. }) => "final-reads-failed".to_owned(),
            Violation::Stalled { .. } => "majority-does-not-serve".to_owned(),
            Violation::Runaway => "runaway".to_owned(),
            Violation::Stuck => "stuck".to_owned(),
        }
    }

    /// The breach, if it is one of an invariant.
    pub fn breach(&self) -> Option<&Breach> {
        match self {
            Violation::Invariant(breach) => Some(breach),
            _ => None,
        }
    }

    /// The kind of evidence.
    pub fn kind(&self) -> ViolationKind {
        match self {
            Violation::History(_) => ViolationKind::History,
            Violation::Invariant(_) => ViolationKind::Invariant,
            _ => ViolationKind::Liveness,
        }
    }

    /// Whether clients' history alone proves it.
    pub fn is_black_box(&self) -> bool {
        self.kind() == ViolationKind::History
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Violation::History(finding) => write!(f, "{}: {}", finding.property, finding.sentence),
            Violation::Invariant(breach) => breach.fmt(f),
            Violation::System(failure) => failure.fmt(f),
            Violation::Stalled {
                quorum,
                limit_ms,
                obstacles,
            } => {
                let nodes: Vec<String> = quorum.iter().map(Node::to_string).collect();
                let nodes = nodes.join(", ");
                write!(
                    f,
                    "the healthy, connected majority {nodes} did not become available within {limit_ms} ms"
                )?;
                for (node, why) in obstacles {
                    write!(f, "; {node}: {why}")?;
                }
                Ok(())
            }
            Violation::Runaway => f.write_str("the run exceeded its event limit"),
            Violation::Stuck => f.write_str("no events were left before the test had finished"),
        }
    }
}

/// An operator's request to a node, with its time in nanoseconds.
pub type Asked = (u64, Node, Command);

/// The outcome of a run.
#[derive(Debug)]
pub struct Outcome {
    /// Everything that the test left behind.
    pub finished: FinishedTest,
    /// The judged summary; without findings, if no judgement was wanted.
    pub summary: Summary,
    /// Everything that is wrong, what the history proves first; empty for a clean run.
    pub violations: Vec<Violation>,
    /// What the system's invariants have to tell though nothing broke them, such as how long rows were held.
    pub measurements: Option<String>,
    /// How many events there were.
    pub events: u64,
    /// Virtual time at the end, in nanoseconds.
    pub virtual_ns: u64,
    /// A hash of everything that happened: the same on every machine and in every build.
    pub hash: u64,
    /// How often the planted mistake was asked and decided otherwise, over all nodes and incarnations.
    pub mutant: MutantCounts,
    /// Which steps nodes recorded, and how often; and which of [`all_marks`] were reached, each as 1.
    pub marks: BTreeMap<&'static str, u64>,
    /// The triggers that struck, with node and time in nanoseconds.
    pub struck: Vec<(usize, Node, u64)>,
    /// Packets sent, and of these lost.
    pub packets: (u64, u64),
    /// How many messages reached a process.
    pub delivered: u64,
    /// How many fsyncs were begun.
    pub fsyncs: u64,
    /// Time without a leader after everything was healed, as if the run were not slowed down.
    pub leaderless_ms: u64,
    /// When the noise was drawn anew, if it was, in nanoseconds.
    pub branched_ns: Option<u64>,
    /// The parts of the script that took effect, if there was one.
    pub played: ScriptEffects,
    /// The material for a script, if it is kept; with what the operator asked, and when.
    pub recording: Option<(Recording, Vec<Asked>)>,
    /// The turns that processes can be led through, if they are kept.
    pub turn_log: Option<TurnLog>,
    /// The runner's notices, if they are kept.
    pub notices: Vec<Notice>,
    /// The hash after every event, if it was wanted.
    pub hashes: Vec<u64>,
    /// Descriptions of events, if they were wanted.
    pub transcript: Vec<TranscriptLine>,
    /// The messages between nodes, if they were wanted.
    pub messages: Option<Messages>,
    /// When whose disk began to make writes durable, in nanoseconds, if messages were wanted.
    pub syncs: Vec<(u64, Node)>,
    /// When which node came to know what, if messages were wanted.
    pub observations: Vec<(u64, Node, Observation)>,
}

impl Outcome {
    /// Whether nothing is wrong.
    pub fn is_clean(&self) -> bool {
        self.violations.is_empty()
    }
}

/// The mark of the cluster as a whole, which no node can see.
const TWO_LEADERS: Mark = Mark {
    name: "two-leaders-at-once",
    about: "two nodes claimed to lead at the same time",
};

fn declared_marks(system: &str) -> &'static [Mark] {
    registry::find_system(system).map_or(&[], |known| known.marks)
}

/// Everything that runs of this system should reach.
pub fn all_marks(system: &str) -> impl Iterator<Item = &'static Mark> {
    // Systems whose first node always coordinates declare no marks, and cannot reach this one.
    let leads =
        registry::find_system(system).is_none_or(|known| !known.leaderless && !known.marks.is_empty());
    declared_marks(system).iter().chain(leads.then_some(&TWO_LEADERS))
}

/// Checks a setup before it is run.
///
/// # Errors
/// What cannot be, and what would be right.
pub fn validate(setup: &Setup) -> Result<(), ConfigError> {
    with_system!(&*setup.system, R => validate_as::<R>(setup))
        .unwrap_or_else(|| Err(systems::unknown_system(&setup.system)))
}

fn validate_as<R: Simulated>(setup: &Setup) -> Result<(), ConfigError> {
    setup
        .options
        .validate(&setup.plan)
        .map_err(|error| ConfigError(error.0))?;
    perjury_workloads::build(&setup.workload.name, &workload_options::<R>(setup))
        .map_err(|error| ConfigError(error.to_string()))?;
    if let Some(script) = &setup.script {
        script.validate(setup.options.nodes).map_err(ConfigError)?;
    }
    R::validate(&setup.cluster())
}

/// The shape of a setup's workload.
fn workload_options<R: Simulated>(setup: &Setup) -> perjury_workloads::Options {
    let cluster = setup.cluster();
    let agrees_within_ms = agrees_within_ms_as::<R>(&cluster);
    setup
        .workload
        .to_options(promise_of::<R>(&setup.effective_cluster()), agrees_within_ms)
}

/// The runner of a setup that is valid.
fn runner_as<R: Simulated>(setup: &Setup) -> Result<Runner, ConfigError> {
    validate_as::<R>(setup)?;
    let workload = perjury_workloads::build(&setup.workload.name, &workload_options::<R>(setup))
        .map_err(|error| ConfigError(error.to_string()))?;
    let runner = Runner::new(setup.options.clone(), workload, setup.plan.clone())
        .map_err(|error| ConfigError(error.0))?;
    match &setup.script {
        Some(script) => runner
            .with_operations(&script.operations)
            .map_err(|error| ConfigError(error.0)),
        None => Ok(runner),
    }
}

/// The same, of a bundled system.
pub(crate) fn runner_of(setup: &Setup) -> Result<Runner, ConfigError> {
    with_system!(&*setup.system, R => runner_as::<R>(setup))
        .unwrap_or_else(|| Err(systems::unknown_system(&setup.system)))
}

/// Runs a test.
///
/// # Errors
/// If the setup cannot be run.
pub fn run(setup: &Setup, wanted: &RunOptions) -> Result<Outcome, ConfigError> {
    run_until(setup, wanted, &|| false)
}

/// The same, until the user has had enough, which `stop` says: then everything is healed, and what there is is judged.
///
/// # Errors
/// If the setup cannot be run.
pub fn run_until(
    setup: &Setup,
    wanted: &RunOptions,
    stop: &dyn Fn() -> bool,
) -> Result<Outcome, ConfigError> {
    with_system!(&*setup.system, R => run_as_until::<R>(setup, wanted, stop))
        .unwrap_or_else(|| Err(systems::unknown_system(&setup.system)))
}

/// The user is asked once in so many events.
const EVENTS_BETWEEN_QUESTIONS: u64 = 1 << 10;

/// Runs a test of a system that need not be among the bundled ones; the setup's name of the system is not looked at.
///
/// # Errors
/// If the setup cannot be run.
pub fn run_as<R: Simulated>(setup: &Setup, wanted: &RunOptions) -> Result<Outcome, ConfigError> {
    run_as_until::<R>(setup, wanted, &|| false)
}

fn run_as_until<R: Simulated>(
    setup: &Setup,
    wanted: &RunOptions,
    stop: &dyn Fn() -> bool,
) -> Result<Outcome, ConfigError> {
    validate_as::<R>(setup)?;
    let watch = if wanted.invariants {
        R::invariants(&setup.effective_cluster())
    } else {
        Box::new(NoInvariants)
    };
    run_watched(setup, wanted, watch, stop)
}

/// Runs a test under other invariants than the system's own.
///
/// # Errors
/// If the setup cannot be run.
pub fn run_watched<R: Simulated>(
    setup: &Setup,
    wanted: &RunOptions,
    watch: Box<dyn Invariants<R>>,
    stop: &dyn Fn() -> bool,
) -> Result<Outcome, ConfigError> {
    let runner = runner_as::<R>(setup)?;
    let mut environment = Environment::<R>::new(setup, runner, watch, wanted.notices);
    environment.has_trial &= R::majority_serves(&setup.cluster());
    environment.world.survives_a_lost_disk = R::survives_a_lost_disk(&setup.cluster());
    environment.world.taps.transcript = wanted.transcript.map(|(from, to)| Transcript {
        from,
        to,
        lines: Vec::new(),
    });
    environment.world.taps.messages = wanted.messages.then(Box::default);
    environment.world.taps.turn_log = wanted.turn_log.then(TurnLog::default);
    if wanted.recording {
        environment.world.taps.recording = Some(Recording::default());
        environment.operator_requests = Some(Vec::new());
    }
    let mut hashes = Vec::new();
    environment.branch = wanted.branch;
    let end = environment.run(setup.max_events, |world| {
        if wanted.hashes {
            hashes.push(world.hash.value());
        }
        world.events.is_multiple_of(EVENTS_BETWEEN_QUESTIONS) && stop()
    });
    let trial_limit_ms = environment.trial_limit_ms();
    let Environment {
        mut world,
        runner,
        step_counts,
        leadership,
        struck,
        notices,
        operator_requests: asked,
        branched_ns,
        ..
    } = environment;
    let mut marks = step_counts.by_name();
    marks.extend(leadership.was_contested.then_some((TWO_LEADERS.name, 1)));
    let declared = declared_marks(R::NAME);
    marks.extend(world.marks().reached_among(declared).map(|mark| (mark.name, 1)));
    let mut finished = runner.finish();
    let died = |failure: &Failure| matches!(failure, Failure::NodeDied { .. });
    if !finished.failures.iter().all(died)
        && let Some((lost, voters)) = world.lost_and_needed()
    {
        finished.failures.retain(died);
        let voters: Vec<String> = voters.iter().map(Node::to_string).collect();
        finished.coverage.missing.push(format!(
            "recovery: {lost} lost its disk while the members changed to {}, and a quorum needs all of them",
            voters.join(" and ")
        ));
    }
    for failure in &mut finished.failures {
        if let Failure::NeverServed { nodes, .. } | Failure::DidNotRecover { nodes, .. } = failure {
            for (node, why) in nodes.iter_mut() {
                if let Some(known) = world.obstacle(*node) {
                    *why = known;
                }
            }
            // Who did not start keeps the others from serving, and not they it.
            nodes.sort_by_key(|(node, _)| world.is_up(*node));
        }
    }
    let summary = if wanted.judge {
        let detection = crate::detection::judge_simulated(setup, &finished);
        finished.judge_with(&checker_options(), Vec::from_iter(detection))
    } else {
        finished.sum_up(Vec::new())
    };
    let mut violations: Vec<Violation> = summary
        .findings
        .iter()
        .filter(|finding| finding.verdict == Verdict::Invalid)
        .cloned()
        .map(Violation::History)
        .collect();
    match end {
        RunEnd::Finished => {}
        RunEnd::Broken(breach) => violations.push(Violation::Invariant(breach)),
        RunEnd::Stalled(quorum) => violations.push(Violation::Stalled {
            obstacles: quorum
                .iter()
                .filter_map(|node| Some((*node, world.obstacle(*node)?)))
                .collect(),
            quorum,
            limit_ms: trial_limit_ms,
        }),
        RunEnd::Runaway => violations.push(Violation::Runaway),
        RunEnd::Stuck => violations.push(Violation::Stuck),
    }
    violations.extend(finished.failures.iter().cloned().map(Violation::System));
    let traffic = world.traffic();
    let (messages, syncs, observations) = world.taps.messages.take().map_or_else(Default::default, |post| {
        let MessageLog {
            messages,
            syncs,
            observations,
            ..
        } = *post;
        (Some(messages), syncs, observations)
    });
    Ok(Outcome {
        finished,
        summary,
        violations,
        measurements: world.describe_measurements(),
        events: world.events,
        virtual_ns: world.now(),
        hash: world.hash.value(),
        mutant: world.mutant_counts(),
        marks,
        struck,
        packets: (traffic.sent, traffic.lost),
        delivered: world.delivered,
        fsyncs: world.fsyncs,
        leaderless_ms: leadership.vacant_ns / setup.weather.scale_time(MILLISECOND).max(1),
        branched_ns,
        played: world.play.map(|play| play.played).unwrap_or_default(),
        recording: world.taps.recording.zip(asked),
        turn_log: world.taps.turn_log,
        notices,
        hashes,
        transcript: world
            .taps
            .transcript
            .map(|transcript| transcript.lines)
            .unwrap_or_default(),
        messages,
        syncs,
        observations,
    })
}

/// One thread, since campaigns run on all of them, and a budget that no single run may exceed.
pub(crate) fn checker_options() -> Checking {
    Checking {
        budget: Budget::default().with_states(2_000_000).with_bytes(256 << 20),
        threads: NonZero::<usize>::MIN,
        witnesses: 1,
        ..Checking::default()
    }
}
