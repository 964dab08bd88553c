//! The faults, checkers and log patterns that a system file defines, when they go wrong. `tests/scenarios` has the cases in which
//! they find bugs.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use libtest_mimic::{Failed, Trial};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::{expect, perjury, store_file, write};

pub fn trials() -> Vec<Trial> {
    vec![
        Trial::test(
            "own checker: Ctrl-C kills it, and the run is stored",
            interrupted_checker,
        ),
        Trial::test(
            "own faults: a value stays one argument, and replay repeats the fault",
            arguments,
        ),
        Trial::test(
            "own faults: a command that hangs or is missing is no violation",
            failing_commands,
        ),
        Trial::test("own faults: Ctrl-C undoes them, in test and try", interrupted),
        Trial::test("own faults: a background process ends with the run", background)
            .with_ignored_flag(!cfg!(target_os = "linux")),
        Trial::test(
            "own checks: try reports a driver that does not respond",
            silent_driver,
        ),
        Trial::test(
            "own faults: undefined names are rejected before the start",
            rejected,
        ),
        Trial::test(
            "own checks: only a message with exit code 1 is a violation",
            checkers,
        ),
        Trial::test("own checks: a log line has the time of its arrival", logs),
    ]
}

const TEST: &[&str] = &[
    "test",
    "--system",
    "./mykv.toml",
    "--rate",
    "100",
    "--seed",
    "7",
    "--time-limit",
    "2s",
];

/// The test store with more keys under `[node]`, and more tables. It is started by `wrap.sh`, which runs `before` first.
pub fn prepare(before: &str, node: &str, tables: &str) -> Result<tempfile::TempDir, Failed> {
    let folder = tempfile::tempdir()?;
    std::fs::write(folder.path().join("wrap.sh"), format!("{before}\nexec \"$@\""))?;
    let file = store_file("none")?.replace("start  = \"", "start  = \"env DATA={{ data }} sh wrap.sh ");
    write(
        folder.path(),
        &format!(
            "{}\n{tables}",
            file.replace("[node]", &format!("[node]\nfailover = \"never\"\n{node}"))
        ),
    )?;
    Ok(folder)
}

fn test(folder: &Path, more: &[&str]) -> Result<(Option<i32>, String), Failed> {
    perjury(folder, &[TEST, more].concat())
}

fn arguments() -> Result<(), Failed> {
    let fault = "[fault.note]\ndo = '''\necho 42\nmkdir -p {{ json }}-{{ note }} \"in quotes {{ note }}\"'''";
    let folder = prepare("", "", fault)?;
    let note = "a b'c\"d; $(touch x) #\\\ne";
    expect(
        test(
            folder.path(),
            &["--nemesis", "note", "--set", &format!("note={note}")],
        )?,
        0,
        &["note on n"],
    )?;
    let made = [format!("42-{note}"), format!("in quotes {note}")].map(|name| folder.path().join(name));
    made.iter().try_for_each(std::fs::remove_dir)?;
    expect(perjury(folder.path(), &["replay"])?, 0, &["note on n"])?;
    assert!(made.iter().all(|path| path.is_dir()) && !folder.path().join("x").exists());
    Ok(())
}

fn failing_commands() -> Result<(), Failed> {
    let tables = "[fault.hangs]\ndo = 'sleep 600'\ntimeout = '1s'\n\
                  [fault.missing]\ndo = './no-such-program {{ data }}'\nstopped = true";
    let folder = prepare("", "", tables)?;
    for (fault, code, words) in [
        ("hangs", 2, "still running after 1 s"),
        ("missing", 254, "no-such-program, which was not found"),
    ] {
        expect(test(folder.path(), &["--nemesis", fault])?, code, &[words])?;
    }
    Ok(())
}

