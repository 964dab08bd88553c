//! The inputs of `check`: a history file, or a run of Perjury, Jepsen or etcd's robustness tests.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use perjury_checker::formats::{
    self, FileFormat, FormatError, Notes, Parts, Questions, ReadContext, ReadOptions, Reading,
};
use perjury_results::{RunFolder, RunStore, TestRecord};
use perjury_workloads::{Guarantees, guarantees_of};
use serde::de::IgnoredAny;

use super::memory::{MemoryLimitedInput, MemoryMonitor};
use crate::cli::{CommandError, export, store};

/// A source of a history.
pub enum HistorySource {
    /// A run of perjury.
    Run(RunFolder),
    /// A history in one file, or the requests of an etcd report.
    Files(Vec<PathBuf>),
    /// A history in one file for each client.
    Parts(Vec<PathBuf>),
}

/// What a run of Jepsen has its history in, the best first.
const OF_JEPSEN: [&str; 3] = ["history.edn", "history.txt", "jepsen.log"];

/// How a history with a header begins.
const HEADER_START: &[u8; 12] = b"{\"perjury\":{";

/// How much of a file is read at a time, in bytes.
const PIECE_BYTES: usize = 1 << 16;

impl HistorySource {
    /// Reads its history as that of any recorder.
    pub fn read(
        &self,
        options: &ReadOptions,
        context: &mut ReadContext,
        memory: &MemoryMonitor,
    ) -> Result<(Reading, Notes), CheckError> {
        let files = match self {
            HistorySource::Run(run) => return read_files(&[run.history()], options, context, memory),
            HistorySource::Files(files) => return read_files(files, options, context, memory),
            HistorySource::Parts(files) => files,
        };
        say!("merging {} files into one history", files.len());
        let text = join(files, options, &mut context.parts, memory)?;
        read_within(Box::new(io::Cursor::new(text)), String::new(), memory, |input| {
            formats::open_in_context(input, options, context)
        })
    }

    /// Surveys its files, unless they cannot be read again.
    pub fn questions(&self, options: &ReadOptions, memory: &MemoryMonitor) -> Option<Questions> {
        let (HistorySource::Files(files) | HistorySource::Parts(files)) = self else {
            return None;
        };
        let mut parts = Parts::default();
        let text = files
            .iter()
            .all(|file| file.is_file())
            .then(|| join(files, options, &mut parts, memory))?;
        Questions::of(&text.ok()?, &parts, options).ok()
    }

    /// Finds out what a path names, and says so where it is not the path itself.
    pub fn at_path(path: &Path) -> Result<Self, CheckError> {
        if let (false, Some(name)) = (path.exists() || path == Path::new("-"), path.to_str())
            && !name.contains('/')
            && let Ok(run) = RunStore::at(store::default_dir()).find(name)
        {
            return Ok(HistorySource::Run(run));
        }
        if !path.is_dir() {
            return Ok(match export::run_at(path)? {
                Some(run) => HistorySource::Run(run),
                None => HistorySource::Files(vec![path.to_owned()]),
            });
        }
        if path.join("test.json").exists() {
            return Ok(HistorySource::Run(RunFolder::at(path)));
        }
        if let Some(name) = OF_JEPSEN.into_iter().find(|name| path.join(name).exists()) {
            say!("{}: Jepsen run; reading {name}", super::printable(path));
            return Ok(HistorySource::Files(vec![path.join(name)]));
        }
        let clients = clients_of_etcd(path);
        if !clients.is_empty() {
            say!(
                "{}: etcd robustness test run; merging the operations of its clients ({})",
                super::printable(path),
                clients.len()
            );
            return Ok(HistorySource::Files(clients));
        }
        if path.join("test.jepsen").exists() {
            return Err(CheckError::Hinted {
                problem: format!(
                    "{}: found only test.jepsen, which only Jepsen can read",
                    path.display()
                ),
                hint: "have Jepsen write history.edn or history.txt".to_owned(),
            });
        }
        if let Some(files) = files_of_clients(path) {
            return Ok(HistorySource::Parts(files));
        }
        let why =
            "not a run directory: it has neither test.json nor history.edn, nor only one file per client";
        Err(CommandError::Usage(format!("{}: {why}", path.display())).into())
    }
}

