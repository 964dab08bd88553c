//! The bundled protocols as real processes: the node runtime, its HTTP interface, and the control node's side of both.
//!
//! Everything that does I/O and assumes a [`Replica`](perjury_systems::replica::Replica) is in this crate.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.

pub mod cluster;
pub mod environment;
pub mod http;
pub mod node;
pub mod process;
pub mod testing;
pub mod traces;

pub use environment::{ClusterConfig, Summary};
pub use process::ProcessEnvironment;
pub use testing::BundledSystem;
