//! What a crash leaves on a disk, as a function without I/O.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! A [`Journal`] is a base image and the file operations since. [`crash`] takes one, an instant, a kind of crash and a seed, and
//! returns the disk's [`Image`]. An image holds no file data: it gives the [`Source`] of each range of bytes.
//!
//! The model is ext4 with `data=ordered,noauto_da_alloc`. Changes of metadata become durable in order, at a *commit*. File data
//! becomes durable separately, at its *write-back*. `docs/concepts/disk.md` has the rules.

mod cache;
mod content;
mod crash;
mod image;
pub mod instants;
mod journal;
mod recording;
mod replay;

pub use cache::whole_pages;
pub use content::{Content, Source};
pub use crash::{Crash, Outcome, Unsynced, crash, unsynced};
pub use image::{Attributes, File, FileId, Image, Name};
pub use journal::{Journal, Operation, Record, Scope};
pub use recording::{CrashState, Page, Period, RecordedDisk, UnsyncedPages};

/// The unit in which the kernel writes data back, in bytes.
pub const PAGE: u64 = 4096;

/// The unit that a device writes atomically, in bytes.
pub const SECTOR: u64 = 512;
