//! Perjury's run store and reports.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! A [`RunStore`] is a folder of runs. During a run, a [`RunWriter`] writes the history and the runner's other notices to
//! disk. Afterwards the [`RunFolder`] is loaded as [`Evidence`], the only input of the HTML [`report`], the [`junit`] file,
//! the [`console`] summary and the [`github`] output. Reports can therefore be regenerated at any time, even if the control
//! node was killed.
//!
//! `logs` selects a counterexample's log lines by the times at which each log grew.

mod agreement;
mod archive;
mod availability;
pub mod bug_report;
mod build_id;
mod causes;
pub mod console;
mod counterexample;
pub mod crash_states;
mod elections;
mod error;
mod evidence;
pub mod failpoints;
pub mod file_kinds;
mod files;
mod folder;
pub mod github;
mod gossip;
mod headline;
mod history;
pub mod hunt;
mod invariant_violation;
pub mod junit;
mod latest;
mod layout;
mod likelihood;
pub mod logs;
mod loss;
mod lost_writes;
mod machine_limits;
mod messages;
mod names;
mod output_file;
mod outputs;
mod prune;
mod record;
pub mod regression;
pub mod report;
mod run;
mod scratch;
mod store;
mod times;
pub mod trace;
mod witness;
mod words;

pub use agreement::{AgreementRecord, TriedRecord};
pub use build_id::build_id;
pub use error::StoreError;
pub use evidence::Evidence;
pub use folder::{RunFolder, RunState};
pub use gossip::{BeliefRecord, GossipRecord, SpreadRecord};
pub use headline::describe_allowed;
pub use history::{ReadHistory, read_history};
pub use invariant_violation::invariant_finding;
pub use jiff::Timestamp;
pub use latest::LATEST;
pub use layout::NODE_DATA;
pub use likelihood::{DecisiveRecord, LikelihoodRecord, MomentRecord};
pub use logs::NodeLog;
pub use machine_limits::MachineLimits;
pub use messages::StoredMessages;
pub use output_file::OutputFile;
pub use perjury_verdict::{
    Election, INVARIANTS, LIVENESS, MutantSeen, PROTOCOL, RecoveryRecord, RunOutcome, SystemFailure,
    SystemFailureKind, TracedStep, VerdictRecord, ViolationRecord,
};
pub use prune::{PrunePolicy, PrunedRun};
pub use record::{MachineRecord, SCHEMA, SystemFileRecord, TestRecord, implied_promise, run_id};
pub use run::RunWriter;
pub use scratch::Scratch;
pub use store::{ListedRun, RunStore};
pub use words::{describe_leader, plural};