fn interrupted() -> Result<(), Failed> {
    let inject =
        r#"{"kind": "external", "target": {"nodes": ["n1"]}, "action": {"defined": {"name": "mark"}}}"#;
    let test = [
        "test",
        "--system",
        "./mykv.toml",
        "--plan",
        "plan.json",
        "--time-limit",
        "5m",
    ];
    // Without Ctrl-C, the second `do` would hang for longer than any test may take.
    let hangs = r#"sh -c "touch marked; sleep 3000""#;
    for (arguments, action) in [
        (&test[..], "touch marked"),
        (&test, hangs),
        (&["try", "./mykv.toml"], hangs),
    ] {
        let folder = prepare(
            "",
            "",
            &format!("[fault.mark]\ndo = '{action}'\nundo = 'rm marked'\ntimeout = '50m'"),
        )?;
        std::fs::write(
            folder.path().join("plan.json"),
            format!(r#"{{"steps": [{{"at_ms": 100, "id": 1, "inject": {inject}}}]}}"#),
        )?;
        let mut child = Command::new(env!("CARGO_BIN_EXE_perjury"))
            .args(arguments)
            .current_dir(&folder)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        let marked = folder.path().join("marked");
        let was_marked = eventually(|| marked.exists());
        kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGINT)?;
        eventually(|| child.try_wait().is_ok_and(|status| status.is_some()));
        child.kill()?;
        assert_eq!(
            (child.wait()?.code(), was_marked, marked.exists()),
            (Some(130), true, false),
            "{arguments:?}, {action}"
        );
    }
    Ok(())
}

fn interrupted_checker() -> Result<(), Failed> {
    let table = r#"[workload.register]
check = 'sh -c "echo $$ > new; mv new pid; exec sleep 3000"'"#;
    let folder = prepare("", "", table)?;
    let mut child = Command::new(env!("CARGO_BIN_EXE_perjury"))
        .args("test --system ./mykv.toml --store runs -w register -t 1s --check-limit 50m".split(' '))
        .current_dir(&folder)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    let pid = folder.path().join("pid");
    eventually(|| pid.exists());
    kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGINT)?;
    eventually(|| child.try_wait().is_ok_and(|status| status.is_some()));
    child.kill()?;
    assert_eq!(child.wait()?.code(), Some(130));
    let checker = Pid::from_raw(std::fs::read_to_string(pid)?.trim().parse()?);
    assert!(kill(checker, None).is_err());
    assert!(folder.path().join("runs/latest/verdict.json").exists());
    Ok(())
}

fn eventually(mut holds: impl FnMut() -> bool) -> bool {
    let began = Instant::now();
    while !holds() && began.elapsed() < Duration::from_secs(60) {
        std::thread::sleep(Duration::from_millis(20));
    }
    holds()
}

fn background() -> Result<(), Failed> {
    // Each process holds the lock for as long as it lives.
    for script in ["flock -s held sleep 100 &", "setsid -f flock -s held sleep 100"] {
        let folder = prepare("", "", &format!("[fault.load]\ndo = \"sh -c '{script}'\""))?;
        expect(test(folder.path(), &["--nemesis", "load"])?, 0, &["load on n"])?;
        let mut lock = Command::new("flock");
        lock.args(["-n", "held", "true"]).current_dir(&folder);
        assert!(folder.path().join("held").exists());
        assert!(
            eventually(|| lock.status().is_ok_and(|status| status.success())),
            "{script}"
        );
    }
    Ok(())
}

