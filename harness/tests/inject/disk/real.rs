//! Shows that a crash image is real, by bringing a file system on a loop device to it. Besides the operations, only steps are used
//! that the kernel may take by itself: it writes single pages back, and commits its journal.

use std::fs::{self, File};
use std::ops::Range;
use std::path::PathBuf;
use std::process::Command;

use nix::sched::{CloneFlags, unshare};
use perjury_inject::host::supervisor::Tail;
use rustix::fs::{Advice, fadvise};
use rustix::mount::{MountFlags, MountPropagationFlags, UnmountFlags, mount, mount_change, unmount};

use super::history::{History, Inodes, SECTOR, extends, part};
use super::operations::{self, Executor, Operation, PAGE, Via};
use super::tree::{self, Tree};

struct FileSystem {
    name: &'static str,
    /// The options of `mkfs`.
    format: &'static str,
    options: &'static str,
}

const EXT4: FileSystem = FileSystem {
    name: "ext4",
    format: "-b 4096 -I 256 -N 256 -J size=4 -O ^fast_commit",
    options: "data=ordered,noauto_da_alloc",
};

/// It commits lengths without waiting for any data.
const IN_PLACE: FileSystem = FileSystem {
    options: "data=writeback,noauto_da_alloc,nodelalloc",
    ..EXT4
};

static SYSTEMS: [FileSystem; 5] = [
    EXT4,
    FileSystem {
        options: "data=writeback,noauto_da_alloc",
        ..EXT4
    },
    FileSystem {
        name: "xfs",
        format: "-m reflink=0",
        options: "defaults",
    },
    IN_PLACE,
    FileSystem {
        name: "btrfs",
        format: "-m single",
        options: "defaults",
    },
];

/// What can be shown about an image that no single file system has reached, the strongest first.
const INEXACT: [&str; 3] = [
    "each file on some file system",
    "each sector on some file system, after a crash that tears pages",
    "each sector, if the device keeps a commit but loses earlier direct I/O",
];

/// A step, a file and a page.
type WriteBack = (usize, usize, usize);

pub fn allowed() -> Result<(), String> {
    File::open("/dev/loop-control").map_err(|error| format!("loop devices require root: {error}"))?;
    std::thread::spawn(|| {
        SYSTEMS
            .iter()
            .try_for_each(|system| Device::new(system).map(drop))
    })
    .join()
    .unwrap()
}

/// Returns how closely the image was reproduced. Each file must occur on one of the file systems. Where the device causes the
/// loss, each sector and each length must.
pub fn reproduce(operations: &[Operation], tail: Tail, image: &Tree) -> Result<String, String> {
    let history = History::record(operations);
    let commit = match tail {
        Tail::LostWithEntries => history.last_sync,
        Tail::Lost | Tail::LostDuringFsync | Tail::LostAfterStall => {
            history.last_sync.max(history.last_entry_change)
        }
        Tail::Torn | Tail::Pages(_) | Tail::Sectors(_) => operations.len(),
    };
    // For some seconds after a `syncfs`, the disk takes each mapped page for a part of it, and commits again.
    let may_be_later = operations
        .iter()
        .any(|operation| matches!(operation, Operation::Syncfs))
        && operations
            .iter()
            .any(|operation| matches!(operation, Operation::Write(_, _, Via::Mmap | Via::Munmap, _)));

    let mut result = Err(format!("the names are not those of step {commit}:{image}"));
    for step in history.possible_commits(image)? {
        if result.is_err() && (step == commit || step > commit && may_be_later) {
            // No later operation flushes the device's cache, so none needs to leave a trace.
            result = commit_after(&operations[..step], &history, image, tail);
        }
    }
    result
}

