//! The run store: a folder with one `<test name>/<UTC time>-<id>` folder per run.

use std::fs;
use std::path::{Path, PathBuf};

use crate::error::StoreError;
use crate::folder::{RunFolder, RunState};
use crate::latest::{self, LATEST};
use crate::layout::TEST;
use crate::record::TestRecord;
use crate::run::RunWriter;

/// A folder of runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunStore {
    root: PathBuf,
}

/// An entry in the list of runs.
#[derive(Debug)]
pub struct ListedRun {
    /// Its folder.
    pub folder: RunFolder,
    /// Its id, from the folder's name.
    pub id: String,
    /// The test's record, or the error from reading it.
    pub test: Result<TestRecord, StoreError>,
    /// The run's state, or the error from determining it.
    pub state: Result<RunState, StoreError>,
}

impl RunStore {
    /// Refers to the store at `root`. The folder is created with the first run.
    pub fn at(root: impl Into<PathBuf>) -> Self {
        RunStore { root: root.into() }
    }

    /// The folder.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Creates and locks the folder of a new run, writes `test.json`, and points `latest` at it.
    ///
    /// # Errors
    /// If the run's folder exists already, `latest` is not the store's, or something cannot be written.
    pub fn create(&self, test: &TestRecord) -> Result<RunWriter, StoreError> {
        self.check_latest()?;
        let relative = run_path(test);
        let dir = self.root.join(&relative);
        if dir.join(TEST).exists() {
            return Err(StoreError::new(
                &dir,
                "a run with this time and id already exists",
                "start the test again",
            ));
        }
        crate::files::create_store(&self.root);
        let run = RunWriter::create(dir, test)?;
        self.point_latest(Some(&relative))?;
        Ok(run)
    }

    /// Moves a finished run from another store on the same file system into this one.
    ///
    /// # Errors
    /// If it cannot be read or moved.
    pub fn adopt(&self, run: &RunFolder) -> Result<RunFolder, StoreError> {
        let relative = run_path(&run.read_test()?);
        self.put_back(run.path())?;
        self.point_latest(Some(&relative))?;
        Ok(RunFolder::at(self.root.join(relative)))
    }

    /// Lists the folders of all runs, newest first. The list is empty if the store does not exist.
    ///
    /// # Errors
    /// If a folder cannot be listed.
    pub fn list_folders(&self) -> Result<Vec<RunFolder>, StoreError> {
        let mut folders = Vec::new();
        for test in list_subfolders(&self.root)? {
            for dir in list_subfolders(&test)? {
                let folder = RunFolder::at(dir);
                if folder.time_and_id().is_some() && folder.path().join(TEST).exists() {
                    folders.push(folder);
                }
            }
        }
        folders.sort_by(|a, b| b.path().file_name().cmp(&a.path().file_name()));
        Ok(folders)
    }

    /// Lists all runs, newest first, including those whose records are corrupt.
    ///
    /// # Errors
    /// If a folder cannot be listed.
    pub fn list(&self) -> Result<Vec<ListedRun>, StoreError> {
        Ok(self
            .list_folders()?
            .into_iter()
            .map(|folder| ListedRun {
                id: folder
                    .time_and_id()
                    .map_or_else(String::new, |(_, id)| id.to_owned()),
                test: folder.read_test(),
                state: folder.state(),
                folder,
            })
            .collect())
    }

