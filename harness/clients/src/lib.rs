//! The built-in clients: they render a system file's requests, send them, and interpret the responses. They know no cluster.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! `meaning/table.rs` gives every response its outcome, whichever protocol carried it and whatever it was for. `meaning/forms.rs`
//! reduces it to a *form*, so that the verdict can check whether a violation rests on an unusual one.

pub mod client;
pub mod meaning;
pub mod message;
pub mod preview;
pub mod protocol;
mod purpose;
pub mod statements;
