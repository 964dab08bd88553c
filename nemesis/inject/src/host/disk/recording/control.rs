//! Loads a recording, and keeps the periods whose journals agree with the real directory.
//!
//! At each stop, they must agree in names, links, content, modes and `user` attributes. A mount has no images if they do not, or if
//! its supervisor was killed. The time between two mounts has none if the directory changed meanwhile. With writes through `mmap`,
//! the time from a `sync` or `syncfs` until FUSE has got its pages has none, because these calls do not wait for that.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use perjury_disk::{Content, Crash, File, FileId, Image, Journal, Period, RecordedDisk};

use super::snapshots;
use super::stored::{self, Data, Mount};
use crate::host::beside;
use crate::host::disk::journal::now;
use crate::host::disk::native::is_user_xattr;

/// The recording of a data directory.
#[derive(Debug, Default)]
pub struct Loaded {
    /// The periods that can be trusted.
    pub disk: RecordedDisk,
    /// What is missing, and why.
    pub skipped: Vec<String>,
}

/// Reads the recording of a directory after its last unmount, and deletes the recording's files.
///
/// # Errors
/// If they cannot be read or deleted.
pub fn load(directory: &Path) -> io::Result<Loaded> {
    let mut loaded = Loaded::default();
    loaded.disk.name = directory.file_name().unwrap_or_default().to_string_lossy().into();
    let directory = directory.canonicalize().unwrap_or_else(|_| directory.to_owned());
    let folder = beside::path(&directory, beside::RECORDING);
    if !folder.try_exists()? {
        loaded.skip("the whole run", "its disk was never mounted");
        return Ok(loaded);
    }
    let (mut data, end) = (Data::open(&folder)?, now());
    let latest: Option<Image> = stored::read(&folder.join(stored::LATEST));
    let current = latest.map(|latest| snapshots::take(&directory, &latest, &mut data));
    let blank = Period {
        data: data.into_bytes()?.into(),
        ..Period::default()
    };
    let mut left = None;
    for (number, path) in (1..).zip(stored::mount_paths(&folder).take_while(|path| path.exists())) {
        let mount: Result<Mount, String> = stored::read(&path)
            .unwrap_or_else(|| Err("its supervisor did not finish the recording".to_owned()));
        match (mount, left.take()) {
            (Ok(mut mount), before) => {
                if let Some((since, image)) = before {
                    loaded.add_downtime(&blank, since..mount.span.start, image, &mount.base);
                }
                left = mount.left.take();
                loaded.add_mount(&blank, number, mount);
            }
            (Err(why), _) => loaded.skip(&format!("start {number}"), &why),
        }
    }
    match left.zip(current) {
        Some(((since, image), Ok(current))) => loaded.add_downtime(&blank, since..end, image, &current),
        Some((_, Err(error))) => loaded.skip("the time after its last stop", &error.to_string()),
        None => {}
    }
    fs::remove_dir_all(folder).map(|()| loaded)
}

impl Loaded {
    fn skip(&mut self, time: &str, why: &str) {
        self.skipped
            .push(format!("{} has no images for {time}: {why}", self.disk.name));
    }

    /// `blank` has only the data.
    fn add_mount(&mut self, blank: &Period, number: usize, mount: Mount) {
        let journal = Journal {
            base: mount.base,
            records: mount.records,
            epoch: mount.epoch,
        };
        let last = perjury_disk::crash(&journal, now(), Crash::Kill, 0).before;
        if let Some(path) = first_difference(blank, &last, &mount.last) {
            let why =
                format!("{path:?} differs from the journal, so it was changed outside the simulated disk");
            return self.skip(&format!("start {number}"), &why);
        }
        if let Some(why) = &mount.cut_short {
            self.skip(&format!("the rest of start {number}"), why);
        }
        let start = if number == 1 {
            Duration::ZERO
        } else {
            mount.span.start
        };
        self.disk.periods.push(Period {
            span: start..mount.span.end,
            journal,
            has_mapped_writes: mount.has_mapped_writes,
            unrecorded_writes: mount.unrecorded_writes,
            ..blank.clone()
        });
        for late in mount.late_pages.iter() {
            self.disk.leave_out(late);
        }
        if !mount.late_pages.is_empty() {
            let why = "pages of mapped files were still on their way after a sync or syncfs";
            self.skip(&format!("parts of start {number}"), why);
        }
    }

    fn add_downtime(&mut self, blank: &Period, span: Range<Duration>, base: Image, after: &Image) {
        match first_difference(blank, &base, after) {
            Some(path) => self.skip(
                "a time in which it was down",
                &format!("{path:?} was changed meanwhile"),
            ),
            None => self.disk.periods.push(Period {
                span,
                journal: Journal {
                    base,
                    ..Journal::default()
                },
                ..blank.clone()
            }),
        }
    }
}

/// Each path with its file and that file's first path, which shows hard links.
fn by_path(image: &Image) -> BTreeMap<PathBuf, (&File, PathBuf)> {
    let (entries, mut first) = (
        image.walk().into_iter().map(|(path, _, id)| (path, id)),
        HashMap::new(),
    );
    let describe = |(path, id): (PathBuf, FileId)| {
        (
            path.clone(),
            (&image.files[&id], first.entry(id).or_insert(path).clone()),
        )
    };
    entries
        .chain([(".".into(), FileId::ROOT)])
        .map(describe)
        .collect()
}

fn first_difference(period: &Period, one: &Image, other: &Image) -> Option<PathBuf> {
    let (one, mut other) = (by_path(one), by_path(other));
    for (path, (file, first)) in one {
        if !other
            .remove(&path)
            .is_some_and(|found| found.1 == first && is_same_file(period, file, found.0))
        {
            return Some(path);
        }
    }
    other.into_keys().next()
}

/// Ignores times, which the journal only approximates, and the extended attributes that the kernel changes by itself.
fn is_same_file(period: &Period, one: &File, other: &File) -> bool {
    let [metadata, other_metadata] = [one, other].map(|file| {
        let xattrs = Vec::from_iter(file.xattrs.iter().filter(|(name, _)| is_user_xattr(name)));
        (file.attributes.mode, file.content.length(), &file.target, xattrs)
    });
    metadata == other_metadata
        && (one.content.difference(&other.content).iter())
            .all(|bytes| read(period, &one.content, bytes) == read(period, &other.content, bytes))
}

fn read(period: &Period, content: &Content, range: &Range<u64>) -> Vec<u8> {
    let mut bytes = vec![0; (range.end - range.start) as usize];
    for (part, source) in content.parts(range) {
        let stored = source.map_or(&[][..], |source| period.bytes(&part, source));
        bytes[(part.start - range.start) as usize..][..stored.len()].copy_from_slice(stored);
    }
    bytes
}
