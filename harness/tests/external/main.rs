//! End-to-end tests of external systems: system files, `perjury try`, fault injection and verdicts.

mod containers;
mod data_checks;
mod files;
mod kinds;
mod known;
mod library;
mod logs;
mod own_checks;
mod own_faults;
mod power;
mod recovery;
mod regressions;
mod restarts;
mod search;
mod store;
mod try_system;
mod unchanged;
mod verdicts;

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, ExitCode, Output, Stdio};
use std::time::{Duration, Instant};

use libtest_mimic::{Arguments, Failed, Trial};
use perjury_external::environment::{ExternalCluster, ExternalConfig};
use perjury_inject::net::LoopbackNet;
use perjury_nemesis::{ClockFault, Crash, Node, ResolvedFault};
use perjury_runner::{Action, Input};
use perjury_system_file::SystemFile;
use serde_json::json;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if arguments.first().is_some_and(|first| first == store::STORE) {
        return store::main(&arguments[1..]);
    }
    let mut trials = vec![
        Trial::test("a_correct_store_passes_with_kills_and_pauses", passes),
        Trial::test("a_store_that_loses_writes_is_invalid", lost_writes),
        Trial::test("a_system_file_is_validated_before_anything_starts", validated),
        Trial::test(
            "a_missing_operation_is_reported_with_the_line_to_add",
            missing_operation,
        ),
        Trial::test("a_correct_system_file_passes_try", passes_try),
        Trial::test("no_program_outlives_a_control_node_that_is_killed", no_orphans),
        Trial::test(
            "a_fault_that_is_healed_while_it_is_injected_is_undone",
            healed_at_once,
        ),
        Trial::test(
            "a_driver_that_lacks_operations_gets_a_supported_workload_suggested",
            missing_driver_operation,
        ),
        Trial::test("faults_that_overlap_at_a_node_are_each_reported", overlapping),
    ];
    trials.extend(library::trials());
    trials.extend(own_checks::trials());
    trials.extend(logs::trials());
    trials.extend(own_faults::trials());
    trials.extend(search::trials());
    trials.extend(data_checks::trials());
    trials.extend(known::trials());
    trials.extend(power::trials());
    trials.extend(try_system::trials());
    trials.extend(files::trials());
    trials.extend(unchanged::trials());
    trials.extend(recovery::trials());
    trials.extend(restarts::trials());
    trials.extend(regressions::trials());
    trials.extend(verdicts::trials());
    trials.extend(MISTAKES.iter().map(|mistake| {
        let name = format!("try: {}", mistake.name);
        Trial::test(name, || try_reports(mistake))
    }));
    if cfg!(target_os = "linux") {
        trials.extend([
            Trial::test("containers: a correct store passes", containers::passes),
            Trial::test("containers: unsupported faults are rejected", containers::refuses),
        ]);
    }
    let mut arguments = Arguments::from_args();
    // The tests mostly wait, so there are more of them than cores.
    arguments.test_threads.get_or_insert(10);
    libtest_mimic::run(&arguments, trials).exit_code()
}

/// A bug in the test store or an error in its system file, and the message that reports it.
struct Mistake {
    name: &'static str,
    /// The store's `MISTAKE` argument.
    store: &'static str,
    /// A replacement in the system file, as (old, new).
    edit: (&'static str, &'static str),
    words: &'static str,
}

const MISTAKES: &[Mistake] = &[
    Mistake {
        name: "one address for listening and calling",
        store: "none",
        edit: ("{{ all.http }}", "{{ all.http.listen }}"),
        words: "a partition would not affect",
    },
    Mistake {
        name: "a node that ignores its port",
        store: "ignores-its-port",
        edit: ("[node]", "[node]\npatience = \"4s\""),
        words: "ignores its port",
    },
    Mistake {
        name: "a hard-coded port",
        store: "none",
        edit: ("{{ http.listen }}", "127.0.0.1:8080"),
        words: "pass {{ http.listen }}",
    },
    Mistake {
        name: "a program that becomes a daemon",
        store: "becomes-a-daemon",
        edit: ("", ""),
        words: "must stay in the foreground",
    },
    Mistake {
        name: "a program that takes the same port on every node",
        store: "takes-one-port",
        edit: ("", ""),
        words: "its address is already in use",
    },
];

