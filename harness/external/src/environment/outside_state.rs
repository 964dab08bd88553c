//! Watches a recording for state that is on no recorded disk, and so in no image.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Read;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::{Duration, SystemTime};

use perjury_clients::protocol::secrets::Secrets;
use perjury_inject::host::{beside, maps, processes};
use perjury_runtime::Instant;
use regex::Regex;

use super::outside_files::{OutsideFiles, list_some};
use super::programs::Programs;
use crate::layout::Layout;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

const SHARED_MEMORY: &str = "/dev/shm";

/// What the cluster adds to the name of a data directory for its own files, before a number.
const OWN_SUFFIXES: [&str; 2] = [".assertions-", ".file-"];

/// How much of a file is read to recognize a log.
const HEAD_BYTES: u64 = 8 << 10;

/// The length and modification time of regular files and directories.
type Listing = BTreeMap<PathBuf, (u64, Option<SystemTime>)>;

#[derive(Debug)]
pub(super) struct Watch {
    layout: Layout,
    disks: Vec<PathBuf>,
    outside_files: OutsideFiles,
    since: SystemTime,
    next_sample: Instant,
    /// The files under the root when the history began.
    under_root: Listing,
    /// The files that a node had open for writing, and those that it had mapped for that.
    opened: BTreeSet<PathBuf>,
    mapped: BTreeSet<PathBuf>,
}

/// What a recording's images lack.
#[derive(Debug, Default)]
pub(crate) struct OutsideState {
    /// The reasons why none of them can be trusted.
    pub problems: Vec<String>,
    /// The changed files under the root that may be harmless. Images omit them, so no restart shows whether it needs them.
    pub omitted: Vec<PathBuf>,
    /// The changes elsewhere that may be harmless, or may not be those of a node.
    pub suspects: Vec<PathBuf>,
    /// The files under the root that have changed, such as logs. Images omit them.
    pub disposable: Vec<PathBuf>,
    /// The files in `/dev/shm` that the nodes have created.
    pub shared_memory: Vec<PathBuf>,
    /// When commands were changing the data.
    pub command_spans: Vec<Range<Duration>>,
}

/// Whether an entry of the root belongs to the harness.
pub(crate) fn is_harness_file(layout: &Layout, path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let owners = layout.processes.iter().map(|process| &*process.name);
    owners
        .chain(["shared", "driver"])
        .filter_map(|owner| name.strip_prefix(owner))
        .map(|rest| rest.trim_end_matches(|letter: char| letter.is_ascii_digit()))
        .any(|suffix| OWN_SUFFIXES.contains(&suffix) || beside::SUFFIXES.contains(&suffix))
}

/// The first few of these files. Without the root, the text is the same in each run of a hunt.
pub(crate) fn list_relative(layout: &Layout, files: &[PathBuf]) -> Option<String> {
    let files = files
        .iter()
        .map(|path| path.strip_prefix(layout.root()).unwrap_or(path));
    list_some(&files.map(Path::to_owned).collect())
}

/// The entries of a directory, as far as they can be read.
pub(crate) fn entries_of(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.path())
}

/// The regular files and directories at or below these paths.
pub(crate) fn list_files(mut pending: Vec<PathBuf>) -> Listing {
    let mut files = Listing::new();
    while let Some(path) = pending.pop() {
        if let Ok(file) = path.symlink_metadata()
            && (file.is_dir() || file.is_file())
        {
            if file.is_dir() {
                pending.extend(entries_of(&path));
            }
            files.insert(path, (file.len(), file.modified().ok()));
        }
    }
    files
}

/// The words of a file's name, in lower case.
pub(crate) fn words_of(path: &Path) -> Vec<String> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let words = name.split(|letter: char| !letter.is_ascii_alphabetic());
    words.map(str::to_lowercase).collect()
}

/// Whether a file with this beginning is a pid file, a lock file or a log of messages. Write-ahead logs are often named
/// `*.log` too, so a log has to be text with times of day.
fn is_disposable(path: &Path, head: &[u8]) -> bool {
    static TIME: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\d:\d\d:\d\d").expect("it is valid"));
    let words = words_of(path);
    let is_named = |names: &str| names.split(' ').any(|name| words.iter().any(|word| word == name));
    let has_messages = head.is_empty() || is_text(head) && TIME.is_match(&String::from_utf8_lossy(head));
    is_named("pid pidfile lock lockfile lck") && head.len() < 512
        || is_named("log logfile out err stdout stderr")
            && !is_named("wal journal commit data redo tx txn")
            && has_messages
}

