//! The tracer holds one thread at any function, and changes nothing else.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use perjury_inject::host::failpoints::{Action, Instrumentation, Trigger};
use perjury_inject::host::supervisor::{self, Report, SupervisorCommand, SupervisorHandle};
use perjury_inject::host::{Supervised, allowed, processes};
use tempfile::TempDir;

pub const LIMIT: Duration = Duration::from_secs(60);

const FUNCTIONS: [&str; 5] = [
    "in_thread",
    "in_handler",
    "in_child",
    "after_exec",
    "libbusy.so:in_library",
];

tests! {
    [Probe(allowed::holds)]: libraries_come_and_go_in_shared_memory,
        a_native_program_may_have_any_name,
        a_runtime_has_no_points_under_any_name,
        a_hit_in_a_child_removes_the_parents_breakpoint,
        only_the_thread_at_the_function_waits,
        a_stripped_function_is_named_by_its_offset,
        pauses_and_clock_skew_work_during_a_hold,
        a_stray_trap_or_a_dead_tracer_is_no_crash;
}

/// A program, usually `busy.c`, under a tracer.
struct Busy {
    supervisor: SupervisorHandle,
    reports: Receiver<Report>,
    passed: BTreeSet<String>,
    folder: TempDir,
}

pub fn eventually(mut holds: impl FnMut() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < LIMIT, "timed out");
        std::thread::sleep(Duration::from_millis(2));
    }
}

impl Busy {
    fn start(flags: &str) -> Self {
        Busy::run(
            &format!("cc busy.c {flags} -pthread -o busy ./libbusy.so"),
            "./busy",
        )
    }

    /// Runs two shell commands, the second under the tracer.
    fn run(build: &str, start: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("busy.c"), include_str!("busy.c")).unwrap();
        std::fs::write(folder.path().join("plugins.c"), include_str!("plugins.c")).unwrap();
        let build = format!("cc busy.c -DLIBRARY -shared -fPIC -o libbusy.so; {build}");
        let status = Command::new("sh")
            .args(["-ec", &build])
            .current_dir(&folder)
            .status();
        assert!(status.unwrap().success());
        let instrumentation = Instrumentation {
            functions: true,
            ..Instrumentation::default()
        };
        let mut command = supervisor::command(None, None).unwrap();
        command
            .args(instrumentation.to_arguments())
            .args(["sh", "-c", &format!("{start}; exit")])
            .current_dir(&folder);
        let (mut supervisor, (sender, reports)) =
            (SupervisorHandle::new(command.spawn().unwrap()), mpsc::channel());
        supervisor.forward_reports(Box::new(move |report| drop(sender.send(report))));
        let busy = Busy {
            supervisor,
            reports,
            passed: BTreeSet::new(),
            folder,
        };
        busy.await_growth("progress");
        busy
    }

    fn length(&self, file: &str) -> u64 {
        self.folder
            .path()
            .join(file)
            .metadata()
            .map_or(0, |file| file.len())
    }

    fn await_growth(&self, file: &str) {
        let before = self.length(file);
        eventually(|| self.length(file) > before + 3);
    }

    fn send(&mut self, command: SupervisorCommand) {
        self.supervisor.send_command(command).unwrap();
    }

    fn report(&mut self) -> Report {
        loop {
            match self.reports.recv_timeout(LIMIT).unwrap() {
                Report::Passed(points) => self.passed.extend(points.into_iter().map(|point| point.name)),
                other => return other,
            }
        }
    }

    fn hold(&mut self, function: &str) {
        self.send(SupervisorCommand::Arm(Trigger {
            id: 1,
            points: vec![function.to_owned()],
        }));
        let report = self.report();
        assert!(
            matches!(&report, Report::Reached(1, point) if point.name == function),
            "{report:?}"
        );
    }

    fn expect_one_thread_held(&mut self) {
        let before = self.length("progress");
        self.await_growth("bystander");
        assert_eq!(self.length("progress"), before);
        self.send(SupervisorCommand::Release(1, Action::Continue));
        self.await_growth("progress");
    }
}

fn only_the_thread_at_the_function_waits() {
    for flags in ["-fPIE -pie", "-no-pie", "-DMAIN_EXITS"] {
        let mut busy = Busy::start(flags);
        for function in FUNCTIONS {
            busy.hold(function);
            busy.expect_one_thread_held();
        }
        assert!(
            busy.passed.contains("in_child") && !busy.passed.iter().any(|name| name.starts_with("libc."))
        );
    }
}

