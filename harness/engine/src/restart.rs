//! What an environment provides so that a recorded run can be restarted on the image of a crash.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use perjury_disk::{Crash, CrashState, RecordedDisk};
use perjury_runner::Checkpoint;

/// The disks of a run. Instants are on the machine's monotonic clock.
pub struct Recording {
    /// One for each data directory.
    pub disks: Vec<RecordedDisk>,
    /// The instant from which the history's times count.
    pub time_zero: Duration,
    /// The crashes that the system claims to survive.
    pub kinds: Vec<Crash>,
    /// Which images cannot be trusted and why, one sentence each.
    pub skipped: Vec<String>,
    /// The instants at which the disks hold all of the system's state.
    pub trusted: Range<Duration>,
    /// What another process needs besides an image, such as paths and addresses.
    pub cluster: serde_json::Value,
    /// Whether the user gave the nodes credentials, which an image may then contain.
    pub has_credentials: bool,
    /// Writes its images.
    pub images: Box<dyn ImageWriter>,
}

/// Turns a crash state into files.
pub trait ImageWriter {
    /// Writes all directories of the cluster into `folder`, which exists and is empty.
    ///
    /// # Errors
    /// If they cannot be written.
    fn write(&self, disks: &[RecordedDisk], state: &CrashState, folder: &Path) -> io::Result<()>;
}

/// Where the files of a restart come from.
#[derive(Clone, Copy)]
pub enum ImageSource<'a> {
    /// A recording that this environment has made.
    Recorded(&'a Recording, &'a CrashState),
    /// A stored run.
    Saved {
        /// What [`ImageWriter::write`] wrote.
        folder: &'a Path,
        /// The value of [`Recording::cluster`].
        cluster: &'a serde_json::Value,
    },
}

/// The continuation of a run after a crash of all nodes.
#[derive(Clone, Copy)]
pub struct Restart<'a> {
    /// The files after the crash.
    pub image: ImageSource<'a>,
    /// The run up to the crash.
    pub checkpoint: &'a Checkpoint,
    /// The crash, as the history describes it.
    pub description: &'a str,
    /// Whether unsynced data may have been lost.
    pub is_power_failure: bool,
    /// The seed of the operations and faults that follow.
    pub seed: u64,
    /// Whether it is recorded too.
    pub records: bool,
}
