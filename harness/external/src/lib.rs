//! The environments for programs that are not part of Perjury: systems that a system file describes ([`system_file`]), and nodes that
//! speak Maelstrom's protocol ([`maelstrom`]).
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.

mod log_reports;
pub mod maelstrom;
pub mod system_file;