/// The test store with a shell script as its driver, which runs `body` for each `$request` with its `$id`.
pub fn with_driver(operations: &str, body: &str) -> Result<tempfile::TempDir, Failed> {
    let folder = prepare("", "", "")?;
    let file = std::fs::read_to_string(folder.path().join("mykv.toml"))?;
    let (nodes, _) = file.split_once("[client]").ok_or("no clients")?;
    write(
        folder.path(),
        &format!("{nodes}[client]\ndriver = 'sh driver.sh'"),
    )?;
    let script = format!(
        r#"read hello; echo '{{"hello":1,"ops":{operations}}}'
        while read request; do id=${{request#*\"id\":}}; id=${{id%%,*}}; {body}; done"#
    );
    std::fs::write(folder.path().join("driver.sh"), script)?;
    Ok(folder)
}

fn silent_driver() -> Result<(), Failed> {
    let folder = with_driver(r#"["generate"]"#, "echo KeyError >&2")?;
    expect(
        perjury(folder.path(), &["try", "./mykv.toml"])?,
        254,
        &["the driver did not respond", "KeyError"],
    )
}

fn rejected() -> Result<(), Failed> {
    let folder = prepare(
        "",
        "",
        "[fault.compact]\ndo = 'true'\n[workload.register]\ncheck = './no-checker'",
    )?;
    let inject =
        r#"{"kind": "external", "target": {"nodes": ["n1"]}, "action": {"defined": {"name": "wipe"}}}"#;
    std::fs::write(
        folder.path().join("plan.json"),
        format!(r#"{{"steps": [{{"at_ms": 1, "id": 1, "inject": {inject}}}]}}"#),
    )?;
    for (option, value, words) in [
        ("--nemesis", "compcat", "did you mean \"compact\"?"),
        ("--nemesis", "membership", "has no [membership] table"),
        ("--nemesis", "disk-truncate", "corrupt = "),
        ("--nemesis", "upgrade", "has no `releases`"),
        ("--target", "storage", "unknown target \"storage\""),
        ("--plan", "plan.json", "has no [fault.wipe]"),
        ("--workload", "queue", "enqueue = "),
        ("--workload", "register", "./no-checker, which was not found"),
    ] {
        expect(test(folder.path(), &[option, value])?, 254, &[words])?;
    }
    let file = std::fs::read_to_string(folder.path().join("mykv.toml"))?.replace(
        "[client]",
        "[client]\nenqueue = 'PUT /kv/{{ key }} {{ value }}'\ndequeue = ['GET /kv/{{ key }}', 'json.value']",
    );
    write(folder.path(), &file)?;
    let linearizable = test(
        folder.path(),
        &["--workload", "queue", "--expect", "linearizable"],
    )?;
    expect(linearizable, 254, &["use --expect exactly-once or fifo"])?;
    assert!(!folder.path().join("results").exists());
    write(folder.path(), &file.replace("GET /health", "./wrap.sh"))?;
    expect(
        test(folder.path(), &["--workload", "queue"])?,
        255,
        &["`ready`: ./wrap.sh: Permission denied"],
    )?;
    Ok(())
}

fn checkers() -> Result<(), Failed> {
    let folder = prepare("", "", "[workload.register]\ncheck = 'sh check.sh'")?;
    let run = |script: &str| {
        std::fs::write(folder.path().join("check.sh"), script)?;
        test(
            folder.path(),
            &["--workload", "register", "--nodes", "1", "--check-limit", "5s"],
        )
    };
    expect(
        run("grep -q '\"f\":\"write\"' \"$1\" && echo Has writes.")?,
        0,
        &["valid own checker: Has writes.", "valid linearizability"],
    )?;
    expect(
        run("echo KeyError >&2; exit 1")?,
        2,
        &["gave no verdict: KeyError"],
    )?;
    expect(run("echo half way; exit 3")?, 2, &["exit code 3"])?;
    expect(
        run("echo 'The sum is wrong.'; echo 'It is 7.'; exit 1")?,
        1,
        &["INVALID  The sum is wrong.", "It is 7."],
    )?;
    // The stored verdict stays, and the command does not run again.
    std::fs::write(folder.path().join("check.sh"), "touch ran")?;
    expect(
        perjury(folder.path(), &["check", "results/runs/latest"])?,
        1,
        &["The sum is wrong."],
    )?;
    assert!(!folder.path().join("ran").exists());
    Ok(())
}

fn logs() -> Result<(), Failed> {
    let late = "[fault.log]\ndo = 'touch {{ data }}/now'";
    let folder = prepare(
        "(until [ -e $DATA/now ]; do sleep 0.05; done; echo panicked) &",
        "fail_on_log = 'panicked'",
        late,
    )?;
    let (_, printed) = test(folder.path(), &["--nemesis", "log"])?;
    let seconds = |text: &str| text.trim().parse::<f64>().ok();
    // The fault is printed only when its command has ended, which can be after the match. It does not start before its planned time.
    let record: serde_json::Value = serde_json::from_slice(&std::fs::read(
        folder.path().join("results/runs/latest/test.json"),
    )?)?;
    let ready = printed
        .lines()
        .find_map(|line| seconds(line.split_once(" s  cluster ready")?.0));
    let injected = ready
        .zip(record["plan"]["steps"][0]["at_ms"].as_f64())
        .map(|(ready, ms)| ready + ms / 1e3);
    let matched = printed
        .split_once("\"panicked\" at about ")
        .and_then(|(_, rest)| seconds(rest.split_once(' ')?.0));
    assert!(
        injected.is_some() && matched.map(|at| at + 0.1) >= injected,
        "{printed}"
    );
    Ok(())
}
