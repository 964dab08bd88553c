//! Finds the underlying file for an inode number.
//!
//! A program can have more files than this process can have descriptors. The table therefore keeps names, and opens files again.

use std::collections::{HashMap, VecDeque};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::sync::Arc;

use nix::sys::resource::{Resource, getrlimit};
use perjury_disk::{FileId, Image, Name};
use rustix::fs::{self as unix, Mode, OFlags};
use rustix::io::Errno;

use super::errors::{changed_outside, internal};
use super::native;

/// FUSE's number for the top directory. All others are those of the underlying files.
pub(super) const ROOT: u64 = 1;

const MAX_CACHED_DESCRIPTORS: u64 = 1024;

/// The inode number of a directory, and a name in it.
pub(super) type Entry<'a> = (u64, &'a OsStr);

#[derive(Debug, Default)]
struct Inode {
    /// None if a process outside the disk has created it.
    id: Option<FileId>,
    is_regular: bool,
    names: Vec<(u64, OsString)>,
    /// The kernel's references.
    lookups: u64,
    /// Never closed if it has no name, which also prevents the reuse of its number.
    descriptor: Option<Arc<File>>,
}

/// The files that have a name or are in use.
#[derive(Debug, Default)]
pub(super) struct Inodes {
    all: HashMap<u64, Inode>,
    /// Those that got a descriptor, the oldest first.
    cached: VecDeque<u64>,
    capacity: usize,
    next_id: u64,
}

impl Inodes {
    /// Lists all files below a directory, and also returns them as an image.
    pub fn scan(root: File) -> io::Result<(Self, Image)> {
        let capacity = (getrlimit(Resource::RLIMIT_NOFILE)?.0 / 8).min(MAX_CACHED_DESCRIPTORS) as usize;
        let (mut inodes, mut image) = (
            Inodes {
                capacity,
                ..Inodes::default()
            },
            Image::default(),
        );
        let (path, metadata) = (native::path(&root).join("."), root.metadata()?);
        let id = inodes.add(ROOT, &metadata, Some(root));
        image.files.insert(id, native::describe(&path, &metadata)?);
        let mut directories = vec![(ROOT, path)];
        while let Some((directory, path)) = directories.pop() {
            let entries = match fs::read_dir(path) {
                // The program cannot read it either.
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied => continue,
                entries => entries?,
            };
            // Ids select the random choices of a crash, so they must not depend on the directory's hash order.
            let mut entries = entries.collect::<io::Result<Vec<_>>>()?;
            entries.sort_by_cached_key(fs::DirEntry::file_name);
            for entry in entries {
                let (name, metadata) = (entry.file_name(), entry.metadata()?);
                let number = metadata.ino();
                if !inodes.all.contains_key(&number) {
                    image.files.insert(
                        inodes.add(number, &metadata, None),
                        native::describe(&entry.path(), &metadata)?,
                    );
                    directories.extend(metadata.is_dir().then(|| (number, entry.path())));
                }
                inodes.add_name(number, (directory, &name));
                image
                    .names
                    .insert(inodes.name((directory, &name))?, inodes.id(number)?);
            }
        }
        Ok((inodes, image))
    }

    /// Adds a new file without a name.
    pub fn add(&mut self, number: u64, metadata: &Metadata, descriptor: Option<File>) -> FileId {
        let id = FileId(self.next_id);
        self.next_id += 1;
        let inode = Inode {
            id: Some(id),
            is_regular: metadata.is_file(),
            descriptor: descriptor.map(Arc::new),
            ..Inode::default()
        };
        self.all.insert(number, inode);
        id
    }

    pub fn add_name(&mut self, number: u64, (directory, name): Entry<'_>) {
        let inode = self.all.entry(number).or_default();
        if !inode
            .names
            .iter()
            .any(|known| known.0 == directory && known.1 == name)
        {
            inode.names.push((directory, name.to_owned()));
            if inode.descriptor.is_some() {
                self.limit_descriptors(number);
            }
        }
    }

    /// `descriptor` keeps the file reachable if that was its last name.
    pub fn remove_name(&mut self, number: u64, (directory, name): Entry<'_>, descriptor: Arc<File>) {
        let inode = self.all.entry(number).or_default();
        inode
            .names
            .retain(|known| known.0 != directory || known.1 != name);
        if inode.names.is_empty() {
            inode.descriptor = Some(descriptor);
        }
    }

