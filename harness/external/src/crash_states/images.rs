//! Writes the image of a cluster's root: its disks, and the files beside them.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use perjury_disk::{CrashState, Period, RecordedDisk};
use perjury_engine::ImageWriter;
use perjury_inject::host::disk::recording::{snapshot, write_image};

use crate::environment::outside_state::{entries_of, is_harness_file};
use crate::layout::Layout;

/// The files under the root that are on no disk. They are the same in all images.
#[derive(Clone, Default)]
pub(super) struct Images(Arc<Period>);

impl Images {
    /// Reads them from a cluster that has stopped. Without the `changed` ones, they are as they were before the history.
    pub fn capture(layout: &Layout, disks: &[PathBuf], changed: &[PathBuf]) -> io::Result<Self> {
        let root = layout.root();
        let entries = entries_of(root).filter(|path| !disks.contains(path) && !is_harness_file(layout, path));
        let entries = Vec::from_iter(entries);
        // A snapshot of the root itself would read the disks too.
        let aside = tempfile::tempdir_in(root)?;
        fs::set_permissions(&aside, root.metadata()?.permissions())?;
        let moved = |path: &Path| aside.path().join(path.file_name().unwrap_or_default());
        entries
            .iter()
            .try_for_each(|path| fs::rename(path, moved(path)))?;
        let period = snapshot(aside.path());
        entries
            .iter()
            .try_for_each(|path| fs::rename(moved(path), path))?;
        let mut period = period?;
        let base = period.journal.base.clone();
        for (path, name, _) in base.walk() {
            if changed.contains(&root.join(path)) {
                period.journal.base.names.remove(name);
            }
        }
        Ok(Images(Arc::new(period)))
    }

    /// Writes a root that has only these disks.
    pub fn write_some(
        &self,
        disks: &[RecordedDisk],
        indexes: impl IntoIterator<Item = usize>,
        state: &CrashState,
        folder: &Path,
    ) -> io::Result<()> {
        write_image(&self.0, &self.0.journal.base, folder)?;
        indexes.into_iter().try_for_each(|index| {
            let name = &disks[index].name;
            let missing = || io::Error::other(format!("the disk of {name} was not recorded at that instant"));
            let (period, outcome) = state.outcome(disks, index).ok_or_else(missing)?;
            write_image(period, &outcome.image, &folder.join(name))
        })
    }
}

impl ImageWriter for Images {
    fn write(&self, disks: &[RecordedDisk], state: &CrashState, folder: &Path) -> io::Result<()> {
        self.write_some(disks, 0..disks.len(), state, folder)
    }
}

/// Copies a stored image to an empty root.
pub(super) fn copy_saved(folder: &Path, layout: &Layout, root: &Path) -> io::Result<()> {
    let invalid = |path: &Path, why| Err(io::Error::other(format!("{} {why}", path.display())));
    // Through a link in either place, the harness or a node would write outside the root.
    let names = layout.processes.iter().map(|process| &*process.name);
    for path in names.chain(["shared"]).map(|name| folder.join(name)) {
        if path.is_symlink() {
            return invalid(&path, "is a link, not a directory");
        }
    }
    if let Some(path) = entries_of(folder).find(|path| is_harness_file(layout, path)) {
        return invalid(&path, "does not belong in an image");
    }
    let (period, permissions) = (snapshot(folder)?, root.metadata()?.permissions());
    write_image(&period, &period.journal.base, root)?;
    fs::set_permissions(root, permissions)
}

/// Empties a directory, also of read-only directories. It follows no link below it.
pub(super) fn clear(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let path = entry.path();
        if !entry.file_type()?.is_dir() {
            fs::remove_file(path)?;
        } else if fs::remove_dir_all(&path).is_err() {
            fs::set_permissions(&path, Permissions::from_mode(0o700))?;
            clear(&path)?;
            fs::remove_dir(path)?;
        }
    }
    Ok(())
}
