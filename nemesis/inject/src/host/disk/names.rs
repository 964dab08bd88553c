//! Operations on directories. Each changes the underlying directory, the inode table and the journal under the table's lock.

use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{DirEntryExt as _, MetadataExt as _, fchown, lchown};
use std::path::Path;
use std::sync::Arc;

use fuser::{FileType, Owner};
use nix::libc;
use perjury_disk::Operation;
use rustix::fs::{self as unix, AtFlags, OFlags, RenameFlags};

use super::base::Change;
use super::fuse::to_mode;
use super::inodes::Entry;
use super::{Disk, lock, native};
use crate::host::failpoints::Operation as Call;

/// Copying a larger file into the base would block its directory for too long, so its deletion is committed at once.
const MAX_RESTORED_BYTES: u64 = 32 << 20;

/// The file that has a name which is about to change.
struct Occupant<'a> {
    number: u64,
    file: Arc<File>,
    needs_commit: bool,
    _deletion: Option<Change<'a>>,
}

/// The inode number, type and name of each entry of a directory.
pub(super) type Listing = Vec<(u64, FileType, OsString)>;

/// The group to give a new file. In a directory with the setgid bit, it already has the right one.
fn group_unless_inherited(directory: &File, owner: Owner) -> io::Result<Option<u32>> {
    Ok((directory.metadata()?.mode() & libc::S_ISGID == 0).then_some(owner.gid))
}

impl Disk {
    pub(super) fn lookup(&self, entry: Entry<'_>) -> io::Result<Metadata> {
        let mut inodes = lock(&self.inodes);
        let metadata = inodes.locate(entry)?.0.symlink_metadata()?;
        inodes.count_lookup(&metadata, Some(entry));
        Ok(metadata)
    }

    pub(super) fn forget(&self, number: u64, lookups: u64) {
        let deleted = lock(&self.inodes).forget(number, lookups);
        if let Some((id, _descriptor)) = deleted {
            self.space.release(number, 0..u64::MAX);
            lock(&self.handles).forget(number);
            self.journal.base().forget(id);
            self.record(Operation::Release(id));
        }
    }

    pub(super) fn list(&self, directory: u64) -> io::Result<Listing> {
        let mut listing = Vec::from([".", ".."].map(|name| (directory, FileType::Directory, name.into())));
        for entry in fs::read_dir(native::path(&*self.descriptor(directory)?))? {
            let entry = entry?;
            if let Some(kind) = FileType::from_std(entry.file_type()?) {
                listing.push((entry.ino(), kind, entry.file_name()));
            }
        }
        Ok(listing)
    }

    /// Creates a file of any type with `create`, which gets its path.
    pub(super) fn create(
        &self,
        thread: u32,
        entry: Entry<'_>,
        (mode, owner): (u32, Owner),
        create: impl FnOnce(&Path) -> rustix::io::Result<()>,
    ) -> io::Result<Metadata> {
        self.change_entry(thread, Call::Create, entry, || {
            let mut inodes = lock(&self.inodes);
            let (name, (path, directory)) = (inodes.name(entry)?, inodes.locate(entry)?);
            create(&path)?;
            let mut metadata = path.symlink_metadata()?;
            // This process may have another user and umask than the program.
            let mode = if metadata.is_dir() {
                mode | metadata.mode() & libc::S_ISGID
            } else {
                mode
            };
            if (metadata.uid(), metadata.gid(), to_mode(metadata.mode()))
                != (owner.uid, owner.gid, to_mode(mode))
            {
                lchown(&path, Some(owner.uid), group_unless_inherited(&directory, owner)?)?;
                if !metadata.is_symlink() {
                    unix::chmod(&path, to_mode(mode))?;
                }
                metadata = path.symlink_metadata()?;
            }
            let file = native::describe(&path, &metadata)?;
            let id = inodes.add(metadata.ino(), &metadata, None);
            inodes.count_lookup(&metadata, Some(entry));
            // The number may have belonged to a file that a power failure deleted.
            self.space.release(metadata.ino(), 0..u64::MAX);
            self.journal
                .record(Operation::Create(id, file.into(), Some(name)));
            Ok(metadata)
        })
    }

