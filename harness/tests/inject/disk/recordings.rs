//! Recordings of real mounts, and the folders that are written from them.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, geteuid};
use perjury_disk::{Crash, CrashState, RecordedDisk};
use perjury_inject::host::Supervised as _;
use perjury_inject::host::disk::recording::{self, Loaded, RecordingOptions, now};
use perjury_inject::host::failpoints::Instrumentation;
use perjury_inject::host::supervisor::{self, SupervisorCommand, SupervisorHandle};

use super::checks::{seeded, tails};
use super::history::History;
use super::node;
use super::operations::{self, Executor, Open, Operation, Via};
use super::tree::{self, Tree};
use crate::framework::Sandbox;
use crate::framework::needs::CRASH_STATES;

/// Runs [`copy_is_faithful`] as another user.
pub const COPY_ROLE: &str = "disk-copy";

const NOBODY: u32 = 65534;

tests! {
    []: a_copy_of_a_folder_is_faithful;
    [CRASH_STATES]: spans_kills_and_exits,
        skips_changes_from_outside,
        skips_a_killed_supervisor,
        includes_the_guests_of_a_shared_disk,
        stores_holes_and_unchanged_blocks_for_free,
        ends_at_its_size_limit,
        notices_mapped_pages_that_never_arrive,
        has_no_image_until_a_sync_has_its_mapped_pages,
        has_no_kill_while_an_overwrite_can_be_read;
    ..[seeded("a_recording_has_the_image_of_every_step", has_every_image, 40)];
}

fn a_copy_of_a_folder_is_faithful() {
    copy_is_faithful();
    if geteuid().is_root() {
        let status = Command::new("/proc/self/exe")
            .arg(COPY_ROLE)
            .uid(NOBODY)
            .gid(NOBODY)
            .status();
        assert!(status.unwrap().success());
    }
}

fn recorded(seed: u64, max_delay_ms: u64) -> Instrumentation {
    Instrumentation {
        entries: true,
        recording: Some(RecordingOptions {
            seed,
            max_delay: Duration::from_millis(max_delay_ms),
            ..RecordingOptions::default()
        }),
        ..Instrumentation::default()
    }
}

/// The folder after a crash, if that is trusted.
fn image(disk: &RecordedDisk, at: Duration, kind: Crash) -> Option<Tree> {
    let (state, disks) = (
        CrashState {
            at,
            kind,
            seed: 1,
            lost_pages: None,
        },
        std::slice::from_ref(disk),
    );
    let (period, outcome) = state.outcome(disks, 0).filter(|_| state.is_trusted(disks))?;
    let folder = tempfile::tempdir().unwrap();
    recording::write_image(period, &outcome.image, folder.path()).unwrap();
    Some(tree::read(folder.path()).unwrap())
}

fn has_every_image(seed: u64, operations: &[Operation]) -> Result<String, String> {
    let parents = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let root = operations::prepare(parents[0].path());
    let tail = tails(seed).get(seed as usize % 12).copied();
    let (_, times) = node::run_in(&root, operations, &recorded(seed, seed % 3), tail)?;
    let (end, Loaded { mut disk, skipped }) = (now(), recording::load(&root).unwrap());
    if image(&disk, end, Crash::Kill) != tree::read(&root).ok()
        || skipped.iter().any(|why| !why.contains("mapped"))
    {
        return Err(format!("no true image after {tail:?}: {skipped:?}"));
    }
    // No write is in transit between two operations.
    disk.periods[0].unrecorded_writes.clear();
    let is_mapped = |operation: &Operation| {
        matches!(
            operation,
            Operation::Write(_, _, Via::Mmap | Via::Munmap | Via::Msync, _)
        )
    };
    let mut native = Executor::new(&operations::prepare(parents[1].path()));
    native.skips_syncfs = true;
    for (operation, at) in operations.iter().zip(&times) {
        let _ = native.execute(operation);
        match (image(&disk, *at, Crash::Kill), tree::read(&native.root).unwrap()) {
            (Some(ours), real) if ours == real => {}
            (None, _) if operations.iter().any(is_mapped) => {}
            (ours, real) => {
                return Err(format!(
                    "after {operation:?}\n  ours:{}\n  native:{real}",
                    ours.unwrap_or_default()
                ));
            }
        }
    }
    let steps = operations.len().div_ceil(2);
    let (history, at) = (
        History::record(&operations[..steps]),
        times[..steps].last().copied().unwrap_or_default(),
    );
    for kind in [
        Crash::LoseData,
        Crash::LoseEntries,
        Crash::TearAtSector,
        Crash::LosePages,
    ] {
        if let Some(ours) = image(&disk, at, kind) {
            history
                .possible_commits(&ours)
                .map_err(|error| format!("{kind:?} after step {steps}: {error}"))?;
        }
    }
    Ok(format!(
        "true images, with mapped writes: {}",
        disk.periods[0].has_mapped_writes
    ))
}

/// A data directory.
struct Scene(PathBuf);

