//! Directed schedules: no message is delivered, no disk synced and no timer fired unless the schedule says so.
//!
//! Some bugs need half a dozen messages to be delayed in one order out of millions, which random search does not find
//! within a reasonable budget. Such an order is written as a schedule, a text file with one step per line (see
//! `schedules/`). `perjury play` and the detection matrix run these files. The schedule must detect its mutant, and the
//! correct system must pass it.
//!
//! ```text
//! # What it is about.
//! nodes 3
//! set prevote=off
//! convicts raft/double-vote
//! elect n1 n2
//! write n1 x 1
//! deliver n1 n2
//! ```
//!
//! After the last step the cluster is healed: all messages are delivered, a leader is elected and every key is read, so
//! that the client history can show the violation too.

mod cluster;
mod parse;

use std::collections::BTreeMap;

use perjury_systems::replica::{Cluster, ConfigError, MutantCounts, NodeId};
use perjury_systems::{registry, with_system};

use crate::run::{Violation, checker_options};
use crate::systems::{self, Simulated};
use cluster::DirectedCluster;
pub use parse::ScheduleError;
use perjury_checker::Verdict;

/// A directed schedule and the cluster that it runs on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule {
    /// The description, from the file's leading comment.
    pub about: String,
    /// The system.
    pub system: String,
    /// The number of nodes.
    pub nodes: u16,
    /// The number of initial members, which are the first nodes.
    pub members: u16,
    /// The system's settings.
    pub settings: BTreeMap<String, String>,
    /// The full names of the mutants that it detects. Empty for a control schedule, which must always pass.
    pub convicts: Vec<String>,
    steps: Vec<(usize, Directive)>,
}

/// One step. Nodes are named n1, n2, ….
#[derive(Clone, Debug, PartialEq, Eq)]
enum Directive {
    /// A timer runs out: `timer n1 election`.
    Timer(NodeId, String),
    /// Everything on the way is lost, the node campaigns, the others are asked and answer once, and what else was sent
    /// is lost, a new leader's first messages included: `elect n1 n2 n3`.
    Elect(NodeId, Vec<NodeId>),
    /// The heartbeat's timer runs out, and what follows from it among these nodes comes to rest; what is sent to
    /// others is lost: `beat n1 n2 n3`.
    Beat(NodeId, Vec<NodeId>),
    /// Messages are delivered, the oldest first, all or so many: `deliver n1 n2 1`.
    Deliver(NodeId, NodeId, Option<usize>),
    /// Messages are set aside: `hold n1 n2`.
    Hold(NodeId, NodeId),
    /// Messages that were set aside are delivered: `release n1 n2`.
    Release(NodeId, NodeId),
    /// Messages are lost: `lose n1 n2`, or everything on the way: `lose`.
    Lose(Option<(NodeId, NodeId)>),
    /// A client writes: `write n1 x 7`.
    Write(NodeId, String, i64),
    /// A client reads: `read n1 x`.
    Read(NodeId, String),
    /// An operator adds a node: `join n1 n4`.
    Join(NodeId, NodeId),
    /// An operator removes a node: `leave n1 n3`.
    Leave(NodeId, NodeId),
    /// An operator puts a node in another's place: `replace n1 n3 n4`.
    Replace(NodeId, NodeId, NodeId),
    /// The process ends; so many of the writes that were not durable survive: `kill n1 2`.
    Kill(NodeId, usize),
    /// The process starts: `start n1`.
    Start(NodeId),
    /// The process ends and the disk is emptied: `wipe n1`.
    Wipe(NodeId),
    /// Nothing becomes durable by itself from now on: `hold-disk n1`.
    HoldDisk(NodeId),
    /// Everything written is durable: `sync n1`.
    Sync(NodeId),
    /// The schedule makes sense only if the node leads now: `expect n1 leads`.
    ExpectLeader(NodeId),
    /// Healthy and connected, these nodes are a majority, and have to serve: `serve n2 n3`.
    Serve(Vec<NodeId>),
    /// Steps that are repeated: `repeat 3`, …, `end`.
    Repeat(usize, Vec<(usize, Directive)>),
}

/// The outcome of a schedule.
#[derive(Clone, Debug)]
pub struct ScheduleOutcome {
    /// All violations, with those of the client history first.
    pub violations: Vec<Violation>,
    /// How often the mutated rule was reached and changed a decision.
    pub mutant: MutantCounts,
    /// The trace of the run, one line per step.
    pub story: Vec<String>,
}

macro_rules! schedules {
    ($($name:literal),* $(,)?) => {
        /// The bundled schedules, as name and text.
        pub const SCHEDULES: &[(&str, &str)] = &[
            $(($name, include_str!(concat!("schedules/", $name, ".txt"))),)*
        ];
    };
}

schedules![
    "figure-8",
    "stale-append-reply",
    "old-heartbeat-replies",
    "single-server-change",
    "vote-lost-by-restart",
    "vote-before-fsync",
    "learner-must-vote",
    "late-winner",
    "direct-switch",
    "truncated-config",
    "older-snapshot",
    "snapshot-before-suffix",
    "old-accept-overwrites",
    "votes-of-two-ballots",
    "late-vote",
];

