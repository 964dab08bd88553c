//! Export of a run as a zip archive, and import of such an archive.

use std::fs::{self, DirBuilder, File};
use std::io::{self, BufWriter, Seek, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Component, Path, PathBuf};

use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipArchive, ZipWriter};

use crate::error::StoreError;
use crate::files::{PARTIAL, folder_of, same_bytes};
use crate::folder::RunFolder;
use crate::layout::{HISTORY, JUNIT, LOCK, NODE_DATA, REPORT, TEST, VERDICT};
use crate::store::folder_name;

/// The file extension of an archive.
pub(crate) const ENDING: &str = "zip";

/// The most files in an archive.
const MAX_FILES: usize = 1_000;
/// The most bytes that an archive may unpack to.
const BYTES: u64 = 8 << 30;
/// The deepest path in a run's folder: `nodes/n1.log`.
const MAX_DEPTH: usize = 2;

impl RunFolder {
    /// Whether `path` is an archive rather than a run's folder.
    pub fn is_archive(path: &Path) -> bool {
        path.extension()
            .is_some_and(|ending| ending.eq_ignore_ascii_case(ENDING))
            && path.is_file()
    }

    /// The file name of the run's archive: `<time>-<id>.zip`.
    pub fn archive_name(&self) -> PathBuf {
        PathBuf::from(format!("{}.{ENDING}", self.run_name()))
    }

    /// The name that the store gave the run's folder. The path may end in another: `latest`, or that of a copy.
    fn run_name(&self) -> String {
        let path = self
            .path()
            .canonicalize()
            .unwrap_or_else(|_| self.path().to_owned());
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        match self.read_test() {
            Ok(test) if !name.ends_with(&format!("-{}", test.id)) => folder_name(&test),
            _ => name.into_owned(),
        }
    }

    /// Writes the run as a zip archive that contains one folder, `<time>-<id>`. Files are sorted by name and have no
    /// timestamps, so the same run always produces the same bytes.
    ///
    /// # Errors
    /// If a file cannot be read, or the archive cannot be written.
    pub fn export(&self, out: impl Write + Seek) -> Result<(), StoreError> {
        self.read_test()?;
        let root = self.run_name();
        let options = SimpleFileOptions::default()
            .compression_method(CompressionMethod::Deflated)
            .large_file(true)
            .unix_permissions(0o644);
        let mut zip = ZipWriter::new(BufWriter::new(out));
        for file in list_files(self.path(), MAX_DEPTH)? {
            let relative = file.strip_prefix(self.path()).unwrap_or(&file);
            // Zip paths use forward slashes on every platform.
            let parts: Vec<_> = relative
                .components()
                .map(|part| part.as_os_str().to_string_lossy())
                .collect();
            zip.start_file(format!("{root}/{}", parts.join("/")), options)
                .map_err(io::Error::from)
                .and_then(|()| io::copy(&mut File::open(&file)?, &mut zip))
                .map_err(StoreError::io(&file, "add it to the archive"))?;
        }
        zip.finish()
            .map_err(io::Error::from)
            .and_then(|mut out| out.flush())
            .map_err(StoreError::io(&self.archive_name(), "write the archive"))
    }

    /// Unpacks an archive into a folder next to it, named after the run, or into the temporary directory if that is not writable. An
    /// existing folder is reused if it has the same files; otherwise a number is appended to the name.
    ///
    /// # Errors
    /// If the archive cannot be read, contains anything other than a run, or cannot be unpacked.
    pub fn from_archive(archive: &Path) -> Result<Self, StoreError> {
        let file = File::open(archive).map_err(StoreError::io(archive, "read it"))?;
        let mut zip = ZipArchive::new(file)
            .map_err(io::Error::from)
            .map_err(StoreError::io(archive, "read it as a zip"))?;
        let root = check(archive, &mut zip)?;
        let create_in = |folder: &Path| tempfile::Builder::new().prefix(PARTIAL).tempdir_in(folder);
        let (temporary, sibling) = match create_in(folder_of(archive)) {
            Ok(temporary) => (temporary, archive.to_owned()),
            Err(_) => private_folder()
                .and_then(|folder| Ok((create_in(&folder)?, folder.join(&root))))
                .map_err(|error| {
                    let problem =
                        format!("cannot unpack it beside itself or in the temporary directory: {error}");
                    StoreError::new(archive, problem, "set TMPDIR to a writable folder")
                })?,
        };
        unpack(&mut zip, temporary.path()).map_err(StoreError::io(archive, "unpack it"))?;
        RunFolder::at(temporary.path().join(&root)).move_beside(&sibling)
    }

    /// Moves an unpacked run beside another path, unless it is there already.
    fn move_beside(&self, sibling: &Path) -> Result<Self, StoreError> {
        let name = self.run_name();
        let files = list_files(self.path(), MAX_DEPTH)?;
        let mut target = sibling.with_file_name(&name);
        for number in 2.. {
            if target.symlink_metadata().is_err() {
                match fs::rename(self.path(), &target) {
                    Ok(()) => break,
                    // Another process has just unpacked an archive there.
                    Err(_) if target.exists() => {}
                    Err(error) => return Err(StoreError::io(&target, "unpack the archive into it")(error)),
                }
            }
            if self.is_copied_at(&files, &target) {
                break;
            }
            target = sibling.with_file_name(format!("{name}.{number}"));
        }
        Ok(RunFolder::at(target))
    }

