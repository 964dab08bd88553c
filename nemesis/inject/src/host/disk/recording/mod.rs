//! Keeps everything that happens to a data directory during a run, so that its image at any instant can be built later.
//!
//! The supervisors that mount the directory, one after another, add to a folder beside it:
//!
//! | File | Content |
//! |---|---|
//! | `data` | the bytes of all writes and snapshots |
//! | `mount.N` | the snapshots and records of a mount, or why it has none; empty until the unmount |
//! | `latest` | the last snapshot, whose bytes the next one reuses |

mod control;
mod folder;
mod hooks;
mod snapshots;
mod stored;
mod writer;

pub use super::journal::now;
pub use crate::host::beside::RECORDING as SUFFIX;
pub use crate::host::failpoints::RecordingOptions;
pub use control::{Loaded, load};
pub use folder::write_image;
pub use snapshots::snapshot;
pub(super) use writer::Writer;
