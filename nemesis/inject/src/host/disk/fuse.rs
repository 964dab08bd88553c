//! Conversions between the types of FUSE and those of system calls.

use std::fs::Metadata;
use std::io;
use std::time::{Duration, SystemTime};

use fuser::{FileAttr, Generation, ReplyEmpty, ReplyEntry, ReplyXattr, TimeOrNow};
use rustix::fs::{self as unix, Mode, Timespec};

use super::errors::to_errno;
use super::native::MAX_XATTR_BYTES;

/// How long the kernel may cache a file's metadata. Nothing else modifies the files.
pub(super) const KERNEL_CACHE_TTL: Duration = Duration::from_secs(1);

pub(super) fn to_mode(mode: u32) -> Mode {
    Mode::from_raw_mode(mode & 0o7777)
}

pub(super) fn reply_empty(operation: &str, reply: ReplyEmpty, result: io::Result<()>) {
    match result {
        Ok(()) => reply.ok(),
        Err(error) => reply.error(to_errno(operation, &error)),
    }
}

pub(super) fn reply_entry(operation: &str, reply: ReplyEntry, result: io::Result<Metadata>) {
    match result.and_then(|metadata| FileAttr::try_from(&metadata)) {
        Ok(found) => reply.entry(&KERNEL_CACHE_TTL, &found, Generation(0)),
        Err(error) => reply.error(to_errno(operation, &error)),
    }
}

/// Replies with the bytes that `read` returns, or only with their number if `size` is 0.
pub(super) fn reply_xattr(reply: ReplyXattr, size: u32, read: impl FnOnce(&mut [u8]) -> io::Result<usize>) {
    let mut bytes = vec![0; if size == 0 { MAX_XATTR_BYTES } else { size as usize }];
    match read(&mut bytes) {
        Ok(length) if size == 0 => reply.size(length as u32),
        Ok(length) => reply.data(&bytes[..length]),
        Err(error) => reply.error(to_errno("getxattr", &error)),
    }
}

pub(super) fn to_timespec(time: Option<TimeOrNow>) -> Timespec {
    let special = |tv_nsec| Timespec { tv_sec: 0, tv_nsec };
    match time {
        None => special(unix::UTIME_OMIT),
        Some(TimeOrNow::Now) => special(unix::UTIME_NOW),
        Some(TimeOrNow::SpecificTime(time)) => match time.duration_since(SystemTime::UNIX_EPOCH) {
            Ok(after) => Timespec::try_from(after).unwrap_or_default(),
            Err(before) => -Timespec::try_from(before.duration()).unwrap_or_default(),
        },
    }
}
