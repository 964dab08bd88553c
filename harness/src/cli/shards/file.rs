//! The file of one shard, in JSON lines: a header, a record for each item of work, and a footer once the shard is complete.
//!
//! Records are written as they come, so a shard that is killed leaves what it has done.

use std::collections::VecDeque;
use std::fmt::Display;
use std::fs::File;
use std::hash::{DefaultHasher, Hasher};
use std::io::{self, BufRead, BufReader, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::time::Instant;

use perjury_results::OutputFile;
use perjury_results::file_kinds::{FileKind, head};
use perjury_simulator::Shard;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::cli::interrupt::is_interrupted;
use crate::cli::store::StoreArg;
use crate::cli::{CommandError, repeat};

/// The ending of the files' names.
pub const SUFFIX: &str = ".shard.jsonl";

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Records read at a time. Files are closed in between, since there may be more shards than descriptors.
const BATCH: usize = 64;

const SHARD: FileKind = FileKind {
    name: "the result of a shard",
    recognizes: |path| {
        let text = head(path);
        let first = text.lines().next();
        first.is_none_or(|line| serde_json::from_str::<Header>(line).is_ok())
    },
};

/// The command that a shard belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ShardKind {
    /// `hunt`: a record is a run.
    Hunt,
    ClusterHunt,
    /// `matrix` in simulation: a record is a row.
    Matrix,
    /// `matrix --env process`: a record is a row.
    ProcessMatrix,
}

/// The first line.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Header {
    /// The version of the program.
    pub perjury: String,
    pub command: ShardKind,
    pub shard: Shard,
    /// All options that the result depends on.
    pub options: Json,
}

/// The last line.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Footer {
    records: u64,
    pub elapsed_ms: u64,
}

/// A shard's file that is being written.
pub struct ShardWriter {
    path: PathBuf,
    file: File,
    records: u64,
    began: Instant,
    /// The first error. It does not end the campaign, whose findings are still worth printing.
    error: Option<io::Error>,
}

impl ShardWriter {
    /// Creates the file, in a folder that only shards of the same campaign share.
    pub fn create(
        store: &StoreArg,
        command: ShardKind,
        shard: Shard,
        options: Json,
    ) -> Result<Self, CommandError> {
        let (number, count) = shard.into();
        let mut hasher = DefaultHasher::new();
        hasher.write(format!("{command:?} {count} {options}").as_bytes());
        let name = if matches!(command, ShardKind::Hunt | ShardKind::ClusterHunt) {
            "hunt"
        } else {
            "matrix"
        };
        let campaign = format!("{name}-{}-{:08x}", options["seed"], hasher.finish() as u32);
        let folder = store.dir.join(super::FOLDER).join(campaign);
        let path = folder.join(format!("{number}-of-{count}{SUFFIX}"));
        let header = Header {
            perjury: VERSION.to_owned(),
            command,
            shard,
            options,
        };
        let line = serde_json::to_string(&header).map_err(CommandError::harness)? + "\n";
        // A scheduler may start a task twice; the earlier one then writes on into a file without a name.
        let file = OutputFile::unnamed(&path, SHARD)
            .creating_folder()
            .write(line.as_bytes())?;
        Ok(ShardWriter {
            path,
            file,
            records: 0,
            began: Instant::now(),
            error: None,
        })
    }

    /// Appends a record.
    pub fn append(&mut self, record: &impl Serialize) {
        if self.error.is_none() {
            self.error = write_line(&self.file, record).err();
            self.records += 1;
        }
    }

    /// Marks the shard as complete, unless it was interrupted. Returns whether everything was written.
    pub fn finish(mut self) -> bool {
        if !is_interrupted() {
            let elapsed_ms = self.began.elapsed().as_millis() as u64;
            self.append(&Footer {
                records: self.records,
                elapsed_ms,
            });
        }
        if let Some(error) = self.error.or_else(|| self.file.sync_all().err()) {
            say!("error: {}: {error}", self.path.display());
            return false;
        }
        let folder = self.path.parent().unwrap_or(&self.path).display().to_string();
        say!("shard result: {}", self.path.display());
        say!(
            "when all shards have finished: {} {}",
            repeat::program_invocation("merge"),
            repeat::shell_quote(&folder)
        );
        true
    }
}

fn write_line(mut file: &File, value: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(value)?;
    line.push(b'\n');
    file.write_all(&line)
}

