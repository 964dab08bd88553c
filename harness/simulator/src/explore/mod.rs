//! Explicit-state model checking of a very small cluster.
//!
//! [`explore`] visits every state that two or three nodes of a bundled system can reach within [`Bounds`], under every
//! order of messages, timers, requests, fsyncs and crashes. It runs the real implementation, not a model of it.
//! Invariants are checked at every step, and the client history is checked for linearizability in every state. The
//! search is breadth-first, so a counterexample is as short as possible.
//!
//! **States.** A state consists of each node (replica, disk, timers and history), the messages in flight to each node,
//! the cluster history that invariants need, the client history, and the part of the bounds that is used up. Each
//! component is interned, and a transition is computed once per state of *the node that it affects*. A cluster state is
//! therefore a few machine words, a step is a few table lookups, and the replica code rarely runs.
//!
//! **Abstractions.** Time does not advance: a timer may fire at any point, as often as the bounds allow, and features
//! that depend on elapsed time (PreVote, leases, slow state machines, request timeouts) are off. The nodes' random
//! choices are fixed. A lost message is one that is never delivered, and a stopped node is one that is never scheduled,
//! so neither needs a step. Steps that change nothing are skipped. Responses reach clients immediately, which gives the
//! strictest real-time order that a client could observe. An fsync makes all earlier writes durable, and a crash keeps
//! any prefix of the others.

mod bounds;
mod checks;
mod clients;
mod event;
mod interner;
mod machine;
mod path;
mod search;
mod slices;
mod symmetry;
mod system;
mod tables;
mod visited;

use std::collections::BTreeMap;

use perjury_systems::raft::Raft;
use perjury_systems::replica::{Cluster, ConfigError, Replica};
use serde::{Deserialize, Serialize};

pub use bounds::{Bounds, ClientOperation, DiskModel};
pub use system::{Explored, ObservedStep, TimerPurpose};

use machine::ExploreConfig;
use search::{SearchEnd, StateSearch};
use tables::{Asymmetric, node_id};

/// The parameters of an exploration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exploration {
    /// The system's name: `raft`.
    pub system: String,
    /// The mutant, without the system prefix: `double-vote`.
    pub mutant: Option<String>,
    /// The system's settings.
    pub settings: BTreeMap<String, String>,
    /// The bounds of the search.
    pub bounds: Bounds,
    /// Treat states that differ only in the names of nodes as one.
    pub symmetry: bool,
    /// Check only the client history, not the protocol's invariants.
    #[serde(default)]
    pub black_box: bool,
    /// Memoise transitions. Turning this off recomputes each one, which is useful only for comparison.
    pub memo: bool,
    /// When to stop.
    pub limits: Limits,
}

/// Resource limits that stop an exploration early.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// The number of states seen.
    pub states: u64,
    /// The bytes allocated for states and tables.
    pub bytes: u64,
}

impl Default for Limits {
    /// Fifty million states, two GiB.
    fn default() -> Self {
        Limits {
            states: 50_000_000,
            bytes: 2 << 30,
        }
    }
}

impl Exploration {
    /// An exploration of the correct system within these bounds.
    pub fn new(system: &str, bounds: Bounds) -> Self {
        Exploration {
            system: system.to_owned(),
            mutant: None,
            settings: BTreeMap::new(),
            bounds,
            symmetry: true,
            black_box: false,
            memo: true,
            limits: Limits::default(),
        }
    }
}

/// The progress of an exploration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExploreProgress {
    /// Distinct states; with symmetry, those that differ only in the names of nodes count as one.
    pub states: u64,
    /// Transitions taken, including those to states that were already visited.
    pub steps: u64,
    /// The depth of the last state that was expanded.
    pub depth: u32,
    /// Bytes that are allocated for states and tables.
    pub bytes: u64,
    /// The numbers of distinct state components.
    pub distinct: DistinctCounts,
}

/// The number of distinct state components of each kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DistinctCounts {
    /// States of one node.
    pub nodes: usize,
    /// Messages.
    pub messages: usize,
    /// Sets of messages in flight to one node.
    pub inboxes: usize,
    /// Steps of one node that were computed.
    pub steps: usize,
    /// Cluster histories, as far as invariants need them.
    pub pasts: usize,
    /// Client histories.
    pub histories: usize,
}

