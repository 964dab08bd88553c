//! The test engine: plans, runs, checks and stores one test, in any environment.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! A [`TestSpec`] says what to test, and an [`Environment`] knows how to run its [`Target`]. [`run`] takes both and returns a
//! [`StoredRun`]. It has two steps, which `replay` and `probe` call separately: [`plan`] turns the spec into the
//! [`TestRecord`](perjury_results::TestRecord) that is stored as `test.json`, and [`execute`] runs a record. Progress goes to
//! [`Events`]; nothing here prints.
//!
//! Real clusters share one `event_loop`. Meanwhile, `early_warning` checks the history and may shorten the plan, and `log_watcher`
//! records when each log grew. `test.json` stores the spec, from which the rerun command is generated.
//!
//! # Crash states
//!
//! With `--crash-states`, the run is a *recording*: its disks keep their journals, and its runner can give a `Checkpoint` for any
//! instant. `crash_states` asks `perjury_disk::instants` for crash states, and has the environment restart on each image. A restart
//! is a run like any other, whose runner resumes from the checkpoint.

pub mod cargo_test;
pub mod checks;
mod crash_states;
mod early_warning;
mod environment;
mod error;
pub mod event_loop;
mod events;
mod executed;
mod expect;
mod full_disk;
mod header;
pub mod limits;
mod load;
pub mod log_reports;
mod log_watcher;
pub mod memory;
mod notices;
mod plan;
mod profile;
pub mod record;
pub mod repeat;
mod restart;
mod run;
mod spec;
mod stored;
pub mod timing;

pub use crash_states::{SavedImage, replay_image};
pub use environment::{Environment, RunContext, UnsupportedFaults, reject_kinds};
pub use error::{Error, Result, StartError};
pub use events::{Event, Events};
pub use executed::{ExecutedTest, NodeData, data_limit_mb};
pub use expect::{Expectation, validate_isolation};
pub use header::{check_by_header, header_of_model};
pub use perjury_workloads::Guarantee;
pub use plan::plan;
pub use profile::Profile;
pub use restart::{ImageSource, ImageWriter, Recording, Restart};
pub use run::{execute, run};
pub use spec::{Bundled, Concurrency, MAX_NODES, Rerun, Target, TestSpec};
pub use stored::{RunOptions, StoredRun, store_history};
