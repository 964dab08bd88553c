//! Which writes a supervisor's disk keeps in a crash, and how long timed waits take under clock skew.

use std::io::{BufRead, BufReader, Lines};
use std::process::{ChildStdout, Stdio};
use std::time::{Duration, Instant};

use perjury_inject::host::failpoints::{Action, Instrumentation, Trigger};
use perjury_inject::host::supervisor::{self, LostWrites, Report, SupervisorCommand, SupervisorHandle, Tail};
use perjury_inject::host::{Supervised, allowed};
use tempfile::TempDir;

use crate::framework::eventually;

tests! {
    []: a_program_that_is_paused_before_exec_can_be_killed;
    [Probe(allowed::clocks), Probe(requirements)]: timed_waits_follow_the_skewed_clock;
    [Probe(allowed::disks), Probe(requirements)]: a_crash_is_reported_while_a_write_is_held,
        sync_and_syncfs_make_earlier_writes_durable,
        files_need_no_descriptors_of_the_supervisor,
        an_error_that_no_fault_asked_for_is_reported,
        a_synchronous_write_covers_only_its_pages,
        a_buffered_write_that_fails_has_stored_nothing,
        a_stall_blocks_writes,
        seek_data_finds_dirty_mapped_pages,
        a_failed_overwrite_is_never_read,
        a_kill_keeps_an_overwrite_that_readers_can_see,
        setup_through_a_mapping_can_be_made_durable,
        some_changes_are_committed_at_once,
        setup_can_be_made_durable,
        a_crash_reports_whether_the_data_directory_was_written,
        a_power_failure_loses_the_entries_after_the_last_sync,
        a_failed_fsync_drops_the_pages_that_are_not_written_again,
        a_node_can_be_killed_on_either_side_of_a_rename;
}

/// A Python script under a supervisor, in its own directory. `step(name)` in the script waits for the test.
struct Script {
    supervisor: SupervisorHandle,
    reports: Lines<BufReader<ChildStdout>>,
    directory: TempDir,
}

const PRELUDE: &str = "
import ctypes, mmap, os, sys, threading, time
libc = ctypes.CDLL(None)
os.chdir(sys.argv[1] + '/data')
def step(name):
    open('../' + name, 'w').close()
    while os.path.exists('../' + name): time.sleep(0.01)
def write(name, size=4096):
    file = os.open(name, os.O_CREAT | os.O_RDWR | os.O_APPEND)
    os.write(file, b'x' * size)
    return file
";

impl Script {
    fn start(script: &str, disk: bool) -> Self {
        Script::instrumented(script, disk, &Instrumentation::default())
    }

    /// Returns once the script is held at a point.
    fn held_at(script: &str, point: &str) -> Self {
        let trigger = Some(Trigger {
            id: 1,
            points: vec![point.to_owned()],
        });
        let mut script = Script::instrumented(
            script,
            true,
            &Instrumentation {
                files: true,
                trigger,
                ..Instrumentation::default()
            },
        );
        script.await_report(|report| matches!(report, Report::Reached(..)));
        script
    }

    fn await_report(&mut self, is_wanted: fn(&Report) -> bool) {
        assert!(self.reports.any(|line| {
            Report::parse(&line.expect("a line"))
                .as_ref()
                .is_some_and(is_wanted)
        }));
    }

    fn instrumented(script: &str, disk: bool, instrumentation: &Instrumentation) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let data = directory.path().join("data");
        std::fs::create_dir(&data).expect("a directory");
        let mut command = supervisor::command(None, disk.then_some(&data)).expect("a command");
        command
            .args(instrumentation.to_arguments())
            .args(["python3", "-c", &format!("{PRELUDE}{script}\nstep('end')")])
            .arg(directory.path())
            .stderr(Stdio::inherit());
        let mut supervisor = SupervisorHandle::new(command.spawn().expect("started"));
        let reports = BufReader::new(supervisor.reports().expect("piped")).lines();
        Script {
            supervisor,
            reports,
            directory,
        }
    }

    fn reach(&self, step: &str) {
        // `sync` flushes the whole machine, which can take long.
        let deadline = Instant::now() + Duration::from_secs(120);
        while !self.directory.path().join(step).exists() {
            assert!(Instant::now() < deadline, "the script did not reach {step}");
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    fn resume(&self, step: &str) {
        std::fs::remove_file(self.directory.path().join(step)).expect("the script waits there");
    }

    fn order(&mut self, order: SupervisorCommand) -> Report {
        self.supervisor.send_command(order).expect("sent");
        Report::parse(&self.reports.next().expect("a report").expect("a line")).expect("a report")
    }

    fn crash(&mut self) -> LostWrites {
        self.reach("end");
        match self.order(SupervisorCommand::Crash(Tail::Lost)) {
            Report::Crashed(lost) => lost,
            other => panic!("{other:?}"),
        }
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.directory.path().join("data").join(name)).expect("a file")
    }
}

