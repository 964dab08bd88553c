//! Deleting old runs and hunts from the store.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;
use perjury_verdict::exit;

use crate::error::StoreError;
use crate::folder::{RunFolder, RunState};
use crate::hunt::{HuntFolder, HuntRecord};
use crate::layout::RunLock;
use crate::store::RunStore;

/// How long a new hunt's folder may have neither a lock nor a record.
const STARTUP_LIMIT: Duration = Duration::from_secs(60);

/// Selects the runs and hunts to delete, which are counted separately. One that is in progress is never deleted, nor is a run
/// that the page of a remaining hunt links to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PrunePolicy {
    /// Keep this many of the newest.
    pub keep: Option<usize>,
    /// Keep those younger than this.
    pub older_than: Option<Duration>,
    /// Keep every run that is not valid.
    pub keep_failures: bool,
}

/// A run, a hunt or an abandoned scratch folder that was deleted, or would be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrunedRun {
    /// Its folder.
    pub folder: RunFolder,
    /// Its size on disk, in bytes.
    pub bytes: u64,
    /// Whether it is a hunt.
    pub is_hunt: bool,
}

impl RunStore {
    /// Lists the runs that pruning would delete, newest first, then the hunts, and then the scratch folders of searches that
    /// were killed. The list is empty unless `keep` or `older_than` is set.
    ///
    /// # Errors
    /// If the store cannot be read.
    pub fn prunable(&self, prune: &PrunePolicy, now: Timestamp) -> Result<Vec<PrunedRun>, StoreError> {
        if prune.keep.is_none() && prune.older_than.is_none() {
            return Ok(Vec::new());
        }
        let (hunts, linked_runs) = self.prunable_hunts(prune, now)?;
        let mut doomed = Vec::new();
        for (position, listed) in self.list()?.into_iter().enumerate() {
            let newest = prune.keep.is_some_and(|keep| position < keep);
            // A run whose record is damaged has no age: only its position can keep it.
            let young = prune.older_than.is_some_and(|limit| {
                listed
                    .test
                    .as_ref()
                    .is_ok_and(|test| is_younger(test.started_at, limit, now))
            });
            let failure =
                prune.keep_failures && listed.state.as_ref().map_or(true, |state| state.is_failure());
            let running = matches!(listed.state, Ok(RunState::Running)) || listed.folder.is_live()?;
            if !(newest || young || failure || running || linked_runs.contains(listed.folder.path())) {
                doomed.push(PrunedRun {
                    bytes: size(listed.folder.path())?,
                    folder: listed.folder,
                    is_hunt: false,
                });
            }
        }
        doomed.extend(hunts);
        for dir in self.abandoned_scratch()? {
            doomed.push(PrunedRun {
                bytes: size(&dir)?,
                folder: RunFolder::at(dir),
                is_hunt: false,
            });
        }
        Ok(doomed)
    }

    /// The hunts to delete, and the runs that the other hunts link to.
    fn prunable_hunts(
        &self,
        prune: &PrunePolicy,
        now: Timestamp,
    ) -> Result<(Vec<PrunedRun>, BTreeSet<PathBuf>), StoreError> {
        let (mut prunable, mut linked_runs) = (Vec::new(), BTreeSet::new());
        let mut recorded = 0;
        for hunt in HuntFolder::list(self.root()) {
            let is_within = |limit| hunt.started_at().is_some_and(|at| is_younger(at, limit, now));
            let record = hunt.read();
            let is_kept = if hunt.has_record() {
                recorded += 1;
                let has_passed = record
                    .as_ref()
                    .is_ok_and(|record| record.exit_code == exit::VALID && !record.is_partial);
                prune.keep.is_some_and(|keep| recorded <= keep)
                    || prune.older_than.is_some_and(is_within)
                    || (prune.keep_failures && !has_passed)
            } else {
                is_within(STARTUP_LIMIT)
            };
            if is_kept || hunt.is_live()? {
                let groups = record.iter().flat_map(HuntRecord::groups);
                linked_runs.extend(groups.filter_map(|group| Some(self.root().join(group.folder.as_ref()?))));
            } else {
                prunable.push(PrunedRun {
                    bytes: size(hunt.path())?,
                    folder: RunFolder::at(hunt.path()),
                    is_hunt: true,
                });
            }
        }
        Ok((prunable, linked_runs))
    }

    /// Deletes the runs that [`RunStore::prunable`] lists, points `latest` at the newest remaining run, and returns the
    /// deleted runs. A run that has been locked in the meantime is skipped.
    ///
    /// # Errors
    /// If the store cannot be read, or a run cannot be removed.
    pub fn prune(&self, prune: &PrunePolicy, now: Timestamp) -> Result<Vec<PrunedRun>, StoreError> {
        let mut removed = Vec::new();
        for pruned in self.prunable(prune, now)? {
            let dir = pruned.folder.path();
            let Some(lock) = RunLock::try_take(dir)? else {
                continue;
            };
            fs::remove_dir_all(dir).map_err(StoreError::io(dir, "remove it"))?;
            drop(lock);
            if let Some(test) = dir.parent().filter(|parent| *parent != self.root()) {
                // This fails, as intended, if the folder still has other runs.
                let _ = fs::remove_dir(test);
            }
            removed.push(pruned);
        }
        if !removed.is_empty() {
            let newest = self.list_folders()?.into_iter().next();
            let relative = newest
                .as_ref()
                .and_then(|folder| folder.path().strip_prefix(self.root()).ok());
            self.point_latest(relative)?;
        }
        Ok(removed)
    }
}

fn is_younger(started_at: Timestamp, limit: Duration, now: Timestamp) -> bool {
    let age = now.duration_since(started_at);
    Duration::try_from(age).is_ok_and(|age| age < limit) || age.is_negative()
}

fn size(dir: &Path) -> Result<u64, StoreError> {
    let mut bytes = 0;
    for entry in fs::read_dir(dir).map_err(StoreError::io(dir, "list it"))? {
        let entry = entry.map_err(StoreError::io(dir, "list it"))?;
        let path = entry.path();
        let metadata = entry
            .metadata()
            .map_err(StoreError::io(&path, "read its metadata"))?;
        bytes += if metadata.is_dir() {
            size(&path)?
        } else {
            metadata.len()
        };
    }
    Ok(bytes)
}
