//! Carries unsynced data from one mount to the next, as the page cache outlives a process. Its metadata is committed meanwhile.
//!
//! The data directory keeps the new data. A folder beside it has the old content of each dirty page.

use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use perjury_disk::{Content, FileId, Image, Operation, Unsynced, whole_pages};
use serde::{Deserialize, Serialize};

use super::journal::{self, Recorder};
use crate::host::beside;

const INDEX: &str = "index";
const CHUNK_BYTES: u64 = 1 << 20;

#[derive(Serialize, Deserialize)]
pub(super) struct DirtyFile {
    path: OsString,
    stamp: [i64; 4],
    unsynced: Unsynced,
}

/// Changes if anything touches the file while the disk is not mounted. It then counts as durable.
fn stamp(metadata: &Metadata) -> [i64; 4] {
    [
        metadata.ino() as i64,
        metadata.len() as i64,
        metadata.mtime(),
        metadata.mtime_nsec(),
    ]
}

#[derive(Debug)]
pub(super) struct PageCache {
    folder: PathBuf,
}

impl PageCache {
    pub fn of(root: &Path) -> Self {
        PageCache {
            folder: beside::path(root, beside::PAGE_CACHE),
        }
    }

    fn old_pages(&self, unsynced: &Unsynced) -> PathBuf {
        self.folder.join(unsynced.file.0.to_string())
    }

    /// `root` is the directory below the mount.
    pub fn save(&self, root: &Path, recorder: &Recorder) -> io::Result<()> {
        fs::DirBuilder::new().mode(0o700).create(&self.folder)?;
        let mut files = Vec::new();
        for (path, unsynced) in perjury_disk::unsynced(&recorder.load()?, journal::now()) {
            let Ok(metadata) = File::open(root.join(&path)).and_then(|file| file.metadata()) else {
                continue;
            };
            let old = File::create_new(self.old_pages(&unsynced))?;
            old.set_len(unsynced.durable.length())?;
            recorder.storage.fill(
                unsynced.file,
                &old,
                &unsynced.durable,
                unsynced.dirty.iter().map(whole_pages).collect(),
            )?;
            files.push(DirtyFile {
                path: path.into(),
                stamp: stamp(&metadata),
                unsynced,
            });
        }
        fs::write(
            self.folder.join(INDEX),
            postcard::to_allocvec(&files).map_err(io::Error::other)?,
        )
    }

    /// Gives the files of a new base image their durable lengths, and returns them, from the oldest write.
    pub fn load(&self, root: &Path, base: &mut Image) -> Vec<(FileId, DirtyFile)> {
        // A supervisor that was killed has saved nothing.
        let index = fs::read(self.folder.join(INDEX)).unwrap_or_default();
        let (files, entries): (Vec<DirtyFile>, _) =
            (postcard::from_bytes(&index).unwrap_or_default(), base.walk());
        let unchanged = files.into_iter().filter(|file| {
            root.join(&file.path)
                .metadata()
                .is_ok_and(|now| stamp(&now) == file.stamp)
        });
        let mut files = Vec::from_iter(
            unchanged
                .filter_map(|file| Some((entries.iter().find(|(path, ..)| *path == file.path)?.2, file))),
        );
        files.sort_by_cached_key(|(_, file)| file.unsynced.since);
        for (id, file) in &files {
            base.files.entry(*id).or_default().content = Content::base(file.unsynced.durable.length());
        }
        files
    }

    /// Records the unsynced writes of these files again, and removes what was saved.
    pub fn replay(
        &self,
        root: &Path,
        files: Vec<(FileId, DirtyFile)>,
        recorder: &Recorder,
    ) -> io::Result<()> {
        for (file, DirtyFile { path, unsynced, .. }) in files {
            let (old, new) = (
                File::open(self.old_pages(&unsynced))?,
                File::open(root.join(path))?,
            );
            for dirty in unsynced.dirty {
                for start in dirty.clone().step_by(CHUNK_BYTES as usize) {
                    let bytes = start..dirty.end.min(start + CHUNK_BYTES);
                    let mut data = vec![0; (bytes.end - start) as usize];
                    new.read_exact_at(&mut data, start)?;
                    let _change = recorder.base().begin_change(file, &old, bytes.clone())?;
                    recorder.record_at(Some(unsynced.since), &data, |position| Operation::Write {
                        file,
                        bytes,
                        position,
                        is_direct: false,
                    });
                }
            }
        }
        match fs::remove_dir_all(&self.folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }
}