fn libraries_come_and_go_in_shared_memory() {
    for start in ["by_spawn", "by_vfork", "by_clone"] {
        let build = format!(
            r#"cc plugins.c -shared -o zero.so -DPLUGIN='"xor %eax, %eax"'
            cc plugins.c -shared -o one.so -DPLUGIN='"mov $1, %eax"'
            cc plugins.c -o plugins -DSTART={start} -ldl"#
        );
        let mut busy = Busy::run(&build, "./plugins");
        for function in ["zero.so:in_plugin", "one.so:in_plugin"].repeat(3) {
            busy.hold(function);
            busy.send(SupervisorCommand::Release(1, Action::Continue));
            busy.await_growth("progress");
        }
    }
}

fn a_native_program_may_have_any_name() {
    for name in ["node", "python3", "sh", "ld-server"] {
        let build = format!("mv libbusy.so libnode.so; cc busy.c -pthread -o {name} ./libnode.so");
        let mut busy = Busy::run(&build, &format!("./{name}"));
        busy.hold("in_thread");
        busy.expect_one_thread_held();
        busy.hold("libnode.so:in_library");
    }
}

fn a_runtime_has_no_points_under_any_name() {
    // Each has what marks a runtime: a symbol, or a string that confirms its name.
    for (name, mark) in [
        ("server", "void napi_create_function(void) {}"),
        ("node-22", r#"char variable[] = "NODE_OPTIONS";"#),
    ] {
        let build = format!("echo '{mark}' >>busy.c; cc busy.c -s -rdynamic -pthread -o {name} ./libbusy.so");
        let mut busy = Busy::run(&build, &format!("./{name}"));
        let mut rounds = 0;
        while rounds < 5 || busy.passed.is_empty() {
            rounds += 1;
            busy.hold("libbusy.so:in_library");
            busy.expect_one_thread_held();
        }
        assert!(
            busy.passed.iter().all(|name| name.starts_with("libbusy.so")),
            "{:?}",
            busy.passed
        );
    }
}

fn a_stripped_function_is_named_by_its_offset() {
    let unstripped = Busy::start("-fPIE -pie");
    let symbols = Command::new("nm")
        .arg("busy")
        .current_dir(&unstripped.folder)
        .output()
        .unwrap()
        .stdout;
    let symbols = String::from_utf8(symbols).unwrap();
    let address = symbols
        .lines()
        .find_map(|line| line.strip_suffix(" t in_thread"))
        .unwrap();
    let mut busy = Busy::start("-fPIE -pie -s");
    busy.hold(&format!("busy+0x{}", address.trim_start_matches('0')));
    busy.expect_one_thread_held();
}

fn pauses_and_clock_skew_work_during_a_hold() {
    for function in FUNCTIONS {
        let mut busy = Busy::start("-O0");
        busy.hold(function);
        busy.send(SupervisorCommand::Clock {
            offset_ms: 5_000,
            flips_every_ms: Some(10),
        });
        let report = busy.report();
        assert!(matches!(report, Report::Skewed(2..)), "{report:?}");
        busy.supervisor.pause().unwrap();
        busy.send(SupervisorCommand::Release(1, Action::Continue));
        eventually(|| {
            let before = busy.length("progress");
            std::thread::sleep(Duration::from_millis(200));
            busy.length("progress") == before
        });
        for _ in 0..10 {
            busy.supervisor.pause().unwrap();
            busy.send(SupervisorCommand::Survey);
            busy.supervisor.resume().unwrap();
        }
        busy.hold(function);
        busy.expect_one_thread_held();
    }
}

fn a_stray_trap_or_a_dead_tracer_is_no_crash() {
    for reason in ["stray trap", "supervisor has died"] {
        let mut busy = Busy::start("-O0");
        let (id, trap) = (busy.supervisor.id(), busy.folder.path().join("trap"));
        let traced = processes::list_descendants(id).unwrap();
        match reason {
            "stray trap" => std::fs::write(trap, "").unwrap(),
            _ => nix::sys::signal::kill(
                nix::unistd::Pid::from_raw(id.cast_signed()),
                nix::sys::signal::SIGKILL,
            )
            .unwrap(),
        }
        let report = busy.report();
        assert!(
            matches!(&report, Report::Failed(why) if why.contains(reason)),
            "{report:?}"
        );
        eventually(|| {
            traced
                .iter()
                .all(|process| processes::has_exited(process.cast_signed()))
        });
    }
}

fn a_hit_in_a_child_removes_the_parents_breakpoint() {
    let mut busy = Busy::start("-O0");
    busy.hold("in_child");
    busy.expect_one_thread_held();
    let first_bytes = std::fs::read(busy.folder.path().join("progress")).unwrap();
    assert_ne!(first_bytes.last(), Some(&0xcc));
}