/// Writes a system file into a folder.
fn write(folder: &Path, text: &str) -> Result<(), Failed> {
    std::fs::write(folder.join("mykv.toml"), text)?;
    Ok(())
}

fn store_file(mistake: &str) -> Result<String, Failed> {
    Ok(store::system_file(&std::env::current_exe()?, mistake))
}

fn perjury(folder: &Path, arguments: &[&str]) -> Result<(Option<i32>, String), Failed> {
    let Output {
        status,
        stdout,
        stderr,
    } = Command::new(env!("CARGO_BIN_EXE_perjury"))
        .args(arguments)
        .current_dir(folder)
        .output()?;
    let output = String::from_utf8_lossy(&stdout) + String::from_utf8_lossy(&stderr);
    Ok((status.code(), output.into_owned()))
}

fn expect(found: (Option<i32>, String), code: i32, words: &[&str]) -> Result<(), Failed> {
    let (status, output) = found;
    if status == Some(code) && words.iter().all(|word| output.contains(word)) {
        return Ok(());
    }
    Err(format!("expected exit {code} with {words:?}, found {status:?}:\n{output}").into())
}

/// Runs `perjury test` on the test store with this bug.
fn test(mistake: &str, more: &[&str]) -> Result<(Option<i32>, String), Failed> {
    let folder = tempfile::tempdir()?;
    let file = store_file(mistake)?.replace("[node]", "[node]\nfailover = \"never\"");
    write(folder.path(), &file)?;
    let defaults = ["test", "--system", "./mykv.toml", "--rate", "100", "--seed", "7"];
    perjury(folder.path(), &[&defaults, more].concat())
}

/// The faults are long and leave two nodes up, so that operations succeed during each, even on a busy machine.
fn passes() -> Result<(), Failed> {
    let steps = json!([
        {"at_ms": 500, "id": 1, "inject": {"kind": "kill", "target": {"nodes": ["n2"]}, "crash": "kill"}},
        {"at_ms": 4000, "id": 1, "heal": true},
        {"at_ms": 4500, "id": 2, "inject": {"kind": "pause", "target": {"nodes": ["n3"]}}},
        {"at_ms": 7500, "id": 2, "heal": true},
    ]);
    let plan = tempfile::NamedTempFile::new()?;
    std::fs::write(&plan, json!({"steps": steps}).to_string())?;
    let found = test(
        "none",
        &[
            "-w",
            "register",
            "-t",
            "8s",
            "--plan",
            &plan.path().to_string_lossy(),
        ],
    )?;
    // The store reports no term.
    assert!(!found.1.contains(" term"), "{}", found.1);
    expect(found, 0, &["linearizable", "n1 leads\n"])
}

fn lost_writes() -> Result<(), Failed> {
    let more = [
        "--workload",
        "register",
        "--time-limit",
        "60s",
        "--stop-on-violation",
    ];
    let found = test("loses-writes", &more)?;
    expect(found, 1, &["Expected: registers are linearizable"])
}

fn validated() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let good = store_file("none")?;
    for (from, to, words) in [
        (
            "ready ",
            "redy ",
            "mykv.toml:3: unknown key `redy` in [node]; did you mean `ready`?",
        ),
        ("write =", "wriet =", "did you mean `write`?"),
        ("{{ all.http }}", "{{ all.htpp }}", "did you mean {{ http }}?"),
        ("json.value", "jsn.value", "did you mean json?"),
        ("json.value", "json.[", "mykv.toml:7: `read`"),
        ("GET /health\"", "GET /health", "mykv.toml:3"),
    ] {
        write(folder.path(), &good.replacen(from, to, 1))?;
        expect(
            perjury(folder.path(), &["test", "--system", "./mykv.toml"])?,
            254,
            &[words],
        )?;
    }
    Ok(())
}

fn missing_operation() -> Result<(), Failed> {
    let found = test("none", &["--workload", "set"])?;
    expect(
        found,
        254,
        &["members = [\"GET /set/{{ key }}\", \"json\"]", "add "],
    )
}

fn missing_driver_operation() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let welcome = r#"read hello; echo '{"hello":1,"ops":["read","add"]}'; read end"#;
    std::fs::write(folder.path().join("driver.sh"), welcome)?;
    let good = store_file("none")?;
    let (nodes, _) = good.split_once("[client]").ok_or("no clients")?;
    write(
        folder.path(),
        &format!("{nodes}[client]\ndriver = \"sh driver.sh\""),
    )?;
    let found = perjury(
        folder.path(),
        &["test", "--system", "./mykv.toml", "-w", "register"],
    )?;
    expect(found, 255, &["register also needs write: try --workload set"])
}

