//! What a run observed, and its verdict.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.

mod availability;
mod checked;
pub mod data;
pub mod exit;
mod failure;
pub mod failure_kinds;
mod harness_error;
mod messages;
mod migration;
mod notice;
pub mod output;
mod record;
mod traces;
pub mod words;

pub use availability::{Availability, MissedFailover, ObservedFailover, Outage, Recovery, RecoveryEvidence};
pub use checked::{Checked, Detail};
pub use failure::Failure;
pub use failure_kinds::NamedFailure;
pub use harness_error::{HarnessError, HarnessErrorKind};
pub use messages::{Fate, Message, Messages};
pub use migration::migrate_verdict;
pub use notice::{ClusterView, FaultEffect, FaultRecord, Notice, Phase};
pub use record::{
    ExcuseKind, Excused, LIVENESS, PROTOCOL, RecoveryRecord, RunOutcome, SCHEMA, SystemFailure,
    SystemFailureKind, VerdictRecord,
};
pub use traces::{Election, INVARIANTS, MutantSeen, TracedStep, ViolationRecord};