/// The run that has this file as its history, if it has a messaging workload. The model that would be inferred from such
/// operations may guarantee more than the system does.
pub fn messaging_run_of(file: &Path) -> Option<RunFolder> {
    let (run, record) = run_of(file)?;
    (!record.is_recorded() && guarantees_of(&record.workload) == Guarantees::MESSAGING).then_some(run)
}

/// The run that has this file as its history, if `check --store` saved it.
pub fn recorded_run_of(file: &Path) -> Option<RunFolder> {
    run_of(file).and_then(|(run, record)| record.is_recorded().then_some(run))
}

fn run_of(file: &Path) -> Option<(RunFolder, TestRecord)> {
    let run = RunFolder::at(file.parent()?);
    let record = (run.history() == file).then(|| run.read_test())?.ok()?;
    Some((run, record))
}

/// The files of a directory without subdirectories, except hidden ones, mappings and documents.
fn files_of_clients(path: &Path) -> Option<Vec<PathBuf>> {
    let entries = path.read_dir().ok()?.collect::<Result<Vec<_>, _>>().ok()?;
    let visible = entries
        .iter()
        .filter(|entry| !entry.file_name().to_string_lossy().starts_with('.'));
    let mut files = Vec::from_iter(visible.map(|entry| entry.path()));
    files.retain(|file| {
        !file
            .extension()
            .is_some_and(|one| one == "toml" || one == "md" || one == "html")
    });
    files.sort();
    (!files.is_empty() && !files.iter().any(|file| file.is_dir())).then_some(files)
}

/// The text of the files of one history.
fn join(
    files: &[PathBuf],
    options: &ReadOptions,
    parts: &mut Parts,
    memory: &MemoryMonitor,
) -> Result<Vec<u8>, CheckError> {
    let mut text = Vec::new();
    for file in files {
        read(&[file], memory, |input| {
            parts.add(super::printable(file), input, options, &mut text)
        })?;
    }
    Ok(text)
}

/// `client-1/operations.json` and so on, in order.
fn clients_of_etcd(path: &Path) -> Vec<PathBuf> {
    let Ok(entries) = path.read_dir() else {
        return Vec::new();
    };
    let mut files: Vec<PathBuf> = entries
        .filter_map(|entry| Some(entry.ok()?.path().join("operations.json")))
        // A compressed file then fails to open, instead of leaving its client out.
        .filter(|file| file.exists() || file.with_extension("json.gz").exists())
        .collect();
    if files.iter().any(|file| is_of_etcd_client(file)) {
        files.retain(|file| is_of_etcd_client(file) || !file.exists());
    }
    files.sort();
    files
}

/// Why a history was not checked.
pub enum CheckError {
    /// It is wrong, or not there.
    Command(CommandError),
    /// A usage error with a likely fix.
    Hinted { problem: String, hint: String },
    /// A file cannot be read, or not in one way only.
    Format { file: String, error: FormatError },
    /// It is too large.
    TooLarge,
}

impl From<CommandError> for CheckError {
    fn from(harness_error: CommandError) -> Self {
        CheckError::Command(harness_error)
    }
}

/// Reads the history of a run, in which nothing has to be guessed, unless it is one from elsewhere.
pub fn read_run(run: &RunFolder, memory: &MemoryMonitor) -> Result<(Reading, Notes), CheckError> {
    let file = run.history();
    let is_recorded = run.read_test().is_ok_and(|test| test.is_recorded());
    let mut start = [0; HEADER_START.len()];
    let has_header = open_input(&file)?.read_exact(&mut start).is_ok() && start == *HEADER_START;
    if is_recorded || has_header {
        let mut options = ReadOptions::new(Some(FileFormat::Jsonl));
        options.is_stored = true;
        let (reading, notes) = read(&[&file], memory, |input| formats::open_with(input, &options))?;
        let reading = match has_header {
            true => Reading {
                format: None,
                ..reading
            },
            false => Reading {
                nil_read: None,
                ..reading
            },
        };
        return Ok((reading, notes));
    }
    let parsed = read(&[&file], memory, |input| {
        formats::read_as(input, Some(FileFormat::Jsonl))
    })?;
    let reading = Reading {
        torn: parsed.torn,
        ..Reading::of(parsed.history)
    };
    Ok((reading, Notes::default()))
}

