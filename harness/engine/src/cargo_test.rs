//! What a run takes from the test binary that it is part of.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::error::{Error, Result};
use crate::repeat::shell_quote;

/// The default of `--check-limit`.
pub const CHECK_LIMIT: Duration = Duration::from_secs(60);

fn variable(name: &str) -> Option<std::ffi::OsString> {
    std::env::var_os(name).filter(|value| !value.is_empty())
}

/// `PERJURY_SEED`, if it is set.
///
/// # Errors
/// If it is not a number.
pub fn seed() -> Result<Option<u64>> {
    integer("PERJURY_SEED")
}

/// `PERJURY_KEEP_DATA`, if it is set.
///
/// # Errors
/// If it is not a number.
pub fn keep_data_mb() -> Result<Option<u32>> {
    integer("PERJURY_KEEP_DATA")
}

fn integer<T: std::str::FromStr>(name: &str) -> Result<Option<T>> {
    let Some(text) = variable(name) else {
        return Ok(None);
    };
    let value = text.to_str().and_then(|text| text.trim().parse().ok());
    value
        .map(Some)
        .ok_or_else(|| Error::usage(format!("{name} is {text:?}; expected a non-negative integer")))
}

/// Names the run on whose image a test restarts its system, instead of running as usual.
pub(crate) const IMAGE_VARIABLE: &str = "PERJURY_IMAGE";

/// The run that `PERJURY_IMAGE` names, if it is set.
pub fn image() -> Option<String> {
    variable(IMAGE_VARIABLE).map(|run| run.to_string_lossy().into_owned())
}

/// `PERJURY_STORE`, or `perjury` in Cargo's target directory.
pub fn store() -> PathBuf {
    variable("PERJURY_STORE").map_or_else(
        || {
            let program = std::env::current_exe().unwrap_or_default();
            let target = program
                .ancestors()
                .find(|folder| folder.join("CACHEDIR.TAG").is_file());
            target.unwrap_or(Path::new("target")).join("perjury")
        },
        PathBuf::from,
    )
}

/// The name of the running test, which the standard test harness gives to its thread.
pub fn test_name() -> Option<String> {
    let thread = std::thread::current();
    thread.name().filter(|name| *name != "main").map(str::to_owned)
}

/// The command that runs the current test again.
pub fn test_command() -> String {
    let mut command = "cargo test".to_owned();
    if let Ok(package) = std::env::var("CARGO_PKG_NAME") {
        command += &format!(" -p {}", shell_quote(&package));
    }
    if let Some(name) = test_name() {
        command += &format!(" -- --exact {}", shell_quote(&name));
    }
    command
}