/// Whether the scripts can run here, and their system calls can be intercepted.
pub fn requirements() -> Result<(), String> {
    let python = std::process::Command::new("python3")
        .args(["-c", "import ctypes"])
        .status();
    if !python.is_ok_and(|status| status.success()) {
        return Err("python3 is not installed".to_owned());
    }
    perjury_inject::host::allowed::system_calls()
}

pub fn sync_and_syncfs_make_earlier_writes_durable() {
    for call in ["os.sync()", "libc.syncfs(file)"] {
        let script = format!(
            "
file = write('written')
mapped = os.open('mapped', os.O_CREAT | os.O_RDWR)
os.ftruncate(mapped, 4096)
pages = mmap.mmap(mapped, 4096)
pages.write(b'x' * 4096)
{call}
write('written', 10)
os.mkdir('log')
write('log/later', 100)"
        );
        let mut script = Script::start(&script, true);
        let lost = script.crash();
        assert_eq!(script.read("written"), "x".repeat(4096), "{call}");
        assert_eq!(script.read("mapped"), "x".repeat(4096), "{call}");
        assert_eq!(
            lost.to_string(),
            "lost 110 unsynced bytes in 2 files: log/later (100), written (10)"
        );
    }
}

pub fn setup_can_be_made_durable() {
    let mut script = Script::start("write('setup'); step('ready'); write('later')", true);
    script.reach("ready");
    script
        .supervisor
        .send_command(SupervisorCommand::WriteBack)
        .expect("sent");
    // That command has no report, so wait for the report of the next one.
    script.order(SupervisorCommand::SlowDisk { fsync_ms: 0 });
    script.resume("ready");
    script.crash();
    assert_eq!(
        (script.read("setup").len(), script.read("later").len()),
        (4096, 0)
    );
}

pub fn a_crash_reports_whether_the_data_directory_was_written() {
    let synced = Script::start("os.fsync(write('file'))", true).crash();
    assert!(synced.was_written && synced.bytes == 0, "{synced:?}");
    let elsewhere = Script::start("write('../file')", true).crash();
    assert!(!elsewhere.was_written, "{elsewhere:?}");
    assert!(
        elsewhere
            .to_string()
            .contains("nothing was written to the data directory")
    );
}

/// With the clock an hour off, a wait that the kernel measures either ends at once or outlasts the test.
pub fn timed_waits_follow_the_skewed_clock() {
    const WAITS: &str = "
def deadline(seconds):
    return (ctypes.c_long * 2)(*divmod(time.time_ns() + int(seconds * 1e9), 10**9))
mutex, condition, semaphore = ((ctypes.c_long * 8)() for _ in range(3))
libc.sem_init(semaphore, 0, 0)
libc.pthread_mutex_lock(mutex)
step('ready')
results = []
for wait in (lambda until: libc.pthread_cond_timedwait(condition, mutex, until),
             lambda until: libc.clock_nanosleep(0, 1, until, None)):
    began = time.monotonic()
    results += [wait(deadline(0.2)), time.monotonic() - began > 0.19]
threading.Timer(0.1, libc.sem_post, [semaphore]).start()
results.append(libc.sem_timedwait(semaphore, deadline(600)))
open('results', 'w').write(str(results))";
    for offset_ms in [3_600_000, -3_600_000] {
        let mut script = Script::start(WAITS, false);
        script.reach("ready");
        let report = script.order(SupervisorCommand::Clock {
            offset_ms,
            flips_every_ms: None,
        });
        assert!(matches!(report, Report::Skewed(1..)), "{report:?}");
        script.resume("ready");
        script.reach("end");
        assert_eq!(script.read("results"), "[110, True, 0, True, 0]", "{offset_ms}");
    }
}

fn a_program_that_is_paused_before_exec_can_be_killed() {
    // Searching this path keeps the child between fork and exec for many milliseconds.
    let path = "/-:".repeat(30_000) + &std::env::var("PATH").expect("a path");
    for _ in 0..10 {
        let mut command = supervisor::command(None, None).expect("a command");
        command.args(["sleep", "600"]).env("PATH", &path);
        let supervisor = SupervisorHandle::new(command.spawn().expect("started"));
        while supervisor.pause().expect("paused") == 0 {}
        let (id, (done, killed)) = (supervisor.id(), std::sync::mpsc::channel());
        std::thread::spawn(move || {
            drop(supervisor);
            done.send(())
        });
        if killed.recv_timeout(Duration::from_secs(30)).is_err() {
            let _ = perjury_inject::host::processes::signal_descendants(id, nix::sys::signal::SIGKILL);
            panic!("the supervisor hangs");
        }
    }
}

