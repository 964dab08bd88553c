//! The environments for programs that are not part of Perjury: systems that a system file describes ([`foreign`]), and nodes that
//! speak Maelstrom's protocol ([`maelstrom`]).
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.

pub mod foreign;
pub mod maelstrom;
