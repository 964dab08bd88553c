//! File I/O for the store: atomic writes, versioned JSON, and a line buffer that writes only complete lines.

use std::fs::{self, File, Permissions};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::error::StoreError;

/// How the name of a file begins until it is complete.
pub(crate) const PARTIAL: &str = ".perjury-partial-";

/// Writes a file so that a reader sees the old content or the new, never half of it. An old file's permissions stay.
pub(crate) fn replace_atomically(path: &Path, mut content: impl Read) -> io::Result<File> {
    let mut partial = tempfile::Builder::new()
        .prefix(PARTIAL)
        .suffix(".tmp")
        .permissions(Permissions::from_mode(0o666))
        .tempfile_in(folder_of(path))?;
    if let Ok(old) = fs::metadata(path) {
        // Some file systems have no permissions.
        let _ = partial.as_file().set_permissions(old.permissions());
    }
    io::copy(&mut content, partial.as_file_mut())?;
    partial.as_file().sync_data()?;
    Ok(partial.persist(path)?)
}

/// The folder that has this path, which is `.` for a bare name.
pub(crate) fn folder_of(path: &Path) -> &Path {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

pub(crate) fn same_bytes(one: &Path, other: &Path) -> io::Result<bool> {
    let (mut one, mut other) = (
        BufReader::new(File::open(one)?),
        BufReader::new(File::open(other)?),
    );
    loop {
        let (left, right) = (one.fill_buf()?, other.fill_buf()?);
        let length = left.len().min(right.len());
        if length == 0 || left[..length] != right[..length] {
            return Ok(left.is_empty() && right.is_empty());
        }
        one.consume(length);
        other.consume(length);
    }
}

/// Writes a value as indented JSON, atomically.
pub(crate) fn write_json(path: &Path, value: &impl Serialize) -> Result<(), StoreError> {
    let mut bytes = serde_json::to_vec_pretty(value)
        .map_err(|error| StoreError::new(path, format!("cannot be serialized as JSON: {error}"), ""))?;
    bytes.push(b'\n');
    replace_atomically(path, &bytes[..])
        .map(drop)
        .map_err(StoreError::io(path, "write it"))
}

/// Reads a whole file.
pub(crate) fn read_bytes(path: &Path) -> Result<Vec<u8>, StoreError> {
    fs::read(path).map_err(StoreError::io(path, "read it"))
}

/// Reads JSON of any schema.
pub(crate) fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T, StoreError> {
    parse(path, &read_bytes(path)?)
}

/// Reads versioned JSON, and rejects a newer schema instead of misreading it.
pub(crate) fn read_versioned<T: DeserializeOwned>(path: &Path, known: u32) -> Result<T, StoreError> {
    #[derive(Deserialize)]
    struct Versioned {
        schema: u32,
    }
    let bytes = read_bytes(path)?;
    let found = parse::<Versioned>(path, &bytes)?.schema;
    if found == 0 || found > known {
        return Err(StoreError::new(
            path,
            format!(
                "was written with schema {found}, and this version of perjury reads schemas 1 to {known}"
            ),
            "use the version of perjury given in the run's test.json, or a newer one",
        ));
    }
    parse(path, &bytes)
}

fn parse<T: DeserializeOwned>(path: &Path, bytes: &[u8]) -> Result<T, StoreError> {
    serde_json::from_slice(bytes).map_err(|error| {
        StoreError::new(
            path,
            format!("is corrupt: {error}"),
            "rerun the test to create a new run",
        )
    })
}

/// A buffered writer that only writes whole lines, so that a killed process leaves no partial line. A machine failure
/// still can.
#[derive(Debug)]
pub(crate) struct LineWriter {
    path: std::path::PathBuf,
    file: File,
    buffer: Vec<u8>,
}

/// The most bytes that are buffered.
const BUFFERED_BYTES: usize = 256 * 1024;

impl LineWriter {
    pub(crate) fn create(path: &Path) -> Result<Self, StoreError> {
        let file = File::create(path).map_err(StoreError::io(path, "create it"))?;
        Ok(LineWriter {
            path: path.to_path_buf(),
            file,
            buffer: Vec::with_capacity(BUFFERED_BYTES + 4096),
        })
    }

    /// Adds the line that `write` appends, newline included.
    pub(crate) fn push(&mut self, write: impl FnOnce(&mut Vec<u8>)) -> Result<(), StoreError> {
        write(&mut self.buffer);
        if self.buffer.len() >= BUFFERED_BYTES {
            self.flush()
        } else {
            Ok(())
        }
    }

    /// Adds a value as one line of JSON.
    pub(crate) fn push_json(&mut self, value: &impl Serialize) -> Result<(), StoreError> {
        let line = serde_json::to_vec(value).map_err(|error| {
            StoreError::new(
                &self.path,
                format!("a line cannot be serialized as JSON: {error}"),
                "",
            )
        })?;
        self.push(|buffer| {
            buffer.extend_from_slice(&line);
            buffer.push(b'\n');
        })
    }

    pub(crate) fn flush(&mut self) -> Result<(), StoreError> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        let result = self
            .file
            .write_all(&self.buffer)
            .map_err(StoreError::io(&self.path, "write to it"));
        self.buffer.clear();
        result
    }
}

impl Drop for LineWriter {
    fn drop(&mut self) {
        // Callers that need the error flush explicitly.
        let _ = self.flush();
    }
}

/// Creates a store that Git ignores except for regression files, since the nodes' data may hold credentials. An existing folder may have other files, and stays as it is.
/// The first write to the store reports any error.
pub(crate) fn create_store(root: &Path) {
    if !root.exists() && std::fs::create_dir_all(root).is_ok() {
        let _ = std::fs::write(root.join(".gitignore"), "*\n!*/\n!regression.json\n");
    }
}
