//! `perjury export`: writes a run as one file. Also opens exported archives for other commands.

use std::io::{Seek, Write};
use std::path::Path;

use perjury_results::file_kinds::{ARCHIVE, FileKind, TRACE};
use perjury_results::{OutputFile, RunFolder, trace};
use perjury_runner::exit;

use super::runs::find;
use super::store::StoreArg;
use super::{CommandError, Outcome, outputs};

/// What `--output` may be, until `--trace` is known.
const EXPORT: FileKind = FileKind {
    name: "the archive or the trace of a run",
    recognizes: |path| (ARCHIVE.recognizes)(path) || (TRACE.recognizes)(path),
};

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
    #[arg(long, short, env = "PERJURY_OUTPUT", value_name = "FILE", value_parser = outputs::file(EXPORT))]
    pub output: Option<OutputFile>,
    /// Export a trace for ui.perfetto.dev. Clients, nodes, faults and messages appear as tracks.
    #[arg(long, env = "PERJURY_TRACE")]
    pub trace: bool,
}

/// Writes a run into a zip, or as a trace, and prints where it is.
pub fn export_command(args: &ExportArgs) -> Outcome {
    let kind = if args.trace { TRACE } else { ARCHIVE };
    let named = args.output.clone().map(|file| file.of_kind(kind));
    // Finding the run may unpack it.
    named.iter().try_for_each(|file| file.check(&[]))?;
    let folder = find(&args.store, &args.run)?;
    let output = named.unwrap_or_else(|| match args.trace {
        true => OutputFile::unnamed(folder.archive_name().with_extension("trace.json"), kind),
        false => OutputFile::unnamed(folder.archive_name(), kind),
    });
    output.check(&[Path::new(&args.run)])?;
    if args.trace {
        let evidence = folder.read_evidence()?;
        output.write_with(|out| trace::write(&evidence, out))?;
    } else {
        // Writing a zip needs a file that can seek.
        let mut zip = output.draft()?;
        folder.export(&mut zip)?;
        zip.rewind()?;
        output.write(zip)?;
    }
    if !output.is_stdout() {
        writeln!(super::stdout::lock(), "{}", output.path().display())?;
    }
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
