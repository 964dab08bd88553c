//! Options that name an output. Their values are [`OutputFile`]s, which are all checked before the command starts.

use std::path::{Path, PathBuf};

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::{Arg, ArgMatches, Command};
use perjury_results::file_kinds::FileKind;
use perjury_results::{OutputFile, RunStore};

use super::CommandError;

/// The commands that may add a run to the store.
const STORING: [&str; 8] = [
    "test", "check", "replay", "shrink", "regress", "hunt", "merge", "probe",
];

/// The parser of an option that names an output.
pub fn file(kind: FileKind) -> impl TypedValueParser<Value = OutputFile> {
    PathBufValueParser::new().map(move |path| OutputFile::named(path, kind))
}

/// Refuses a command whose outputs cannot be written, or would replace another file.
pub fn check(command: &Command, matches: &ArgMatches) -> Result<(), CommandError> {
    let is_json = matches!(matches.try_get_one("json"), Ok(Some(true)));
    let output = |arg: &Arg| {
        matches
            .try_get_one::<OutputFile>(arg.get_id().as_str())
            .ok()
            .flatten()
    };
    let mut paths: Vec<(&Arg, &Path)> = Vec::new();
    for arg in command.get_arguments() {
        let id = arg.get_id().as_str();
        if arg.is_positional() || output(arg).is_some() || matches.try_get_one::<PathBuf>(id).is_ok() {
            let values = matches.try_get_raw(id).ok().flatten().into_iter().flatten();
            paths.extend(values.map(|value| (arg, Path::new(value))));
        }
    }
    for &(arg, path) in &paths {
        let Some(option) = arg.get_long() else { continue };
        // A run's record has the path of its plan.
        if path.to_str().is_none() && (is_json || option == "plan") {
            return Err(CommandError::Usage(format!(
                "--{option} {}: the path is not UTF-8, so JSON cannot represent it\nhint: rename it, or pass a link to it",
                path.display()
            )));
        }
        if option == "store" && STORING.contains(&command.get_name()) {
            RunStore::at(path).check_latest()?;
        }
        if let Some(output) = output(arg) {
            let others = paths.iter().filter(|(other, _)| other.get_id() != arg.get_id());
            output
                .check(&Vec::from_iter(others.map(|(_, path)| *path)))
                .map_err(|error| CommandError::Usage(format!("--{option} {error}")))?;
        }
    }
    Ok(())
}
