//! Deleting old runs and hunts from the store. Files that the user has added stay, with their folders.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;
use perjury_verdict::exit;

use crate::error::StoreError;
use crate::file_kinds::BUG_REPORT;
use crate::folder::{RunFolder, RunState};
use crate::hunt::{HuntFolder, HuntRecord};
use crate::layout::{self, LOCK, NODE_DATA, RunLock, TEST};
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
        let mut runs = self.list()?;
        runs.retain(|run| layout::has_generated_name(run.folder.path()));
        for (position, listed) in runs.into_iter().enumerate() {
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
                    bytes: size(&self.disposable(listed.folder.path())?)?,
                    folder: listed.folder,
                    is_hunt: false,
                });
            }
        }
        doomed.extend(hunts);
        for dir in self.abandoned_scratch()? {
            doomed.push(PrunedRun {
                bytes: size(&self.disposable(&dir)?)?,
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
        let mut hunts = HuntFolder::list(self.root());
        hunts.retain(|hunt| layout::has_generated_name(hunt.path()));
        for hunt in hunts {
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
                continue;
            }
            let own = self.disposable(hunt.path())?;
            let is_empty = || {
                hunt.path()
                    .read_dir()
                    .is_ok_and(|mut entries| entries.next().is_none())
            };
            // Otherwise it was pruned before, and only the user's files remain.
            if !own.is_empty() || is_empty() {
                prunable.push(PrunedRun {
                    bytes: size(&own)?,
                    folder: RunFolder::at(hunt.path()),
                    is_hunt: true,
                });
            }
        }
        Ok((prunable, linked_runs))
    }

    /// What deleting a folder removes, in that order.
    fn disposable(&self, dir: &Path) -> Result<Vec<PathBuf>, StoreError> {
        // Only scratch folders are at the top of the store.
        if dir.parent() == Some(self.root()) {
            return Ok(vec![dir.to_owned()]);
        }
        let mut own = layout::own_entries(dir)?;
        own.retain(|path| {
            let is_edited =
                || path.extension().is_some_and(|ending| ending == "md") && !(BUG_REPORT.recognizes)(path);
            path.ends_with(NODE_DATA) || !(path.is_symlink() || is_edited())
        });
        // A run that is only partly deleted stays listed, so that it can be pruned again.
        own.sort_by_key(|path| (path.ends_with(LOCK), path.ends_with(TEST)));
        Ok(own)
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
            for path in self.disposable(dir)? {
                let result = match path.is_dir() {
                    true if path == dir || path.ends_with(NODE_DATA) => fs::remove_dir_all(&path),
                    // This fails, as intended, if a folder of logs has other files.
                    true => fs::remove_dir(&path).or(Ok(())),
                    false => fs::remove_file(&path),
                };
                result.map_err(StoreError::io(&path, "remove it"))?;
            }
            drop(lock);
            let _ = fs::remove_dir(dir);
            if let Some(test) = dir.parent().filter(|parent| *parent != self.root()) {
                // This fails, as intended, if the folder still has other runs.
                let _ = fs::remove_dir(test);
            }
            removed.push(pruned);
        }
        if !removed.is_empty() {
            let mut remaining = self.list_folders()?.into_iter();
            let newest = remaining.find(|run| layout::is_dated(run.path()));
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

/// The bytes of these files, and of whole scratch folders and nodes' data.
fn size(paths: &[PathBuf]) -> Result<u64, StoreError> {
    let is_log_folder = |path: &PathBuf| paths.iter().any(|log| log.parent() == Some(path.as_path()));
    let sizes = paths.iter().filter(|path| !is_log_folder(path));
    sizes
        .map(|path| size_of_tree(path).map_err(StoreError::io(path, "measure it")))
        .sum()
}

fn size_of_tree(path: &Path) -> std::io::Result<u64> {
    let metadata = path.symlink_metadata()?;
    match metadata.is_dir() {
        true => fs::read_dir(path)?
            .map(|entry| size_of_tree(&entry?.path()))
            .sum(),
        false => Ok(metadata.len()),
    }
}
