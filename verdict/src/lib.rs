//! What a run observed, and its verdict.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! A run records [`Observations`] and excuses nothing. [`decide`] turns them and the checkers' findings into a [`Summary`], by
//! the tables in `rules.rs` and `requirements.rs`. Its stored form is the [`VerdictRecord`]. No other crate can make or change either.
//!
//! If the test goes on after a failure, also on another cluster, the failure is an `Incident`. It counts unless a rule covers it. An
//! excused failure is stored with its kind and counterexample. A `Finding` has no kind, so `verdict.json` stores the kinds beside it.
//!
//! - `data` and `output` turn the recorded responses of data checks, and the recorded log lines, into findings.
//! - `responses` checks whether a violation holds under every reading of the responses.
//! - `failure_kinds` says how a known failure counts in a hunt, and checks past its known anomalies. The run itself is still invalid.
//! - `regression` says which runs of a regression file count, and how many must pass.

mod availability;
mod checked;
pub mod data;
mod deadlines;
mod decision;
pub mod exit;
mod failure;
pub mod failure_kinds;
mod harness_error;
mod incident;
pub mod load;
mod messages;
mod migration;
mod notice;
mod observations;
pub mod output;
mod record;
pub mod regression;
pub mod requests;
mod requirements;
pub mod responses;
mod rules;
mod suspect;
mod traces;
pub mod words;

pub use availability::{
    Availability, LateFailover, MissedFailover, ObservedFailover, Outage, Recovery, RecoveryEvidence,
};
pub use checked::{Checked, Detail};
pub use decision::{Summary, SummaryFields, decide};
pub use failure::Failure;
pub use failure_kinds::NamedFailure;
pub use harness_error::{HarnessError, HarnessErrorKind};
pub use incident::{Circumstance, Doubt, DoubtKind, Incident};
pub use messages::{Fate, Message, Messages};
pub use migration::{migrate_verdict, redecide};
pub use notice::{ClusterView, FaultEffect, FaultRecord, Notice, Phase};
pub use observations::{
    DiskConflict, DiskConflictKind, Migrated, Observations, QuietOperations, ResendCounts, TestFacts,
    UnreadableResponses,
};
pub use record::{
    ExcuseKind, Excused, LIVENESS, PROTOCOL, RecoveryRecord, RunOutcome, SCHEMA, SystemFailure,
    SystemFailureKind, VerdictFields, VerdictRecord,
};
pub use rules::{describe_rules, excuse_kinds};
pub use traces::{Election, INVARIANTS, MutantSeen, TracedStep, ViolationRecord};
