//! Recovery of real processes, and the cases in which a failure to recover is not the system's fault.

use std::path::Path;

use libtest_mimic::{Failed, Trial};
use perjury_results::RunFolder;

use super::kinds::expect_kinds;
use super::own_faults::{prepare, with_driver};
use super::perjury;

pub fn trials() -> Vec<Trial> {
    vec![
        Trial::test(
            "recovery: a node that is never ready again has not recovered",
            unready,
        ),
        Trial::test(
            "recovery: a role without clients has to listen again",
            silent_role,
        ),
        Trial::test(
            "recovery: processes are restarted in the order of the file",
            order,
        ),
        Trial::test("recovery: a node has to start after a failpoint", failpoint),
        Trial::test(
            "recovery: a fault that was half undone is no violation",
            half_undone,
        ),
        Trial::test(
            "recovery: a driver that stops reading is no violation",
            hung_driver,
        ),
        Trial::test("recovery: a log line does not make a disk full", log_wording),
        Trial::test("recovery: two different panics are two kinds of crash", panics),
        Trial::test("recovery: an own checker needs its final reads", cut_short),
        Trial::test("recovery: a fault after the time limit is a gap", late_fault),
    ]
}

const KILL: &str = r#"{"kind": "kill", "target": {"nodes": ["n2"]}, "crash": "kill"}"#;
const OWN: &str =
    r#"{"kind": "external", "target": {"nodes": ["n2"]}, "action": {"defined": {"name": "own"}}}"#;

/// Runs a short test with one fault.
fn run(folder: &Path, fault: &str, at_ms: u64, more: &[&str]) -> Result<(Option<i32>, String), Failed> {
    let heal_ms = at_ms + 200;
    let plan = format!(
        r#"{{"steps": [{{"at_ms": {at_ms}, "id": 1, "inject": {fault}}}, {{"at_ms": {heal_ms}, "id": 1, "heal": true}}]}}"#
    );
    std::fs::write(folder.join("plan.json"), plan)?;
    let test = "test --system ./mykv.toml --plan plan.json --rate 100 --time-limit 1500ms --recovery-limit 5s --seed 7";
    perjury(folder, &[&test.split(' ').collect::<Vec<_>>(), more].concat())
}

/// Expects a result of [`run`] with a fault after 500 ms.
fn expect(folder: &Path, fault: &str, code: i32, kind: &str) -> Result<(), Failed> {
    expect_kinds(folder, run(folder, fault, 500, &[])?, code, &[kind])
}

fn edit(folder: &Path, change: impl FnOnce(String) -> String) -> Result<(), Failed> {
    let path = folder.join("mykv.toml");
    Ok(std::fs::write(&path, change(std::fs::read_to_string(&path)?))?)
}

fn unready() -> Result<(), Failed> {
    let folder = prepare(
        "[ -e $DATA/started ] && touch $DATA/broken; touch $DATA/started",
        "",
        "",
    )?;
    edit(folder.path(), |file| {
        file.replace("GET /health", "test ! -e {{ data }}/broken")
    })?;
    expect(folder.path(), KILL, 1, "not-recovered")
}

fn silent_role() -> Result<(), Failed> {
    let folder = prepare(
        "[ -e $DATA/started ] && exec sleep 600; touch $DATA/started",
        "",
        "",
    )?;
    edit(folder.path(), |file| {
        let start = file
            .lines()
            .find(|line| line.starts_with("start"))
            .unwrap_or_default();
        let start = start.replace("all.http", "name");
        let client = &file[file.find("[client]").unwrap_or_default()..];
        let storage = start.replace("http.listen", "rpc.listen");
        format!(
            "[node]\nfailover = 'never'\nstart_timeout = '4s'\n[role.gateway]\n{start}\n[role.storage]\n{storage}\n{client}"
        )
    })?;
    expect(folder.path(), KILL, 1, "not-recovered")
}

fn order() -> Result<(), Failed> {
    let folder = prepare("sleep 0.5; touch store-is-up", "", "")?;
    edit(folder.path(), |file| {
        let gateway = "[node.gateway]\nstart = \"sh -c 'rm store-is-up && exec sleep 600'\"\n[client]";
        let store = "[node]\ncount = 1\nfailover = 'never'\n[node.store]";
        file.replace("[node]\nfailover = \"never\"", store)
            .replace("[client]", gateway)
    })?;
    let (code, output) = run(folder.path(), &KILL.replace("n2", "n1"), 1_000, &[])?;
    assert!(matches!(code, Some(0 | 2)), "{output}");
    Ok(())
}

