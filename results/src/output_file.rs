//! The one way in which a command writes a file that may already exist.

use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Read, Seek, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use crate::error::StoreError;
use crate::file_kinds::FileKind;
use crate::files::{folder_of, replace_atomically};
use crate::folder::RunFolder;
use crate::layout;

/// The most links that Linux follows in one path.
const MAX_LINKS: usize = 40;

/// A file that a command writes. It replaces only an earlier output of its kind.
#[derive(Clone, Debug)]
pub struct OutputFile {
    path: PathBuf,
    kind: FileKind,
    is_named: bool,
    creates_folder: bool,
}

/// How the content gets to an output.
enum Route {
    /// A complete file is renamed to its path.
    Rename,
    /// The file is opened and truncated, which keeps its links and its owner.
    InPlace,
    /// It is a pipe or a device.
    Stream,
    /// It is this process's standard output or standard error, which may be appending to a file.
    Inherited(File),
}

impl OutputFile {
    /// A file that the user named. It may also be empty, a link, a pipe or a device.
    pub fn named(path: impl Into<PathBuf>, kind: FileKind) -> Self {
        OutputFile {
            is_named: true,
            ..Self::unnamed(path, kind)
        }
    }

    /// A file whose name Perjury chose: a default, or a companion of another output.
    pub fn unnamed(path: impl Into<PathBuf>, kind: FileKind) -> Self {
        OutputFile {
            path: path.into(),
            kind,
            is_named: false,
            creates_folder: false,
        }
    }

    /// The same file with another kind.
    #[must_use]
    pub fn of_kind(self, kind: FileKind) -> Self {
        OutputFile { kind, ..self }
    }

    /// The same file, whose missing folders are created when it is written.
    #[must_use]
    pub fn creating_folder(self) -> Self {
        OutputFile {
            creates_folder: true,
            ..self
        }
    }

    /// Its path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether it is the same as standard output, which must then get nothing else.
    pub fn is_stdout(&self) -> bool {
        fs::metadata(&self.path).is_ok_and(|found| duplicate_if_same(io::stdout(), &found).is_some())
    }

    /// Whether it is a pipe, a device or a standard stream, from which the content cannot be read back.
    pub fn is_stream(&self) -> bool {
        matches!(self.route(), Ok(Route::Stream | Route::Inherited(_)))
    }

    /// Checks that it can be written, and changes nothing. Call this before long work, with the other files of the command.
    ///
    /// # Errors
    /// If it is one of `others`, would replace a file of another kind, or is not writable.
    pub fn check(&self, others: &[&Path]) -> Result<(), StoreError> {
        let (found, location) = (fs::metadata(&self.path).ok(), locate(&self.path));
        let is_same = |other: &&Path| match (&found, fs::metadata(other)) {
            (Some(found), Ok(other)) => found.is_file() && is_same_file(found, &other),
            _ => locate(other) == location,
        };
        if others.iter().any(is_same) {
            return Err(self.refusal("is also an input or another output of this command"));
        }
        self.route().map(drop)
    }

    /// Writes it, and returns the open file. The check is repeated, since a file may have appeared in the meantime.
    ///
    /// # Errors
    /// As for [`OutputFile::check`], or if writing fails.
    pub fn write(&self, mut content: impl Read) -> Result<File, StoreError> {
        let route = self.route()?;
        let write = || {
            if self.creates_folder {
                fs::create_dir_all(folder_of(&self.path))?;
            }
            let mut file = match route {
                Route::Rename => return replace_atomically(&self.path, content),
                Route::InPlace | Route::Stream => File::create(&self.path)?,
                Route::Inherited(file) => file,
            };
            unless_reader_left(io::copy(&mut content, &mut file).map(drop)).map(|()| file)
        };
        write().map_err(|error| self.failure(&error))
    }

