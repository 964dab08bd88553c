//! The clock, threads and channels of the control node.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! They are those of the standard library, unless a test has installed a [`Scheduler`] on the current thread. Time is then
//! virtual, and threads are that scheduler's tasks, so the code that ships runs deterministically and never waits.

pub mod mpsc;
mod scheduler;
pub mod thread;
mod time;

pub use scheduler::{Scheduler, TaskId, is_simulated, simulate, simulate_work};
pub use time::{Instant, wall_clock};
