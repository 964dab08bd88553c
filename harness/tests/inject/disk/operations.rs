//! File operations, and their execution in a folder.
#![allow(unsafe_code)]

use std::fs::{self, File, Permissions};
use std::io::{self, IoSlice};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use nix::libc;
use rustix::fs::{self as unix, AtFlags, CWD, FallocateFlags, OFlags, RenameFlags, SeekFrom, XattrFlags};
use rustix::io::{Errno, ReadWriteFlags};
use serde::{Deserialize, Serialize};

use super::tree::{self, Bytes};

pub const PAGE: usize = 4096;

/// The files that exist before the mount, with their lengths. Each starts out open, in the slot of its index.
pub const FILES: [(&str, usize); 3] = [("a", 10_000), ("b", 0), ("d/a", 2 * PAGE)];

/// An index into the open files.
pub type Slot = usize;

/// An offset and a length.
pub type Span = (usize, usize);

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Open {
    Existing,
    ReadOnly,
    Create,
    Exclusive,
    Truncate,
    Temporary,
}

/// A way to write. A mapping stays until the end, except with `Munmap`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Via {
    Pwrite,
    Reopened,
    Append,
    AppendDsync,
    Dsync,
    Sync,
    RwfDsync,
    Direct,
    DirectDsync,
    Mmap,
    Munmap,
    Msync,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Allocate {
    Extend,
    KeepSize,
    PunchHole,
    Zero,
    ZeroKeepSize,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Rename {
    Replace,
    NoReplace,
    Exchange,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Operation {
    Open(Slot, String, Open),
    /// The number is the tag of the [`Bytes`].
    Write(Slot, Span, Via, u8),
    Read(Slot, Span),
    ReadDirect(Slot, Span),
    /// Reads the ranges that `SEEK_DATA` and `SEEK_HOLE` return.
    ReadSparse(Slot),
    Truncate(Slot, usize),
    Fallocate(Slot, Span, Allocate),
    CopyRange(Slot, Span, Slot, usize),
    Stat(Slot),
    Fchmod(Slot, u32),
    Chmod(String, u32),
    /// The path, the name, the value's length, and the flags.
    SetXattr(String, String, usize, u32),
    RemoveXattr(String, String),
    Link(String, String),
    LinkOpen(Slot, String),
    Symlink(String, String),
    Rename(String, String, Rename),
    Unlink(String),
    Mkdir(String),
    Rmdir(String),
    Fsync(Slot),
    Fdatasync(Slot),
    FsyncPath(String),
    Syncfs,
    ReadTree,
}

/// Creates the folder `data` in its initial state.
pub fn prepare(parent: &Path) -> PathBuf {
    let root = parent.join("data");
    fs::create_dir_all(root.join("d")).unwrap();
    for (tag, (name, length)) in (61..).zip(FILES) {
        fs::write(root.join(name), Bytes::tagged(tag, length).0).unwrap();
    }
    fs::hard_link(root.join("d/a"), root.join("d/b")).unwrap();
    root
}

/// A path to an open file, which may have no name.
pub fn path_of(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

fn open(path: &Path, flags: OFlags) -> io::Result<File> {
    Ok(unix::open(path, flags | OFlags::CLOEXEC, 0o666.into())?.into())
}

pub struct Executor {
    pub root: PathBuf,
    pub slots: [File; FILES.len()],
    /// Writes at most a page per call. Otherwise the kernel may choose large folios, which it writes back as a whole.
    pub small_folios: bool,
    /// Set on a file system that others use too, where `syncfs` can take seconds.
    pub skips_syncfs: bool,
    mappings: Vec<Mapping>,
    /// After `fallocate` or `mmap`, what counts as a hole depends on the page cache.
    has_exact_holes: bool,
}

impl Executor {
    pub fn new(root: &Path) -> Self {
        Executor {
            root: root.to_owned(),
            slots: FILES.map(|(name, _)| open(&root.join(name), OFlags::RDWR).unwrap()),
            small_folios: false,
            skips_syncfs: false,
            mappings: Vec::new(),
            has_exact_holes: true,
        }
    }

    /// Returns what the operation has read, or its error.
    pub fn execute(&mut self, operation: &Operation) -> Result<String, String> {
        self.call(operation).map_err(|error| error.to_string())
    }

    fn call(&mut self, operation: &Operation) -> io::Result<String> {
        let (at, slots) = (|name: &str| self.root.join(name), &self.slots);
        match *operation {
            Operation::Open(slot, ref name, how) => {
                let flags = match how {
                    Open::Existing => OFlags::RDWR,
                    Open::ReadOnly => OFlags::RDONLY,
                    Open::Create => OFlags::RDWR | OFlags::CREATE,
                    Open::Exclusive => OFlags::RDWR | OFlags::CREATE | OFlags::EXCL,
                    Open::Truncate => OFlags::WRONLY | OFlags::CREATE | OFlags::TRUNC,
                    Open::Temporary => OFlags::RDWR | OFlags::TMPFILE,
                };
                let file = open(&at(name), flags)?;
                if file.metadata()?.is_file() {
                    self.slots[slot] = file;
                }
            }
            Operation::Write(slot, (offset, length), via, tag) => {
                self.write(slot, offset, &Bytes::tagged(tag, length).0, via)?
            }
            Operation::Read(slot, span) => return read(&slots[slot], span),
            Operation::ReadDirect(slot, span) => {
                return read(&open(&path_of(&slots[slot]), OFlags::DIRECT)?, span);
            }
            Operation::ReadSparse(slot) => return self.read_sparse(&slots[slot]),
            Operation::Truncate(slot, length) => slots[slot].set_len(length as u64)?,
            Operation::Fallocate(slot, (offset, length), how) => {
                let flags = match how {
                    Allocate::Extend => FallocateFlags::empty(),
                    Allocate::KeepSize => FallocateFlags::KEEP_SIZE,
                    Allocate::PunchHole => FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE,
                    Allocate::Zero => FallocateFlags::ZERO_RANGE,
                    Allocate::ZeroKeepSize => FallocateFlags::ZERO_RANGE | FallocateFlags::KEEP_SIZE,
                };
                self.has_exact_holes = false;
                unix::fallocate(&slots[slot], flags, offset as u64, length as u64)?;
            }
            Operation::CopyRange(from, (offset, length), to, target) if self.small_folios => {
                let mut bytes = vec![0; length];
                let length = slots[from].read_at(&mut bytes, offset as u64)?;
                self.write(to, target, &bytes[..length], Via::Pwrite)?;
            }
            Operation::CopyRange(from, (offset, length), to, target) => {
                let (mut offset, mut target) = (offset as u64, target as u64);
                let copied = unix::copy_file_range(
                    &slots[from],
                    Some(&mut offset),
                    &slots[to],
                    Some(&mut target),
                    length,
                )?;
                return Ok(copied.to_string());
            }
            Operation::Stat(slot) => {
                let found = slots[slot].metadata()?;
                return Ok(format!(
                    "{:o}, {} bytes, {} links",
                    found.mode(),
                    found.len(),
                    found.nlink()
                ));
            }
            Operation::Fchmod(slot, mode) => slots[slot].set_permissions(Permissions::from_mode(mode))?,
            Operation::Chmod(ref name, mode) => fs::set_permissions(at(name), Permissions::from_mode(mode))?,
            Operation::SetXattr(ref name, ref key, length, flags) => unix::setxattr(
                at(name),
                key,
                &vec![b'v'; length],
                XattrFlags::from_bits_retain(flags),
            )?,
            Operation::RemoveXattr(ref name, ref key) => unix::removexattr(at(name), key)?,
            Operation::Link(ref from, ref to) => fs::hard_link(at(from), at(to))?,
            Operation::LinkOpen(slot, ref to) => {
                unix::linkat(CWD, path_of(&slots[slot]), CWD, at(to), AtFlags::SYMLINK_FOLLOW)?
            }
            Operation::Symlink(ref target, ref name) => symlink(target, at(name))?,
            Operation::Rename(ref from, ref to, how) => {
                let flags = match how {
                    Rename::Replace => RenameFlags::empty(),
                    Rename::NoReplace => RenameFlags::NOREPLACE,
                    Rename::Exchange => RenameFlags::EXCHANGE,
                };
                unix::renameat_with(CWD, at(from), CWD, at(to), flags)?;
            }
            Operation::Unlink(ref name) => fs::remove_file(at(name))?,
            Operation::Mkdir(ref name) => fs::create_dir(at(name))?,
            Operation::Rmdir(ref name) => fs::remove_dir(at(name))?,
            Operation::Fsync(slot) => slots[slot].sync_all()?,
            Operation::Fdatasync(slot) => slots[slot].sync_data()?,
            Operation::FsyncPath(ref name) => File::open(at(name))?.sync_all()?,
            Operation::Syncfs if self.skips_syncfs => {}
            Operation::Syncfs => unix::syncfs(&slots[0])?,
            Operation::ReadTree => return Ok(tree::read(&self.root)?.to_string()),
        }
        Ok(String::new())
    }

    fn write(&mut self, slot: Slot, offset: usize, bytes: &[u8], via: Via) -> io::Result<()> {
        let file = &self.slots[slot];
        // rustix defines `DSYNC` as `O_SYNC`.
        let dsync = OFlags::from_bits_retain(libc::O_DSYNC.cast_unsigned());
        let flags = match via {
            Via::Pwrite | Via::RwfDsync => None,
            Via::Reopened => Some(OFlags::empty()),
            Via::Append => Some(OFlags::APPEND),
            Via::AppendDsync => Some(OFlags::APPEND | dsync),
            Via::Dsync => Some(dsync),
            Via::Sync => Some(OFlags::SYNC),
            Via::Direct => Some(OFlags::DIRECT),
            Via::DirectDsync => Some(OFlags::DIRECT | dsync),
            Via::Mmap | Via::Munmap | Via::Msync => {
                self.has_exact_holes = false;
                let mapping = Mapping::write(file, offset, bytes, via == Via::Msync)?;
                self.mappings.extend((via != Via::Munmap).then_some(mapping));
                return Ok(());
            }
        };
        let reopened = flags
            .map(|flags| open(&path_of(file), flags | OFlags::WRONLY))
            .transpose()?;
        let file = reopened.as_ref().unwrap_or(file);
        let mut flags = ReadWriteFlags::empty();
        flags.set(ReadWriteFlags::DSYNC, via == Via::RwfDsync);
        let mut buffer = Vec::new();
        let buffer = aligned(&mut buffer, bytes.len());
        buffer.copy_from_slice(bytes);
        let size = if self.small_folios { PAGE } else { bytes.len() };
        for (offset, part) in (offset as u64..).step_by(size).zip(buffer.chunks(size)) {
            if rustix::io::pwritev2(file, &[IoSlice::new(part)], offset, flags)? < part.len() {
                return Err(io::Error::other("short write"));
            }
        }
        Ok(())
    }

    fn read_sparse(&self, file: &File) -> io::Result<String> {
        let (mut bytes, mut ranges, mut end) = (vec![0; file.metadata()?.len() as usize], Vec::new(), 0);
        let file = File::open(path_of(file))?;
        loop {
            let start = match unix::seek(&file, SeekFrom::Data(end)) {
                Err(Errno::NXIO) => return Ok(format!("{:?} {ranges:?}", Bytes(bytes))),
                result => result?,
            };
            end = unix::seek(&file, SeekFrom::Hole(start))?;
            file.read_exact_at(&mut bytes[start as usize..end as usize], start)?;
            ranges.extend(self.has_exact_holes.then_some(start..end));
        }
    }
}

/// A buffer that suits `O_DIRECT`.
fn aligned(storage: &mut Vec<u8>, length: usize) -> &mut [u8] {
    *storage = vec![0; length + PAGE];
    let start = storage.as_ptr().align_offset(PAGE);
    &mut storage[start..start + length]
}

fn read(file: &File, (offset, length): Span) -> io::Result<String> {
    let mut buffer = Vec::new();
    let buffer = aligned(&mut buffer, length);
    let length = file.read_at(buffer, offset as u64)?;
    Ok(format!("{:?}", Bytes(buffer[..length].to_vec())))
}

/// Writes a page back, as the kernel may at any time. This commits nothing.
pub fn write_back(file: &File, page: usize) {
    let flags =
        libc::SYNC_FILE_RANGE_WAIT_BEFORE | libc::SYNC_FILE_RANGE_WRITE | libc::SYNC_FILE_RANGE_WAIT_AFTER;
    // SAFETY: the call takes no pointers.
    let result = unsafe { libc::sync_file_range(file.as_raw_fd(), (page * PAGE) as _, PAGE as _, flags) };
    assert_eq!(result, 0, "{}", io::Error::last_os_error());
}

struct Mapping(*mut libc::c_void, usize);

impl Mapping {
    /// Writes those of the bytes that are within the file.
    fn write(file: &File, offset: usize, bytes: &[u8], syncs: bool) -> io::Result<Self> {
        let (start, end) = (
            offset / PAGE * PAGE,
            (offset + bytes.len()).min(file.metadata()?.len() as usize),
        );
        if end <= offset {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let access = libc::PROT_READ | libc::PROT_WRITE;
        // SAFETY: the copy stays within a new mapping, and within a file that only this thread changes.
        unsafe {
            let address = libc::mmap(
                std::ptr::null_mut(),
                end - start,
                access,
                libc::MAP_SHARED,
                file.as_raw_fd(),
                start as _,
            );
            if address == libc::MAP_FAILED {
                return Err(io::Error::last_os_error());
            }
            let mapping = Mapping(address, end - start);
            libc::madvise(address, end - start, libc::MADV_RANDOM);
            address
                .cast::<u8>()
                .add(offset - start)
                .copy_from(bytes.as_ptr(), end - offset);
            if syncs && libc::msync(address, end - start, libc::MS_SYNC) != 0 {
                return Err(io::Error::last_os_error());
            }
            Ok(mapping)
        }
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        // SAFETY: nothing else refers to the mapping.
        unsafe { libc::munmap(self.0, self.1) };
    }
}