/// The beginning of a file, which is empty if the file is gone.
fn head_of(path: &Path) -> Option<Vec<u8>> {
    let mut head = Vec::new();
    let read = File::open(path).and_then(|file| file.take(HEAD_BYTES).read_to_end(&mut head));
    (read.is_ok() || !path.exists()).then_some(head)
}

/// It reads only a file whose name fits, because another test would take a read for that of its nodes.
fn is_harmless(path: &Path) -> bool {
    is_tool_file(path)
        || is_disposable(path, &[]) && head_of(path).is_some_and(|head| is_disposable(path, &head))
}

fn is_text(bytes: &[u8]) -> bool {
    bytes
        .iter()
        .all(|byte| *byte >= b' ' || b"\t\r\n\x1b".contains(byte))
}

/// Whether the path is probably a data file. Text logs, deleted files and directories are not.
fn seems_to_hold_data(path: &Path) -> bool {
    let is_log = words_of(path).iter().any(|word| word == "log");
    path.is_file() && !(is_log && head_of(path).is_some_and(|head| is_text(&head)))
}

/// Whether a directory is newer than all of its entries, which suggests that one was deleted.
fn has_lost_entry(directory: &Path) -> bool {
    let modified = |path: &Path| path.symlink_metadata().and_then(|file| file.modified()).ok();
    entries_of(directory)
        .map(|entry| modified(&entry))
        .max()
        .flatten()
        < modified(directory)
}

/// The files of a process's writable shared mappings.
fn list_mapped_files(process: u32) -> Vec<PathBuf> {
    let maps = maps::read(format!("/proc/{process}")).unwrap_or_default();
    maps::regions(&maps)
        .filter(|region| region.permissions == "rw-s" && region.path.starts_with('/'))
        .map(|region| region.path.into())
        .collect()
}

/// Whether a file belongs to Perjury or to a language runtime.
fn is_tool_file(path: &Path) -> bool {
    let text = path.to_string_lossy();
    ["/hsperfdata_", "/__pycache__/"]
        .iter()
        .any(|part| text.contains(part))
        || path.starts_with("/proc")
        || path.starts_with("/sys")
        || path
            .file_name()
            .is_some_and(|name| name.as_encoded_bytes().starts_with(b"perjury-"))
}

/// Whether a file is in the folder of a run or a hunt, which another test may be writing.
fn is_in_store(path: &Path) -> bool {
    let has_record = |folder: &Path| {
        folder.join("hunt.json").exists()
            || folder.join("test.json").exists()
            || folder.join(perjury_results::LATEST).is_symlink()
    };
    path.ancestors().any(has_record)
}

/// The files under the root that are on none of these disks.
fn list_unrecorded(layout: &Layout, disks: &[PathBuf]) -> Listing {
    let is_unrecorded = |path: &PathBuf| !disks.contains(path) && !is_harness_file(layout, path);
    list_files(entries_of(layout.root()).filter(is_unrecorded).collect())
}

impl Watch {
    /// Begins to watch, just before the history begins.
    pub fn begin(layout: Layout, disks: Vec<PathBuf>, outside_files: OutsideFiles) -> Self {
        Watch {
            since: SystemTime::now(),
            next_sample: Instant::now(),
            under_root: list_unrecorded(&layout, &disks),
            opened: BTreeSet::new(),
            mapped: BTreeSet::new(),
            layout,
            disks,
            outside_files,
        }
    }

    /// Notes the files that the nodes are writing, if that is due, and returns when it is due again.
    pub fn sample(&mut self, programs: &Programs, now: Instant) -> Instant {
        if self.next_sample <= now {
            for process in programs.list_processes() {
                self.opened.extend(processes::list_written_files(process));
                self.mapped.extend(list_mapped_files(process));
            }
            // It blocks the event loop, and takes long for a server with many processes.
            self.next_sample = now + SAMPLE_INTERVAL.max(20 * now.elapsed());
        }
        self.next_sample
    }

