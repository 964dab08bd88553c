//! The stored results of a run.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! A [`RunStore`] is a folder of runs. While a run goes on, its [`RunWriter`] listens to the runner's notices and
//! writes the history as it happens; afterwards its [`RunFolder`] is read back as [`Evidence`], from which
//! everything else is made: the report (one offline page), JUnit XML, the summary on the terminal. So a report
//! can be written again at any time, also of a run whose control node was killed.

mod agreement;
mod archive;
mod breach;
pub mod console;
mod elections;
mod error;
mod evidence;
mod files;
mod folder;
pub mod github;
mod gossip;
mod headline;
mod history;
pub mod junit;
mod layout;
mod likelihood;
mod loss;
mod messages;
mod migration;
mod names;
mod outputs;
mod prune;
mod record;
pub mod report;
mod run;
mod store;
mod teller;
pub mod trace;
mod witness;
mod words;

pub use agreement::{AgreementRecord, TriedRecord};
pub use breach::{BreachRecord, INVARIANTS, TracedStep};
pub use elections::Election;
pub use error::StoreError;
pub use evidence::{Evidence, NodeLog};
pub use folder::{RunFolder, RunState};
pub use gossip::{BeliefRecord, GossipRecord, SpreadRecord};
pub use headline::PROTOCOL;
pub use history::{ReadHistory, read_history};
pub use jiff::Timestamp;
pub use likelihood::{DecisiveRecord, LikelihoodRecord, MomentRecord};
pub use messages::StoredMessages;
pub use prune::{PrunePolicy, PrunedRun};
pub use record::{
    DescriptionRecord, MachineRecord, MutantSeen, RecoveryRecord, RunOutcome, SCHEMA, SystemFailure,
    TestRecord, VerdictRecord, implied_promise, run_id,
};
pub use run::RunWriter;
pub use store::{LATEST, ListedRun, RunStore};
pub use words::describe_leader;