/// Looks up a bundled schedule by name.
///
/// # Errors
/// If the name is unknown; the error lists the valid names.
pub fn find_bundled(name: &str) -> Result<Schedule, ScheduleError> {
    match SCHEDULES.iter().find(|(known, _)| *known == name) {
        Some((_, text)) => text.parse(),
        None => {
            let names: Vec<&str> = SCHEDULES.iter().map(|(name, _)| *name).collect();
            Err(ScheduleError(format!(
                "unknown schedule {name:?}; expected one of: {}",
                names.join(", ")
            )))
        }
    }
}

impl Schedule {
    /// The cluster that it is for.
    fn cluster(&self, mutant: Option<&str>) -> Cluster {
        let short = mutant.map(|name| name.split_once('/').map_or(name, |(_, short)| short).to_owned());
        Cluster {
            nodes: (1..=self.nodes).map(NodeId).collect(),
            members: (1..=self.members).map(NodeId).collect(),
            settings: registry::settings_of(&self.system, &self.settings),
            mutant: short,
            traitors: BTreeMap::new(),
        }
    }

    /// Runs the schedule against the correct system or a mutant.
    ///
    /// # Errors
    /// If the system, a setting or the mutant is unknown, or an expectation in the schedule is not met.
    pub fn play(&self, mutant: Option<&str>) -> Result<ScheduleOutcome, ConfigError> {
        with_system!(&*self.system, R => play::<R>(self, mutant))
            .unwrap_or_else(|| Err(systems::unknown_system(&self.system)))
    }
}

fn play<R: Simulated>(schedule: &Schedule, mutant: Option<&str>) -> Result<ScheduleOutcome, ConfigError> {
    let cluster = schedule.cluster(mutant);
    R::validate(&cluster)?;
    let mut stage = DirectedCluster::<R>::new(cluster);
    apply_directive(&mut stage, &schedule.steps)?;
    stage.heal();
    let workload = perjury_workloads::build("register", &perjury_workloads::Options::default())
        .map_err(|error| ConfigError(error.to_string()))?;
    let (history, mutant, told, watched) = stage.finish()?;
    let mut violations: Vec<Violation> = workload
        .findings(&history, &checker_options())
        .into_iter()
        .filter(|finding| finding.verdict == Verdict::Invalid)
        .map(Violation::History)
        .collect();
    violations.extend(watched);
    Ok(ScheduleOutcome {
        violations,
        mutant,
        story: told,
    })
}

fn apply_directive<R: Simulated>(
    stage: &mut DirectedCluster<R>,
    steps: &[(usize, Directive)],
) -> Result<(), ConfigError> {
    for (line, step) in steps {
        match step {
            Directive::Repeat(times, steps) => {
                for _ in 0..*times {
                    apply_directive(stage, steps)?;
                }
            }
            step => stage
                .take_step(step)
                .map_err(|problem| ConfigError(format!("line {line}: {problem}")))?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_schedule_convicts_what_it_says_and_leaves_the_correct_system_alone() {
        for (name, text) in SCHEDULES {
            let schedule: Schedule = text.parse().expect("a schedule");
            let correct = schedule.play(None).expect("it can be played");
            assert_eq!(correct.violations, Vec::new(), "{name}");
            for mutant in &schedule.convicts {
                let played = schedule.play(Some(mutant)).expect("it can be played");
                assert!(
                    !played.violations.is_empty(),
                    "{name} {mutant}: {:#?}",
                    played.story
                );
                assert!(played.mutant.differed > 0, "{name} {mutant}");
                let seen = played.violations.iter().any(Violation::is_black_box);
                // Clients of a cluster that stands still see nothing that is wrong.
                let stalls = mutant == "raft/learner-refuses-vote";
                assert!(
                    seen || stalls || schedule.system != "raft",
                    "{name} {mutant}: {:#?}",
                    played.violations
                );
            }
        }
    }

    #[test]
    fn the_hard_schedules_of_the_literature_are_there() {
        let convicted: Vec<String> = SCHEDULES
            .iter()
            .flat_map(|(_, text)| text.parse::<Schedule>().expect("a schedule").convicts)
            .collect();
        for mutant in [
            "raft/commit-old-term-by-count",
            "raft/stale-append-reply-counted",
            "raft/readindex-reuses-old-acks",
            "raft/single-change-before-term-commit",
            "raft/vote-not-durable",
            "raft/learner-refuses-vote",
            "basic-paxos/accept-does-not-raise-promise",
            "basic-paxos/learner-counts-across-ballots",
            "paxos/accepted-replies-not-matched-to-ballot",
        ] {
            assert!(convicted.iter().any(|one| one == mutant), "{mutant}");
        }
        let control = find_bundled("late-winner").expect("it is there");
        assert_eq!(control.convicts, Vec::<String>::new());
    }
}