/// Reads a history that anything recorded.
pub fn read_files(
    files: &[PathBuf],
    options: &ReadOptions,
    context: &mut ReadContext,
    memory: &MemoryMonitor,
) -> Result<(Reading, Notes), CheckError> {
    let own = |file: &PathBuf| {
        let folder = file.parent()?;
        let in_run = file.file_name()? == "history.jsonl" && folder.join("test.json").exists();
        in_run.then(|| RunFolder::at(folder))
    };
    if let [file] = files
        && let Some(run) = own(file)
        && !options.names_fields()
        && options.format.is_none_or(|format| format == FileFormat::Jsonl)
    {
        let (mut reading, notes) = read_run(&run, memory)?;
        let test = run.read_test().ok();
        return match test.and_then(|test| super::stored::restore_conventions(&test, &mut reading)) {
            Some(why) => Err(CheckError::Hinted {
                problem: why,
                hint: "for --model, pass the run's directory".to_owned(),
            }),
            None => Ok((reading, notes)),
        };
    }
    for file in files {
        if (files.len() > 1 || file.ends_with("operations.json") && is_of_etcd_client(file))
            && let Some(error) = find_truncation(file)
        {
            context.is_doubt = true;
            let file = file.display().to_string();
            return Err(CheckError::Format { file, error });
        }
    }
    let all: Vec<&PathBuf> = files.iter().collect();
    let merged = read(&all, memory, |input| {
        formats::open_in_context(input, options, context)
    });
    // The error has a line of the merged input. Reading each client alone finds its file.
    if files.len() > 1
        && let Err(CheckError::Format { error: first, .. }) = &merged
    {
        for file in files {
            let alone = read(&[file], memory, |input| {
                formats::open(input, Some(FileFormat::EtcdOperations))
            });
            if let Err(CheckError::Format { file, error }) = alone
                && error.problem == first.problem
            {
                return Err(CheckError::Format { file, error });
            }
        }
    }
    merged
}

/// Whether a file is in the directory of one client of an etcd report.
pub fn is_of_etcd_client(file: &Path) -> bool {
    let absolute = file.canonicalize().unwrap_or_default();
    let parent = absolute.parent().and_then(Path::file_name).unwrap_or_default();
    parent.to_string_lossy().starts_with("client-")
}

/// Detects a client's file that ends within a record or is empty. etcd creates a file only if it has records for it.
pub fn find_truncation(file: &Path) -> Option<FormatError> {
    let input = BufReader::with_capacity(PIECE_BYTES, File::open(file).ok()?);
    let mut records = serde_json::Deserializer::from_reader(input)
        .into_iter::<IgnoredAny>()
        .peekable();
    let (line, state) = if records.peek().is_none() {
        (1, "empty")
    } else {
        let error = records.find_map(Result::err).filter(serde_json::Error::is_eof)?;
        (error.line() as u64, "truncated")
    };
    Some(FormatError {
        line,
        problem: format!("{} is {state}, so records are missing", super::printable(file)),
        mend: "restore the file".to_owned(),
    })
}

/// Opens a file, or standard input.
pub fn open_input(file: &Path) -> Result<Box<dyn Read>, CommandError> {
    if file == Path::new("-") {
        return Ok(Box::new(io::stdin()));
    }
    let opened = File::open(file);
    Ok(Box::new(opened.map_err(|error| {
        CommandError::Usage(format!("{}: {error}", file.display()))
    })?))
}

/// Reads files one behind the other.
pub fn read<T>(
    files: &[&PathBuf],
    memory: &MemoryMonitor,
    reader: impl FnOnce(BufReader<MemoryLimitedInput<Box<dyn Read>>>) -> Result<T, FormatError>,
) -> Result<T, CheckError> {
    let mut input: Box<dyn Read> = Box::new(io::empty());
    for file in files {
        let next = open_input(file)?;
        input = match files.len() {
            1 => next,
            _ => Box::new(input.chain(next)),
        };
    }
    let file = files.first().map(|file| file.display().to_string());
    read_within(input, file.unwrap_or_default(), memory, reader)
}

/// Reads within the memory limit. `file` is the name for errors.
fn read_within<T>(
    input: Box<dyn Read>,
    file: String,
    memory: &MemoryMonitor,
    reader: impl FnOnce(BufReader<MemoryLimitedInput<Box<dyn Read>>>) -> Result<T, FormatError>,
) -> Result<T, CheckError> {
    let watched = MemoryLimitedInput {
        input,
        memory: memory.clone(),
    };
    let read = reader(BufReader::with_capacity(PIECE_BYTES, watched));
    read.map_err(|error| {
        if memory.was_spent() {
            return CheckError::TooLarge;
        }

        CheckError::Format { file, error }
    })
}
