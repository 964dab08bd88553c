//! `perjury export`: writes a run as one file. Also opens exported archives for other commands.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use perjury_results::{RunFolder, trace};
use perjury_runner::exit;

use super::runs::find;
use super::store::StoreArg;
use super::{CommandError, Outcome};

/// The options of `export`.
#[derive(Debug, clap::Args)]
pub struct ExportArgs {
    /// Run ID or ID prefix, directory, or `latest`.
    #[arg(default_value = "latest")]
    pub run: String,
    /// The store.
    #[command(flatten)]
    pub store: StoreArg,
    /// Output file. Default: a file named after the run, in the current directory.
    #[arg(long, short, env = "PERJURY_OUTPUT", value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Export a trace for ui.perfetto.dev. Clients, nodes, faults and messages appear as tracks.
    #[arg(long, env = "PERJURY_TRACE")]
    pub trace: bool,
}

/// Writes a run into a zip, or as a trace, and prints where it is.
pub fn export_command(args: &ExportArgs) -> Outcome {
    let folder = find(&args.store, &args.run)?;
    let path = args.output.clone().unwrap_or_else(|| match args.trace {
        true => folder.archive_name().with_extension("trace.json"),
        false => folder.archive_name(),
    });
    let harness_error =
        |error: std::io::Error| CommandError::Harness(format!("cannot write {}: {error}", path.display()));
    // Under another name until it is whole, so that nobody takes half of it for the run.
    let mut partial = path.clone().into_os_string();
    partial.push(".tmp");
    let partial = PathBuf::from(partial);
    let written = File::create(&partial)
        .map_err(harness_error)
        .and_then(|file| match args.trace {
            true => trace::write(&folder.read_evidence()?, file).map_err(harness_error),
            false => folder.export(file).map_err(CommandError::from),
        })
        .and_then(|()| fs::rename(&partial, &path).map_err(harness_error));
    if let Err(error) = written {
        // The half-written file would only be clutter; that it cannot be removed is no second error.
        let _ = fs::remove_file(&partial);
        return Err(error);
    }
    writeln!(super::stdout::lock(), "{}", path.display())?;
    Ok(exit::VALID)
}

/// The run that a path names, by its folder or its archive; none if it is a file of another sort.
pub fn run_at(path: &Path) -> Result<Option<RunFolder>, CommandError> {
    if RunFolder::is_archive(path) {
        let folder = RunFolder::from_archive(path);
        return folder
            .map(Some)
            .map_err(|error| CommandError::Usage(error.to_string()));
    }
    Ok(path.is_dir().then(|| RunFolder::at(path)))
}
