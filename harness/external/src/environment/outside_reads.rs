//! Finds out whether restarts depend on the files that changed outside the disks during a recording.
//!
//! Such a change may be a node's data, but also its log or someone's edit. Only a file that a restart reads can affect it, and
//! a folder matters if restarts delete files in it too. inotify does not name the process, so the files are also watched while
//! no node runs.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};

/// How long the files are watched for other processes.
const IDLE_TIME: Duration = Duration::from_secs(2);

/// A file that is mapped causes no event for its reads.
const READS: WatchFlags = WatchFlags::ACCESS.union(WatchFlags::CLOSE_NOWRITE);
const REMOVALS: WatchFlags = WatchFlags::DELETE.union(WatchFlags::MOVED_FROM);

#[derive(Debug, Default)]
pub(crate) struct OutsideReads {
    inotify: Option<OwnedFd>,
    folders: BTreeMap<i32, PathBuf>,
    suspects: BTreeSet<PathBuf>,
    /// Those that were used while restarts ran.
    used: BTreeSet<PathBuf>,
    /// Those that cannot be watched, and so count.
    unwatched: BTreeSet<PathBuf>,
    /// Those that were used while no node ran.
    foreign: BTreeSet<PathBuf>,
}

impl OutsideReads {
    /// Adds files, and folders that lost an entry. What happened since [`Self::collect`] does not count.
    pub fn watch(&mut self, paths: Vec<PathBuf>) {
        for path in paths {
            let folder = if path.is_dir() {
                Some(&*path)
            } else {
                path.parent()
            };
            // A file that is gone may have had a name that does not recur.
            if !path.exists() || folder.and_then(|folder| self.watch_folder(folder)).is_none() {
                self.unwatched.insert(path.clone());
            }
            self.suspects.insert(path);
        }
        self.take_events();
    }

    fn watch_folder(&mut self, folder: &Path) -> Option<()> {
        if self.inotify.is_none() {
            self.inotify = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok();
        }
        let watch = inotify::add_watch(self.inotify.as_ref()?, folder, READS | REMOVALS).ok()?;
        self.folders.insert(watch, folder.to_owned());
        Some(())
    }

    /// Notes what a restart has used.
    pub fn collect(&mut self) {
        let used = self.take_events();
        self.used.extend(used);
    }

    fn take_events(&mut self) -> BTreeSet<PathBuf> {
        let (mut used, mut buffer) = (BTreeSet::new(), [MaybeUninit::uninit(); 1 << 14]);
        let Some(inotify) = &self.inotify else { return used };
        let mut reader = inotify::Reader::new(inotify, &mut buffer);
        while let Ok(event) = reader.next() {
            if event.events().contains(ReadFlags::QUEUE_OVERFLOW) {
                used.clone_from(&self.suspects);
            }
            let Some((folder, name)) = self.folders.get(&event.wd()).zip(event.file_name()) else {
                continue;
            };
            let path = match event
                .events()
                .intersects(ReadFlags::DELETE | ReadFlags::MOVED_FROM)
            {
                true => folder.clone(),
                false if event.events().contains(ReadFlags::ISDIR) => continue,
                false => folder.join(OsStr::from_bytes(name.to_bytes())),
            };
            used.extend(self.suspects.get(&path).cloned());
        }
        used
    }

    /// The files that restarts may depend on. No node may be running.
    pub fn confirm(&mut self) -> BTreeSet<PathBuf> {
        self.collect();
        if !self.used.is_subset(&self.foreign) {
            std::thread::sleep(IDLE_TIME);
            let foreign = self.take_events();
            self.foreign.extend(foreign);
        }
        &(&self.used - &self.foreign) | &self.unwatched
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn only_a_file_that_is_read_or_a_folder_that_loses_a_file_counts() {
        let folder = tempfile::tempdir().unwrap();
        let paths = ["notes", "log", "data", "journals"].map(|name| folder.path().join(name));
        let [_, log, data, journals] = &paths;
        paths[..3].iter().for_each(|path| fs::write(path, "1").unwrap());
        fs::create_dir(journals).unwrap();
        let mut reads = OutsideReads::default();
        reads.watch(paths.to_vec());
        fs::write(log, "2").unwrap();
        fs::write(journals.join("1"), "").unwrap();
        assert_eq!(fs::read_dir(journals).unwrap().count(), 1);
        assert_eq!(reads.confirm(), BTreeSet::new());
        fs::read(data).unwrap();
        fs::remove_file(journals.join("1")).unwrap();
        assert_eq!(reads.confirm(), [data.clone(), journals.clone()].into());
    }
}