    fn limit_descriptors(&mut self, newest: u64) {
        self.cached.push_back(newest);
        if self.cached.len() > self.capacity
            && let Some(oldest) = self
                .cached
                .pop_front()
                .and_then(|number| self.all.get_mut(&number))
            && !oldest.names.is_empty()
        {
            oldest.descriptor = None;
        }
    }

    /// Counts a reference that the kernel gets.
    pub fn count_lookup(&mut self, metadata: &Metadata, entry: Option<Entry<'_>>) {
        let inode = self.all.entry(metadata.ino()).or_default();
        inode.is_regular = metadata.is_file();
        inode.lookups += 1;
        if let Some(entry) = entry {
            self.add_name(metadata.ino(), entry);
        }
    }

    /// Drops references of the kernel. If that deletes the file, returns its id and its last descriptor.
    pub fn forget(&mut self, number: u64, lookups: u64) -> Option<(FileId, Arc<File>)> {
        let inode = self.all.get_mut(&number).filter(|_| number != ROOT)?;
        inode.lookups = inode.lookups.saturating_sub(lookups);
        if inode.lookups > 0 || !inode.names.is_empty() {
            return None;
        }
        self.all
            .remove(&number)
            .and_then(|inode| inode.id.zip(inode.descriptor))
    }

    pub fn id(&self, number: u64) -> io::Result<FileId> {
        self.all
            .get(&number)
            .and_then(|inode| inode.id)
            .ok_or_else(|| changed_outside(&self.path(number)))
    }

    pub fn name(&self, (directory, name): Entry<'_>) -> io::Result<Name> {
        Ok(Name(self.id(directory)?, name.to_owned()))
    }

    pub fn has_one_name(&self, number: u64) -> bool {
        self.all.get(&number).is_some_and(|inode| inode.names.len() == 1)
    }

    /// A file's path in the data directory.
    pub fn path(&self, number: u64) -> PathBuf {
        match self.all.get(&number).and_then(|inode| inode.names.first()) {
            _ if number == ROOT => PathBuf::new(),
            Some((directory, name)) => self.path(*directory).join(name),
            None => "(deleted)".into(),
        }
    }

    /// The path of an entry for system calls, and the descriptor that must stay open while it is used.
    pub fn locate(&mut self, (directory, name): Entry<'_>) -> io::Result<(PathBuf, Arc<File>)> {
        self.descriptor(directory)
            .map(|directory| (native::path(&directory).join(name), directory))
    }

    /// For a regular file, a descriptor with as much access as this process has. For others, one with `O_PATH`.
    pub fn descriptor(&mut self, number: u64) -> io::Result<Arc<File>> {
        let inode = self.all.get(&number).ok_or(Errno::STALE)?;
        if let Some(descriptor) = &inode.descriptor {
            return Ok(Arc::clone(descriptor));
        }
        let (directory, name) = inode.names.first().cloned().ok_or(Errno::STALE)?;
        let modes = [OFlags::RDWR, OFlags::RDONLY]
            .into_iter()
            .take(if inode.is_regular { 2 } else { 0 });
        let directory = self.descriptor(directory)?;
        let open = |mode| {
            unix::openat(
                &directory,
                &name,
                mode | OFlags::NOFOLLOW | OFlags::CLOEXEC,
                Mode::empty(),
            )
        };
        let is_denied = |result: &Result<_, _>| {
            matches!(
                result,
                Err(Errno::ACCESS | Errno::PERM | Errno::ROFS | Errno::TXTBSY)
            )
        };
        let opened = modes
            .map(open)
            .find(|result| !is_denied(result))
            .unwrap_or_else(|| open(OFlags::PATH));
        let descriptor = match opened.map(File::from) {
            Ok(file) if file.metadata()?.ino() == number => Arc::new(file),
            Ok(_) | Err(Errno::NOENT) => return Err(changed_outside(&self.path(number))),
            Err(error) => return Err(internal(&format!("cannot open {:?}", self.path(number)), error)),
        };
        self.all.entry(number).or_default().descriptor = Some(Arc::clone(&descriptor));
        self.limit_descriptors(number);
        Ok(descriptor)
    }
}
