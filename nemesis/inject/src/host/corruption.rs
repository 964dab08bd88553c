//! Damages the files of a node that is down.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Seek};
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use perjury_nemesis::{Damage, FilePattern};
use rand::RngExt;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

/// The most bytes that a misdirected or lost write affects.
const CHUNK_BYTES: u64 = 4096;

/// The regular files in `data` that match. Links that lead out of `data` are not followed.
pub fn find_files(pattern: &FilePattern, data: &Path) -> Vec<PathBuf> {
    let Ok(data) = data.canonicalize() else {
        return Vec::new();
    };
    let root = glob::Pattern::escape(&data.to_string_lossy());
    let matches = glob::glob(&format!("{root}/{}", pattern.glob))
        .into_iter()
        .flatten();
    let files = matches.flatten().flat_map(|path| path.canonicalize());
    files
        .filter(|path| path.starts_with(&data) && path.is_file())
        .collect()
}

/// A copy of a file, which is deleted when this is dropped.
#[derive(Debug)]
pub struct Backup {
    path: PathBuf,
    content: File,
    metadata: fs::Metadata,
}

impl Backup {
    /// Copies a file.
    ///
    /// # Errors
    /// If it cannot be read, or the copy cannot be written.
    pub fn of(path: &Path) -> io::Result<Self> {
        let (mut original, mut content) = (File::open(path)?, tempfile::tempfile()?);
        io::copy(&mut original, &mut content)?;
        Ok(Backup {
            path: path.to_owned(),
            content,
            metadata: original.metadata()?,
        })
    }

    fn restore(mut self) -> io::Result<()> {
        let mut file = File::create(&self.path)?;
        self.content.rewind()?;
        io::copy(&mut self.content, &mut file)?;
        std::os::unix::fs::fchown(&file, Some(self.metadata.uid()), Some(self.metadata.gid()))?;
        file.set_permissions(self.metadata.permissions())
    }
}

/// What was done to a file.
#[derive(Debug)]
pub struct Corruption {
    /// A description, with the file's path in the data directory.
    pub what: String,
    backup: Backup,
    /// The damaged file's version.
    version: Option<(u64, i64, i64)>,
}

impl Corruption {
    /// Undoes the damage, and returns whether it did. It does not if the file has changed since, because that would lose writes.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn undo(self) -> io::Result<bool> {
        if version_of(&self.backup.path) != self.version {
            return Ok(false);
        }
        self.backup.restore().map(|()| true)
    }
}

fn version_of(path: &Path) -> Option<(u64, i64, i64)> {
    fs::metadata(path)
        .ok()
        .map(|file| (file.len(), file.mtime(), file.mtime_nsec()))
}

/// Damages one of the files that match. `earlier` has their old content, for [`Damage::StaleChunk`]. Returns `None` if the
/// damage would change none of them.
///
/// # Errors
/// If a file cannot be read or written.
pub fn corrupt(
    data: &Path,
    patterns: &[FilePattern],
    damage: Damage,
    earlier: &[Backup],
    rng: &mut ChaCha8Rng,
) -> io::Result<Option<Corruption>> {
    let mut files = Vec::new();
    for pattern in patterns.iter().filter(|pattern| pattern.allows(damage)) {
        files.extend(
            find_files(pattern, data)
                .into_iter()
                .map(|path| (path, pattern.bytes.clone())),
        );
    }
    files.sort_by(|(one, _), (other, _)| one.cmp(other));
    files.dedup();
    files.shuffle(rng);
    for (path, bytes) in files {
        let backup = Backup::of(&path)?;
        let old = earlier
            .iter()
            .find(|old| old.path == path)
            .map(|old| &old.content);
        if let Some(what) = damage_file(&path, bytes, damage, old, rng)? {
            let name = path.strip_prefix(data.canonicalize()?).unwrap_or(&path);
            return Ok(Some(Corruption {
                what: format!("{what} {}", name.display()),
                backup,
                version: version_of(&path),
            }));
        }
    }
    Ok(None)
}

fn damage_file(
    path: &Path,
    bytes: Option<Range<u64>>,
    damage: Damage,
    old: Option<&File>,
    rng: &mut ChaCha8Rng,
) -> io::Result<Option<String>> {
    let file = OpenOptions::new().read(true).write(true).open(path)?;
    let (first, end) = match bytes {
        Some(bytes) => (bytes.start, bytes.end.min(file.metadata()?.len())),
        None => (0, used_length(&file)?),
    };
    if first >= end {
        return Ok(None);
    }
    let at = rng.random_range(first..end);
    let size = CHUNK_BYTES.min((end - first) / 2).max(1);
    let chunk = |index: u64| first + index * size..(first + index * size + size).min(end);
    let (source, from) = match (damage, old) {
        (Damage::FlipBit, _) => {
            let bit = rng.random_range(0..8);
            file.write_all_at(&[read(&file, at..at + 1)?[0] ^ 1 << bit], at)?;
            return Ok(Some(format!("flipped bit {bit} of byte {at} in")));
        }
        (Damage::Truncate, _) => {
            return file
                .set_len(at)
                .map(|()| Some(format!("kept {at} of {end} bytes of")));
        }
        (Damage::Delete, _) => return fs::remove_file(path).map(|()| Some("deleted".to_owned())),
        (Damage::CopyChunk, _) => (&file, Some((at - first) / size)),
        (Damage::StaleChunk, Some(old)) => (old, None),
        (Damage::StaleChunk, None) => return Ok(None),
    };
    let mut targets: Vec<u64> = (0..(end - first).div_ceil(size)).collect();
    targets.shuffle(rng);
    for target in targets.into_iter().map(chunk) {
        let start = from.map_or(target.start, |index| chunk(index).start);
        let bytes = read(source, start..start + target.end - target.start)?;
        if bytes != read(&file, target.clone())? {
            file.write_all_at(&bytes, target.start)?;
            let at = target.start;
            let length = match bytes.len() {
                1 => "1 byte".to_owned(),
                length => format!("{length} bytes"),
            };
            return Ok(Some(match from {
                Some(_) => format!("copied {length} from offset {start} to offset {at} in"),
                None => format!("restored {length} of old data at offset {at} in"),
            }));
        }
    }
    Ok(None)
}

