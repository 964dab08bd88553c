//! Changes the data directory into the image that a crash leaves. Files that lose nothing are not touched.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, lchown, symlink};
use std::path::Path;
use std::time::SystemTime;

use perjury_disk::{Content, File, FileId, Image, Outcome};
use rustix::fs::{self as unix, AtFlags, FileType, Mode, Timestamps, XattrFlags};

use super::errors::changed_outside;
use super::fuse::{to_mode, to_timespec};
use super::journal::Storage;
use crate::host::supervisor::LostWrites;

pub(super) fn file_type(file: &File) -> FileType {
    FileType::from_raw_mode(file.attributes.mode)
}

/// Returns the inode numbers of the deleted files that it has created again.
pub(super) fn restore(root: &Path, storage: &Storage, outcome: &Outcome) -> io::Result<Vec<u64>> {
    let Outcome { before, image, .. } = outcome;
    check(root, before)?;
    let created = restore_names(root, before, image)?;
    let (mut inodes, empty) = (Vec::new(), File::default());
    for (id, path) in image.paths() {
        let (path, new) = (root.join(path), &image.files[&id]);
        let old = if created.contains(&id) {
            inodes.push(path.symlink_metadata()?.ino());
            &empty
        } else {
            &before.files[&id]
        };
        if old.content != new.content {
            storage.rewrite(
                id,
                &OpenOptions::new().write(true).open(&path)?,
                &old.content,
                &new.content,
            )?;
        }
        if old != new {
            restore_attributes(&path, old, new)?;
        }
    }
    Ok(inodes)
}

/// Fails if the directory is not as the journal says, because the result would be a state that no crash leaves.
fn check(root: &Path, image: &Image) -> io::Result<()> {
    for (path, _, id) in image.walk() {
        match root.join(&path).symlink_metadata() {
            Ok(found) if !found.is_file() || found.len() == image.files[&id].content.length() => {}
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => return Err(changed_outside(&path)),
        }
    }
    Ok(())
}

/// Moves all wrong entries aside, and then adds the missing ones. Returns the files that it had to create, which are empty.
fn restore_names(root: &Path, before: &Image, image: &Image) -> io::Result<BTreeSet<FileId>> {
    let mut created = BTreeSet::new();
    if before.names == image.names {
        return Ok(created);
    }
    let aside = tempfile::tempdir_in(root)?;
    let mut moved = BTreeMap::new();
    for (index, (path, name, id)) in before.walk().into_iter().enumerate().rev() {
        if image.names.get(name) != Some(&id) {
            let place = aside.path().join(index.to_string());
            fs::rename(root.join(path), &place)?;
            moved.insert(id, place);
        }
    }
    let entries = image.walk().into_iter();
    let (kept, mut missing): (Vec<_>, Vec<_>) =
        entries.partition(|(_, name, id)| before.names.get(name) == Some(id));
    let mut placed = BTreeMap::from_iter(kept.into_iter().map(|(path, _, id)| (id, root.join(path))));
    // A hard link needs the directory of the file's other name.
    missing.sort_by_cached_key(|(_, _, id)| file_type(&image.files[id]) != FileType::Directory);
    for (path, _, id) in missing {
        let (path, file) = (root.join(path), &image.files[&id]);
        if let Some(other) = placed.get(&id) {
            fs::hard_link(other, &path)?;
        } else if let Some(place) = moved.get(&id) {
            fs::rename(place, &path)?;
        } else {
            create_empty(&path, file)?;
            created.insert(id);
        }
        placed.insert(id, path);
    }
    aside.close().map(|()| created)
}

pub(super) fn create_empty(path: &Path, file: &File) -> io::Result<()> {
    match file_type(file) {
        FileType::Directory => fs::create_dir(path),
        FileType::Symlink => symlink(&file.target, path),
        other => Ok(unix::mknodat(unix::CWD, path, other, Mode::RWXU, file.device)?),
    }
}

fn restore_attributes(path: &Path, old: &File, new: &File) -> io::Result<()> {
    let (found, (user, group)) = (path.symlink_metadata()?, new.attributes.owner);
    if (found.uid(), found.gid()) != (user, group) {
        lchown(path, Some(user), Some(group))?;
    }
    for name in old.xattrs.keys().filter(|name| !new.xattrs.contains_key(*name)) {
        match unix::lremovexattr(path, name) {
            // The kernel drops capabilities and redundant ACLs by itself.
            Err(rustix::io::Errno::NODATA) => {}
            result => result?,
        }
    }
    for (name, value) in new
        .xattrs
        .iter()
        .filter(|(name, value)| old.xattrs.get(*name) != Some(value))
    {
        unix::lsetxattr(path, name, value, XattrFlags::empty())?;
    }
    if !found.is_symlink() && path.metadata()?.mode() != new.attributes.mode {
        unix::chmod(path, to_mode(new.attributes.mode))?;
    }
    set_modified(path, new)
}

pub(super) fn set_modified(path: &Path, file: &File) -> io::Result<()> {
    let modified = fuser::TimeOrNow::SpecificTime(SystemTime::UNIX_EPOCH + file.attributes.modified);
    let times = Timestamps {
        last_access: to_timespec(None),
        last_modification: to_timespec(Some(modified)),
    };
    Ok(unix::utimensat(
        unix::CWD,
        path,
        &times,
        AtFlags::SYMLINK_NOFOLLOW,
    )?)
}

/// Summarizes what a crash has lost. Files without a name do not count.
pub(super) fn losses(outcome: &Outcome) -> LostWrites {
    let Outcome { before, image, .. } = outcome;
    let mut paths = image.paths();
    paths.extend(before.paths());
    let entries = outcome.lost_names.iter().map(|name| {
        let directory = paths.get(&name.0).map_or(Path::new("…"), |path| path);
        directory.join(&name.1).display().to_string()
    });
    let mut lost = LostWrites {
        entries: entries.collect(),
        kept: outcome.kept_bytes,
        ..LostWrites::default()
    };
    let empty = Content::default();
    for (id, path) in paths {
        let Some(file) = before.files.get(&id) else {
            continue;
        };
        let changed = file
            .content
            .difference(image.files.get(&id).map_or(&empty, |left| &left.content));
        let bytes = changed.iter().map(|bytes| bytes.end - bytes.start).sum();
        if bytes > 0 {
            lost.add(&LostWrites {
                files: 1,
                bytes,
                largest: vec![(path.display().to_string(), bytes)],
                ..LostWrites::default()
            });
        }
    }
    lost
}
