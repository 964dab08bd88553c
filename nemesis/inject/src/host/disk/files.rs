//! Translates FUSE requests into operations of the [`Disk`].

use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::Metadata;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use fuser::{
    BsdFileFlags, FileAttr, FileHandle, Filesystem, FopenFlags, Generation, INodeNo, InitFlags, IoctlFlags,
    KernelConfig, LockOwner, OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyCreate, ReplyData,
    ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyIoctl, ReplyLseek, ReplyOpen, ReplyStatfs, ReplyStatx,
    ReplyWrite, ReplyXattr, Request, StatxAttr, StatxMask, TimeOrNow, WriteFlags,
};
use nix::libc;
use rustix::fs::{self as unix, AtFlags, FileType, XattrFlags};
use rustix::io::Errno;

use super::attributes::NewAttributes;
use super::data::Access;
use super::errors::to_errno;
use super::fuse::{KERNEL_CACHE_TTL, reply_empty, reply_entry, reply_xattr, to_mode};
use super::names::Listing;
use super::native::{path, read_at};
use super::{Disk, inodes, lock};
use crate::host::disk_users::note_change;

#[derive(Debug)]
pub(super) struct Files {
    disk: Arc<Disk>,
    /// By handle, the directories that are being read.
    listings: Mutex<HashMap<u64, Listing>>,
}

fn access(request: &Request, number: INodeNo, handle: FileHandle) -> Access {
    Access {
        thread: request.pid(),
        inode: number.0,
        handle: handle.0,
    }
}

impl Files {
    pub fn new(disk: Arc<Disk>) -> Self {
        Files {
            disk,
            listings: Mutex::default(),
        }
    }

    fn describe(&self, number: INodeNo) -> io::Result<FileAttr> {
        let found = FileAttr::try_from(&self.disk.descriptor(number.0)?.metadata()?)?;
        Ok(FileAttr { ino: number, ..found })
    }

    fn new_handle(&self, number: INodeNo, flags: i32, is_writing_command: bool) -> FileHandle {
        let mut handles = lock(&self.disk.handles);
        handles.of_commands.extend(is_writing_command.then_some(number.0));
        FileHandle(handles.open(number.0, flags))
    }

    fn reply_created(&self, reply: ReplyCreate, flags: i32, is_command: bool, result: io::Result<Metadata>) {
        match result.and_then(|metadata| FileAttr::try_from(&metadata)) {
            Ok(found) => {
                let handle = self.new_handle(found.ino, flags, is_command);
                reply.created(
                    &KERNEL_CACHE_TTL,
                    &found,
                    Generation(0),
                    handle,
                    FopenFlags::empty(),
                );
            }
            Err(error) => reply.error(to_errno("create", &error)),
        }
    }
}

