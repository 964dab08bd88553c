//! Hidden folders in the store for the runs of a search, most of which are not kept.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use jiff::Timestamp;

use crate::error::StoreError;
use crate::folder::RunState;
use crate::layout::{LOCK, RunLock};
use crate::store::{RunStore, list_subfolders};

const PREFIX: &str = ".scratch-";

/// How long a folder may lack a lock and still be in use. Earlier versions took none.
const UNLOCKED_LIMIT: Duration = Duration::from_secs(10 * 60);

/// A folder that is deleted when it is dropped. If its process is killed first, pruning deletes it.
#[derive(Debug)]
pub struct Scratch {
    path: PathBuf,
    _lock: RunLock,
}

impl Scratch {
    /// The folder.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // Pruning deletes what remains.
        let _ = fs::remove_dir_all(&self.path);
    }
}

impl RunStore {
    /// Creates a scratch folder, from which a run can be moved into the store without copying it.
    ///
    /// # Errors
    /// If it cannot be created.
    pub fn scratch(&self) -> Result<Scratch, StoreError> {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        self.check_latest()?;
        crate::files::create_store(self.root());
        loop {
            let (process, count) = (std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
            let name = format!("{PREFIX}{:x}-{process}-{count}", Timestamp::now().as_nanosecond());
            let path = self.root().join(name);
            fs::create_dir_all(&path).map_err(StoreError::io(&path, "create it"))?;
            // A concurrent `prune` may lock or delete the folder first.
            match RunLock::try_take(&path) {
                Ok(Some(lock)) if path.join(LOCK).exists() => return Ok(Scratch { path, _lock: lock }),
                taken => {
                    let _ = fs::remove_dir_all(&path);
                    taken?;
                }
            }
        }
    }

    /// The folder in which its runs end up if they are kept: its own, unless that is a scratch folder.
    pub fn permanent_root(&self) -> &Path {
        let name = self.root().file_name().unwrap_or_default().to_string_lossy();
        self.root()
            .parent()
            .filter(|_| name.starts_with(PREFIX))
            .unwrap_or(self.root())
    }

    /// The scratch folders that no process uses any more.
    pub(crate) fn abandoned_scratch(&self) -> Result<Vec<PathBuf>, StoreError> {
        let mut abandoned = Vec::new();
        for dir in list_subfolders(self.root())? {
            let name = dir.file_name().unwrap_or_default().to_string_lossy();
            if is_generated(&name) && is_abandoned(&dir)? {
                abandoned.push(dir);
            }
        }
        Ok(abandoned)
    }
}

/// Whether [`RunStore::scratch`] can have chosen this name. The store may be a folder that has the user's files too.
fn is_generated(name: &str) -> bool {
    let parts = Vec::from_iter(name.strip_prefix(PREFIX).unwrap_or_default().split('-'));
    matches!(parts[..], [time, _, _] if time.len() >= 16)
        && parts.iter().all(|part| u128::from_str_radix(part, 16).is_ok())
}

fn is_abandoned(dir: &Path) -> Result<bool, StoreError> {
    // In this order, a folder whose lock is created meanwhile is not mistaken for one with a released lock.
    let has_lock = dir.join(LOCK).exists();
    if RunLock::is_held(dir)? {
        return Ok(false);
    }
    let mut has_killed_run = false;
    for run in RunStore::at(dir).list_folders()? {
        if run.is_live()? {
            return Ok(false);
        }
        has_killed_run |= matches!(run.state(), Ok(RunState::Killed));
    }
    let modified = fs::metadata(dir).and_then(|metadata| metadata.modified());
    let is_old = modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > UNLOCKED_LIMIT));
    // Its owner may have deleted it in the meantime.
    Ok((has_lock || has_killed_run || is_old) && dir.exists())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::prune::PrunePolicy;
    use crate::record::{SCHEMA, TestRecord};

    #[test]
    fn pruning_deletes_only_the_scratch_folders_of_dead_processes() {
        let root = tempfile::tempdir().expect("a folder");
        let store = RunStore::at(root.path());
        let test = TestRecord {
            schema: SCHEMA,
            id: "abcdef".to_owned(),
            ..TestRecord::default()
        };
        let names = ["killed", "old-killed", "starting", "old-running"];
        let folder = |name: &str| {
            let number = names.iter().position(|known| *known == name).expect("a name");
            root.path().join(format!("{PREFIX}18f0000000000000-1-{number}"))
        };
        let live = store.scratch().expect("a scratch folder");
        fs::create_dir(folder("killed")).expect("a folder");
        fs::write(folder("killed").join(LOCK), "").expect("a lock file");
        fs::create_dir(folder("starting")).expect("a folder");
        drop(RunStore::at(folder("old-killed")).create(&test).expect("a run"));
        let _running = RunStore::at(folder("old-running")).create(&test).expect("a run");

        let policy = PrunePolicy {
            keep: Some(20),
            ..PrunePolicy::default()
        };
        store.prune(&policy, Timestamp::now()).expect("pruned");
        let remain = names.map(|name| folder(name).exists());
        assert_eq!(remain, [false, false, true, true]);
        let path = live.path().to_owned();
        assert!(path.exists());
        drop(live);
        assert!(!path.exists());
    }
}