fn failpoint() -> Result<(), Failed> {
    let before = "[ -e $DATA/started ] && exit 1; touch $DATA/started; echo $$ | tee $DATA/pid > $(basename $DATA).pid";
    for (action, code, kind) in [
        ("do = \"sh -c 'kill $(cat n2.pid)'\"", 1, "crash"),
        (
            "do = \"sh -c 'kill $(cat {{ data }}/pid)'\"",
            2,
            "recovery-not-shown",
        ),
    ] {
        let folder = prepare(before, "", &format!("[fault.own]\n{action}\ncrashes = true"))?;
        expect(folder.path(), OWN, code, kind)?;
    }
    Ok(())
}

fn half_undone() -> Result<(), Failed> {
    let fault = "[fault.own]\ndo = '''\ntouch {{ data }}/broken\nfalse'''\nundo = '''\nfalse\nrm {{ data }}/broken'''";
    let folder = prepare("", "", fault)?;
    edit(folder.path(), |file| {
        file.replace("GET /health", "test ! -e {{ data }}/broken")
    })?;
    expect(folder.path(), OWN, 2, "fault-not-undone")
}

fn hung_driver() -> Result<(), Failed> {
    let body = r#"[ $((n += 1)) -gt 20 ] && exec sleep 600; echo "{\"id\":$id,\"ok\":true,\"value\":$n}""#;
    let folder = with_driver(r#"["generate"]"#, body)?;
    // Enough requests to fill its pipe.
    let load = ["--workload", "unique-ids", "--concurrency", "1000", "--rate", "0"];
    let test = [
        "test",
        "--system",
        "./mykv.toml",
        "--time-limit",
        "1s",
        "--recovery-limit",
        "2s",
    ];
    let result = perjury(folder.path(), &[&test[..], &load].concat())?;
    expect_kinds(folder.path(), result, 2, &["driver-timeout"])
}

fn log_wording() -> Result<(), Failed> {
    let before = "echo 'No space left on device (os error 28)'; echo $$ > $DATA/pid";
    let folder = prepare(
        before,
        "",
        "[fault.own]\ndo = \"sh -c 'kill $(cat {{ data }}/pid)'\"",
    )?;
    expect(folder.path(), OWN, 1, "crash")
}

fn panics() -> Result<(), Failed> {
    let kinds = |message: &str| -> Result<Vec<String>, Failed> {
        // The stack trace is longer than the lines that a failure quotes.
        let before = format!(
            "trap 'echo panicked: {message}; seq 400; exit 101' TERM; echo $$ > $DATA/pid; \"$@\" & wait"
        );
        let folder = prepare(
            &before,
            "",
            "[fault.own]\ndo = \"sh -c 'kill $(cat {{ data }}/pid)'\"",
        )?;
        expect(folder.path(), OWN, 1, "crash")?;
        let verdict = RunFolder::at(folder.path().join("results/runs/latest")).verdict()?;
        Ok(verdict.ok_or("no verdict")?.failure_kinds())
    };
    let first = kinds("no entry 7")?;
    assert_eq!(kinds("no entry 12")?, first);
    assert!(!kinds("the term went back")?.contains(&first[0]), "{first:?}");
    Ok(())
}

fn cut_short() -> Result<(), Failed> {
    let tables = "[fault.own]\ndo = 'true'\nundo = 'false'\n[workload.register]\ncheck = \"sh -c 'echo Lost.; exit 1'\"";
    let folder = prepare("", "", tables)?;
    expect_kinds(
        folder.path(),
        run(folder.path(), OWN, 500, &["--workload", "register"])?,
        255,
        &["cut-short"],
    )
}

fn late_fault() -> Result<(), Failed> {
    let folder = prepare("", "", "")?;
    expect_kinds(
        folder.path(),
        run(folder.path(), KILL, 9_000, &[])?,
        2,
        &["fault-not-injected"],
    )
}