    /// Ends the watch. The programs must have been stopped. `daemon` is a command that left a process running.
    pub fn finish(self, programs: &Programs, daemon: Option<&str>, secrets: &Secrets) -> OutsideState {
        let (before, after) = (&self.under_root, list_unrecorded(&self.layout, &self.disks));
        let changed = before.keys().chain(after.keys()).cloned();
        let changed =
            changed.filter(|path| before.get(path) != after.get(path) || self.mapped.contains(path));
        let changed = BTreeSet::from_iter(changed);
        let (written, nearby) = self.written_elsewhere(programs);
        let suspects = changed
            .iter()
            .filter(|path| !is_harmless(path))
            .cloned()
            .chain(written);
        let (files, unclear): (Vec<_>, Vec<_>) = suspects.partition(|path| seems_to_hold_data(path));
        let hint = match files.iter().any(|path| path.starts_with(&self.layout.shared)) {
            true => "; `shared_disk = true` records {{ shared }} instead of {{ data }}",
            false => "",
        };
        let files = list_relative(&self.layout, &files)
            .map(|files| format!("files outside the recorded disks changed: {files}{hint}"));
        let (omitted, unclear): (Vec<_>, Vec<_>) =
            unclear.into_iter().partition(|path| changed.contains(path));
        let daemon = daemon.map(|program| {
            format!("the command `{program}` left a process running, which a restart would lack")
        });
        let is_own_memory = |path: &PathBuf| {
            let created = path.metadata().and_then(|file| file.created());
            path.starts_with(SHARED_MEMORY) && created.is_ok_and(|at| at >= self.outside_files.since)
        };
        let problems = files.into_iter().chain(daemon);
        OutsideState {
            problems: problems.map(|problem| secrets.redact(&problem)).collect(),
            omitted,
            suspects: [unclear, nearby].concat(),
            disposable: changed
                .into_iter()
                .filter(|path| !path.is_dir() || !before.contains_key(path))
                .collect(),
            shared_memory: self.mapped.into_iter().filter(is_own_memory).collect(),
            command_spans: programs.disk_log.command_spans(),
        }
    }

    /// The files outside the root that the nodes have written since the history began, and those that changed near them.
    fn written_elsewhere(&self, programs: &Programs) -> (Vec<PathBuf>, Vec<PathBuf>) {
        let root = self.layout.root().canonicalize().unwrap_or_default();
        let is_relevant = |path: &PathBuf| {
            !path.starts_with(&root) && !path.starts_with(&self.outside_files.logs) && !is_harmless(path)
        };
        let has_changed = |path: &PathBuf| {
            let modified = path.metadata().and_then(|file| file.modified());
            modified.is_ok_and(|at| at >= self.since)
        };
        // Samples miss a file that is open only briefly.
        let named = programs.named_paths().filter_map(|path| path.canonicalize().ok());
        let named = named.filter(|path| !root.starts_with(path) && !path.starts_with(&root));
        let nearby = self.outside_files.scan(named.collect()).into_keys();
        let folders = self
            .outside_files
            .folders
            .iter()
            .filter(|folder| !root.starts_with(folder));
        let nearby = nearby.chain(folders.filter(|folder| has_lost_entry(folder)).cloned());
        let mut nearby = BTreeSet::from_iter(nearby.filter(|path| has_changed(path) && !is_in_store(path)));
        if !nearby.is_empty() {
            let others = processes::read_parents().unwrap_or_default().into_keys();
            others
                .flat_map(processes::list_written_files)
                .for_each(|path| _ = nearby.remove(&path));
        }
        let mapped = self
            .mapped
            .iter()
            .filter(|path| !path.starts_with(SHARED_MEMORY) && path.is_file());
        let opened = self
            .opened
            .difference(&self.mapped)
            .filter(|path| has_changed(path) || !path.exists() && !path.starts_with(SHARED_MEMORY));
        let written = mapped.chain(opened).filter(|path| is_relevant(path)).cloned();
        (
            written.collect(),
            nearby.into_iter().filter(is_relevant).collect(),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_ahead_log_is_not_taken_for_a_log_of_messages() {
        for (name, head, expected) in [
            ("server.log", "2026-01-02 10:20:30 started\n", true),
            ("LOG.old.17", "10:20:30.1 flush\n", true),
            ("kv.pid", "4711\n", true),
            ("LOCK", "", true),
            ("kv.log", "set k1 7\n", false),
            ("000003.log", "\x01\x0010:20:30", false),
            ("wal.log", "10:20:30 set k1 7\n", false),
            ("clock", "17", false),
            ("catalog", "10:20:30", false),
        ] {
            assert_eq!(
                is_disposable(Path::new(name), head.as_bytes()),
                expected,
                "{name}"
            );
        }
    }
}