fn a_power_failure_loses_the_entries_after_the_last_sync() {
    let instrumentation = Instrumentation {
        entries: true,
        ..Instrumentation::default()
    };
    let changes = "
for size, name in enumerate('abc'): os.fsync(write(name, size + 1))
write('c'); os.rename('b', 'a'); os.unlink('c'); os.mkdir('e'); write('e/f'); os.rename('e/f', 'd')
";
    let (old, new) = ([Some(1), Some(2), Some(3), None], [Some(2), None, None, Some(0)]);
    for (sync, tail, expected) in [
        ("", Tail::LostWithEntries, old),
        ("", Tail::Lost, new),
        ("os.fsync(os.open('.', 0))", Tail::LostWithEntries, new),
        ("os.fsync(write('other'))", Tail::LostWithEntries, new),
    ] {
        let mut script = Script::instrumented(&format!("{changes}{sync}"), true, &instrumentation);
        script.reach("end");
        let report = script.order(SupervisorCommand::Crash(tail));
        let length = |name| {
            Some(
                script
                    .directory
                    .path()
                    .join("data")
                    .join(name)
                    .metadata()
                    .ok()?
                    .len(),
            )
        };
        assert_eq!(["a", "b", "c", "d"].map(length), expected, "{sync}: {report}");
    }
}

fn a_failed_fsync_drops_the_pages_that_are_not_written_again() {
    let script = "
file = write('new', 100); os.fsync(file); os.rename('new', 'log')
other = write('log', 9900)
assert libc.fsync(file) == -1 and os.pread(file, 10000, 0) == b'x' * 10000
assert [libc.fsync(one) for one in (file, other, other)] == [0, OTHER, 0]
os.fsync(write('log', 1))";
    for (action, dropped, other) in [(Action::DropPages, "\0", "-1"), (Action::Fail, "x", "0")] {
        let mut script = Script::held_at(&script.replace("OTHER", other), "before fsync log");
        script
            .supervisor
            .send_command(SupervisorCommand::Release(1, action))
            .expect("sent");
        script.reach("end");
        script.supervisor.kill();
        assert!(
            script.read("log") == "x".repeat(100) + &dropped.repeat(8092) + &"x".repeat(1809),
            "{action:?}"
        );
    }
}

fn a_node_can_be_killed_on_either_side_of_a_rename() {
    for (point, name) in [("before rename log.#", "new"), ("after rename log.#", "log.17")] {
        let mut script = Script::held_at("write('new', 1); os.rename('new', 'log.17')", point);
        script.supervisor.kill();
        assert_eq!(script.read(name), "x");
        assert!(!script.directory.path().join("end").exists());
    }
}

fn a_crash_is_reported_while_a_write_is_held() {
    let mut script = Script::held_at(
        "threading.Thread(target=write, args=['log']).start(); step('held'); os._exit(3)",
        "before write log",
    );
    script.reach("held");
    script.resume("held");
    script.await_report(|report| matches!(report, Report::Ended { code: Some(3), .. }));
}

fn files_need_no_descriptors_of_the_supervisor() {
    let script = "
for index in range(1500):
    os.close(write(str(index), 1))
    file = write('temporary', 1); os.unlink('temporary'); os.write(file, b'x'); os.close(file)
os.rename('0', 'first'); os.fsync(write('first', 1))";
    let mut script = Script::start(script, true);
    script.reach("end");
    let open = || std::fs::read_dir(format!("/proc/{}/fd", script.supervisor.id()));
    // The kernel releases a closed file in the background.
    assert!(eventually(|| open().expect("its descriptors").count() < 1100));
    // On a slow machine, the first files are old enough to have been written back.
    assert!((1..=1499).contains(&script.crash().files));
    assert_eq!(script.read("first").len(), 2);
}

fn an_error_that_no_fault_asked_for_is_reported() {
    let script = "
import resource
resource.prlimit(os.getppid(), resource.RLIMIT_NOFILE, (40, 40))
try:
    for _ in range(50): write('file'); os.unlink('file')
except OSError: pass";
    let (exhausted, bypassed) = (
        Script::start(script, true),
        Script::start("step('ready'); libc.unlink(b'file')", true),
    );
    bypassed.reach("ready");
    std::fs::write(bypassed.directory.path().join("data/file"), "").expect("written");
    bypassed.resume("ready");
    for (mut script, cause) in [
        (exhausted, "os error 24"),
        (bypassed, "does not use the simulated disk"),
    ] {
        script.reach("end");
        let report = script.order(SupervisorCommand::FullDisk(false));
        assert!(
            matches!(&report, Report::DiskError(why) if why.contains(cause)),
            "{report:?}"
        );
    }
}