    /// Writes content that is produced piece by piece. Unless it is a stream, the output is untouched until that has succeeded.
    ///
    /// # Errors
    /// As for [`OutputFile::write`].
    pub fn write_with(
        &self,
        produce: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> Result<(), StoreError> {
        let failure = |error: io::Error| self.failure(&error);
        let mut stream = match self.route()? {
            Route::Inherited(file) => file,
            Route::Stream => File::create(&self.path).map_err(failure)?,
            Route::Rename | Route::InPlace => {
                let mut draft = self.draft().map_err(failure)?;
                produce(&mut draft)
                    .and_then(|()| draft.rewind())
                    .map_err(failure)?;
                return self.write(draft).map(drop);
            }
        };
        unless_reader_left(produce(&mut stream)).map_err(failure)
    }

    /// A file without a name, so that a killed process leaves nothing behind. It is on the output's disk if possible.
    ///
    /// # Errors
    /// If none can be created.
    pub fn draft(&self) -> io::Result<File> {
        match self.route() {
            Ok(Route::Rename) => tempfile::tempfile_in(self.nearest_folder()),
            _ => tempfile::tempfile(),
        }
    }

    fn route(&self) -> Result<Route, StoreError> {
        let unwritable = |error: io::Error| match self.is_named {
            true => self.refusal(&format!("cannot write it: {error}")),
            false => StoreError::io(&self.path, "write it")(error),
        };
        let location = locate(&self.path);
        if layout::possible_run_of(&location).is_some_and(|run| RunFolder::at(run).read_test().is_ok()) {
            return Err(self.refusal("belongs to a stored run"));
        }
        let is_link = self.path.is_symlink();
        if is_link && !self.is_named {
            return Err(self.refusal("is a link, which this command follows only for a file that you name"));
        }
        let found = match fs::metadata(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                // `Path` drops a final slash, which only a folder can have.
                if self.path.as_os_str().as_encoded_bytes().ends_with(b"/") {
                    return Err(unwritable(ErrorKind::IsADirectory.into()));
                }
                let (folder, route) = match is_link {
                    true => (folder_of(&location), Route::InPlace),
                    false => (self.nearest_folder(), Route::Rename),
                };
                return tempfile::tempfile_in(folder).map(|_| route).map_err(unwritable);
            }
            found => found.map_err(unwritable)?,
        };
        if self.is_named {
            let inherited =
                duplicate_if_same(io::stdout(), &found).or_else(|| duplicate_if_same(io::stderr(), &found));
            // With `--report FILE >>FILE`, the file is still the user's.
            if let Some(file) = inherited.filter(|_| is_link || found.len() == 0) {
                return Ok(Route::Inherited(file));
            }
            if found.file_type().is_fifo() || found.file_type().is_char_device() {
                return Ok(Route::Stream);
            }
        }
        let is_empty = self.is_named && found.len() == 0;
        if !(found.is_file() && (is_empty || (self.kind.recognizes)(&self.path))) {
            return Err(self.refusal(&format!("already exists and is not {}", self.kind.name)));
        }
        File::options().write(true).open(&self.path).map_err(unwritable)?;
        let new = tempfile::tempfile_in(folder_of(&self.path)).and_then(|file| file.metadata());
        if !self.is_named {
            return new.map(|_| Route::Rename).map_err(unwritable);
        }
        let identity = |file: &Metadata| (file.dev(), file.uid(), file.gid());
        let is_equivalent = new.is_ok_and(|new| identity(&new) == identity(&found));
        Ok(match is_equivalent && !is_link && found.nlink() == 1 {
            true => Route::Rename,
            false => Route::InPlace,
        })
    }

    /// The folder in which writing creates something.
    fn nearest_folder(&self) -> &Path {
        let mut folders = self.path.ancestors().map(folder_of);
        let nearest = folders.find(|folder| !self.creates_folder || folder.exists());
        nearest.unwrap_or(folder_of(&self.path))
    }

    fn refusal(&self, problem: &str) -> StoreError {
        let remedy = match self.is_named {
            true => "name another file",
            false => "move it away, or have the output written elsewhere",
        };
        StoreError::refusal(&self.path, problem, remedy)
    }

    fn failure(&self, error: &io::Error) -> StoreError {
        StoreError::new(&self.path, format!("cannot write it: {error}"), "")
    }
}

/// Where writing to a path would put a file, which need not exist.
fn locate(path: &Path) -> PathBuf {
    let mut path = path.to_owned();
    for _ in 0..MAX_LINKS {
        let Ok(target) = path.read_link() else { break };
        path = folder_of(&path).join(target);
    }
    match (folder_of(&path).canonicalize(), path.file_name()) {
        (Ok(folder), Some(name)) => folder.join(name),
        _ => path,
    }
}

fn is_same_file(one: &Metadata, other: &Metadata) -> bool {
    (one.dev(), one.ino()) == (other.dev(), other.ino())
}

fn duplicate_if_same(stream: impl AsFd, found: &Metadata) -> Option<File> {
    let file = File::from(stream.as_fd().try_clone_to_owned().ok()?);
    is_same_file(&file.metadata().ok()?, found).then_some(file)
}

/// As on standard output, a reader that has gone away is no error.
fn unless_reader_left(written: io::Result<()>) -> io::Result<()> {
    match written {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        written => written,
    }
}
