//! A test as a deterministic state machine, without I/O.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! The [`Runner`] decides each client's next operation, when faults are injected, and when the test ends. Its inputs are
//! responses and the time. An environment (real processes, or the deterministic simulation) executes its actions, so this
//! crate knows nothing about how nodes are implemented.
//!
//! ```text
//! let mut runner = Runner::new(options, workload, plan)?;
//! runner.step(now, Input::Started, &mut actions);
//! while !runner.is_done() {
//!     // Execute the actions in order, wait for the next input, and pass it on:
//!     runner.step(now, input, &mut actions);
//! }
//! let summary = runner.finish().summarize(&perjury_core::Options::default());
//! ```
//!
//! - `fresh_keys` redirects some writes to fresh keys. A trial before the history shows whether the system can store them. If
//!   anything goes wrong in that trial, its operations join the history.
//! - `traffic.rs` decides when operations begin, for bursts and pipelines.
//! - `runner/recovery.rs` and `runner/exam.rs` define what shows recovery.

mod availability;
mod baseline;
mod checkpoint;
mod clients;
mod coverage;
pub mod effects;
mod failover;
mod faults;
mod final_reads;
mod finished;
mod former_leaders;
mod fresh_keys;
pub mod leadership;
mod load_fit;
mod options;
mod pacing;
mod phase_clock;
mod probes;
mod quiet;
mod rate_limiter;
mod record;
mod runner;
mod script;
mod series;
pub mod step;
mod timers;
mod traffic;

pub use checkpoint::{Checkpoint, CreatedObject};
pub use faults::CRASH_FAULT_ID;
pub use finished::FinishedTest;
pub use fresh_keys::trial::VALUES as TRIAL_VALUES;
pub use options::{DefaultLoad, External, Failover, Lull, Options, OptionsError, PermittedLoss, Traffic};
pub use perjury_verdict::{
    Availability, Failure, Fate, HarnessError, HarnessErrorKind, Message, Messages, MissedFailover,
    ObservedFailover, Outage, Recovery, RecoveryEvidence, Summary, exit,
};
pub use probes::PROBE_KEY;
pub use runner::{Resume, Runner};
pub use script::ScriptedOperation;
pub use step::{
    Action, Answer, Attempt, ClusterView, DRIVER_TIMEOUT, FaultEffect, FaultRecord, Input, Notice, Phase,
    Receipt,
};
