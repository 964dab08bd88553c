//! Writes an image as a real folder.

use std::collections::HashMap;
use std::fs;
use std::io::{self, BufWriter, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::lchown;
use std::path::{Path, PathBuf};

use nix::libc;
use perjury_disk::{Content, File, FileId, Image, Period};
use rustix::fs::{self as unix, FileType, XattrFlags};

use crate::host::disk::fuse::to_mode;
use crate::host::disk::native::is_user_xattr;
use crate::host::disk::restore::{create_empty, file_type, set_modified};

/// Writes an image of a period to a folder that is missing or empty. Owners and privileged extended attributes are set where this
/// user may.
///
/// # Errors
/// If a file exists or cannot be written.
pub fn write_image(period: &Period, image: &Image, folder: &Path) -> io::Result<()> {
    let failed = |path: &Path, error: io::Error| {
        io::Error::new(error.kind(), format!("cannot write {path:?}: {error}"))
    };
    fs::create_dir_all(folder).map_err(|error| failed(folder, error))?;
    let entries = image
        .walk()
        .into_iter()
        .map(|(path, _, id)| (folder.join(path), id));
    let entries = Vec::from_iter([(folder.join("."), FileId::ROOT)].into_iter().chain(entries));
    let mut placed: HashMap<FileId, &PathBuf> = HashMap::new();
    for (path, id) in &entries[1..] {
        let file = &image.files[id];
        let result = match placed.insert(*id, path) {
            Some(other) => fs::hard_link(other, path),
            None if file_type(file) == FileType::RegularFile => write_file(period, &file.content, path),
            None => create_empty(path, file),
        };
        result.map_err(|error| failed(path, error))?;
    }
    placed.insert(FileId::ROOT, &entries[0].0);
    // A directory comes after its entries, because its mode may deny access to them.
    for (path, id) in entries.iter().rev().filter(|(_, id)| placed.remove(id).is_some()) {
        set_attributes(path, &image.files[id]).map_err(|error| failed(path, error))?;
    }
    Ok(())
}

fn write_file(period: &Period, content: &Content, path: &Path) -> io::Result<()> {
    let (mut file, mut offset) = (BufWriter::with_capacity(1 << 16, fs::File::create_new(path)?), 0);
    for (part, source) in content.parts(&(0..content.length())) {
        let Some(source) = source else { continue };
        if part.start != offset {
            file.seek(SeekFrom::Start(part.start))?;
        }
        file.write_all(period.bytes(&part, source))?;
        offset = part.end;
    }
    if offset != content.length() {
        file.get_ref().set_len(content.length())?;
    }
    file.flush()
}

fn set_attributes(path: &Path, file: &File) -> io::Result<()> {
    let ((user, group), mut mode) = (file.attributes.owner, file.attributes.mode);
    if lchown(path, Some(user), Some(group)).is_err() && file_type(file) != FileType::Directory {
        // As with `cp -p`, another user's program must not run with this user's rights.
        mode &= !(libc::S_ISUID | libc::S_ISGID);
    }
    // In reverse, those of the user precede an ACL, which can make the file read-only.
    for (name, value) in file.xattrs.iter().rev() {
        let result = unix::lsetxattr(path, name, value, XattrFlags::empty());
        if is_user_xattr(name) {
            result?;
        }
    }
    set_modified(path, file)?;
    if file_type(file) != FileType::Symlink {
        unix::chmod(path, to_mode(mode))?;
    }
    Ok(())
}
