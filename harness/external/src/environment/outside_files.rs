//! Finds files that nodes keep outside their data directories, where the next run would find them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use perjury_inject::host::processes;

use super::programs::Programs;

/// The search ends after this many directory entries. It begins with the nearest.
const MAX_ENTRIES: usize = 2_000;

const SKIPPED_DIRECTORIES: [&str; 5] = [".git", ".venv", "__pycache__", "node_modules", "target"];

const MAX_LISTED: usize = 4;

/// The times of files come from a coarse clock, which may be this far behind.
const FILE_CLOCK_LAG: Duration = Duration::from_millis(20);

/// What to do about such files.
pub const FRESH_DIRECTORY_HINT: &str =
    "pass {{ data }} to the program, or add under [node]: cwd = \"{{ data }}\"";

/// The nodes' working directories, and the time before their first start.
#[derive(Clone, Debug)]
pub(super) struct OutsideFiles {
    pub folders: BTreeSet<PathBuf>,
    pub logs: PathBuf,
    pub since: SystemTime,
}

impl OutsideFiles {
    pub fn new(folders: impl Iterator<Item = PathBuf>, logs: &Path) -> Self {
        OutsideFiles {
            folders: folders.filter_map(|folder| folder.canonicalize().ok()).collect(),
            logs: logs.canonicalize().unwrap_or_default(),
            since: SystemTime::now(),
        }
    }

    /// The files in the working directories and at `more` paths, with their modification times.
    pub fn scan(&self, more: BTreeSet<PathBuf>) -> BTreeMap<PathBuf, SystemTime> {
        let (mut pending, mut files, mut left) = (
            VecDeque::from_iter(self.folders.union(&more).cloned()),
            BTreeMap::new(),
            MAX_ENTRIES,
        );
        while let Some(folder) = pending.pop_front() {
            if let Ok(file) = folder.metadata()
                && file.is_file()
            {
                files.extend(file.modified().map(|time| (folder.clone(), time)));
            }
            for entry in fs::read_dir(folder).into_iter().flatten().flatten().take(left) {
                left -= 1;
                let (path, name) = (entry.path(), entry.file_name());
                let is_ours =
                    self.logs.starts_with(&path) || name.as_encoded_bytes().starts_with(b"perjury-");
                match entry.metadata() {
                    _ if is_ours || SKIPPED_DIRECTORIES.iter().any(|skipped| name == *skipped) => {}
                    Ok(file) if file.is_dir() => pending.push_back(path),
                    Ok(file) if file.is_file() && file.len() > 0 => {
                        files.extend(file.modified().map(|time| (path, time)))
                    }
                    _ => {}
                }
            }
        }
        files
    }

    /// The files that nodes have open for writing, or that have changed in their working directories.
    fn written(&self, programs: &Programs, root: &Path) -> BTreeSet<PathBuf> {
        let changed = self
            .scan(BTreeSet::new())
            .into_iter()
            .filter(|(_, time)| *time >= self.since);
        let open = programs
            .list_processes()
            .into_iter()
            .flat_map(processes::list_written_files);
        let root = root.canonicalize().unwrap_or_default();
        // Our output may be redirected or piped to a file there.
        let related = processes::list_descendants(std::os::unix::process::parent_id()).unwrap_or_default();
        let others = BTreeSet::from_iter(related.into_iter().flat_map(processes::list_written_files));
        open.chain(
            changed
                .map(|(path, _)| path)
                .filter(|path| !others.contains(path)),
        )
        .filter(|path| !path.starts_with(&root) && !path.starts_with(&self.logs))
        .collect()
    }

    /// The first few files that the nodes seem to write outside their data directories.
    pub fn describe(&self, programs: &Programs, root: &Path) -> Option<String> {
        list_some(&self.written(programs, root))
    }

    /// The same for those that may have existed before the first start.
    pub fn describe_old(&self, programs: &Programs, root: &Path) -> Option<String> {
        let mut files = self.written(programs, root);
        files.retain(|path| {
            !path
                .metadata()
                .and_then(|file| file.created())
                .is_ok_and(|at| at + FILE_CLOCK_LAG > self.since)
        });
        list_some(&files)
    }
}

/// The first few of these files, if there are any.
pub(super) fn list_some(files: &BTreeSet<PathBuf>) -> Option<String> {
    let mut names = Vec::from_iter(
        files
            .iter()
            .take(MAX_LISTED)
            .map(|path| path.display().to_string()),
    );
    if files.len() > MAX_LISTED {
        names.push(format!("and {} more", files.len() - MAX_LISTED));
    }
    (!names.is_empty()).then(|| names.join(", "))
}
