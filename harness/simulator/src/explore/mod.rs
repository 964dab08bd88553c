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
mod clients;
mod event;
mod interner;
mod judging;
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
    /// The planted bug, without the system's name: `double-vote`.
    pub mutant: Option<String>,
    /// The system's own options.
    pub settings: BTreeMap<String, String>,
    /// How far to go.
    pub bounds: Bounds,
    /// Treat states that differ only in the names of nodes as one.
    pub symmetry: bool,
    /// Look only at what clients see, not at the protocol's invariants.
    #[serde(default)]
    pub black_box: bool,
    /// Remember what follows from what. Without, everything is computed each time: only for comparing.
    pub memo: bool,
    /// When to stop.
    pub limits: Limits,
}

/// When an exploration stops although there is more.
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
    /// The correct system within these bounds.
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

/// How far an exploration is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExploreProgress {
    /// Distinct states; with symmetry, those that differ only in the names of nodes count as one.
    pub states: u64,
    /// Steps taken, those that led to states seen before included.
    pub steps: u64,
    /// Steps from the first state to the last one that was left.
    pub depth: u32,
    /// Bytes that are allocated for states and tables.
    pub bytes: u64,
    /// Distinct parts that the states are made of.
    pub distinct: DistinctCounts,
}

/// How many distinct things of each kind there are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DistinctCounts {
    /// States of one node.
    pub nodes: usize,
    /// Messages.
    pub messages: usize,
    /// Sets of messages on their way to one node.
    pub inboxes: usize,
    /// Steps of one node that were computed.
    pub steps: usize,
    /// Pasts of the cluster, as far as invariants ask.
    pub pasts: usize,
    /// Histories of the clients.
    pub histories: usize,
}

/// The result of an exploration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExploreResult {
    /// How far it came.
    #[serde(flatten)]
    pub seen: ExploreProgress,
    /// Whether everything within the bounds was seen.
    pub exhausted: bool,
    /// The number of states if those that differ only in the names of nodes are counted apart.
    pub unfolded: u64,
    /// A violation with a path of as few steps as any, if there is one.
    pub violation: Option<ViolationPath>,
}

/// A violation, and how it comes about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViolationPath {
    /// The property: `R-I1`, or `linearizability`.
    pub property: String,
    /// The observation.
    pub what: String,
    /// Every step, in words.
    pub steps: Vec<String>,
}

/// The property that a step breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BrokenProperty {
    /// This breach of an invariant.
    Invariant(u32),
    /// The clients' history, in this state of theirs.
    History(u32),
}

/// Walks everything within the bounds, until something is broken or a limit is reached. `watch` is told now and then
/// how far the walk is, and says whether to go on.
///
/// # Errors
/// If the exploration cannot be carried out: an unknown system, setting or mutant, bounds that are too large, a
/// setting that depends on time, or symmetry where the system has none.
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
        Some(BrokenProperty::Invariant(breach)) => {
            let breach = &search.tables.breaches[breach as usize];
            (breach.invariant.clone(), breach.to_string())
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