impl Scene {
    /// Returns once the script has run. Its shell lives on, unless the script exits.
    fn start_with(&self, script: &str, instrumentation: &Instrumentation) -> SupervisorHandle {
        let disk = instrumentation.shared_disk.is_none().then_some(&*self.0);
        let mut child = supervisor::command(None, disk)
            .unwrap()
            .args(instrumentation.to_arguments())
            .args(["sh", "-ec", &format!("cd \"$0\"; {script}; echo; exec sleep 600")])
            .arg(&self.0)
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let line = BufReader::new(child.stderr.take().unwrap()).lines().next();
        assert_eq!(line.transpose().unwrap().unwrap_or_default(), "");
        SupervisorHandle::new(child)
    }

    fn start(&self, script: &str) -> SupervisorHandle {
        self.start_with(script, &recorded(0, 0))
    }

    /// Returns an instant between the script and the unmount.
    fn run(&self, script: &str) -> Duration {
        let _supervisor = self.start(script);
        now()
    }

    fn execute(&self, operations: &[Operation]) -> Vec<Duration> {
        node::run_in(&self.0, operations, &recorded(0, 0), None)
            .unwrap()
            .1
    }

    /// Expects these reasons for missing images.
    fn load(&self, reasons: &[&str]) -> RecordedDisk {
        let Loaded { disk, skipped } = recording::load(&self.0).unwrap();
        assert_eq!(skipped.len(), reasons.len(), "{skipped:?}");
        assert!(
            skipped.iter().zip(reasons).all(|(why, part)| why.contains(part)),
            "{skipped:?}"
        );
        assert!(
            !self
                .0
                .with_file_name(format!("data{}", recording::SUFFIX))
                .exists()
        );
        disk
    }
}

/// The text of the file `b` after a crash at each instant, or `-` without an image.
fn texts(disk: &RecordedDisk, kind: Crash, times: &[Duration]) -> Vec<String> {
    let text = |tree: Tree| String::from_utf8_lossy(&tree.files[Path::new("b")].0).into_owned();
    times
        .iter()
        .map(|at| image(disk, *at, kind).map_or("-".to_owned(), text))
        .collect()
}

fn spans_kills_and_exits(sandbox: &Sandbox) {
    let scene = &Scene(operations::prepare(&sandbox.folder()));
    let times = [
        Duration::ZERO,
        scene.run("printf 1 >>b"),
        now(),
        scene.run("printf 2 >>b; exit"),
        scene.run("printf 3 >c; mv c b"),
        now(),
    ];
    let disk = scene.load(&[]);
    assert_eq!(texts(&disk, Crash::Kill, &times), ["", "1", "1", "12", "3", "3"]);
    assert_eq!(
        texts(&disk, Crash::LoseData, &times),
        ["", "", "1", "12", "", "3"]
    );
    assert!(
        disk.periods
            .windows(2)
            .all(|pair| pair[0].span.end == pair[1].span.start)
    );
}

fn skips_changes_from_outside(sandbox: &Sandbox) {
    let scene = &Scene(operations::prepare(&sandbox.folder()));
    let change = |text| fs::write(scene.0.join("b"), text).map(|()| now()).unwrap();
    let mut times = vec![scene.run("printf 1 >b"), change("2"), scene.run("true")];
    let supervisor = scene.start("true");
    times.push(change("3"));
    drop(supervisor);
    times.extend([scene.run("true"), change("4")]);
    let disk = scene.load(&["was down", "start 3: \"b\" differs", "was down"]);
    assert_eq!(texts(&disk, Crash::Kill, &times), ["1", "-", "2", "-", "3", "-"]);
    for script in ["chmod 400 a", "touch new", "rm new", "rm d/b; cp -p d/a d/b"] {
        let supervisor = scene.start("true");
        shell(&scene.0, script);
        drop(supervisor);
        scene.load(&["differs"]);
    }
}

fn skips_a_killed_supervisor(sandbox: &Sandbox) {
    let scene = &Scene(operations::prepare(&sandbox.folder()));
    let (supervisor, during) = (scene.start("printf 1 >>b"), now());
    kill(Pid::from_raw(supervisor.id().cast_signed()), Signal::SIGKILL).unwrap();
    drop(supervisor);
    let times = [during, now(), scene.run("printf 2 >>b")];
    assert_eq!(
        texts(&scene.load(&["did not finish"]), Crash::Kill, &times),
        ["-", "-", "12"]
    );
    assert!(scene.load(&["never mounted"]).periods.is_empty());
}

fn includes_the_guests_of_a_shared_disk(sandbox: &Sandbox) {
    let scene = &Scene(operations::prepare(&sandbox.folder()));
    let mut owner = scene.start("true");
    let joined = Instrumentation {
        shared_disk: Some((owner.id(), scene.0.clone())),
        ..recorded(0, 0)
    };
    let guests = ["printf 1 >>b; sync b", "printf 2 >>b"].map(|script| scene.start_with(script, &joined));
    let at = now();
    owner
        .send_command(SupervisorCommand::Guests(
            guests.iter().map(SupervisorHandle::id).collect(),
        ))
        .unwrap();
    drop(owner);
    let disk = scene.load(&[]);
    assert_eq!(texts(&disk, Crash::Kill, &[at]), ["12"]);
    assert_eq!(texts(&disk, Crash::LoseData, &[at]), ["1"]);
}

