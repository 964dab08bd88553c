//! The clients' workloads, each with its checkers.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! A [`Workload`] draws one [`Call`] after the other; it neither sends them nor knows how a store carries them
//! out. Whoever does maps them: `read`, `write` and `cas` as they are; `append` and `add` to an append to the
//! key's list, `increment` to an addition to the key's integer; `read` reads any of them.

mod common;
mod keys;
mod options;
mod rows;
#[cfg(test)]
mod tests;

pub mod append;
pub mod bank;
pub mod cas;
pub mod catalogue;
pub mod commit;
pub mod counter;
pub mod delete;
pub mod long_fork;
pub mod maelstrom;
pub mod once;
pub mod orders;
pub mod probe;
pub mod recorded;
pub mod register;
pub mod set;
pub mod transactions;
pub mod transfers;
pub mod view;
pub mod workload;

pub use catalogue::{CATALOGUE, NamedWorkload, UnknownWorkload, build, can_judge};
pub use options::Options;
pub use workload::{Call, Coverage, Failovers, FaultCounts, MinimumCoverage, OutcomeCounts, Workload};