/// The result of an exploration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExploreResult {
    /// The final progress counters.
    #[serde(flatten)]
    pub seen: ExploreProgress,
    /// Whether every state within the bounds was visited.
    pub exhausted: bool,
    /// The number of states without symmetry reduction.
    pub unfolded: u64,
    /// A shortest counterexample, if there is one.
    pub violation: Option<ViolationPath>,
}

/// A violation and the path that leads to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViolationPath {
    /// The property: `R-I1`, or `linearizability`.
    pub property: String,
    /// A description of the violation.
    pub what: String,
    /// A description of each step.
    pub steps: Vec<String>,
}

/// The property that a step breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BrokenProperty {
    /// The index of an invariant violation.
    Invariant(u32),
    /// The ID of a client state that is not linearizable.
    History(u32),
}

/// Explores all states within the bounds, until it finds a violation or reaches a limit. `watch` is called periodically
/// with the progress and returns whether to continue.
///
/// # Errors
/// If the system, a setting or the mutant is unknown, a bound is too large, a setting depends on time, or symmetry is
/// requested for an asymmetric system.
pub fn explore(
    exploration: &Exploration,
    watch: &mut dyn FnMut(&ExploreProgress) -> bool,
) -> Result<ExploreResult, ConfigError> {
    exploration.bounds.validate()?;
    match &*exploration.system {
        Raft::NAME => walk::<Raft>(exploration, watch),
        other => Err(ConfigError(format!(
            "cannot explore {other}: only `raft` supports state comparison"
        ))),
    }
}

fn walk<R: Explored>(
    exploration: &Exploration,
    watch: &mut dyn FnMut(&ExploreProgress) -> bool,
) -> Result<ExploreResult, ConfigError> {
    let mut settings = exploration.settings.clone();
    R::hold_still(&mut settings)?;
    let nodes: Vec<_> = (0..usize::from(exploration.bounds.nodes)).map(node_id).collect();
    let cluster = Cluster {
        members: nodes.clone(),
        nodes,
        settings,
        mutant: exploration.mutant.clone(),
        traitors: BTreeMap::new(),
    };
    <R as perjury_systems::Replica>::validate(&cluster)?;
    if R::FIFO {
        return Err(ConfigError(format!(
            "cannot explore {}: it needs FIFO links, which the explorer does not model",
            R::NAME
        )));
    }
    let world = ExploreConfig {
        cluster,
        bounds: exploration.bounds.clone(),
    };
    let mut search = StateSearch::<R>::new(world, exploration);
    let end = search.walk(exploration.limits, &mut |search| !watch(&progress_of(search)))?;
    let violation = match end {
        SearchEnd::Broken(last) => Some(build_violation(&mut search, last)?),
        SearchEnd::Exhausted | SearchEnd::Stopped => None,
    };
    let seen = progress_of(&search);
    let unfolded = (0..search.visited.len() as u32).map(|number| search.orbit_size(number) as u64);
    Ok(ExploreResult {
        seen,
        exhausted: end == SearchEnd::Exhausted,
        unfolded: unfolded.sum(),
        violation,
    })
}

fn progress_of<R: Explored>(search: &StateSearch<R>) -> ExploreProgress {
    ExploreProgress {
        states: search.visited.len() as u64,
        steps: search.steps,
        depth: search.depths.len().saturating_sub(1) as u32,
        bytes: search.bytes() as u64,
        distinct: search.tables.counts(),
    }
}

fn build_violation<R: Explored>(search: &mut StateSearch<R>, last: u32) -> Result<ViolationPath, Asymmetric> {
    let path = search.path_to(last)?;
    let steps = path::describe_path(search, &path);
    let (property, what) = match path.last().and_then(|step| step.broken) {
        Some(BrokenProperty::History(clients)) => {
            let why = search.tables.clients.find_violation(clients);
            let what = why.map_or_else(String::new, ToString::to_string);
            ("linearizability".to_owned(), what)
        }
        Some(BrokenProperty::Invariant(invariant_violation)) => {
            let invariant_violation = &search.tables.invariant_violations[invariant_violation as usize];
            (
                invariant_violation.invariant.clone(),
                invariant_violation.to_string(),
            )
        }
        None => {
            return Err(Asymmetric(
                "the violation did not recur when the last step was replayed".into(),
            ));
        }
    };
    Ok(ViolationPath {
        property,
        what,
        steps,
    })
}
