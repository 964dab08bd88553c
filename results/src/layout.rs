//! The names of what Perjury writes into the folder of a run or a hunt, and the lock that marks a run as in progress.

use std::fs::{self, File, OpenOptions};
use std::path::{Path, PathBuf};

use fs4::FileExt;

use crate::error::StoreError;
use crate::files::PARTIAL;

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
pub(crate) const HUNT_RECORD: &str = "hunt.json";
pub(crate) const HUNT_PAGE: &str = "hunt.html";

/// The subfolder in which a failed run keeps its nodes' data. It is private: no report or archive includes it.
pub const NODE_DATA: &str = "node-data";

/// What a run has recorded. No output may replace these.
const RECORDS: [&str; 15] = [
    TEST,
    HISTORY,
    CLUSTER,
    FAULTS,
    MESSAGES,
    OBSERVATIONS,
    VERDICT,
    LOCK,
    LIKELIHOOD,
    GOSSIP,
    AGREEMENT,
    "plan.json",
    "failpoints.json",
    "crashes.json",
    "crash-shapes.json",
];

/// The other names that Perjury chooses in such a folder.
const OTHERS: [&str; 8] = [
    REPORT,
    JUNIT,
    NODE_DATA,
    HUNT_RECORD,
    HUNT_PAGE,
    "shrunk.json",
    "shrunk.md",
    "regression.json",
];

const LOG_FOLDERS: [&str; 2] = [NODES, "trial-logs"];
const LOG_ENDINGS: [&str; 3] = [".log", ".times", ".trace.jsonl"];

fn name_of(path: &Path) -> &str {
    path.file_name()
        .and_then(|name| name.to_str())
        .unwrap_or_default()
}

fn is_log(path: &Path) -> bool {
    LOG_ENDINGS.iter().any(|ending| name_of(path).ends_with(ending))
}

/// Whether a folder's name begins with a time, as those of runs and hunts do.
pub(crate) fn is_dated(folder: &Path) -> bool {
    let parts = name_of(folder).split_once('-');
    parts.is_some_and(|(time, _)| time.parse::<jiff::Timestamp>().is_ok())
}

/// Whether a folder has the very name that the store gave it. One that the user has renamed or copied is the user's.
pub(crate) fn has_generated_name(folder: &Path) -> bool {
    let id = name_of(folder).split_once('-').map(|(_, id)| id);
    is_dated(folder) && id.is_some_and(|id| id.chars().all(|letter| letter.is_ascii_alphanumeric()))
}

/// The folder in which this file would be a record or a log, if that folder is a run.
pub(crate) fn possible_run_of(file: &Path) -> Option<&Path> {
    let folder = file.parent()?;
    match is_log(file) && LOG_FOLDERS.contains(&name_of(folder)) {
        true => folder.parent(),
        false => RECORDS.contains(&name_of(file)).then_some(folder),
    }
}

/// The entries with Perjury's names in the folder of a run or a hunt. A folder of logs follows its logs.
pub(crate) fn own_entries(folder: &Path) -> Result<Vec<PathBuf>, StoreError> {
    let list = |folder: &Path| -> Result<Vec<PathBuf>, StoreError> {
        let paths = fs::read_dir(folder).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
        paths.map_err(StoreError::io(folder, "list it"))
    };
    let mut own = Vec::new();
    for path in list(folder)? {
        let name = name_of(&path);
        if LOG_FOLDERS.contains(&name) {
            if path.is_dir() && !path.is_symlink() {
                own.extend(list(&path)?.into_iter().filter(|log| is_log(log)));
            }
            own.push(path);
        } else if RECORDS.contains(&name) || OTHERS.contains(&name) || name.starts_with(PARTIAL) {
            own.push(path);
        }
    }
    Ok(own)
}

/// Fails if reading the folder of a run or a hunt could follow a link, and so leave the store.
pub(crate) fn check_for_links(folder: &Path) -> Result<(), StoreError> {
    let mut paths = own_entries(folder)?;
    paths.extend(folder.parent().map(Path::to_owned));
    // No page or archive has the nodes' data.
    match paths
        .iter()
        .find(|path| path.is_symlink() && !path.ends_with(NODE_DATA))
    {
        Some(link) => Err(StoreError::refusal(
            link,
            "is a link, which `perjury serve` does not follow",
            "remove it, or replace it with a copy",
        )),
        None => Ok(()),
    }
}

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
