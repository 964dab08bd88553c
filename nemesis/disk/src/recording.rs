//! The journals of a whole run, with their data.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use crate::crash::Crash;
use crate::image::FileId;
use crate::journal::Journal;

/// Everything that happened to one data directory.
#[derive(Clone, Debug, Default)]
pub struct RecordedDisk {
    /// The directory's name: `n1` or `shared`.
    pub name: String,
    /// In order. The disk has no image for an instant that none of them covers.
    pub periods: Vec<Period>,
}

/// One mount of a disk, or a time between two mounts in which its directory did not change.
#[derive(Clone, Debug, Default)]
pub struct Period {
    /// The instants for which the journal gives true images.
    pub span: Range<Duration>,
    /// All of its sources are in `data`, also those of its base.
    pub journal: Journal,
    /// The bytes that the journal refers to.
    pub data: std::sync::Arc<Vec<u8>>,
    /// Whether a file had a writable shared mapping. A kill keeps changes to one that the journal lacks.
    pub has_mapped_writes: bool,
}

/// A page of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Page {
    /// The index of its disk.
    pub disk: usize,
    /// Its file.
    pub file: FileId,
    /// Its offset, divided by [`PAGE`](crate::PAGE).
    pub number: u64,
}

/// A crash of all disks at once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CrashState {
    /// Its instant, on the clock of the records.
    pub at: Duration,
    /// What it does to unsynced data.
    pub kind: Crash,
    /// The seed of its random choices.
    pub seed: u64,
    /// With [`Crash::LosePages`]: exactly the unsynced pages that are lost, instead of random ones.
    pub lost_pages: Option<BTreeSet<Page>>,
}
