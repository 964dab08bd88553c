//! Shows that a crash image is real, by bringing ext4 on a loop device to it. Besides the operations, only steps are used that the
//! kernel may take by itself: it writes single pages back, and commits its journal.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;

use nix::sched::{CloneFlags, unshare};
use rustix::fs::{Advice, fadvise};
use rustix::mount::{MountFlags, MountPropagationFlags, UnmountFlags, mount, mount_change, unmount};

use crate::history::{History, Inodes, extends, part};
use crate::operations::{self, Executor, Operation, PAGE};
use crate::tree::{self, Tree};

/// The long interval leaves the commits to the test.
const OPTIONS: &str = "loop,data=ordered,noauto_da_alloc,commit=600";

pub fn allowed() -> Result<(), String> {
    File::open("/dev/loop-control").map_err(|error| format!("loop devices require root: {error}"))?;
    std::thread::spawn(|| Device::new().map(drop)).join().unwrap()
}

/// What the kernel does by itself.
#[derive(Debug, PartialEq)]
struct Schedule {
    /// The step of the last commit.
    commit: usize,
    /// The step, file and page of each write-back.
    pages: Vec<(usize, usize, usize)>,
}

pub fn reproduce(operations: &[Operation], history: &History, image: &Tree) -> Result<(), String> {
    let mut closest: Option<(usize, String)> = None;
    let commits = history.possible_commits(image)?;
    let mut schedules: Vec<_> = commits
        .iter()
        .map(|commit| schedule(history, image, *commit))
        .collect();
    schedules.sort_by_cached_key(|schedule| {
        (
            schedule.pages.iter().any(|page| page.0 > schedule.commit),
            schedule.commit != operations.len(),
        )
    });
    for schedule in schedules {
        let found = Device::new()?.crash(operations, &schedule)?;
        if found == *image {
            return Ok(());
        }
        let differences: Vec<_> = image
            .files
            .iter()
            .filter(|(name, bytes)| found.files.get(*name) != Some(bytes))
            .map(|(name, bytes)| {
                format!(
                    "\n    {name:?} ours: {bytes:?}\n    {name:?} ext4: {:?}",
                    found.files.get(name).cloned().unwrap_or_default()
                )
            })
            .collect();
        if closest
            .as_ref()
            .is_none_or(|(count, _)| differences.len() < *count)
        {
            closest = Some((differences.len(), format!("{schedule:?}{}", differences.concat())));
        }
    }
    Err(format!(
        "ext4 did not reach the image; the closest was {}",
        closest.unwrap().1
    ))
}

/// Writes each page back as soon as it has the content of the image.
fn schedule(history: &History, image: &Tree, commit: usize) -> Schedule {
    let mut pages = Vec::new();
    for (name, content) in &image.files {
        let file = history.states[commit].numbers[name];
        for (page, wanted) in content.0.chunks(PAGE).enumerate() {
            let bytes = page * PAGE..page * PAGE + wanted.len();
            let at = |step| part(history.content(step, file), &bytes);
            let steps = history.unsynced_steps(file, &bytes);
            let matching =
                steps.filter(|step| *step > 0 && extends(wanted, at(*step)) && at(*step) != at(step - 1));
            pages.extend(
                matching
                    .enumerate()
                    .filter(|(index, step)| *index == 0 || *step <= commit)
                    .map(|(_, step)| (step, file, page)),
            );
        }
    }
    Schedule { commit, pages }
}

/// A new file system in memory, which only this thread and its children see.
struct Device(tempfile::TempDir);

impl Device {
    fn new() -> Result<Self, String> {
        unshare(CloneFlags::CLONE_NEWNS)
            .map_err(|error| format!("cannot create a mount namespace: {error}"))?;
        let device = Device(tempfile::tempdir().unwrap());
        mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)
            .and_then(|()| mount("tmpfs", device.0.path(), "tmpfs", MountFlags::empty(), None))
            .map_err(|error| format!("cannot mount: {error}"))?;
        device.run(
            &std::env::var("X_MKFS")
                .unwrap_or("mkfs.ext4 -q -b 4096 -I 256 -O ^fast_commit live.img 64M".into()),
        )?;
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
        self.run(&format!(
            "mount -o {} {name}.img {name}",
            std::env::var("X_OPT").unwrap_or(OPTIONS.into())
        ))?;
        Ok(path)
    }

    /// Returns the recovered folder. Operations after the schedule's end are omitted: none of them flushes the device's cache.
    fn crash(&self, operations: &[Operation], schedule: &Schedule) -> Result<Tree, String> {
        let live = self.0.path().join("live");
        let (mut executor, mut inodes) = (Executor::new(&operations::prepare(&live)), Inodes::default());
        executor.small_folios = true;
        executor.execute(&Operation::Syncfs)?;
        inodes.add_open_files(&executor);
        for file in &inodes.0 {
            fadvise(file, 0, None, Advice::DontNeed).unwrap();
        }
        let end = schedule
            .pages
            .iter()
            .map(|page| page.0)
            .fold(schedule.commit, usize::max);
        for (step, operation) in (1..=end).zip(operations) {
            // Read-ahead would create large folios.
            for file in &executor.slots {
                fadvise(file, 0, None, Advice::Random).unwrap();
            }
            if !matches!(operation, Operation::ReadTree | Operation::ReadSparse(_)) {
                let _ = executor.execute(operation);
            }
            inodes.add_open_files(&executor);
            for (_, file, page) in schedule.pages.iter().filter(|page| page.0 == step) {
                operations::write_back(&inodes.0[*file], *page);
            }
            if step == schedule.commit {
                File::create(live.join("commit")).unwrap().sync_all().unwrap();
            }
        }
        self.run("cp live.img crashed.img")?;
        Ok(tree::read(&self.mount("crashed")?.join("data")).unwrap())
    }
}

impl Drop for Device {
    fn drop(&mut self) {
        let _ = unmount(self.0.path(), UnmountFlags::DETACH);
    }
}
