//! External systems: a system file defines how to run them, and drivers send their client operations.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.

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
pub mod repertoire;
mod system;
pub mod systems;
pub mod targets;
pub mod try_system;
mod unreadable;
pub mod workloads;

pub use system::{CUSTOM_WORKLOAD, CustomWorkload, ExternalSystem};
