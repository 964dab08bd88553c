//! Legal and broken ways to save a list of changes.

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hasher as _};
use std::io::{self, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use nix::libc;

use super::methods::Method::{self, *};

/// Two sectors of one page, so that a power failure can tear every record, and a kill none.
const RECORD_BYTES: usize = 1024;

/// The length of a preallocated log.
const CAPACITY: usize = 4 << 20;

const RECORDS_PER_SNAPSHOT: usize = 10;

const LOG: &str = "log";
const SNAPSHOT: &str = "snapshot";

pub struct Storage {
    method: Method,
    folder: PathBuf,
    pub log: File,
    mapping: &'static mut [u8],
    records: Vec<Vec<u8>>,
}

/// The checksum includes the index, so that a log is ignored once a snapshot has replaced it.
fn encode(index: usize, change: &str) -> Vec<u8> {
    let mut hasher = DefaultHasher::new();
    hasher.write(format!("{index} {change}").as_bytes());
    let text = format!("{change} {:x}", hasher.finish());
    [text.as_bytes(), &[b'.'; RECORD_BYTES][text.len()..]].concat()
}

fn decode(index: usize, record: &[u8]) -> Option<String> {
    let (change, _) = str::from_utf8(record).ok()?.split_once(' ')?;
    (change.len() < RECORD_BYTES / 2 && encode(index, change) == record).then(|| change.to_owned())
}

impl Storage {
    /// Recovers, and returns the saved changes.
    pub fn open(method: Method, folder: &Path) -> io::Result<(Self, Vec<String>)> {
        let is_mapped = matches!(method, Msync | MappedForKills);
        let flags = match method {
            Dsync => libc::O_DSYNC,
            KeepsTornTail => libc::O_APPEND,
            _ => 0,
        };
        let log = File::options()
            .read(is_mapped)
            .write(true)
            .custom_flags(libc::O_CREAT | flags)
            .open(folder.join(LOG))?;
        let folder = if method == Outside { Path::new(".") } else { folder };
        let [snapshot, tail] = [SNAPSHOT, LOG].map(|name| fs::read(folder.join(name)).unwrap_or_default());
        let mut found = Vec::from_iter(snapshot.chunks(RECORD_BYTES).chain(tail.chunks(RECORD_BYTES)));
        if method == OverwritesInPlace {
            found.reverse();
        }
        let changes = Vec::from_iter(
            found
                .iter()
                .enumerate()
                .map_while(|(index, record)| decode(index, record)),
        );
        let mut storage = Storage {
            method,
            folder: folder.to_owned(),
            log,
            mapping: &mut [],
            records: found[..changes.len()]
                .iter()
                .map(|record| record.to_vec())
                .collect(),
        };
        storage.repair(
            &tail,
            (changes.len() * RECORD_BYTES).saturating_sub(snapshot.len()),
        )?;
        storage.log.sync_all()?;
        storage.sync_folder()?;
        if is_mapped {
            storage.mapping = map(&storage.log);
        }
        Ok((storage, changes))
    }

    fn repair(&self, log: &[u8], intact_bytes: usize) -> io::Result<()> {
        let counted = log
            .get(CAPACITY..)
            .and_then(<[u8]>::first_chunk)
            .map(|count| usize::from_le_bytes(*count));
        match self.method {
            KeepsTornTail => Ok(()),
            RejectsTornTail if intact_bytes < log.len() => Err(io::Error::other("the last record is torn")),
            CountsWithoutBarrier if counted > Some(self.records.len()) => {
                Err(io::Error::other("a record is missing"))
            }
            RewritesInRecovery => fs::write(self.folder.join(LOG), self.records.concat()),
            Preallocated | Msync | MappedForKills | CountsWithoutBarrier => {
                self.log.set_len(intact_bytes as u64)?;
                self.log.set_len(CAPACITY as u64)
            }
            _ => self.log.set_len(intact_bytes as u64),
        }
    }

    /// Saves a change. With [`GroupCommit`] and [`RepliesBeforeFsync`], the caller syncs the log.
    pub fn save(&mut self, change: &str) -> io::Result<()> {
        let index = self.records.len();
        let (record, offset) = (encode(index, change), index * RECORD_BYTES);
        self.records.push(record.clone());
        let write = |bytes: &[u8], offset: usize| self.log.write_all_at(bytes, offset as u64);
        match self.method {
            InMemory => return Ok(()),
            Dsync | GroupCommit | UnsyncedForKills | RepliesBeforeFsync => return write(&record, offset),
            Rename | Outside | RenamesWithoutFsync | OmitsDirectoryFsync => return self.save_snapshot(),
            Msync | MappedForKills => {
                self.mapping[offset..][..RECORD_BYTES].copy_from_slice(&record);
                return if self.method == Msync {
                    msync(self.mapping)
                } else {
                    Ok(())
                };
            }
            LogAndSnapshot if index.is_multiple_of(RECORDS_PER_SNAPSHOT) => {
                self.save_snapshot()?;
                self.log.set_len(0)?;
            }
            LogAndSnapshot => write(&record, self.log.metadata()?.len() as usize)?,
            TruncatesAndRewrites => fs::write(self.folder.join(LOG), self.records.concat())?,
            OverwritesInPlace => write(&Vec::from_iter(self.records.iter().rev().cloned()).concat(), 0)?,
            CountsWithoutBarrier => {
                write(&record, offset)?;
                write(&self.records.len().to_le_bytes(), CAPACITY)?;
            }
            Append | Preallocated | RepliesBeforeWrite | KeepsTornTail | RejectsTornTail
            | RewritesInRecovery => write(&record, offset)?,
        }
        self.log.sync_data()
    }

    fn save_snapshot(&self) -> io::Result<()> {
        let temporary = self.folder.join("snapshot.new");
        let mut file = File::create(&temporary)?;
        file.write_all(&self.records.concat())?;
        if self.method != RenamesWithoutFsync {
            file.sync_all()?;
        }
        fs::rename(temporary, self.folder.join(SNAPSHOT))?;
        if self.method != OmitsDirectoryFsync {
            self.sync_folder()?;
        }
        Ok(())
    }

    fn sync_folder(&self) -> io::Result<()> {
        File::open(&self.folder)?.sync_all()
    }
}

#[allow(unsafe_code)]
fn map(log: &File) -> &'static mut [u8] {
    let access = libc::PROT_READ | libc::PROT_WRITE;
    // SAFETY: the file has this length, nothing else changes it, and the mapping is never removed.
    unsafe {
        let address = libc::mmap(
            std::ptr::null_mut(),
            CAPACITY,
            access,
            libc::MAP_SHARED,
            log.as_raw_fd(),
            0,
        );
        assert_ne!(address, libc::MAP_FAILED);
        std::slice::from_raw_parts_mut(address.cast(), CAPACITY)
    }
}

#[allow(unsafe_code)]
fn msync(mapping: &mut [u8]) -> io::Result<()> {
    // SAFETY: the call changes no memory.
    let result = unsafe { libc::msync(mapping.as_mut_ptr().cast(), mapping.len(), libc::MS_SYNC) };
    Ok(nix::Error::result(result).map(drop)?)
}