fn commit_after(
    operations: &[Operation],
    history: &History,
    image: &Tree,
    tail: Tail,
) -> Result<String, String> {
    let (commit, tears) = (operations.len(), matches!(tail, Tail::Torn | Tail::Sectors(_)));
    // A loop device tears no page, so a torn one is compared with the states before and after its write-back.
    let mut schedules = vec![schedule(history, image, commit, |_| 0..PAGE)];
    if tears {
        schedules.extend([
            schedule(history, image, commit, |_| 0..SECTOR),
            schedule(history, image, commit, |page| {
                (page.len() - 1) / SECTOR * SECTOR..PAGE
            }),
            schedule(history, image, commit, |page| {
                page.iter().rposition(|byte| *byte != 0).unwrap_or(0)..PAGE
            }),
            Vec::new(),
        ]);
        schedules.dedup();
    }
    let mut results = Vec::new();
    for system in &SYSTEMS {
        let label = format!("{} ({})", system.name, system.options);
        for schedule in &schedules {
            let found = Device::new(system)?.crash(operations, history, schedule)?;
            if found == *image {
                return Ok(format!("the whole image on {label}"));
            } else if found.names != image.names {
                return Err(format!("the names differ\n  ours:{image}\n  {label}:{found}"));
            }
            results.push((label.clone(), found));
        }
    }
    // A loop device has no volatile cache either, so the page cache stands in for it.
    let mut cached = Vec::new();
    if let Some(operations) =
        without_direct_io(operations, history.last_sync).filter(|_| tears || matches!(tail, Tail::Pages(_)))
    {
        for schedule in &schedules {
            cached.push(Device::new(&IN_PLACE)?.crash(&operations, history, schedule)?);
        }
    }
    let mut closeness = 0;
    for (name, ours) in &image.files {
        let real = || results.iter().map(|(_, tree)| &tree.files[name].0);
        if real().any(|bytes| *bytes == ours.0) {
            continue;
        }
        let length = ours.0.len();
        let is_cut = tears
            && length % SECTOR == 0
            && real().any(|bytes| bytes.len() < length)
            && real().any(|bytes| bytes.len() > length);
        let mut sectors = Vec::from_iter(
            (0..length)
                .step_by(SECTOR)
                .map(|start| start..length.min(start + SECTOR)),
        );
        sectors.retain(|sector| !real().any(|bytes| part(&ours.0, sector) == part(bytes, sector)));
        closeness = closeness.max(if tears && sectors.is_empty() { 1 } else { 2 });
        sectors.retain(|sector| {
            !cached
                .iter()
                .any(|tree| part(&ours.0, sector) == part(&tree.files[name].0, sector))
        });
        let missing = match sectors.first() {
            Some(sector) => format!("bytes {sector:?}"),
            None if !tears && cached.is_empty() => "content".to_owned(),
            None if is_cut || real().any(|bytes| bytes.len() == length) => continue,
            None => "length".to_owned(),
        };
        let lines = Vec::from_iter(
            results
                .iter()
                .map(|(label, tree)| format!("\n  {:?} on {label}", tree.files[name])),
        );
        return Err(format!(
            "no file system left the {missing} of {name:?}\n  {ours:?} on our disk{}",
            lines.concat()
        ));
    }
    Ok(INEXACT[closeness].to_owned())
}

/// Makes the direct I/O after a step buffered. Returns `None` if there is none.
fn without_direct_io(operations: &[Operation], step: usize) -> Option<Vec<Operation>> {
    let (mut operations, mut is_changed) = (operations.to_vec(), false);
    for operation in &mut operations[step..] {
        *operation = match *operation {
            Operation::Write(slot, span, Via::Direct, tag) => {
                Operation::Write(slot, span, Via::Reopened, tag)
            }
            Operation::ReadDirect(slot, _) => Operation::Stat(slot),
            _ => continue,
        };
        is_changed = true;
    }
    is_changed.then_some(operations)
}

