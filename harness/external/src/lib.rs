//! External systems: a system file defines how to run them, and drivers send their client operations.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! - `layout` derives from the templates which addresses the nodes need.
//! - `environment` runs the cluster. Before the history begins, it checks that there is no old data. It chooses the failpoints, and
//!   writes them into the stored plan.
//! - `environment/procedures` has the faults that take several steps, such as a membership change, and the checks of the nodes' data.
//!   Each runs on a thread of its own and calls into the event loop for each step. The checks only record responses, as the readers
//!   of logs only record lines.
//! - `load` chooses the options that change only how an operation is sent: padding, aborts, pauses and reconnects. The built-in
//!   driver applies them, so checkers never see them. Resends and the creation of objects also happen below the runner, which sees
//!   one request.
//! - `declared` enables `table`, `scan` and `txn-scan` only where a file declares them, because released files may use the names of
//!   these workloads and their operations for their own.
//! - `simulation` has the seams at which Perjury's own tests replace processes and sockets.
//! - `crash_states` keeps the paths and addresses between restarts, and decides which instants can be trusted.

mod build_files;
mod checker;
pub mod crash_states;
pub mod credentials;
pub mod data_paths;
mod declared;
pub mod driver;
mod durability;
pub mod environment;
pub mod failed_writes;
pub mod feasible;
pub mod installed;
pub mod layout;
pub mod load;
mod naming;
pub mod repertoire;
pub mod running;
pub mod simulation;
mod system;
pub mod systems;
pub mod targets;
pub mod try_system;
mod unreadable;
pub mod workloads;

pub use system::{CUSTOM_WORKLOAD, CustomWorkload, ExternalSystem};
