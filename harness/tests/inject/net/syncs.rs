//! Slow and intercepted syncs behave as on Linux under signals, pauses and clock faults, or the supervisor reports that they did not.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc::{self, Receiver};

use nix::libc;
use perjury_inject::host::failpoints::Instrumentation;
use perjury_inject::host::supervisor::{self, Report, SupervisorCommand, SupervisorHandle, Tail};
use perjury_inject::host::{Supervised, allowed, processes};
use tempfile::TempDir;

use super::holds::{LIMIT, eventually};
use crate::framework::needs::CRASH_STATES;

/// A delay that outlasts every test.
const FOREVER_MS: u64 = 600_000;

tests! {
    [CRASH_STATES, Probe(allowed::clocks)]: writes_complete_during_a_slow_fsync_and_are_lost,
        a_sync_that_returned_is_durable,
        a_held_fsync_loses_no_signal,
        a_program_can_exec_during_a_held_fsync,
        a_withdrawn_sync_takes_effect,
        an_exit_after_a_withdrawn_sync_is_a_disk_error,
        held_waits_can_be_paused_and_interrupted,
        unsupported_fallocate_modes_are_a_disk_error;
}

struct Supervisor {
    handle: SupervisorHandle,
    reports: Receiver<Report>,
}

impl Supervisor {
    fn start(folder: &Path, disk: Option<&Path>, instrumentation: &Instrumentation, script: &str) -> Self {
        let mut command = supervisor::command(None, disk).unwrap();
        command
            .args(instrumentation.to_arguments())
            .args(["sh", "-c", script])
            .current_dir(folder);
        let (mut handle, (sender, reports)) =
            (SupervisorHandle::new(command.spawn().unwrap()), mpsc::channel());
        handle.forward_reports(Box::new(move |report| drop(sender.send(report))));
        Supervisor { handle, reports }
    }

    #[track_caller]
    fn expect(&self, is_expected: fn(&Report) -> bool) {
        let report = self.reports.recv_timeout(LIMIT).unwrap();
        assert!(is_expected(&report), "{report:?}");
    }

    #[track_caller]
    fn execute(&mut self, command: SupervisorCommand, is_expected: fn(&Report) -> bool) {
        self.handle.send_command(command).unwrap();
        self.expect(is_expected);
    }
}

/// `syncs.c` on a simulated disk. It begins once the file `go` exists.
struct Store {
    supervisor: Supervisor,
    /// The disk's supervisor, if that is another one.
    owner: Option<Supervisor>,
    folder: TempDir,
}

