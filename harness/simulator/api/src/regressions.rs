//! Saved failures, each a file in the format of `plan.json`.
//!
//! A file is named `OPTIONS-seed-SEED.json`. `OPTIONS` is a hash of what the simulation assumed of the protocol: a case with
//! duplicated messages must not fail a protocol that excludes them.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::{fs, io};

use perjury_results::{OutputFile, file_kinds};
use perjury_simulator::ReplayCase;

use crate::stored::serialize_case;

const SEPARATOR: &str = "-seed-";

/// The saved failures of one simulation.
pub(crate) struct Regressions {
    folder: PathBuf,
    options_hash: String,
}

impl Regressions {
    pub(crate) fn new(folder: PathBuf, options: &str) -> Self {
        // FNV-1a, since the hashers of the standard library may change between releases.
        let hash = options.bytes().fold(0x811c_9dc5_u32, |hash, byte| {
            (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
        });
        Regressions {
            folder,
            options_hash: format!("{hash:08x}"),
        }
    }

    /// The default folder of a test.
    pub(crate) fn folder_of(test: &str) -> PathBuf {
        let package = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_default());
        let name = test.replace(|c: char| !c.is_alphanumeric() && c != '_', "-");
        package.join("perjury-regressions").join(name)
    }

    /// The files to replay, and those that were saved under other options.
    pub(crate) fn list(&self) -> Result<(Vec<PathBuf>, Vec<PathBuf>), String> {
        let names = fs::read_dir(&self.folder)
            .and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect());
        let mut names: Vec<_> = match names {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            names => {
                names.map_err(|error| format!("cannot read the folder {}: {error}", self.folder.display()))?
            }
        };
        names.sort();
        let (mut own, mut others) = (Vec::new(), Vec::new());
        for name in names {
            let (path, name) = (self.folder.join(&name), name.to_string_lossy().to_lowercase());
            let is_other = |hash: &str| {
                hash.len() == 8 && u32::from_str_radix(hash, 16).is_ok() && hash != self.options_hash
            };
            match name.split_once(SEPARATOR) {
                _ if name.starts_with('.') || !name.ends_with(".json") => {}
                Some((hash, _)) if is_other(hash) => others.push(path),
                _ => own.push(path),
            }
        }
        Ok((own, others))
    }

    /// Saves a case, and returns a line that says where, or why not. An error must not hide the violation.
    pub(crate) fn save(&self, case: &ReplayCase) -> String {
        let path = self.folder.join(format!(
            "{}{SEPARATOR}{}.json",
            self.options_hash, case.setup.options.seed
        ));
        let file = OutputFile::unnamed(&path, file_kinds::PLAN).creating_folder();
        match serialize_case(case).and_then(|json| Ok(file.write(&json[..])?)) {
            Ok(_) => format!(
                "saved:  {}; commit it, and later hunts replay it first",
                path.display()
            ),
            Err(error) => format!("cannot save {}: {error}", path.display()),
        }
    }
}

pub(crate) fn read_case(path: &Path) -> Result<ReplayCase, String> {
    let unreadable = |error: &dyn Display| format!("cannot replay {}: {error}", path.display());
    let text = fs::read_to_string(path).map_err(|error| unreadable(&error))?;
    serde_json::from_str(text.trim_start_matches('\u{feff}')).map_err(|error| unreadable(&error))
}
