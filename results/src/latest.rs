//! The link `latest`. It is only for users; the store never reads it.

use std::path::Path;
use std::{fs, io};

use crate::error::StoreError;
use crate::files::same_bytes;
use crate::layout;

/// The name that refers to the newest run. It is reserved, so no test's folder has this name.
pub const LATEST: &str = "latest";

/// Whether the store may replace what is at this path: nothing, or a link to a run. Some ways of copying a store turn a link
/// into a file that has its target.
pub(crate) fn is_replaceable(link: &Path) -> bool {
    let target = match link.symlink_metadata() {
        Ok(found) if found.is_file() && found.len() < 512 => {
            fs::read_to_string(link).unwrap_or_default().into()
        }
        Ok(_) => link.read_link().unwrap_or_default(),
        // Writing to the store reports any other error.
        Err(_) => return true,
    };
    layout::is_dated(&target) && !target.to_string_lossy().contains('\n')
}

/// Points the link at a run, or removes it. Anything else of that name stays.
pub(crate) fn point(link: &Path, relative: Option<&Path>) -> Result<(), StoreError> {
    if !is_replaceable(link) {
        return Ok(());
    }
    let Some(relative) = relative else {
        return match fs::remove_file(link).map_err(StoreError::io(link, "remove it")) {
            Err(error) if !error.is_not_found() => Err(error),
            _ => Ok(()),
        };
    };
    // Under `cargo test`, threads of one process share a store.
    let run = relative.file_name().unwrap_or_default().to_string_lossy();
    let temporary = link.with_file_name(format!(".{LATEST}-{}-{run}", std::process::id()));
    // A killed process with the same PID may have left it behind.
    let _ = fs::remove_file(&temporary);
    std::os::unix::fs::symlink(relative, &temporary)
        .and_then(|()| fs::rename(&temporary, link))
        .map_err(StoreError::io(link, "link it to the newest run"))
}

/// Moves a copy of a run into the original, if there is one. Only duplicates are deleted; a file that differs gets the suffix `.copy`.
pub(crate) fn merge(copy: &Path, original: &Path) -> io::Result<()> {
    let Ok(there) = original.symlink_metadata() else {
        return fs::rename(copy, original);
    };
    let here = copy.symlink_metadata()?;
    if here.is_dir() && there.is_dir() {
        for entry in fs::read_dir(copy)?.collect::<io::Result<Vec<_>>>()? {
            merge(&entry.path(), &original.join(entry.file_name()))?;
        }
        fs::remove_dir(copy)
    } else if here.is_file() && there.is_file() && same_bytes(copy, original)? {
        fs::remove_file(copy)
    } else {
        let mut beside = original.as_os_str().to_owned();
        beside.push(".copy");
        merge(copy, Path::new(&beside))
    }
}
