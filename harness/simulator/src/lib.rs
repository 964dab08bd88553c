//! A whole cluster in one thread, in virtual time.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.

pub mod budgets;
pub mod calls;
pub mod case;
pub mod datum;
pub mod detection;
pub mod determinism;
pub mod directed;
mod environment;
pub mod explore;
mod failure_groups;
pub mod hunt;
pub mod likelihood;
pub mod lockstep;
pub mod matrix;
pub mod run;
pub mod script;
pub mod setup;
mod shard;
pub mod shrink;
pub mod story;
pub mod swarm;
pub mod systems;
pub mod visibility;
pub mod world;

pub use budgets::Costs;
pub use case::{Comparison, ExpectedOutcome, ReplayCase};
pub use directed::{SCHEDULES, Schedule, ScheduleError, ScheduleOutcome};
pub use explore::{Exploration, explore};
pub use failure_groups::{FailureGroup, group_failures};
pub use hunt::{Campaign, FailedRun, RunSummary, Tally, hunt, hunt_shard};
pub use likelihood::{BranchPoint, Likelihood, LikelihoodOptions, likelihood};
pub use lockstep::{Lockstep, LockstepEvent, Turn, TurnKind, record_lockstep};
pub use matrix::{
    CampaignResult, FirstFailure, HuntCost, HuntResult, Matrix, MatrixRow, ScheduleResult, matrix,
};
pub use run::{Outcome, RunOptions, Violation, ViolationKind, all_marks, run, run_as, run_until, validate};
pub use script::{Script, ScriptedFaultKind};
pub use setup::Branch;
pub use setup::{Setup, WorkloadSpec};
pub use shard::Shard;
pub use shrink::{RunSize, ShrinkBudget, ShrunkRun, shrink};
pub use story::{Sentence, story};
pub use swarm::{MutantHint, Swarm, draw_traitors};
pub use systems::Draws;
pub use systems::{Budget, Cost};
pub use systems::{Simulated, agrees_within_ms, promise_for};
pub use visibility::predicted_visibility;
pub use world::{
    Invariants, NoInvariants, Scheduler, Topic, TranscriptLine, Trigger, TriggerOn, TriggeredFault, Weather,
};
