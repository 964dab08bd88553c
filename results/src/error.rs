//! Errors of the run store. Each has a path, the problem, and a hint where there is a likely fix.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

/// A failed operation on the run store.
#[derive(Debug)]
pub struct StoreError {
    path: PathBuf,
    problem: String,
    remedy: &'static str,
    source: Option<io::Error>,
    is_refusal: bool,
}

impl StoreError {
    pub(crate) fn new(path: &Path, problem: impl Into<String>, remedy: &'static str) -> Self {
        StoreError {
            path: path.to_path_buf(),
            problem: problem.into(),
            remedy,
            source: None,
            is_refusal: false,
        }
    }

    /// The user asked for something that would harm a file.
    pub(crate) fn refusal(path: &Path, problem: &str, remedy: &'static str) -> Self {
        StoreError {
            is_refusal: true,
            ..Self::new(path, problem, remedy)
        }
    }

    /// For `map_err`: names the path and the operation, and derives the hint from the kind of error.
    pub(crate) fn io(path: &Path, tried: &'static str) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_path_buf();
        move |error| {
            let remedy = match error.kind() {
                io::ErrorKind::PermissionDenied => {
                    "check the permissions, or choose another folder with --store"
                }
                io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                    "free some space (`perjury prune` deletes old runs), or choose another folder with --store"
                }
                io::ErrorKind::NotFound => {
                    "list the stored runs with `perjury list runs`, or choose another folder with --store"
                }
                io::ErrorKind::ReadOnlyFilesystem => "choose a writable folder with --store",
                _ => "if the error persists, choose another folder with --store",
            };
            StoreError {
                path,
                problem: format!("cannot {tried}: {error}"),
                remedy,
                source: Some(error),
                is_refusal: false,
            }
        }
    }

    /// The file or folder that caused the error.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether it is a usage error, after which nothing has changed.
    pub fn is_refusal(&self) -> bool {
        self.is_refusal
    }

    /// Whether the file or folder does not exist.
    pub fn is_not_found(&self) -> bool {
        self.source
            .as_ref()
            .is_some_and(|error| error.kind() == io::ErrorKind::NotFound)
    }
}

impl fmt::Display for StoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.path.display(), self.problem)?;
        if self.remedy.is_empty() {
            Ok(())
        } else {
            write!(f, "; {}", self.remedy)
        }
    }
}

impl std::error::Error for StoreError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.source.as_ref().map(|error| error as _)
    }
}