impl Store {
    fn start(mode: &str, is_guest: bool) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let (path, data) = (folder.path(), folder.path().join("data"));
        std::fs::create_dir(&data).unwrap();
        std::fs::write(path.join("syncs.c"), include_str!("syncs.c")).unwrap();
        let status = Command::new("cc")
            .args(["syncs.c", "-pthread", "-o", "syncs"])
            .current_dir(path)
            .status();
        assert!(status.unwrap().success());
        let mut instrumentation = Instrumentation::default();
        let mut owner = is_guest
            .then(|| Supervisor::start(path, Some(&data), &instrumentation, ": >mounted; exec sleep 600"));
        eventually(|| !is_guest || path.join("mounted").exists());
        instrumentation.shared_disk = owner.as_ref().map(|owner| (owner.handle.id(), data.clone()));
        let supervisor = Supervisor::start(
            path,
            (!is_guest).then_some(&data),
            &instrumentation,
            &format!("exec ./syncs {mode}"),
        );
        if let Some(owner) = &mut owner {
            owner
                .handle
                .send_command(SupervisorCommand::Guests(vec![supervisor.handle.id()]))
                .unwrap();
        }
        eventually(|| path.join("progress").exists());
        Store {
            supervisor,
            owner,
            folder,
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn create(&self, name: &str) {
        std::fs::write(self.path(name), "").unwrap();
    }

    fn length(&self, name: &str) -> u64 {
        self.path(name).metadata().map_or(0, |file| file.len())
    }

    fn await_progress(&self) {
        let before = self.length("progress");
        eventually(|| self.length("progress") > before + 1);
    }

    fn process(&self) -> u32 {
        *processes::list_descendants(self.supervisor.handle.id())
            .unwrap()
            .first()
            .unwrap()
    }

    fn await_state(&self, state: char) {
        let thread = self.process().cast_signed();
        eventually(|| processes::status_field(thread, "State") == Some(state));
    }

    fn await_call(&self, numbers: &[libc::c_long]) {
        let path = format!("/proc/{}/syscall", self.process());
        eventually(|| {
            let call = std::fs::read_to_string(&path).unwrap();
            numbers
                .iter()
                .any(|number| call.starts_with(&format!("{number} ")))
        });
    }

    fn disk(&mut self) -> &mut Supervisor {
        self.owner.as_mut().unwrap_or(&mut self.supervisor)
    }

    fn slow_down(&mut self, fsync_ms: u64) {
        self.disk()
            .execute(SupervisorCommand::SlowDisk { fsync_ms }, |report| {
                matches!(report, Report::Slowed(_))
            });
    }

    fn crash(&mut self) {
        self.disk()
            .execute(SupervisorCommand::Crash(Tail::Lost), |report| {
                matches!(report, Report::Crashed(_))
            });
    }

    fn skew(&mut self) {
        let command = SupervisorCommand::Clock {
            offset_ms: 5_000,
            flips_every_ms: None,
        };
        self.supervisor
            .execute(command, |report| matches!(report, Report::Skewed(1)));
    }

    /// Interrupts the first sync while the supervisor is stopped and cannot receive it.
    fn withdraw_sync(&self) {
        let supervisor = self.supervisor.handle.id();
        self.create("go");
        eventually(|| self.path("written").exists());
        signal(supervisor, libc::SIGSTOP);
        for thread in processes::list_threads(supervisor).unwrap() {
            eventually(|| matches!(processes::status_field(thread, "State"), Some('T') | None));
        }
        self.create("more");
        self.await_call(&[libc::SYS_syncfs]);
        signal(self.process(), libc::SIGRTMIN());
        eventually(|| self.length("signals") == 1);
        signal(supervisor, libc::SIGCONT);
    }
}

/// Unlike `nix`, the shell can send real-time signals.
fn signal(process: u32, number: i32) {
    let status = Command::new("sh")
        .args(["-c", &format!("kill -{number} {process}")])
        .status();
    assert!(status.unwrap().success());
}

fn writes_complete_during_a_slow_fsync_and_are_lost() {
    for is_guest in [false, true] {
        let mut store = Store::start("writer", is_guest);
        store.slow_down(FOREVER_MS);
        store.create("go");
        store.await_state('t');
        store.skew();
        store.supervisor.handle.pause().unwrap();
        store.supervisor.handle.resume().unwrap();
        store.create("more");
        store.await_progress();
        store.crash();
        // The power failure lets the fsync end, which covers only the write before it.
        assert_eq!(store.length("data/log"), 1);
    }
}

fn a_sync_that_returned_is_durable() {
    for (mode, is_guest) in [
        ("fsync timer", false),
        ("fsync timer", true),
        ("dsync timer", false),
        ("aio timer", false),
        ("syncfs restart", false),
        ("syncfs restart", true),
        ("syncfs-unchecked timer", false),
    ] {
        let mut store = Store::start(mode, is_guest);
        store.slow_down(10);
        store.create("go");
        for _ in 0..3 {
            store.await_progress();
            store.skew();
            store.supervisor.handle.pause().unwrap();
            store.await_state('T');
            store.supervisor.handle.resume().unwrap();
        }
        store.crash();
        assert!(store.length("data/log") >= store.length("progress"), "{mode}");
    }
}

fn a_held_fsync_loses_no_signal() {
    let mut store = Store::start("fsync", false);
    store.slow_down(10);
    store.create("go");
    store.await_state('t');
    for _ in 0..30 {
        signal(store.process(), libc::SIGRTMIN());
    }
    store.await_progress();
    assert_eq!(store.length("signals"), 30);
}

fn a_program_can_exec_during_a_held_fsync() {
    let mut store = Store::start("exec", false);
    store.slow_down(FOREVER_MS);
    store.create("go");
    store.await_state('t');
    store.create("more");
    store
        .supervisor
        .expect(|report| matches!(report, Report::Ended { code: Some(7), .. }));
}

fn a_withdrawn_sync_takes_effect() {
    let mut store = Store::start("once-then-idle", false);
    store.withdraw_sync();
    store
        .supervisor
        .expect(|report| matches!(report, Report::DiskError(_)));
    store.crash();
    assert_eq!(store.length("data/log"), 1);
}

fn an_exit_after_a_withdrawn_sync_is_a_disk_error() {
    for is_guest in [false, true] {
        let store = Store::start("once", is_guest);
        store.withdraw_sync();
        store
            .supervisor
            .expect(|report| matches!(report, Report::DiskError(why) if why.contains("SA_RESTART")));
        store
            .supervisor
            .expect(|report| matches!(report, Report::Ended { code: Some(1), .. }));
    }
}

fn held_waits_can_be_paused_and_interrupted() {
    for mode in ["sleep", "semaphore"] {
        let mut store = Store::start(mode, false);
        store.skew();
        store.create("go");
        eventually(|| store.length("data/log") == 1);
        store.await_call(&[libc::SYS_clock_nanosleep, libc::SYS_futex]);
        store.supervisor.handle.pause().unwrap();
        store.await_state('T');
        store.supervisor.handle.resume().unwrap();
        store.await_state('S');
        assert_eq!(store.length("progress"), 0);
        eventually(|| {
            signal(store.process(), libc::SIGRTMIN());
            store.length("progress") > 2
        });
        store.crash();
    }
}

fn unsupported_fallocate_modes_are_a_disk_error() {
    for (mode, is_guest) in [("collapse", false), ("insert", true), ("collapse-outside", false)] {
        let store = Store::start(mode, is_guest);
        store.create("go");
        if mode != "collapse-outside" {
            store
                .supervisor
                .expect(|report| matches!(report, Report::DiskError(why) if why.contains("fallocate")));
        }
        store
            .supervisor
            .expect(|report| matches!(report, Report::Ended { code: Some(0), .. }));
    }
}
