//! Searches over many tests of real clusters: a [`hunt`] looks for failures, [`shrink`] reduces one, and a [`regression`] test
//! shows that it is gone.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! All generate [`TestSpec`](perjury_engine::TestSpec)s, which the caller's [`Launcher`] runs. Progress goes to the caller as
//! events; nothing here prints.
//!
//! The command line's launcher runs each cluster in a child process, so that clusters share no state. That of `perjury::Test` uses
//! threads, because the user's client cannot move to another process.
//!
//! `hunt/selection.rs` chooses the parts of each run by the coverage so far, and `hunt/choices` turns them into a spec.

mod files;
mod hidden;
pub mod hunt;
mod launcher;
pub mod regression;
pub mod shrink;

pub use launcher::{FinishedRun, Launcher, default_jobs};
