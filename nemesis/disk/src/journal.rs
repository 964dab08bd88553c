//! The record of a disk's file operations.

use std::ffi::OsString;
use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::image::{Attributes, File, FileId, Image, Name};

/// A durable image, and the operations that succeeded on it.
#[derive(Clone, Debug, Default)]
pub struct Journal {
    /// The state before the first record.
    pub base: Image,
    /// In the order of their times.
    pub records: Vec<Record>,
    /// The Unix time at which the records' clock was zero.
    pub epoch: Duration,
}

/// An operation with its time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// An instant between the call and its return, on a monotonic clock.
    pub at: Duration,
    /// What happened.
    pub operation: Operation,
}

/// A file operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// A new, empty file. With `O_TMPFILE`, it has no name.
    Create(FileId, Box<File>, Option<Name>),
    /// A further name for a file.
    Link(FileId, Name),
    /// The removal of a name, also that of a directory.
    Unlink(Name),
    /// A rename from the first name to the second.
    Rename(Name, Name),
    /// A rename with `RENAME_EXCHANGE`.
    Exchange(Name, Name),
    /// The end of the last use of a file without a name.
    Release(FileId),
    /// A file's new attributes.
    SetAttributes(FileId, Attributes),
    /// The new value of an extended attribute, or its removal.
    SetXattr(FileId, OsString, Option<Vec<u8>>),
    /// A write, or the arrival of pages that were changed through `mmap`.
    Write {
        /// The file that was written.
        file: FileId,
        /// The range in that file.
        bytes: Range<u64>,
        /// Where the bytes start in the journal's data.
        position: u64,
        /// Whether it used `O_DIRECT`.
        is_direct: bool,
    },
    /// A read with `O_DIRECT`, before which the kernel writes the dirty pages of its range to the device.
    DirectRead(FileId, Range<u64>),
    /// A truncation to this length, which may be greater.
    Resize(FileId, u64),
    /// An `fallocate`, which includes punching holes.
    Allocate {
        /// The file that was changed.
        file: FileId,
        /// The range that becomes zeros, which may be empty.
        zeros: Range<u64>,
        /// The length that the file has at least, afterwards.
        min_length: u64,
    },
    /// A sync that took no time.
    Sync(Scope),
    /// The start of a slow sync with this id. Once it has ended, it covers what was written before its start.
    SyncStart(u64, Scope),
    /// The successful end of that sync.
    SyncEnd(u64),
    /// A failed write-back, after which the file's dirty pages count as clean.
    DropPages(FileId),
}

/// The data that a sync covers. Every sync also commits all metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scope {
    /// `sync` and `syncfs`.
    Disk,
    /// `fsync` and `fdatasync`, also of a directory.
    File(FileId),
    /// A write with `O_SYNC` or `O_DSYNC`.
    Bytes(FileId, Range<u64>),
}

impl Operation {
    /// The name that it creates, replaces or removes.
    pub fn name(&self) -> Option<&Name> {
        match self {
            Self::Create(_, _, name) => name.as_ref(),
            Self::Link(_, name) | Self::Unlink(name) | Self::Rename(_, name) | Self::Exchange(_, name) => {
                Some(name)
            }
            _ => None,
        }
    }

    pub(crate) fn changes_name_or_attributes(&self) -> bool {
        self.name().is_some() || matches!(self, Self::SetAttributes(..))
    }

    pub(crate) fn changes_metadata(&self) -> bool {
        self.changes_name_or_attributes()
            || matches!(
                self,
                Self::SetXattr(..) | Self::Resize(..) | Self::Allocate { .. }
            )
    }
}
