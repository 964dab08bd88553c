//! The file names in a run's folder, and the lock that marks a run as in progress.

use std::fs::{File, OpenOptions};
use std::path::Path;

use fs4::FileExt;

use crate::error::StoreError;

pub(crate) const TEST: &str = "test.json";
pub(crate) const HISTORY: &str = "history.jsonl";
pub(crate) const CLUSTER: &str = "cluster.jsonl";
pub(crate) const FAULTS: &str = "faults.json";
pub(crate) const MESSAGES: &str = "messages.jsonl";
pub(crate) const OBSERVATIONS: &str = "observations.json";
pub(crate) const VERDICT: &str = "verdict.json";
pub(crate) const REPORT: &str = "report.html";
pub(crate) const JUNIT: &str = "junit.xml";
pub(crate) const NODES: &str = "nodes";
pub(crate) const LOCK: &str = ".lock";
pub(crate) const LIKELIHOOD: &str = "likelihood.json";
pub(crate) const GOSSIP: &str = "gossip.json";
pub(crate) const AGREEMENT: &str = "agreement.json";

/// The subfolder in which a failed run keeps its nodes' data. It is private: no report or archive includes it.
pub const NODE_DATA: &str = "node-data";

/// Holds a run's lock until it is dropped. The operating system releases it however the process dies.
#[derive(Debug)]
pub(crate) struct RunLock {
    _file: File,
}

impl RunLock {
    /// Takes the lock; `None` if it is already held.
    pub(crate) fn try_take(dir: &Path) -> Result<Option<Self>, StoreError> {
        let path = dir.join(LOCK);
        let file = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&path)
            .map_err(StoreError::io(&path, "open it"))?;
        match FileExt::try_lock(&file) {
            Ok(()) => Ok(Some(RunLock { _file: file })),
            Err(fs4::TryLockError::WouldBlock) => Ok(None),
            Err(fs4::TryLockError::Error(error)) => Err(StoreError::io(&path, "lock it")(error)),
        }
    }

    /// Whether the lock is held. This takes it shared, so that concurrent checks do not mistake each other for a live
    /// run.
    pub(crate) fn is_held(dir: &Path) -> Result<bool, StoreError> {
        let path = dir.join(LOCK);
        let file = match File::open(&path).map_err(StoreError::io(&path, "open it")) {
            Ok(file) => file,
            Err(error) if error.is_not_found() => return Ok(false),
            Err(error) => return Err(error),
        };
        match FileExt::try_lock_shared(&file) {
            Ok(()) => Ok(false),
            Err(fs4::TryLockError::WouldBlock) => Ok(true),
            Err(fs4::TryLockError::Error(error)) => Err(StoreError::io(&path, "check its lock")(error)),
        }
    }
}