/// A shard's file that is being read.
pub struct ShardReader {
    pub path: PathBuf,
    pub header: Header,
    /// None if the shard did not finish.
    pub footer: Option<Footer>,
    /// The number of records not yet returned.
    pub remaining: u64,
    /// Offset and line number at which the next batch begins.
    position: (u64, u64),
    batch: VecDeque<(u64, String)>,
}

/// An error in a shard's file.
pub fn invalid_file(path: &Path, problem: impl Display) -> CommandError {
    CommandError::Usage(format!("{}: {problem}", path.display()))
}

/// The lines of a file that are not blank.
struct NonBlankLines<'a> {
    path: &'a Path,
    reader: BufReader<File>,
    position: (u64, u64),
}

impl<'a> NonBlankLines<'a> {
    fn open(path: &'a Path, position: (u64, u64)) -> Result<Self, CommandError> {
        let mut file = File::open(path).map_err(|error| invalid_file(path, error))?;
        file.seek(SeekFrom::Start(position.0))
            .map_err(|error| invalid_file(path, error))?;
        Ok(NonBlankLines {
            path,
            reader: BufReader::new(file),
            position,
        })
    }

    fn read(&mut self) -> Result<Option<String>, CommandError> {
        loop {
            let mut line = Vec::new();
            let bytes = self
                .reader
                .read_until(b'\n', &mut line)
                .map_err(|error| invalid_file(self.path, error))?;
            if bytes == 0 {
                return Ok(None);
            }
            self.position = (self.position.0 + bytes as u64, self.position.1 + 1);
            if !line.trim_ascii().is_empty() {
                return Ok(Some(String::from_utf8_lossy(&line).into_owned()));
            }
        }
    }
}

impl ShardReader {
    /// Reads header and footer, and counts the records. None for an empty file, left by a shard that died at once.
    pub fn open(path: &Path) -> Result<Option<Self>, CommandError> {
        let mut lines = NonBlankLines::open(path, (0, 0))?;
        let Some(first) = lines.read()? else {
            return Ok(None);
        };
        if first.contains('\0') {
            return Err(invalid_file(
                path,
                "not UTF-8 text\nhint: decompress the file, or copy it again unchanged",
            ));
        }
        let header: Header = serde_json::from_str(first.trim_start_matches('\u{feff}')).map_err(|error| {
            invalid_file(
                path,
                format!("not a shard result ({error})\nhint: each shard writes a file named *{SUFFIX} to its store"),
            )
        })?;
        if header.perjury != VERSION {
            return Err(invalid_file(
                path,
                format!("written by version {}, but this is {VERSION}", header.perjury),
            ));
        }
        let position = lines.position;
        let (mut remaining, mut last) = (0, String::new());
        while let Some(line) = lines.read()? {
            (remaining, last) = (remaining + 1, line);
        }
        let footer: Option<Footer> = serde_json::from_str(&last).ok();
        let torn = remaining > 0 && serde_json::from_str::<Json>(&last).is_err();
        remaining -= u64::from(footer.is_some() || torn);
        if let Some(footer) = footer.as_ref().filter(|footer| footer.records != remaining) {
            return Err(invalid_file(
                path,
                format!(
                    "it has {remaining} records, but the shard wrote {}",
                    footer.records
                ),
            ));
        }
        Ok(Some(ShardReader {
            path: path.to_owned(),
            header,
            footer,
            remaining,
            position,
            batch: VecDeque::new(),
        }))
    }

    /// Reads the next record; one must remain.
    pub fn read<T: DeserializeOwned>(&mut self) -> Result<T, CommandError> {
        let (number, line) = self.read_line()?;
        serde_json::from_str(&line)
            .map_err(|error| invalid_file(&self.path, format!("line {number} is damaged: {error}")))
    }

    fn read_line(&mut self) -> Result<(u64, String), CommandError> {
        if self.batch.is_empty() {
            let mut lines = NonBlankLines::open(&self.path, self.position)?;
            while self.batch.len() < BATCH
                && let Some(line) = lines.read()?
            {
                self.batch.push_back((lines.position.1, line));
            }
            self.position = lines.position;
        }
        self.remaining -= 1;
        self.batch
            .pop_front()
            .ok_or_else(|| invalid_file(&self.path, "the file changed while it was being read"))
    }
}
