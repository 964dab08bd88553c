//! Conversions between the types of FUSE and those of system calls.

use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::time::{Duration, SystemTime};

use fuser::{FileAttr, Generation, ReplyEmpty, ReplyEntry, TimeOrNow};
use rustix::fs::{self as unix, AtFlags, Gid, Mode, Timespec, Uid};

/// How long the kernel may cache a file's metadata. Nothing else modifies the files.
pub(super) const KERNEL_CACHE_TTL: Duration = Duration::from_secs(1);

pub(super) fn to_mode(mode: u32) -> Mode {
    Mode::from_raw_mode(mode & 0o7777)
}

pub(super) fn reply_empty(reply: ReplyEmpty, result: io::Result<()>) {
    match result {
        Ok(()) => reply.ok(),
        Err(error) => reply.error(error.into()),
    }
}

pub(super) fn reply_entry(reply: ReplyEntry, result: io::Result<FileAttr>) {
    match result {
        Ok(found) => reply.entry(&KERNEL_CACHE_TTL, &found, Generation(0)),
        Err(error) => reply.error(error.into()),
    }
}

pub(super) fn to_timespec(time: Option<TimeOrNow>) -> Timespec {
    let special = |tv_nsec| Timespec { tv_sec: 0, tv_nsec };
    match time {
        None => special(unix::UTIME_OMIT),
        Some(TimeOrNow::Now) => special(unix::UTIME_NOW),
        Some(TimeOrNow::SpecificTime(time)) => {
            let since = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
            Timespec {
                tv_sec: since.as_secs() as i64,
                tv_nsec: since.subsec_nanos().into(),
            }
        }
    }
}

pub(super) fn set_owner_and_mode(
    directory: &File,
    name: &OsStr,
    mode: Option<u32>,
    owner: (u32, u32),
) -> rustix::io::Result<()> {
    if owner != (nix::unistd::geteuid().as_raw(), nix::unistd::getegid().as_raw()) {
        let (user, group) = (Uid::from_raw(owner.0), Gid::from_raw(owner.1));
        unix::chownat(
            directory,
            name,
            Some(user),
            Some(group),
            AtFlags::SYMLINK_NOFOLLOW,
        )?;
    }
    mode.map_or(Ok(()), |mode| {
        unix::chmodat(directory, name, to_mode(mode), AtFlags::empty())
    })
}