fn stores_holes_and_unchanged_blocks_for_free(sandbox: &Sandbox) {
    let scene = &Scene(operations::prepare(&sandbox.folder()));
    shell(
        &scene.0,
        "head -c 1M /dev/urandom >full; head -c 1M /dev/zero >zeros; truncate -s 100G holes",
    );
    for _ in 0..3 {
        scene.run("printf 1 >>full; printf 1 >>holes");
    }
    assert!(scene.load(&[]).periods[0].data.len() < 1_200_000);
}

fn ends_at_its_size_limit(sandbox: &Sandbox) {
    let scene = &Scene(operations::prepare(&sandbox.folder()));
    let script = "printf 1 >b; for _ in $(seq 65); do dd if=/dev/zero of=a bs=1M count=4 conv=notrunc status=none; done; printf 2 >b";
    let (late, later) = (scene.run(script), scene.run("true"));
    let disk = scene.load(&[
        "rest of start 1: the recording reached",
        "start 2: the recording reached",
    ]);
    let last = disk.periods[0].span.end - Duration::from_nanos(1);
    assert_eq!(texts(&disk, Crash::Kill, &[last, late, later]), ["1", "-", "-"]);
}

fn notices_mapped_pages_that_never_arrive(sandbox: &Sandbox) {
    let scene = &Scene(operations::prepare(&sandbox.folder()));
    for (via, is_mapped) in [(Via::Pwrite, false), (Via::Mmap, true)] {
        scene.execute(&[
            Operation::Truncate(0, 100),
            Operation::Write(0, (0, 9), via, 1),
            Operation::Truncate(0, 0),
        ]);
        assert_eq!(scene.load(&[]).periods[0].has_mapped_writes, is_mapped);
    }
}

fn has_no_image_until_a_sync_has_its_mapped_pages(sandbox: &Sandbox) {
    let scene = &Scene(operations::prepare(&sandbox.folder()));
    let times = scene.execute(&[
        Operation::Truncate(1, 1),
        Operation::Write(1, (0, 1), Via::Mmap, b'1'),
        Operation::Syncfs,
    ]);
    let disk = scene.load(&["mapped files"]);
    let gap = disk.periods[0].span.end..disk.periods[1].span.start;
    assert!(times[1] < gap.start);
    assert_eq!(
        texts(&disk, Crash::LoseData, &[gap.start, gap.end.max(times[2])]),
        ["-", "1"]
    );
}

fn has_no_kill_while_an_overwrite_can_be_read(sandbox: &Sandbox) {
    let scene = &Scene(operations::prepare(&sandbox.folder()));
    let write = |slot| Operation::Write(slot, (0, 9), Via::Pwrite, 1);
    // Slot 1 is open for reading too, and slot 2 is not.
    scene.execute(&[
        Operation::Open(2, "c".into(), Open::Truncate),
        write(1),
        write(1),
        write(2),
        write(2),
    ]);
    let disk = scene.load(&[]);
    let mut trusted = Vec::new();
    for record in &disk.periods[0].journal.records {
        let before = record.at - Duration::from_nanos(1);
        assert!(
            image(&disk, record.at, Crash::Kill).is_some() && image(&disk, before, Crash::LoseData).is_some()
        );
        trusted.push(image(&disk, before, Crash::Kill).is_some());
    }
    assert_eq!(trusted, [true, true, false, true, true]);
}

fn shell(folder: &Path, script: &str) -> String {
    let output = Command::new("sh")
        .args(["-ec", script])
        .current_dir(folder)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

pub fn copy_is_faithful() {
    let parent = tempfile::tempdir().unwrap();
    let (from, to) = (operations::prepare(parent.path()), parent.path().join("copy"));
    std::os::unix::net::UnixListener::bind(from.join("socket")).unwrap();
    // Not every file system has them.
    let _ = rustix::fs::setxattr(from.join("a"), "user.x", b"1", rustix::fs::XattrFlags::empty());
    shell(
        &from,
        "mkfifo fifo; ln -s missing link; ln -s d d/link; ln a d/c; truncate -s 1M b; echo x >>b; truncate -s 2M b",
    );
    shell(
        &from,
        "chown -h 7:8 a d link || true; chmod 4400 a; touch -hd @1234.5 . d a link; chmod 500 . d",
    );
    let period = recording::snapshot(&from).unwrap();
    recording::write_image(&period, &period.journal.base, &to).unwrap();
    let [original, copy] = [&from, &to].map(|folder| {
        let script = "find . -printf '%p %M %U %G %T@ %n %l\\n' | sort; chmod 700 . d; rm fifo socket";
        shell(folder, script) + &tree::read(folder).unwrap().to_string()
    });
    assert_eq!(original, copy);
    assert!(to.join("b").metadata().unwrap().blocks() < 1000);
}
