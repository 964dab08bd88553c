//! The file contents of a journal's base image.
//!
//! Neither a mount nor a fold copies pages that the data directory still has. The base holds a copy only of the pages that the
//! journal's records have changed, which is made just before the first change.

use std::collections::HashMap;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use perjury_disk::{FileId, Image, whole_pages};
use rangemap::{RangeMap, RangeSet};

use super::errors::internal;
use super::{lock, native};

#[derive(Debug, Default)]
struct BaseFile {
    length: u64,
    /// The changed pages, each with a segment that is no older than its last change.
    changed: RangeMap<u64, u64>,
    /// The pages whose change has begun and may not be recorded yet.
    changing: Vec<Range<u64>>,
}

#[derive(Debug)]
pub(super) struct Base {
    directory: PathBuf,
    files: Mutex<HashMap<FileId, Arc<Mutex<BaseFile>>>>,
    /// The journal's newest segment.
    segment: AtomicU64,
    last_opened: Mutex<Option<(FileId, Arc<File>)>>,
}

/// A change of a file's content. Keep it until the change is recorded.
#[derive(Debug)]
#[must_use]
pub(super) struct Change<'a> {
    base: &'a Base,
    file: Arc<Mutex<BaseFile>>,
    pages: Range<u64>,
}

impl Drop for Change<'_> {
    fn drop(&mut self) {
        let mut file = lock(&self.file);
        if let Some(index) = file.changing.iter().position(|pages| *pages == self.pages) {
            file.changing.swap_remove(index);
            file.mark(&self.pages, self.base.segment());
        }
    }
}

impl BaseFile {
    fn mark(&mut self, pages: &Range<u64>, segment: u64) {
        let known = self.changed.get_key_value(&pages.start);
        if known.is_none_or(|(range, last)| range.end < pages.end || *last != segment) {
            self.changed.insert(pages.clone(), segment);
        }
    }
}

impl Base {
    /// `image` is the data directory as it is now.
    pub fn new(directory: PathBuf, image: &Image) -> Self {
        let lengths = image.files.iter().map(|(id, file)| (*id, file.content.length()));
        let files = lengths.map(|(id, length)| {
            (
                id,
                Arc::new(Mutex::new(BaseFile {
                    length,
                    ..BaseFile::default()
                })),
            )
        });
        Base {
            directory,
            files: Mutex::new(files.collect()),
            segment: AtomicU64::new(0),
            last_opened: Mutex::default(),
        }
    }

    fn segment(&self) -> u64 {
        self.segment.load(Ordering::SeqCst)
    }

    pub fn set_segment(&self, segment: u64) {
        self.segment.store(segment, Ordering::SeqCst);
    }

    fn path(&self, id: FileId) -> PathBuf {
        self.directory.join(format!("base.{}", id.0))
    }

    /// The copy of a file. Only its changed pages are valid.
    pub fn open(&self, id: FileId) -> io::Result<Arc<File>> {
        let mut last = lock(&self.last_opened);
        if let Some((_, file)) = last.as_ref().filter(|(known, _)| *known == id) {
            return Ok(Arc::clone(file));
        }
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(self.path(id))?;
        Ok(Arc::clone(&last.insert((id, Arc::new(file))).1))
    }

    /// Call this before a file's length changes, and before these bytes of it change or disappear.
    pub fn begin_change(&self, id: FileId, current: &File, bytes: Range<u64>) -> io::Result<Change<'_>> {
        let file = Arc::clone(lock(&self.files).entry(id).or_default());
        let pages = if bytes.is_empty() {
            0..0
        } else {
            whole_pages(&bytes)
        };
        if !pages.is_empty() {
            let mut file = lock(&file);
            if pages.start < file.length {
                for part in file.changed.gaps(&(pages.start..pages.end.min(file.length))) {
                    self.open(id)
                        .and_then(|copy| native::copy_sparse(current, &copy, part))
                        .map_err(|error| internal("cannot write the journal", error))?;
                }
            }
            file.mark(&pages, self.segment());
            file.changing.push(pages.clone());
        }
        Ok(Change {
            base: self,
            file,
            pages,
        })
    }

    /// Moves a file's base to the end of a segment, where it has this length. Returns the ranges that have changed later, in
    /// which the caller has to update the copy.
    pub fn advance(&self, id: FileId, segment: u64, length: u64) -> RangeSet<u64> {
        let Some(file) = lock(&self.files).get(&id).cloned() else {
            return std::iter::once(0..u64::MAX).collect();
        };
        let mut file = lock(&file);
        file.length = length;
        for pages in file.changing.clone() {
            file.mark(&pages, self.segment());
        }
        let older = file.changed.iter().filter(|(_, last)| **last <= segment);
        for pages in Vec::from_iter(older.map(|(pages, _)| pages.clone())) {
            file.changed.remove(pages);
        }
        file.changed.iter().map(|(pages, _)| pages.clone()).collect()
    }

    /// Call this when a file has left the data directory. All of it counts as changed from now on.
    pub fn forget(&self, id: FileId) {
        lock(&self.files).remove(&id);
    }

    /// Call this when a file has left the base image.
    pub fn remove_copy(&self, id: FileId) {
        lock(&self.last_opened).take_if(|(known, _)| *known == id);
        // There is none if the file never changed.
        let _ = fs::remove_file(self.path(id));
    }
}
