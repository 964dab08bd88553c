//! Reads, copies and describes files of the underlying file system.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{File, Metadata};
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use perjury_disk::{Attributes, Content};
use rustix::fs::{self as unix, FallocateFlags, SeekFrom};
use rustix::io::Errno;

const BUFFER_BYTES: u64 = 1 << 16;

/// Linux's limit for the value of an extended attribute, and for a list of names. rustix returns no size for an empty buffer.
pub(super) const MAX_XATTR_BYTES: usize = 1 << 16;

/// The path of a file descriptor, which is the only form that every system call accepts.
pub(super) fn path(descriptor: &File) -> PathBuf {
    Path::new("/proc/self/fd").join(descriptor.as_raw_fd().to_string())
}

/// Reads until the buffer is full or the file ends.
pub(super) fn read_at(file: &File, bytes: &mut [u8], at: u64) -> io::Result<usize> {
    let mut length = 0;
    while length < bytes.len() {
        match file.read_at(&mut bytes[length..], at + length as u64) {
            Ok(0) => break,
            Ok(more) => length += more,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(length)
}

/// Fills a range of `to` with the bytes that `from` has at an offset.
pub(super) fn copy(from: &File, mut offset: u64, to: &File, mut bytes: Range<u64>) -> io::Result<()> {
    while !bytes.is_empty() {
        let length = bytes.end - bytes.start;
        let copied = unix::copy_file_range(
            from,
            Some(&mut offset),
            to,
            Some(&mut bytes.start),
            length as usize,
        );
        // That fails between file systems.
        if !matches!(copied, Ok(1..)) {
            let mut buffer = vec![0; length.min(BUFFER_BYTES) as usize];
            from.read_exact_at(&mut buffer, offset)?;
            to.write_all_at(&buffer, bytes.start)?;
            offset += buffer.len() as u64;
            bytes.start += buffer.len() as u64;
        }
    }
    Ok(())
}

/// Copies a range to the same offset of another file. Large holes stay holes, as does what is beyond the end of `from`.
pub(super) fn copy_sparse(from: &File, to: &File, mut bytes: Range<u64>) -> io::Result<()> {
    // Searching for the next hole can scan the whole file, which a short range is not worth.
    if bytes.end - bytes.start <= BUFFER_BYTES {
        let mut buffer = vec![0; (bytes.end - bytes.start) as usize];
        read_at(from, &mut buffer, bytes.start)?;
        return to.write_all_at(&buffer, bytes.start);
    }
    while !bytes.is_empty() {
        let start = match unix::seek(from, SeekFrom::Data(bytes.start)) {
            Ok(start) if start < bytes.end => start,
            Ok(_) | Err(Errno::NXIO) => return zero(to, bytes),
            Err(error) => return Err(error.into()),
        };
        zero(to, bytes.start..start)?;
        bytes.start = unix::seek(from, SeekFrom::Hole(start))?.min(bytes.end);
        copy(from, start, to, start..bytes.start)?;
    }
    Ok(())
}

/// Replaces a range by zeros, without changing the file's length.
pub(super) fn zero(file: &File, bytes: Range<u64>) -> io::Result<()> {
    let bytes = bytes.start..bytes.end.min(file.metadata()?.len());
    if bytes.is_empty() {
        return Ok(());
    }
    let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    match unix::fallocate(file, hole, bytes.start, bytes.end - bytes.start) {
        Err(Errno::OPNOTSUPP) => copy(&File::open("/dev/zero")?, 0, file, bytes),
        result => Ok(result?),
    }
}

pub(super) fn attributes(metadata: &Metadata) -> Attributes {
    Attributes {
        mode: metadata.mode(),
        owner: (metadata.uid(), metadata.gid()),
        modified: Duration::new(
            metadata.mtime().max(0).cast_unsigned(),
            metadata.mtime_nsec() as u32,
        ),
    }
}

/// A file as the model sees it, with its content in the base.
pub(super) fn describe(path: &Path, metadata: &Metadata) -> io::Result<perjury_disk::File> {
    let target = metadata.is_symlink().then(|| std::fs::read_link(path));
    Ok(perjury_disk::File {
        attributes: attributes(metadata),
        xattrs: xattrs(path),
        content: Content::base(if metadata.is_file() { metadata.len() } else { 0 }),
        target: target.transpose()?.unwrap_or_default().into(),
        device: metadata.rdev(),
    })
}

/// Whether an extended attribute needs no privileges, and means nothing to the kernel.
pub(super) fn is_user_xattr(name: &OsStr) -> bool {
    name.as_bytes().starts_with(b"user.")
}

/// The extended attributes that this process can read.
fn xattrs(path: &Path) -> BTreeMap<OsString, Vec<u8>> {
    let mut buffer = [0; MAX_XATTR_BYTES];
    let mut read = |call: &dyn Fn(&mut [u8]) -> rustix::io::Result<usize>| {
        call(&mut buffer).ok().map(|length| buffer[..length].to_vec())
    };
    let names = read(&|buffer| unix::llistxattr(path, buffer)).unwrap_or_default();
    let names = names
        .split(|byte| *byte == 0)
        .filter(|name| !name.is_empty())
        .map(OsStr::from_bytes);
    names
        .filter_map(|name| {
            Some((
                name.to_owned(),
                read(&|buffer| unix::lgetxattr(path, name, buffer))?,
            ))
        })
        .collect()
}
