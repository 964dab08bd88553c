//! Keeps the nodes' files of a failed run.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read};
use std::os::unix::fs::{DirBuilderExt, FileExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use perjury_engine::NodeData;
use perjury_inject::host::beside;
use perjury_inject::host::guard::Guard;

use perjury_clients::protocol::secrets::Secrets;

/// Lists the files that were not kept.
const OMITTED: &str = "omitted.txt";

const BLOCK_BYTES: usize = 64 << 10;

pub(super) struct StoppedCluster {
    pub root: PathBuf,
    pub limit_bytes: u64,
    pub secrets: Arc<Secrets>,
    /// Deletes the files.
    pub _guard: Arc<Guard>,
}

impl NodeData for StoppedCluster {
    fn copy_to(&self, folder: &Path) -> io::Result<()> {
        DirBuilder::new().mode(0o700).create(folder)?;
        let (mut pending, mut files, mut omitted) = (vec![PathBuf::new()], Vec::new(), String::new());
        let mut omit =
            |path: &Path, why: &dyn std::fmt::Display| omitted += &format!("{}: {why}\n", path.display());
        while let Some(directory) = pending.pop() {
            fs::create_dir_all(folder.join(&directory))?;
            let entries =
                fs::read_dir(self.root.join(&directory)).inspect_err(|error| omit(&directory, error));
            for entry in entries.into_iter().flatten() {
                let entry = entry?;
                let path = directory.join(entry.file_name());
                match entry.metadata()? {
                    _ if directory.as_os_str().is_empty()
                        && beside::SUFFIXES
                            .iter()
                            .any(|suffix| path.to_string_lossy().ends_with(suffix)) => {}
                    file if file.is_dir() => pending.push(path),
                    file if file.is_file() => files.push((file.len(), path)),
                    _ => omit(&path, &"not a regular file"),
                }
            }
        }
        files.sort();
        let mut room = self.limit_bytes;
        for (_, path) in files {
            match self.copy_file(&self.root.join(&path), &folder.join(&path), room) {
                Ok(bytes) => room -= bytes,
                Err(error) if error.kind() == io::ErrorKind::StorageFull => return Err(error),
                Err(error) => {
                    omit(&path, &error);
                    let _ = fs::remove_file(folder.join(&path));
                }
            }
        }
        match omitted.is_empty() {
            true => Ok(()),
            false => fs::write(folder.join(OMITTED), omitted),
        }
    }
}

impl StoppedCluster {
    /// Returns the bytes written. Zeros become holes, because many logs are preallocated.
    fn copy_file(&self, from: &Path, to: &Path, room: u64) -> io::Result<u64> {
        let (source, copy, zeros) = (File::open(from)?, File::create(to)?, vec![0; BLOCK_BYTES]);
        let (mut block, mut offset, mut written) = (Vec::with_capacity(BLOCK_BYTES), 0, 0);
        while (&source).take(BLOCK_BYTES as u64).read_to_end(&mut block)? > 0 {
            if offset == 0 && str::from_utf8(&block).is_ok_and(|text| self.secrets.redact(text) != text) {
                return Err(io::Error::other("it has a credential"));
            }
            if block != zeros[..block.len()] {
                written += block.len() as u64;
                if written > room {
                    return Err(io::Error::other("it does not fit; raise --keep-data"));
                }
                copy.write_all_at(&block, offset)?;
            }
            offset += block.len() as u64;
            block.clear();
        }
        copy.set_len(offset).map(|()| written)
    }
}