/// The bytes in a range, with zeros past the end of the file.
fn read(file: &File, range: Range<u64>) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; (range.end - range.start) as usize];
    let present = range.end.min(file.metadata()?.len()).saturating_sub(range.start);
    file.read_exact_at(&mut bytes[..present as usize], range.start)?;
    Ok(bytes)
}

/// The length without trailing zeros. Logs are often preallocated, and damage to that part would test nothing.
fn used_length(file: &File) -> io::Result<u64> {
    const STEP: u64 = 1 << 16;
    let (mut end, zeros) = (file.metadata()?.len(), vec![0; STEP as usize]);
    while end > 0 {
        let start = end.saturating_sub(STEP);
        let bytes = read(file, start..end)?;
        if bytes != zeros[..bytes.len()] {
            return Ok(start
                + bytes
                    .iter()
                    .rposition(|byte| *byte != 0)
                    .map_or(0, |last| last as u64 + 1));
        }
        end = start;
    }
    Ok(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_damage_changes_the_used_part_of_a_matching_file_and_can_be_undone() {
        use Damage::*;
        let (data, outside) = (
            tempfile::tempdir().unwrap(),
            tempfile::NamedTempFile::new().unwrap(),
        );
        let (data, patterns) = (data.path(), [FilePattern::parse("*.log").unwrap()]);
        let (log, other) = (data.join("wal.log"), data.join("other"));
        for path in [&log, &other, outside.path()] {
            fs::write(path, "old").unwrap();
        }
        std::os::unix::fs::symlink(outside.path(), data.join("link.log")).unwrap();
        let earlier = [Backup::of(&log.canonicalize().unwrap()).unwrap()];
        let content: Vec<u8> = (1..=200).chain(std::iter::repeat_n(0, 100_000)).collect();
        fs::write(&log, &content).unwrap();
        for (seed, damage) in (0..50).zip(
            [FlipBit, Truncate, CopyChunk, StaleChunk, Delete]
                .into_iter()
                .cycle(),
        ) {
            let done = corrupt(
                data,
                &patterns,
                damage,
                &earlier,
                &mut perjury_nemesis::stream(seed, "test"),
            );
            let done = done.unwrap().expect("a file to damage");
            assert!(done.what.ends_with(" wal.log"), "{}", done.what);
            assert!(
                !fs::read(&log).unwrap_or_default().starts_with(&content[..200]),
                "{damage:?}"
            );
            assert!(done.undo().unwrap());
            assert_eq!(fs::read(&log).unwrap(), content);
        }
        let done = corrupt(
            data,
            &patterns,
            Truncate,
            &[],
            &mut perjury_nemesis::stream(1, "test"),
        );
        fs::write(&log, [1; 300]).unwrap();
        assert!(
            !done.unwrap().unwrap().undo().unwrap(),
            "the node has written since"
        );
        assert_eq!(
            [fs::read(other).unwrap(), fs::read(outside.path()).unwrap()],
            [b"old"; 2]
        );
    }

    #[test]
    fn damage_stays_within_a_range_of_bytes() {
        use Damage::*;
        let data = tempfile::tempdir().unwrap();
        let (path, content) = (
            data.path().canonicalize().unwrap().join("db"),
            Vec::from_iter(1..=200),
        );
        fs::write(&path, [0; 200]).unwrap();
        let earlier = [Backup::of(&path).unwrap()];
        for (pattern, range) in [
            ("db:50..75", 50..75),
            ("db:190..", 190..200),
            ("db:200..300", 0..0),
        ] {
            let patterns = [FilePattern::parse(pattern).unwrap()];
            for (seed, damage) in (0..100).zip(
                [FlipBit, Truncate, CopyChunk, StaleChunk, Delete]
                    .into_iter()
                    .cycle(),
            ) {
                fs::write(&path, &content).unwrap();
                let mut rng = perjury_nemesis::stream(seed, "test");
                corrupt(data.path(), &patterns, damage, &earlier, &mut rng).unwrap();
                let damaged = fs::read(&path).unwrap();
                let changed: Vec<usize> = (0..200).filter(|at| damaged[*at] != content[*at]).collect();
                assert!(
                    changed.iter().all(|at| range.contains(at)),
                    "{pattern}, {damage:?}"
                );
                assert_eq!(
                    changed.is_empty(),
                    range.is_empty() || matches!(damage, Truncate | Delete)
                );
            }
        }
        for wrong in ["db:5..5", "db:..8", "db:0..8KiB", "db:-1..8"] {
            assert!(FilePattern::parse(wrong).is_err(), "{wrong}");
        }
    }
}