    /// Executes `O_TMPFILE`.
    pub(super) fn create_unnamed(&self, directory: u64, (mode, owner): (u32, Owner)) -> io::Result<Metadata> {
        self.change(|| {
            let (directory, flags) = (
                self.descriptor(directory)?,
                OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC,
            );
            let descriptor = File::from(unix::openat(&directory, ".", flags, to_mode(mode))?);
            fchown(
                &descriptor,
                Some(owner.uid),
                group_unless_inherited(&directory, owner)?,
            )?;
            unix::fchmod(&descriptor, to_mode(mode))?;
            let metadata = descriptor.metadata()?;
            let file = perjury_disk::File {
                attributes: native::attributes(&metadata),
                ..Default::default()
            };
            let mut inodes = lock(&self.inodes);
            let id = inodes.add(metadata.ino(), &metadata, Some(descriptor));
            inodes.count_lookup(&metadata, None);
            self.journal.record(Operation::Create(id, file.into(), None));
            Ok(metadata)
        })
    }

    pub(super) fn link(&self, thread: u32, number: u64, entry: Entry<'_>) -> io::Result<Metadata> {
        self.change_entry(thread, Call::Create, entry, || {
            let (id, file) = self.file(number)?;
            let mut inodes = lock(&self.inodes);
            let (name, directory) = (inodes.name(entry)?, inodes.descriptor(entry.0)?);
            unix::linkat(
                unix::CWD,
                native::path(&file),
                directory,
                entry.1,
                AtFlags::SYMLINK_FOLLOW,
            )?;
            self.journal.record(Operation::Link(id, name));
            file.metadata()
                .inspect(|metadata| inodes.count_lookup(metadata, Some(entry)))
        })
    }

    /// If the file is about to lose its last name, its content is preserved.
    fn occupant(&self, entry: Entry<'_>, is_removed: bool) -> io::Result<Occupant<'_>> {
        let number = lock(&self.inodes).locate(entry)?.0.symlink_metadata()?.ino();
        let (id, file) = self.file(number)?;
        let can_return = is_removed && self.loses_entries && lock(&self.inodes).has_one_name(number);
        let needs_commit = can_return && file.metadata()?.blocks() * 512 > MAX_RESTORED_BYTES;
        let change =
            (can_return && !needs_commit).then(|| self.journal.base().begin_change(id, &file, 0..u64::MAX));
        Ok(Occupant {
            number,
            file,
            needs_commit,
            _deletion: change.transpose()?,
        })
    }

    pub(super) fn unlink(&self, thread: u32, entry: Entry<'_>, flags: AtFlags) -> io::Result<()> {
        self.change_entry(thread, Call::Unlink, entry, || {
            let removed = self.occupant(entry, true)?;
            let mut inodes = lock(&self.inodes);
            let name = inodes.name(entry)?;
            unix::unlinkat(inodes.descriptor(entry.0)?, entry.1, flags)?;
            inodes.remove_name(removed.number, entry, removed.file);
            self.journal.record(Operation::Unlink(name));
            if removed.needs_commit {
                self.commit();
            }
            Ok(())
        })
    }

    pub(super) fn rename(
        &self,
        thread: u32,
        from: Entry<'_>,
        to: Entry<'_>,
        flags: RenameFlags,
    ) -> io::Result<()> {
        if flags.contains(RenameFlags::WHITEOUT) {
            return Err(io::Error::other("RENAME_WHITEOUT is not supported"));
        }
        let is_exchange = flags.contains(RenameFlags::EXCHANGE);
        self.change_entry(thread, Call::Rename, to, || {
            let moved = self.occupant(from, false)?;
            let replaced = match self.occupant(to, !is_exchange) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => None,
                result => Some(result?),
            };
            let mut inodes = lock(&self.inodes);
            let operation = if is_exchange {
                Operation::Exchange
            } else {
                Operation::Rename
            };
            let operation = operation(inodes.name(from)?, inodes.name(to)?);
            unix::renameat_with(
                inodes.descriptor(from.0)?,
                from.1,
                inodes.descriptor(to.0)?,
                to.1,
                flags,
            )?;
            inodes.remove_name(moved.number, from, moved.file);
            inodes.add_name(moved.number, to);
            if let Some(replaced) = &replaced {
                inodes.remove_name(replaced.number, to, Arc::clone(&replaced.file));
                if is_exchange {
                    inodes.add_name(replaced.number, from);
                }
            }
            self.journal.record(operation);
            if replaced.is_some_and(|replaced| replaced.needs_commit) {
                self.commit();
            }
            Ok(())
        })
    }
}