fn clock_jump() -> ResolvedFault {
    ResolvedFault::Clock {
        nodes: [Node(1)].into(),
        skew: ClockFault::Jump { offset_ms: 5_000 },
    }
}

fn healed_at_once() -> Result<(), Failed> {
    let actions = vec![
        Action::Inject {
            id: 1,
            fault: clock_jump(),
        },
        Action::Heal { id: 1 },
    ];
    assert_eq!(reported_events(actions)?, ["injected 1", "healed 1"]);
    Ok(())
}

fn overlapping() -> Result<(), Failed> {
    let inject = |id, fault| Action::Inject { id, fault };
    let kill = ResolvedFault::Kill {
        nodes: [Node(1)].into(),
        crash: Crash::Kill,
    };
    for second in [clock_jump(), kill] {
        assert_eq!(
            reported_events(vec![inject(2, clock_jump()), inject(1, second)])?,
            ["injected 2", "injected 1"]
        );
    }
    Ok(())
}

/// Performs these actions at once on a one-node cluster, and returns the injections and heals that it reports.
fn reported_events(mut pending: Vec<Action>) -> Result<Vec<String>, Failed> {
    let folder = tempfile::tempdir()?;
    let system_file = SystemFile::parse(
        "mykv.toml",
        folder.path(),
        &store_file("none")?,
        &Default::default(),
    )?;
    let config = ExternalConfig {
        program: Some(env!("CARGO_BIN_EXE_perjury").into()),
        ..ExternalConfig::new(system_file, 1, folder.path().to_owned())
    };
    let mut reported = Vec::new();
    let expected = pending.len();
    pending.push(Action::Wake(20_000_000_000));
    let mut step = |_: u64, input: Input, actions: &mut Vec<Action>| {
        match input {
            Input::Started => actions.append(&mut pending),
            Input::Injected { id, .. } => reported.push(format!("injected {id}")),
            Input::Healed { id, .. } => reported.push(format!("healed {id}")),
            Input::Woke => actions.push(Action::Finish),
            _ => {}
        }
        if reported.len() == expected {
            actions.push(Action::Finish);
        }
    };
    ExternalCluster::start(config, Box::new(LoopbackNet::default()))?.run(&mut step, &mut |_| {});
    Ok(reported)
}

fn run_try(mistake: &str, edit: (&str, &str)) -> Result<(Option<i32>, String), Failed> {
    let folder = tempfile::tempdir()?;
    write(folder.path(), &store_file(mistake)?.replacen(edit.0, edit.1, 1))?;
    perjury(folder.path(), &["try", "./mykv.toml"])
}

fn passes_try() -> Result<(), Failed> {
    expect(run_try("none", ("", ""))?, 0, &["no mistake found", "n1 leads"])
}

fn no_orphans() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    // Not a bug's name, but a unique argument that identifies the nodes' processes in `ps`.
    let word = format!("known-by-{}", std::process::id());
    write(folder.path(), &store_file(&word)?)?;
    let mut control = Command::new(env!("CARGO_BIN_EXE_perjury"))
        .args(["cluster", "--system", "./mykv.toml"])
        .current_dir(folder.path())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()?;
    let lines = BufReader::new(control.stdout.take().ok_or("no output")?).lines();
    let up = lines.take(3).map_while(Result::ok).count();
    let running = || -> std::io::Result<usize> {
        let listed = Command::new("ps").args(["-A", "-o", "args"]).output()?;
        let listed = String::from_utf8_lossy(&listed.stdout).into_owned();
        Ok(listed.lines().filter(|line| line.contains(&word)).count())
    };
    let before = running()?;
    control.kill()?;
    control.wait()?;
    let deadline = Instant::now() + Duration::from_secs(30);
    while running()? > 0 && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(20));
    }
    match (up, before, running()?) {
        (3, 3.., 0) => Ok(()),
        (up, before, after) => {
            Err(format!("{up} nodes started {before} processes, and {after} are left").into())
        }
    }
}

fn try_reports(mistake: &Mistake) -> Result<(), Failed> {
    let words = [mistake.words];
    expect(run_try(mistake.store, mistake.edit)?, 254, &words)
}