impl Filesystem for Files {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // Without this, as before Linux 5.11, the kernel asks for an extended attribute before each write.
        let _ = config.add_capabilities(InitFlags::FUSE_HANDLE_KILLPRIV_V2);
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        if name == super::SYNC_NAME {
            return self
                .disk
                .sync(|result| reply_entry("sync", reply, result.and(Err(Errno::NOENT.into()))));
        }
        if name == super::SYNC_COMMANDS_NAME {
            self.disk.sync_files_of_commands();
        }
        reply_entry("lookup", reply, self.disk.lookup((parent.0, name)));
    }

    fn forget(&self, _: &Request, number: INodeNo, lookups: u64) {
        self.disk.forget(number.0, lookups);
    }

    fn getattr(&self, _: &Request, number: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        match self.describe(number) {
            Ok(found) => reply.attr(&KERNEL_CACHE_TTL, &found),
            Err(error) => reply.error(to_errno("stat", &error)),
        }
    }

    fn statx(
        &self,
        _: &Request,
        number: INodeNo,
        _: Option<FileHandle>,
        _: u32,
        _: StatxMask,
        reply: ReplyStatx,
    ) {
        match self.describe(number) {
            Ok(found) => {
                let btime = Some(found.crtime).filter(|time| *time != SystemTime::UNIX_EPOCH);
                reply.statx(
                    &KERNEL_CACHE_TTL,
                    &StatxAttr {
                        btime,
                        ..found.into()
                    },
                );
            }
            Err(error) => reply.error(to_errno("statx", &error)),
        }
    }

    fn setattr(
        &self,
        request: &Request,
        number: INodeNo,
        mode: Option<u32>,
        user: Option<u32>,
        group: Option<u32>,
        size: Option<u64>,
        accessed: Option<TimeOrNow>,
        modified: Option<TimeOrNow>,
        _: Option<SystemTime>,
        _: Option<FileHandle>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<BsdFileFlags>,
        drops_privileges: bool,
        reply: ReplyAttr,
    ) {
        note_change(request.pid());
        let change = || {
            size.map_or(Ok(()), |size| self.disk.resize(number.0, size))?;
            // A truncation has set that time.
            let modified = modified.filter(|_| size.is_none());
            let new = NewAttributes {
                mode,
                user,
                group,
                accessed,
                modified,
            };
            self.disk.set_attributes(number.0, &new)?;
            // An empty request precedes an unprivileged write to a setuid file.
            if drops_privileges || size.is_none() && new == NewAttributes::default() {
                self.disk.drop_privileges(number.0)?;
            }
            self.describe(number)
        };
        match change() {
            Ok(found) => reply.attr(&KERNEL_CACHE_TTL, &found),
            Err(error) => reply.error(to_errno("setattr", &error)),
        }
    }

    fn readlink(&self, _: &Request, number: INodeNo, reply: ReplyData) {
        let link = self.disk.descriptor(number.0);
        match link.and_then(|link| Ok(unix::readlinkat(&link, "", Vec::new())?)) {
            Ok(target) => reply.data(target.as_bytes()),
            Err(error) => reply.error(to_errno("readlink", &error)),
        }
    }

    fn mknod(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        device: u32,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        note_change(request.pid());
        let kind = FileType::from_raw_mode(mode);
        let create = |path: &Path| unix::mknodat(unix::CWD, path, kind, to_mode(mode), device.into());
        let result = self
            .disk
            .create(request.pid(), (parent.0, name), (mode, owner), create);
        reply_entry("mknod", reply, result);
    }

    fn mkdir(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        note_change(request.pid());
        let (disk, create) = (&self.disk, |path: &Path| unix::mkdir(path, to_mode(mode)));
        let create = |()| disk.create(request.pid(), (parent.0, name), (mode, owner), create);
        reply_entry("mkdir", reply, disk.space.allocate().and_then(create));
    }

    fn symlink(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        note_change(request.pid());
        let create = |path: &Path| unix::symlink(target, path);
        let result = self
            .disk
            .create(request.pid(), (parent.0, name), (0o777, owner), create);
        reply_entry("symlink", reply, result);
    }

    fn create(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        flags: i32,
        _: bool,
        owner: Owner,
        reply: ReplyCreate,
    ) {
        let is_command = note_change(request.pid());
        let create = |path: &Path| unix::mknodat(unix::CWD, path, FileType::RegularFile, to_mode(mode), 0);
        let result = self
            .disk
            .create(request.pid(), (parent.0, name), (mode, owner), create);
        self.reply_created(reply, flags, is_command, result);
    }

    fn tmpfile(
        &self,
        request: &Request,
        parent: INodeNo,
        mode: u32,
        _: u32,
        flags: i32,
        _: bool,
        owner: Owner,
        reply: ReplyCreate,
    ) {
        let is_command = note_change(request.pid());
        self.reply_created(
            reply,
            flags,
            is_command,
            self.disk.create_unnamed(parent.0, (mode, owner)),
        );
    }

    fn link(&self, request: &Request, number: INodeNo, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        note_change(request.pid());
        let result = self.disk.link(request.pid(), number.0, (parent.0, name));
        reply_entry("link", reply, result);
    }

    fn unlink(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        note_change(request.pid());
        let result = self
            .disk
            .unlink(request.pid(), (parent.0, name), AtFlags::empty());
        reply_empty("unlink", reply, result);
    }

    fn rmdir(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        note_change(request.pid());
        let result = self
            .disk
            .unlink(request.pid(), (parent.0, name), AtFlags::REMOVEDIR);
        reply_empty("rmdir", reply, result);
    }

    fn rename(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        note_change(request.pid());
        let (from, to) = ((parent.0, name), (new_parent.0, new_name));
        let flags = unix::RenameFlags::from_bits_retain(flags.bits());
        reply_empty("rename", reply, self.disk.rename(request.pid(), from, to, flags));
    }

    fn open(&self, request: &Request, number: INodeNo, flags: OpenFlags, _: bool, reply: ReplyOpen) {
        let is_command = flags.0 & libc::O_ACCMODE != libc::O_RDONLY && note_change(request.pid());
        let (handle, mut options) = (self.new_handle(number, flags.0, is_command), FopenFlags::empty());
        options.set(
            FopenFlags::FOPEN_KEEP_CACHE,
            !lock(&self.disk.handles).stale.contains(&number.0),
        );
        reply.opened(handle, options);
    }

    fn read(
        &self,
        _: &Request,
        number: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        if flags.0 & libc::O_DIRECT != 0 {
            self.disk
                .note_direct_read(number.0, offset..offset + u64::from(size));
        }
        let (file, mut bytes) = (self.disk.descriptor(number.0), vec![0; size as usize]);
        match file.and_then(|file| read_at(&file, &mut bytes, offset)) {
            Ok(length) => reply.data(&bytes[..length]),
            Err(error) => reply.error(to_errno("read", &error)),
        }
    }

    fn write(
        &self,
        request: &Request,
        number: INodeNo,
        handle: FileHandle,
        offset: u64,
        bytes: &[u8],
        origin: WriteFlags,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        if flags.0 & libc::O_DIRECT == 0 {
            lock(&self.disk.handles).buffered.insert(number.0);
        }
        let result = match origin.contains(WriteFlags::FUSE_WRITE_CACHE) {
            true => self.disk.write_mapped(number.0, offset, bytes),
            false => self
                .disk
                .write(access(request, number, handle), offset, bytes, flags.0),
        };
        match result {
            Ok((length, _stored_after_reply)) => reply.written(length as u32),
            Err(error) => reply.error(to_errno("write", &error)),
        }
    }

    fn fallocate(
        &self,
        request: &Request,
        number: INodeNo,
        handle: FileHandle,
        offset: u64,
        length: u64,
        mode: i32,
        reply: ReplyEmpty,
    ) {
        let flags = unix::FallocateFlags::from_bits_retain(mode.cast_unsigned());
        let result = self
            .disk
            .fallocate(access(request, number, handle), offset..offset + length, flags);
        reply_empty("fallocate", reply, result);
    }

    fn lseek(
        &self,
        _: &Request,
        number: INodeNo,
        _: FileHandle,
        offset: i64,
        whence: i32,
        reply: ReplyLseek,
    ) {
        let (disk, is_for_hole) = (Arc::clone(&self.disk), whence == libc::SEEK_HOLE);
        // It may wait for an `munmap`, which needs the threads that serve requests.
        std::thread::spawn(
            move || match disk.seek(number.0, offset.cast_unsigned(), is_for_hole) {
                Ok(offset) => reply.offset(offset.cast_signed()),
                Err(error) => reply.error(to_errno("lseek", &error)),
            },
        );
    }

    fn release(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        lock(&self.disk.handles).close(handle.0);
        reply.ok();
    }

    fn fsync(&self, request: &Request, number: INodeNo, handle: FileHandle, _: bool, reply: ReplyEmpty) {
        let reply = |result| reply_empty("fsync", reply, result);
        self.disk.fsync(access(request, number, handle), reply);
    }

    fn fsyncdir(&self, request: &Request, number: INodeNo, handle: FileHandle, _: bool, reply: ReplyEmpty) {
        self.fsync(request, number, handle, false, reply);
    }

    fn opendir(&self, _: &Request, number: INodeNo, flags: OpenFlags, reply: ReplyOpen) {
        reply.opened(self.new_handle(number, flags.0, false), FopenFlags::empty());
    }

    fn readdir(
        &self,
        _: &Request,
        number: INodeNo,
        handle: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        // Continue from a snapshot, so that concurrent changes do not shift the offsets.
        let before = lock(&self.listings).remove(&handle.0).filter(|_| offset > 0);
        match before.map_or_else(|| self.disk.list(number.0), Ok) {
            Ok(listing) => {
                for (index, (number, kind, name)) in listing.iter().enumerate().skip(offset as usize) {
                    if reply.add(INodeNo(*number), index as u64 + 1, *kind, name) {
                        break;
                    }
                }
                lock(&self.listings).insert(handle.0, listing);
                reply.ok();
            }
            Err(error) => reply.error(to_errno("readdir", &error)),
        }
    }

    fn releasedir(&self, _: &Request, _: INodeNo, handle: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        lock(&self.listings).remove(&handle.0);
        lock(&self.disk.handles).close(handle.0);
        reply.ok();
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let (root, free) = (
            self.disk.descriptor(inodes::ROOT),
            u64::from(!self.disk.space.is_full()),
        );
        match root.and_then(|root| Ok(unix::fstatvfs(root)?)) {
            Ok(all) => reply.statfs(
                all.f_blocks,
                all.f_bfree * free,
                all.f_bavail * free,
                all.f_files,
                all.f_ffree,
                all.f_bsize as u32,
                all.f_namemax as u32,
                all.f_frsize as u32,
            ),
            Err(error) => reply.error(to_errno("statfs", &error)),
        }
    }

    fn getxattr(&self, _: &Request, number: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        let file = self.disk.descriptor(number.0);
        reply_xattr(reply, size, |bytes| {
            file.and_then(|file| Ok(unix::getxattr(path(&file), name, bytes)?))
        });
    }

    fn listxattr(&self, _: &Request, number: INodeNo, size: u32, reply: ReplyXattr) {
        let file = self.disk.descriptor(number.0);
        reply_xattr(reply, size, |bytes| {
            file.and_then(|file| Ok(unix::listxattr(path(&file), bytes)?))
        });
    }

    fn setxattr(
        &self,
        request: &Request,
        number: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: i32,
        _: u32,
        reply: ReplyEmpty,
    ) {
        note_change(request.pid());
        let value = Some((value, XattrFlags::from_bits_retain(flags.cast_unsigned())));
        reply_empty("setxattr", reply, self.disk.set_xattr(number.0, name, value));
    }

    fn removexattr(&self, request: &Request, number: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        note_change(request.pid());
        reply_empty("removexattr", reply, self.disk.set_xattr(number.0, name, None));
    }

    fn ioctl(
        &self,
        _: &Request,
        number: INodeNo,
        _: FileHandle,
        _: IoctlFlags,
        command: u32,
        input: &[u8],
        _: u32,
        reply: ReplyIoctl,
    ) {
        match self.disk.ioctl(number.0, command, input) {
            Ok(output) => reply.ioctl(0, &output),
            Err(error) => reply.error(to_errno("ioctl", &error)),
        }
    }
}
