//! The engine.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.

mod error;
pub mod event_loop;
mod events;

pub use error::StartError;
pub use events::{Event, Events};
