//! The built-in clients: they render a system file's requests, send them, and interpret the responses. They know no cluster.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.

pub mod client;
pub mod meaning;
pub mod message;
pub mod preview;
pub mod protocol;
mod purpose;
pub mod statements;