    /// Finds a run. `wanted` is `latest`, an id or a prefix of one, a folder name, a test name (for its newest run), or a
    /// path. The path may be a run's folder, a file in it, or an archive, which is then unpacked.
    ///
    /// # Errors
    /// If no run matches, or the prefix is ambiguous.
    pub fn find(&self, wanted: &str) -> Result<RunFolder, StoreError> {
        let folders = self.list_folders()?;
        if wanted == LATEST {
            let copy =
                || Some(RunFolder::at(self.root.join(LATEST))).filter(|copy| copy.path().join(TEST).exists());
            return folders.into_iter().next().or_else(copy).ok_or_else(|| {
                StoreError::new(
                    &self.root,
                    "contains no runs yet",
                    "create one with `perjury test`, or choose another folder with --store",
                )
            });
        }
        if let Some(exact) = folders.iter().find(|folder| {
            folder.time_and_id().is_some_and(|(_, id)| id == wanted)
                || folder.path().file_name().is_some_and(|name| name == wanted)
        }) {
            return Ok(exact.clone());
        }
        let path = Path::new(wanted);
        if RunFolder::is_archive(path) {
            return RunFolder::from_archive(path);
        }
        for dir in [Some(path), path.parent()].into_iter().flatten() {
            if !dir.as_os_str().is_empty() && dir.join(TEST).is_file() {
                return Ok(RunFolder::at(dir));
            }
        }
        if let Some(newest) = folders.iter().find(|folder| {
            folder
                .path()
                .parent()
                .and_then(Path::file_name)
                .is_some_and(|name| name == wanted)
        }) {
            return Ok(newest.clone());
        }
        let begin_so: Vec<_> = folders
            .iter()
            .filter_map(|folder| Some((folder, folder.time_and_id()?.1)))
            .filter(|(_, id)| !wanted.is_empty() && id.starts_with(wanted))
            .collect();
        match begin_so.as_slice() {
            [(folder, _)] => Ok((*folder).clone()),
            [] => Err(StoreError::new(
                &self.root,
                format!("no run matches {wanted:?}"),
                "list the stored runs with `perjury list runs`, or choose another folder with --store",
            )),
            several => {
                let ids: Vec<_> = several.iter().map(|(_, id)| *id).collect();
                Err(StoreError::new(
                    &self.root,
                    format!("{wanted:?} is ambiguous: it matches {}", ids.join(", ")),
                    "use a longer prefix",
                ))
            }
        }
    }

    /// Checks that a new run can become `latest`, and changes nothing.
    ///
    /// # Errors
    /// If something else has that name. Whoever reads `latest` would take it for the new run.
    pub fn check_latest(&self) -> Result<(), StoreError> {
        let link = self.root.join(LATEST);
        if is_copy_of_run(&link) || latest::is_replaceable(&link) {
            return Ok(());
        }
        Err(StoreError::refusal(
            &link,
            "is not a run, but this name is reserved for the link to the newest run",
            "move it, or choose another folder with --store",
        ))
    }

    /// Points `latest` at a run, or removes it.
    pub(crate) fn point_latest(&self, relative: Option<&Path>) -> Result<(), StoreError> {
        let link = self.root.join(LATEST);
        if is_copy_of_run(&link) {
            self.put_back(&link)?;
        }
        latest::point(&link, relative)
    }

    /// Moves a run to its own folder in the store.
    fn put_back(&self, copy: &Path) -> Result<(), StoreError> {
        let home = self.root.join(run_path(&RunFolder::at(copy).read_test()?));
        home.parent()
            .map_or(Ok(()), fs::create_dir_all)
            .and_then(|()| latest::merge(copy, &home))
            .map_err(StoreError::io(copy, "move the run into its test's folder"))
    }
}

/// `latest` is such a folder in a downloaded store, because uploads follow links.
fn is_copy_of_run(path: &Path) -> bool {
    !path.is_symlink() && RunFolder::at(path).read_test().is_ok()
}

/// Where in a store a run belongs.
fn run_path(test: &TestRecord) -> PathBuf {
    PathBuf::from(safe_name(&test.name)).join(folder_name(test))
}

/// The name of a run's folder: its time and its id.
pub(crate) fn folder_name(test: &TestRecord) -> String {
    let time = test.started_at.strftime("%Y%m%dT%H%M%S.%3fZ");
    format!("{time}-{}", safe_name(&test.id))
}

/// A name that can be a folder anywhere: letters, digits, `.`, `_`, `-`; not hidden, not `latest`.
fn safe_name(name: &str) -> String {
    let mut safe: String = name
        .chars()
        .take(100)
        .map(|c| {
            if c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-') {
                c
            } else {
                '-'
            }
        })
        .collect();
    if safe.is_empty() || safe.starts_with('.') || safe == LATEST {
        safe.insert_str(0, "test-");
    }
    safe
}

/// The subfolders of a folder, without following links; empty if it does not exist.
pub(crate) fn list_subfolders(dir: &Path) -> Result<Vec<PathBuf>, StoreError> {
    let entries = match fs::read_dir(dir).map_err(StoreError::io(dir, "list it")) {
        Ok(entries) => entries,
        Err(error) if error.is_not_found() => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    let mut folders = Vec::new();
    for entry in entries {
        let entry = entry.map_err(StoreError::io(dir, "list it"))?;
        if entry
            .file_type()
            .map_err(StoreError::io(dir, "list it"))?
            .is_dir()
        {
            folders.push(entry.path());
        }
    }
    Ok(folders)
}
