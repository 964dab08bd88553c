//! The folders of hunts: `@hunts/<UTC time>-<id>` in the store.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use jiff::Timestamp;
use serde::Serialize;
use serde_json::Value;

use super::{HuntRecord, RunGroup};
use crate::error::StoreError;
use crate::files::write_json;
use crate::layout::{self, HUNT_PAGE as PAGE, HUNT_RECORD as RECORD, RunLock};
use crate::record::run_id;
use crate::store::list_subfolders;

/// No test's folder can have an `@` in its name. A hidden folder would be left out of CI artefacts.
const HUNTS: &str = "@hunts";
const TIME_FORMAT: &str = "%Y%m%dT%H%M%S%.6fZ";

/// Separates the file from other JSON, which would otherwise be read as an empty hunt.
const FORMAT: &str = "perjury-hunt";
const SCHEMA: u64 = 1;

/// A hunt's folder.
#[derive(Clone, Debug)]
pub struct HuntFolder {
    path: PathBuf,
    store: PathBuf,
    _lock: Option<Arc<RunLock>>,
}

impl HuntFolder {
    /// Creates the folder of a new hunt. The hunt counts as running, and is not pruned, until the result is dropped.
    ///
    /// # Errors
    /// If it cannot be created.
    pub fn create(store: &Path) -> Result<Self, StoreError> {
        crate::files::create_store(store);
        let hunts = store.join(HUNTS);
        loop {
            fs::create_dir_all(&hunts).map_err(StoreError::io(&hunts, "create it"))?;
            let now = Timestamp::now();
            let id = run_id(std::process::id().into(), now);
            let path = hunts.join(format!("{}-{id}", now.strftime(TIME_FORMAT)));
            match fs::create_dir(&path) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => continue,
                created => created.map_err(StoreError::io(&path, "create it"))?,
            }
            return Ok(HuntFolder {
                _lock: RunLock::try_take(&path)?.map(Arc::new),
                store: store.to_owned(),
                path,
            });
        }
    }

    /// The hunts that have written a record, newest first. The list is empty if the store cannot be read.
    pub fn all(store: &Path) -> Vec<Self> {
        let mut hunts = Self::list(store);
        hunts.retain(Self::has_record);
        hunts
    }

    /// Like [`HuntFolder::all`], but includes the folders without a record.
    pub(crate) fn list(store: &Path) -> Vec<Self> {
        let mut paths = list_subfolders(&store.join(HUNTS)).unwrap_or_default();
        paths.sort();
        let hunts = paths.into_iter().rev().map(|path| HuntFolder {
            path,
            store: store.to_owned(),
            _lock: None,
        });
        hunts.filter(|hunt| hunt.started_at().is_some()).collect()
    }

    /// The folder's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The path of the HTML page, which exists after the first [`HuntFolder::write`].
    pub fn page_path(&self) -> PathBuf {
        self.path.join(PAGE)
    }

    /// The hunt's id, from the folder's name.
    pub fn id(&self) -> &str {
        self.time_and_id().map_or("", |(_, id)| id)
    }

    /// Reads `hunt.json`.
    ///
    /// # Errors
    /// As for [`HuntRecord::read`].
    pub fn read(&self) -> Result<HuntRecord, StoreError> {
        HuntRecord::read(&self.path.join(RECORD))
    }

    /// Checks that reading the hunt cannot leave the store.
    ///
    /// # Errors
    /// If one of its files, or the folder of all hunts, is a link.
    pub fn check_for_links(&self) -> Result<(), StoreError> {
        layout::check_for_links(&self.path)
    }

    fn time_and_id(&self) -> Option<(&str, &str)> {
        self.path.file_name()?.to_str()?.split_once('-')
    }

    pub(crate) fn started_at(&self) -> Option<Timestamp> {
        self.time_and_id()?.0.parse().ok()
    }

    pub(crate) fn store(&self) -> &Path {
        &self.store
    }

    pub(crate) fn has_record(&self) -> bool {
        self.path.join(RECORD).is_file()
    }

    pub(crate) fn is_live(&self) -> Result<bool, StoreError> {
        RunLock::is_held(&self.path)
    }

    pub(crate) fn write_record(&self, record: &HuntRecord) -> Result<(), StoreError> {
        #[derive(Serialize)]
        struct Stored<'r> {
            format: &'static str,
            schema: u64,
            #[serde(flatten)]
            record: &'r HuntRecord,
        }
        let stored = Stored {
            format: FORMAT,
            schema: SCHEMA,
            record,
        };
        write_json(&self.path.join(RECORD), &stored)
    }
}

impl HuntRecord {
    /// Reads a hunt from its folder or its JSON file.
    ///
    /// # Errors
    /// If the file is missing or corrupt, is not a hunt's record, or has a newer schema.
    pub fn read(path: &Path) -> Result<Self, StoreError> {
        let file = if path.is_dir() { &path.join(RECORD) } else { path };
        let reject = |problem: String| {
            StoreError::new(
                file,
                problem,
                "expected a hunt's folder, which is under @hunts in the store, or its hunt.json",
            )
        };
        let bytes = fs::read(file).map_err(|error| reject(format!("cannot read it: {error}")))?;
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
        let json: Value =
            serde_json::from_slice(bytes).map_err(|error| reject(format!("is not valid JSON: {error}")))?;
        if json["format"] != FORMAT {
            return Err(reject(format!(
                "is not a hunt's record: it lacks \"format\": \"{FORMAT}\""
            )));
        }
        match json["schema"].as_u64() {
            // Parsing the bytes again gives the error a line number.
            Some(SCHEMA) => {
                serde_json::from_slice(bytes).map_err(|error| reject(format!("is corrupt: {error}")))
            }
            Some(found) if found > SCHEMA => Err(StoreError::new(
                file,
                format!("was written with schema {found}, and this version of perjury reads schema {SCHEMA}"),
                "use a newer version of perjury",
            )),
            _ => Err(reject("is corrupt: it has no valid \"schema\"".to_owned())),
        }
    }

    /// The findings, the excused failures, the unknown runs and the harness errors.
    pub(crate) fn groups(&self) -> impl Iterator<Item = &RunGroup> {
        self.findings
            .iter()
            .chain(&self.excused)
            .chain(&self.unknown)
            .chain(&self.harness_errors)
    }
}
