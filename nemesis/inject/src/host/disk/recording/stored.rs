//! The files of a recording.

use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use perjury_disk::{Image, Record};
use rangemap::RangeSet;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The size at which the recording of a disk ends. `docs/reference/limits.md` states it.
pub(super) const MAX_BYTES: u64 = 256 << 20;

pub(super) const LATEST: &str = "latest";

pub(super) fn too_large() -> String {
    format!("the recording reached its limit of {} MiB", MAX_BYTES >> 20)
}

/// One mount. See [`Period`](perjury_disk::Period).
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Mount {
    pub span: Range<Duration>,
    /// Why the span ends before the unmount.
    pub cut_short: Option<String>,
    pub epoch: Duration,
    pub base: Image,
    pub records: Vec<Record>,
    pub has_mapped_writes: bool,
    pub unrecorded_writes: RangeSet<Duration>,
    /// From a `sync` until the last of its mapped pages has arrived.
    pub late_pages: RangeSet<Duration>,
    /// The real directory after the last record.
    pub last: Image,
    /// The instant of the unmount and the directory after it, which lacks what a power failure has discarded.
    pub left: Option<(Duration, Image)>,
}

/// The paths of the mounts in order, without end.
pub(super) fn mount_paths(folder: &Path) -> impl Iterator<Item = PathBuf> {
    (1_u64..).map(|number| folder.join(format!("mount.{number}")))
}

pub(super) fn save(path: &Path, value: &impl Serialize) -> io::Result<()> {
    fs::write(path, postcard::to_allocvec(value).map_err(io::Error::other)?)
}

/// `None` if the file is missing or incomplete.
pub(super) fn read<T: DeserializeOwned>(path: &Path) -> Option<T> {
    postcard::from_bytes(&fs::read(path).ok()?).ok()
}

/// The bytes that images and records refer to.
#[derive(Debug)]
pub(super) struct Data {
    pub file: File,
    pub length: u64,
    limit: u64,
}

impl Data {
    pub fn open(folder: &Path) -> io::Result<Self> {
        let file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(folder.join("data"))?;
        // The snapshot that ends a full recording can be as large again, and the writes in progress are completed.
        Data::new(file, 2 * MAX_BYTES + MAX_BYTES / 4)
    }

    pub fn new(file: File, limit: u64) -> io::Result<Self> {
        let length = file.metadata()?.len();
        Ok(Data { file, length, limit })
    }

    /// Returns the position of the bytes.
    pub fn append(&mut self, bytes: &[u8]) -> io::Result<u64> {
        let end = self.length + bytes.len() as u64;
        if end > self.limit {
            return Err(io::Error::other(too_large()));
        }
        self.file.write_all_at(bytes, self.length)?;
        Ok(std::mem::replace(&mut self.length, end))
    }

    pub fn into_bytes(self) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; self.length as usize];
        self.file.read_exact_at(&mut bytes, 0).map(|()| bytes)
    }
}