/// Writes each page back whenever a part of it has the content of the image. `within` chooses that part.
fn schedule(
    history: &History,
    image: &Tree,
    commit: usize,
    within: fn(&[u8]) -> Range<usize>,
) -> Vec<WriteBack> {
    let mut schedule = Vec::new();
    for (name, content) in &image.files {
        let file = history.states[commit].numbers[name];
        for (page, wanted) in content.0.chunks(PAGE).enumerate() {
            let within = within(wanted);
            let at = |step, length| part(history.content(step, file), &(page * PAGE..page * PAGE + length));
            let steps = (1..=commit).filter(|&step| {
                let (now, before) = (at(step, wanted.len()), at(step - 1, wanted.len()));
                let is_cut = at(step, PAGE).len() < at(step - 1, PAGE).len();
                (now != before || is_cut) && extends(part(wanted, &within), part(now, &within))
            });
            schedule.extend(steps.map(|step| (step, file, page)));
        }
    }
    schedule
}

/// A new file system in memory, which only this thread and its children see.
struct Device(tempfile::TempDir, &'static FileSystem);

impl Device {
    fn new(system: &'static FileSystem) -> Result<Self, String> {
        unshare(CloneFlags::CLONE_NEWNS)
            .map_err(|error| format!("cannot create a mount namespace: {error}"))?;
        let device = Device(tempfile::tempdir().unwrap(), system);
        mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)
            .and_then(|()| mount("tmpfs", device.0.path(), "tmpfs", MountFlags::empty(), None))
            .map_err(|error| format!("cannot mount: {error}"))?;
        device.run("truncate -s 300M live.img")?;
        device.run(&format!("mkfs.{} -q {} live.img", system.name, system.format))?;
        device.mount("live")?;
        Ok(device)
    }

    fn run(&self, command: &str) -> Result<(), String> {
        let words: Vec<_> = command.split(' ').collect();
        match Command::new(words[0])
            .args(&words[1..])
            .current_dir(&self.0)
            .output()
        {
            Ok(output) if output.status.success() => Ok(()),
            result => Err(format!("`{command}` failed: {result:?}")),
        }
    }

    fn mount(&self, name: &str) -> Result<PathBuf, String> {
        let path = self.0.path().join(name);
        fs::create_dir(&path).unwrap();
        self.run(&format!("mount -o loop,{} {name}.img {name}", self.1.options))?;
        Ok(path)
    }

    /// Executes the operations and write-backs, commits, and returns the folder as recovered from a copy of the device.
    fn crash(
        &self,
        operations: &[Operation],
        history: &History,
        schedule: &[WriteBack],
    ) -> Result<Tree, String> {
        let live = self.0.path().join("live");
        let (mut executor, mut inodes) = (Executor::new(&operations::prepare(&live)), Inodes::default());
        executor.small_folios = true;
        executor.execute(&Operation::Syncfs)?;
        inodes.add_open_files(&executor);
        for file in &inodes.0 {
            fadvise(file, 0, None, Advice::DontNeed).unwrap();
        }
        for (step, operation) in (1..).zip(operations) {
            // Read-ahead would create large folios.
            for file in &executor.slots {
                fadvise(file, 0, None, Advice::Random).unwrap();
            }
            if !history.failed.contains(&step)
                && !matches!(operation, Operation::ReadTree | Operation::ReadSparse(_))
            {
                executor.execute(operation)?;
            }
            inodes.add_open_files(&executor);
            for (_, file, page) in schedule.iter().filter(|page| page.0 == step) {
                operations::write_back(&inodes.0[*file], *page);
            }
        }
        match self.1.name {
            // Its fsync commits only that file.
            "btrfs" => self.run("btrfs filesystem label live committed")?,
            _ => File::create(live.join("commit")).unwrap().sync_all().unwrap(),
        }
        self.run("cp live.img crashed.img")?;
        // XFS and btrfs do not mount a copy beside its original.
        drop((executor, inodes));
        while unmount(&live, UnmountFlags::empty()) == Err(rustix::io::Errno::BUSY) {
            // A child of another thread has the files open until its `exec`.
            std::thread::yield_now();
        }
        Ok(tree::read(&self.mount("crashed")?.join("data")).unwrap())
    }
}

impl Drop for Device {
    fn drop(&mut self) {
        let _ = unmount(self.0.path(), UnmountFlags::DETACH);
    }
}