fn a_synchronous_write_covers_only_its_pages() {
    for (then, length) in [("", 4096), ("os.fsync(file)", 9000)] {
        let script =
            "write('db', 9000); file = os.open('db', os.O_WRONLY | os.O_DSYNC); os.write(file, b'x')";
        let mut script = Script::start(&format!("{script}\n{then}"), true);
        script.crash();
        assert_eq!(script.read("db").len(), length);
    }
}

fn a_buffered_write_that_fails_has_stored_nothing() {
    // The results of the write and of an fsync, and the file's length.
    for (point, flags, expected) in [
        ("before write log", "0", "[-1, 0, 0]"),
        ("after write log", "0", "[1, -1, 1]"),
        ("after write log", "os.O_DSYNC", "[-1, 0, 1]"),
    ] {
        let script = format!(
            "
file = os.open('log', os.O_CREAT | os.O_RDWR | {flags})
open('results', 'w').write(str([libc.write(file, b'x', 1), libc.fsync(file), os.fstat(file).st_size]))"
        );
        let mut script = Script::held_at(&script, point);
        script
            .supervisor
            .send_command(SupervisorCommand::Release(1, Action::Fail))
            .expect("sent");
        script.reach("end");
        assert_eq!(script.read("results"), expected, "{point} with {flags}");
    }
}

fn a_stall_blocks_writes() {
    let script = "
file = write('log'); os.fsync(file); open('../ready', 'w')
while libc.write(file, b'y', 1) == 1: pass";
    // On a busy machine, the program may not run during a stall.
    assert!((0..10).any(|_| {
        let mut script = Script::start(script, true);
        script.reach("ready");
        let report = script.order(SupervisorCommand::Crash(Tail::LostAfterStall));
        assert!(script.read("log").len() == 4096 && !script.directory.path().join("end").exists());
        matches!(report, Report::Crashed(lost) if lost.stalled == 1)
    }));
}

fn seek_data_finds_dirty_mapped_pages() {
    let script = "
file = write('sparse', 0); os.ftruncate(file, 1 << 20)
pages = mmap.mmap(file, 0); pages[0] = 1
open('results', 'w').write(str(libc.lseek(file, 0, os.SEEK_DATA)))";
    let script = Script::start(script, true);
    script.reach("end");
    assert_eq!(script.read("results"), "0");
}

fn a_failed_overwrite_is_never_read() {
    for (flags, expected) in [("os.O_WRONLY", "[-1, 0, 'x']"), ("os.O_RDWR", "[1, -1, 'y']")] {
        let script = format!(
            "
file = os.open('new', os.O_CREAT | {flags}); os.pwrite(file, b'x' * 4096, 0); os.rename('new', 'db')
open('results', 'w').write(str([libc.write(file, b'y', 1), libc.fsync(file), open('db').read(1)]))"
        );
        let mut script = Script::held_at(&script, "before write db");
        script
            .supervisor
            .send_command(SupervisorCommand::Release(1, Action::Fail))
            .expect("sent");
        script.reach("end");
        assert_eq!(script.read("results"), expected);
    }
}

fn a_kill_keeps_an_overwrite_that_readers_can_see() {
    for (flags, expected) in [("os.O_WRONLY", "x"), ("os.O_RDWR", "y")] {
        let script = format!(
            "
file = os.open('new', os.O_CREAT | {flags}); os.pwrite(file, b'x' * 4096, 0); os.rename('new', 'db')
os.write(file, b'y')"
        );
        let mut script = Script::held_at(&script, "before write db");
        script.supervisor.kill();
        assert_eq!(&script.read("db")[..1], expected, "{flags}");
    }
}

fn setup_through_a_mapping_can_be_made_durable() {
    let mut script = Script::start("pages = mmap.mmap(write('setup', 1), 0); pages.write(b'y')", true);
    script.reach("end");
    script
        .supervisor
        .send_command(SupervisorCommand::WriteBack)
        .expect("sent");
    while script.read("setup") != "y" {
        std::thread::sleep(Duration::from_millis(10));
    }
    script.crash();
    assert_eq!(script.read("setup"), "y");
}

fn some_changes_are_committed_at_once() {
    let instrumentation = Instrumentation {
        entries: true,
        ..Instrumentation::default()
    };
    for script in [
        "os.posix_fallocate(os.open('log', os.O_CREAT | os.O_WRONLY | os.O_DSYNC), 0, 1)",
        "os.fsync(write('log', 33 << 20)); os.fsync(write('new', 1)); os.rename('new', 'log')",
    ] {
        let mut script = Script::instrumented(script, true, &instrumentation);
        script.reach("end");
        script.order(SupervisorCommand::Crash(Tail::LostWithEntries));
        assert_eq!(script.read("log").len(), 1);
    }
}
