//! Operations on modes, owners, times, flags and extended attributes.

use std::ffi::OsStr;
use std::io;
use std::os::unix::fs::{MetadataExt as _, chown};

use fuser::TimeOrNow;
use nix::libc;
use perjury_disk::Operation;
use rustix::fs::{self as unix, AtFlags, IFlags, Timestamps, XattrFlags};
use rustix::io::Errno;

use super::errors::intended;
use super::fuse::{to_mode, to_timespec};
use super::{Disk, native};

/// The size of `struct fsxattr`.
const FSXATTR_BYTES: usize = 28;

const FS_IOC_FSGETXATTR: u32 = rustix::ioctl::opcode::read::<[u8; FSXATTR_BYTES]>(b'X', 31) as u32;

/// The attributes to change.
#[derive(Debug, Default, PartialEq)]
pub(super) struct NewAttributes {
    pub mode: Option<u32>,
    pub user: Option<u32>,
    pub group: Option<u32>,
    pub accessed: Option<TimeOrNow>,
    pub modified: Option<TimeOrNow>,
}

impl Disk {
    pub(super) fn set_attributes(&self, number: u64, new: &NewAttributes) -> io::Result<()> {
        if *new == NewAttributes::default() {
            return Ok(());
        }
        self.change(|| {
            let (id, file) = self.file(number)?;
            let path = native::path(&file);
            if new.user.is_some() || new.group.is_some() {
                chown(&path, new.user, new.group)?;
            }
            if let Some(mode) = new.mode {
                unix::chmod(&path, to_mode(mode))?;
            }
            let times = Timestamps {
                last_access: to_timespec(new.accessed),
                last_modification: to_timespec(new.modified),
            };
            unix::utimensat(unix::CWD, &path, &times, AtFlags::empty())?;
            self.journal.record(Operation::SetAttributes(
                id,
                native::attributes(&file.metadata()?),
            ));
            Ok(())
        })
    }

    /// Clears the setuid and setgid bits, as a change by an unprivileged user does.
    pub(super) fn drop_privileges(&self, number: u64) -> io::Result<()> {
        let mode = self.descriptor(number)?.metadata()?.mode();
        let bits = libc::S_ISUID
            | if mode & libc::S_IXGRP != 0 {
                libc::S_ISGID
            } else {
                0
            };
        let mode = (mode & bits != 0 && mode & libc::S_IFMT != libc::S_IFDIR).then_some(mode & !bits);
        self.set_attributes(
            number,
            &NewAttributes {
                mode,
                ..NewAttributes::default()
            },
        )
    }

    /// Executes the requests of `lsattr` and `chattr`. These flags are not in the journal, so a crash keeps them.
    pub(super) fn ioctl(&self, number: u64, command: u32, input: &[u8]) -> io::Result<Vec<u8>> {
        let open = || {
            self.descriptor(number)
                .and_then(|file| std::fs::File::open(native::path(&file)))
        };
        if command == libc::FS_IOC_GETFLAGS as u32 {
            Ok(unix::ioctl_getflags(open()?)?.bits().to_ne_bytes().to_vec())
        } else if command == libc::FS_IOC_SETFLAGS as u32 {
            let flags = u32::from_ne_bytes(*input.first_chunk().ok_or(Errno::INVAL)?);
            let flags = IFlags::from_bits_retain(flags);
            if flags.intersects(
                IFlags::SYNC | IFlags::DIRSYNC | IFlags::JOURNALING | IFlags::APPEND | IFlags::IMMUTABLE,
            ) {
                return Err(io::Error::other(
                    "the file attributes S, D, j, a and i are not supported",
                ));
            }
            unix::ioctl_setflags(open()?, flags)?;
            Ok(Vec::new())
        } else if command == FS_IOC_FSGETXATTR {
            // The kernel asks for the project and the extent hints before it sets flags. This disk has none.
            Ok(vec![0; FSXATTR_BYTES])
        } else {
            Err(Errno::NOTTY.into())
        }
    }

    /// Without a value, removes the extended attribute.
    pub(super) fn set_xattr(
        &self,
        number: u64,
        name: &OsStr,
        value: Option<(&[u8], XattrFlags)>,
    ) -> io::Result<()> {
        self.change(|| {
            let (id, file) = self.file(number)?;
            let (path, mode) = (native::path(&file), file.metadata()?.mode());
            match value.map(|(value, flags)| unix::setxattr(&path, name, value, flags)) {
                // The attributes of one file have to fit into a block.
                Some(Err(Errno::NOSPC)) => return Err(intended(Errno::NOSPC)),
                Some(result) => result?,
                None => unix::removexattr(&path, name)?,
            }
            self.journal.record(Operation::SetXattr(
                id,
                name.to_owned(),
                value.map(|(value, _)| value.to_vec()),
            ));
            // An ACL includes the permissions.
            let attributes = native::attributes(&file.metadata()?);
            if attributes.mode != mode {
                self.journal.record(Operation::SetAttributes(id, attributes));
            }
            Ok(())
        })
    }
}
