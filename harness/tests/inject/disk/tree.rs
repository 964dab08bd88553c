//! The content of a folder, in a form that can be compared across file systems.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

/// File content. The low six bits of a byte are a tag that identifies its write, and the others depend on its position.
#[derive(Clone, Default, PartialEq)]
pub struct Bytes(pub Vec<u8>);

impl Bytes {
    pub fn tagged(tag: u8, length: usize) -> Self {
        let period: Vec<u8> = (0..251).map(|index| tag | (index & 0xc0)).collect();
        Bytes(period.repeat(length / period.len() + 1)[..length].to_vec())
    }
}

/// Prints each run of a tag as `#TAG..END`, and a hash.
impl fmt::Debug for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (bytes, mut end) = (&self.0[..], 0);
        while end < bytes.len() {
            end += 1;
            if end == bytes.len() || bytes[end] & 63 != bytes[end - 1] & 63 {
                write!(f, "#{}..{end} ", bytes[end - 1] & 63)?;
            }
        }
        let mut hasher = DefaultHasher::new();
        hasher.write(bytes);
        write!(f, "({:08x})", hasher.finish() as u32)
    }
}

#[derive(Clone, Default, PartialEq)]
pub struct Tree {
    /// Each path's type, mode, links and xattrs.
    pub names: BTreeMap<PathBuf, String>,
    /// The regular files, each under its first name.
    pub files: BTreeMap<PathBuf, Bytes>,
}

impl fmt::Display for Tree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.names.iter().try_for_each(|(path, metadata)| {
            write!(f, "\n    {}: {metadata}", path.display())?;
            self.files
                .get(path)
                .map_or(Ok(()), |bytes| write!(f, " {bytes:?}"))
        })
    }
}

pub fn read(root: &Path) -> io::Result<Tree> {
    let (mut tree, mut first_names, mut directories) =
        (Tree::default(), BTreeMap::new(), vec![PathBuf::new()]);
    while let Some(directory) = directories.pop() {
        let mut entries = fs::read_dir(root.join(&directory))?.collect::<io::Result<Vec<_>>>()?;
        entries.sort_by_cached_key(fs::DirEntry::file_name);
        for entry in entries {
            let (name, path, metadata) = (directory.join(entry.file_name()), entry.path(), entry.metadata()?);
            let mut text = format!("{:o} {:?}", metadata.mode(), xattrs(&path)?);
            let first = first_names.entry(metadata.ino()).or_insert_with(|| name.clone());
            if *first != name {
                text += &format!(" = {}", first.display());
            } else if entry.file_type()?.is_dir() {
                directories.push(name.clone());
            } else if entry.file_type()?.is_symlink() {
                text += &format!(" -> {}", fs::read_link(path)?.display());
            } else {
                text += &format!(" links={}", metadata.nlink());
                tree.files.insert(name.clone(), Bytes(fs::read(path)?));
            }
            tree.names.insert(name, text);
        }
    }
    Ok(tree)
}

fn xattrs(path: &Path) -> io::Result<BTreeMap<String, Bytes>> {
    let (mut names, mut value) = ([0; 1024], [0; 1024]);
    let length = match rustix::fs::llistxattr(path, &mut names) {
        Err(rustix::io::Errno::NOTSUP) => 0,
        result => result?,
    };
    let names = String::from_utf8_lossy(&names[..length]);
    let names = names.split('\0').filter(|name| name.starts_with("user."));
    names
        .map(|name| {
            let length = rustix::fs::lgetxattr(path, name, &mut value)?;
            assert_eq!(rustix::fs::lgetxattr_query(path, name)?, length);
            Ok((name.to_owned(), Bytes(value[..length].to_vec())))
        })
        .collect()
}
