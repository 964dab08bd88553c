//! Deterministic simulation: a whole cluster, with its clients, network, disks and clocks, in one thread and in virtual time.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! # How a simulation works
//!
//! The nodes are the [`Replica`](perjury_systems::Replica) state machines that also run as real processes, and the
//! clients and the nemesis are driven by the same runner. The simulator replaces everything around them. Message
//! deliveries, fsyncs, timers and faults are events in one queue, and the clock jumps from each event to the next, so
//! idle time costs nothing.
//!
//! Every random choice comes from a seed. The same [`Setup`] and the same build therefore give the same run on any
//! machine. Each run computes a *trace hash* over its events, messages, responses, recorded steps and history, and a
//! replay compares that hash. The hash includes the strings in these values, so rewording the reason of a failure
//! response changes it.
//!
//! A run fails if the checkers reject the client history, if a protocol invariant is violated (these are checked after
//! every step of every node), if a node dies, or if the healed cluster does not recover.
//!
//! # From a seed to a counterexample
//!
//! - [`swarm`] generates a [`Setup`] from a seed: cluster size, workload, settings, faults, and the network and disk profile.
//! - [`mod@run`] executes the setup and checks the result. [`mod@hunt`] does so for many seeds in parallel, which is
//!   called a *campaign*.
//! - [`case`] stores everything that a run depends on, with its trace hash. This is the `plan.json` that
//!   `perjury replay` reads.
//! - [`mod@shrink`] minimises a failing run. It converts the run to a [`script`], which has no scheduling randomness,
//!   so that a single message, timer or request can be removed without affecting the others.
//! - [`counterexample`] selects the steps that explain the violation and prints them as a counterexample.
//!
//! # Other modules
//!
//! | module | purpose |
//! |---|---|
//! | [`world`] | the simulated machines, disks, clocks and network, and the event queue |
//! | `environment` | connects the runner to the world: sends requests and injects faults |
//! | [`calls`] | converts workload calls to requests, and responses to outcomes |
//! | [`systems`] | each system's invariants, and the choices that campaigns make for it |
//! | [`mod@explore`] | model checking: visits every reachable state of a very small cluster |
//! | [`directed`] | fixed schedules for bugs that random search does not find |
//! | [`mod@matrix`] | measures whether and how quickly each mutant is detected |
//! | [`lockstep`] | records a run so that real processes can repeat it step by step |
//! | [`HuntCoverage`] | decides whether a hunt without a violation has shown enough to be valid |
//! | [`mod@likelihood`] | estimates at which point of a run its failure became likely |
//! | [`determinism`] | runs a setup twice and finds the first event that differs |
//! | [`budgets`] | limits on the cost of an operation, such as messages and fsyncs |
//! | [`detection`], [`visibility`] | the outages that a failure detector should report; the predicted staleness of quorum reads |
//! | [`datum`] | protocol steps and messages as untyped trees, for selecting and printing them |

// Some helpers serve only the bundled protocols.
#![cfg_attr(not(feature = "bundled"), allow(unused))]

pub mod budgets;
pub mod calls;
pub mod case;
pub mod counterexample;
pub mod datum;
#[cfg(feature = "bundled")]
pub mod detection;
pub mod determinism;
#[cfg(feature = "bundled")]
pub mod directed;
mod environment;
#[cfg(feature = "bundled")]
pub mod explore;
mod failure_groups;
pub mod hunt;
mod hunt_coverage;
pub mod likelihood;
pub mod lockstep;
#[cfg(feature = "bundled")]
pub mod matrix;
pub mod run;
pub mod script;
pub mod setup;
mod shard;
pub mod shrink;
pub mod swarm;
pub mod systems;
#[cfg(feature = "bundled")]
pub mod visibility;
pub mod world;

pub use budgets::Costs;
pub use case::{Comparison, ExpectedOutcome, ReplayCase};
pub use counterexample::{Sentence, story};
#[cfg(feature = "bundled")]
pub use directed::{SCHEDULES, Schedule, ScheduleError, ScheduleOutcome};
#[cfg(feature = "bundled")]
pub use explore::{Exploration, explore};
pub use failure_groups::{FailureGroup, group_failures};
pub use hunt::{Campaign, FailedRun, RunSummary, Tally, hunt, hunt_shard};
pub use hunt_coverage::HuntCoverage;
pub use likelihood::{BranchPoint, Likelihood, LikelihoodOptions, likelihood};
pub use lockstep::{Lockstep, LockstepEvent, Turn, TurnKind, record_lockstep};
#[cfg(feature = "bundled")]
pub use matrix::{
    CampaignResult, FirstFailure, HuntCost, HuntResult, Matrix, MatrixRow, ScheduleResult, matrix,
};
pub use run::{
    FailureKind, Outcome, RunOptions, Violation, ViolationKind, all_marks, run, run_as, run_until, validate,
};
pub use script::{Script, ScriptedFaultKind};
pub use setup::Branch;
pub use setup::{Setup, WorkloadSpec};
pub use shard::Shard;
pub use shrink::{RunSize, ShrinkBudget, ShrunkRun, shrink};
pub use swarm::{MutantHint, Swarm, draw_traitors};
pub use systems::Draws;
pub use systems::{Budget, Cost};
pub use systems::{Simulated, agrees_within_ms, promise_for};
#[cfg(feature = "bundled")]
pub use visibility::predicted_visibility;
pub use world::{
    Invariants, NetworkProfile, NoInvariants, Scheduler, Topic, TranscriptLine, Trigger, TriggerOn,
    TriggeredFault,
};