    /// Whether another folder has these files of the run, and no verdict that the run lacks. The reports may differ, since
    /// `report` writes them again.
    fn is_copied_at(&self, files: &[PathBuf], other: &Path) -> bool {
        let is_copied = |file: &PathBuf| {
            let relative = file.strip_prefix(self.path()).unwrap_or(file);
            [REPORT, JUNIT].map(Path::new).contains(&relative)
                || same_bytes(file, &other.join(relative)).unwrap_or(false)
        };
        self.path().join(VERDICT).exists() == other.join(VERDICT).exists() && files.iter().all(is_copied)
    }
}

/// This user's folder for unpacked archives. Others can create that name first in a shared temporary directory.
fn private_folder() -> io::Result<PathBuf> {
    let user = tempfile::tempfile()?.metadata()?.uid();
    let folder = std::env::temp_dir().join(format!("perjury-archives-{user}"));
    DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
    let found = folder.symlink_metadata()?;
    match found.is_dir() && found.uid() == user {
        true => Ok(folder),
        false => Err(io::Error::other(format!(
            "{} is not this user's folder",
            folder.display()
        ))),
    }
}

/// Whether a file is an exported run.
pub(crate) fn is_export(path: &Path) -> bool {
    let history = || {
        let mut zip = ZipArchive::new(File::open(path).ok()?).ok()?;
        let root = check(path, &mut zip).ok()?;
        zip.index_for_name(&format!("{root}/{HISTORY}"))
    };
    history().is_some()
}

/// The files in a folder, sorted, except the nodes' data, the lock and temporary files. Links are not followed.
fn list_files(dir: &Path, depth: usize) -> Result<Vec<PathBuf>, StoreError> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).map_err(StoreError::io(dir, "list it"))? {
        let entry = entry.map_err(StoreError::io(dir, "list it"))?;
        let path = entry.path();
        let kind = entry
            .file_type()
            .map_err(StoreError::io(&path, "read its metadata"))?;
        if kind.is_dir() && depth > 1 && entry.file_name() != NODE_DATA {
            found.extend(list_files(&path, depth - 1)?);
        } else if kind.is_file()
            && path.file_name().is_some_and(|name| name != LOCK)
            && path.extension().is_none_or(|ending| ending != "tmp")
        {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

/// Rejects an archive with several top-level folders, paths that escape it, links, or too much data. Returns the
/// folder's name.
fn check(archive: &Path, zip: &mut ZipArchive<File>) -> Result<String, StoreError> {
    let refuse = |problem: String| {
        StoreError::new(
            archive,
            problem,
            "expected an archive written by `perjury export`",
        )
    };
    if zip.len() > MAX_FILES {
        return Err(refuse(format!(
            "contains {} files; the limit is {MAX_FILES}",
            zip.len()
        )));
    }
    let mut root: Option<String> = None;
    let mut bytes = 0_u64;
    let mut is_run = false;
    for position in 0..zip.len() {
        let file = zip
            .by_index_raw(position)
            .map_err(|error| refuse(format!("is corrupt: {error}")))?;
        let path = file
            .enclosed_name()
            .ok_or_else(|| refuse("contains a path that leads outside its folder".to_owned()))?;
        let parts: Vec<_> = path
            .components()
            .map(|part| match part {
                Component::Normal(name) => name.to_str(),
                _ => None,
            })
            .collect::<Option<_>>()
            .ok_or_else(|| refuse("contains an invalid file name".to_owned()))?;
        let plain = !file.is_symlink() && (2..=MAX_DEPTH + 1).contains(&parts.len());
        if !plain && !file.is_dir() || parts[0].starts_with('.') {
            return Err(refuse(format!("contains {path:?}, which is not part of a run")));
        }
        if *root.get_or_insert_with(|| parts[0].to_owned()) != parts[0] {
            return Err(refuse("contains more than one folder".to_owned()));
        }
        is_run |= parts[1..] == [TEST];
        bytes = bytes.saturating_add(file.size());
    }
    match root {
        Some(root) if is_run && bytes <= BYTES => Ok(root),
        Some(_) if is_run => Err(refuse(format!(
            "would unpack to {bytes} bytes; the limit is {BYTES}"
        ))),
        _ => Err(refuse(format!("does not contain a run: {TEST} is missing"))),
    }
}

/// Unpacks a validated archive. The sizes that it declares may be false, so they are enforced here.
fn unpack(zip: &mut ZipArchive<File>, target: &Path) -> io::Result<()> {
    for position in 0..zip.len() {
        let mut file = zip.by_index(position)?;
        let Some(name) = file.enclosed_name() else {
            continue;
        };
        let path = target.join(name);
        if file.is_dir() {
            fs::create_dir_all(&path)?;
            continue;
        }
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent)?;
        }
        let size = file.size();
        let mut limited = io::Read::take(&mut file, size);
        io::copy(&mut limited, &mut File::create(&path)?)?;
    }
    Ok(())
}
