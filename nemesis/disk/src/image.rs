//! The state of a disk: its files and their names.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::content::Content;

/// Identifies a file or directory. Unlike an inode number, it is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct FileId(pub u64);

impl FileId {
    /// The disk's top directory.
    pub const ROOT: FileId = FileId(0);
}

/// A directory and a name in it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Name(pub FileId, pub OsString);

/// What `chmod`, `chown` and `utimes` set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attributes {
    /// The type and permissions, as in `st_mode`.
    pub mode: u32,
    /// The user and the group.
    pub owner: (u32, u32),
    /// Since the Unix epoch.
    pub modified: Duration,
}

/// A file of any type.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct File {
    /// Its mode, owner and modification time.
    pub attributes: Attributes,
    /// Its extended attributes.
    pub xattrs: BTreeMap<OsString, Vec<u8>>,
    /// The content of a regular file.
    pub content: Content,
    /// The target of a symbolic link.
    pub target: OsString,
    /// The number of a device.
    pub device: u64,
}

/// The files of a disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Image {
    /// The entries of all directories.
    pub names: BTreeMap<Name, FileId>,
    /// Includes files that are open but have no name. A crash deletes those.
    pub files: BTreeMap<FileId, File>,
}

impl Image {
    /// Every entry with its path from the top. A directory precedes its entries.
    pub fn walk(&self) -> Vec<(PathBuf, &Name, FileId)> {
        let (mut found, mut pending) = (Vec::new(), vec![(PathBuf::new(), FileId::ROOT)]);
        while let Some((path, directory)) = pending.pop() {
            let entries = self.names.range(Name(directory, OsString::new())..);
            for (name, file) in entries.take_while(|(name, _)| name.0 == directory) {
                found.push((path.join(&name.1), name, *file));
                pending.push((path.join(&name.1), *file));
            }
        }
        found
    }

    /// One path of each file that has any. That of the top directory is empty.
    pub fn paths(&self) -> BTreeMap<FileId, PathBuf> {
        let paths = self.walk().into_iter().map(|(path, _, file)| (file, path));
        paths.chain([(FileId::ROOT, PathBuf::new())]).collect()
    }
}
