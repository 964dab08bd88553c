//! What a simulated disk keeps beside its data directory, under that directory's name with a suffix.

use std::path::{Path, PathBuf};

pub(super) const COMMANDS: &str = ".commands";
pub(super) const JOURNAL: &str = ".journal";
pub(super) const PAGE_CACHE: &str = ".unsynced";
pub(super) const RESERVATIONS: &str = ".reserved";

/// The suffix of a recording's folder.
pub const RECORDING: &str = ".recording";

/// All suffixes.
pub const SUFFIXES: [&str; 5] = [COMMANDS, JOURNAL, PAGE_CACHE, RECORDING, RESERVATIONS];

/// The directory's path with a suffix.
pub fn path(directory: &Path, suffix: &str) -> PathBuf {
    let mut path = directory.as_os_str().to_owned();
    path.push(suffix);
    path.into()
}
