//! Searches over many tests of real clusters: a [`hunt`] looks for failures, and [`shrink`] reduces one.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! Both generate [`TestSpec`](perjury_engine::TestSpec)s, which the caller's [`Launcher`] runs. Progress goes to the caller as
//! events; nothing here prints.

mod files;
mod hidden;
pub mod hunt;
mod launcher;
pub mod shrink;

pub use files::replace_file;
pub use launcher::{FinishedRun, Launcher, default_jobs};
