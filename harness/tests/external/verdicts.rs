//! Normal behaviour of real clusters is not a violation, and `test` and `check` agree on the verdict.

use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};
use std::time::Duration;

use libtest_mimic::{Failed, Trial};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tempfile::TempDir;

use super::kinds::expect_kinds;
use super::{expect, perjury, store_file, write};

pub fn trials() -> Vec<Trial> {
    let no_python = Command::new("python3").arg("--version").output().is_err();
    let trial = |name: &str, test: fn() -> Result<(), Failed>| Trial::test(format!("verdicts: {name}"), test);
    let in_python = |name, test| trial(name, test).with_ignored_flag(no_python);
    vec![
        trial("followers may reject requests", rejecting_followers),
        trial("short faults at a leader that stays are not enough", no_failover),
        trial("guarantees and failover are validated", validated),
        in_python("a stale set fails only where that is forbidden", stale_set),
        in_python("transactions are checked at the declared level", isolation),
        in_python("a commit that is gone for good is a lost write", lost_commits),
        in_python("a failed write that is read is a violation", failed_write),
        trial("unreadable responses make the verdict unknown", unreadable),
        in_python("inferred offsets prove no violation", inferred_offsets),
        in_python("a stalled control node excuses a timeout", stalled),
        in_python("a driver's failed assertion is a violation", asserting_driver),
        trial("a run with a truncated history is not valid", truncated),
    ]
}

const TEST: &[&str] = &["test", "--system", "./mykv.toml", "--rate", "100", "--seed", "7"];

/// A folder with the store's file, and more lines under `[client]`.
fn store(habit: &str, client: &str) -> Result<TempDir, Failed> {
    let folder = tempfile::tempdir()?;
    write(folder.path(), &(store_file(habit)? + client))?;
    Ok(folder)
}

/// A folder with a one-node system whose driver is this Python function of `op` and the dictionary `state`.
fn scripted(ops: &str, function: &str, client: &str) -> Result<TempDir, Failed> {
    let folder = tempfile::tempdir()?;
    let driver = format!(
        "import json, sys, time\nstate = {{}}\ndef respond(op):\n{function}\ninput()\n\
         print(json.dumps({{'hello': 1, 'ops': {ops}}}), flush=True)\nfor line in sys.stdin:\n    op = json.loads(line)\n    \
         print(json.dumps({{'id': op['id'], **respond(op)}}), flush=True)\n"
    );
    std::fs::write(folder.path().join("driver.py"), driver)?;
    let file = format!(
        "[node]\ncount = 1\nstart = \"sleep 600\"\n[client]\ndriver = \"python3 driver.py\"\n{client}"
    );
    write(folder.path(), &file)?;
    Ok(folder)
}

/// Runs a short test with these kinds in its verdict, expects `check` to agree with it, and returns its output.
fn test(folder: &TempDir, more: &[&str], code: i32, kinds: &[&str]) -> Result<String, Failed> {
    let found = perjury(folder.path(), &[TEST, &["--time-limit", "2s"], more].concat())?;
    expect_kinds(folder.path(), found.clone(), code, kinds)?;
    expect(
        perjury(folder.path(), &["check", "results/runs/latest"])?,
        found.0.ok_or("no exit code")?,
        &[],
    )?;
    Ok(found.1)
}

fn expect_usage_error(folder: &TempDir, more: &[&str], words: &[&str]) -> Result<(), Failed> {
    expect(perjury(folder.path(), &[TEST, more].concat())?, 254, words)
}

fn rejecting_followers() -> Result<(), Failed> {
    for rule in ["", "fail = \"'not leader' in text\""] {
        let output = test(
            &store("last-leads", rule)?,
            // On a busy machine, too few compare-and-sets succeed in so short a test.
            &["--workload", "register"],
            0,
            &["valid linearizability"],
        )?;
        assert!(
            output.contains("n3 leads\n") && !output.contains(" term"),
            "{output}"
        );
    }
    Ok(())
}

fn asserting_driver() -> Result<(), Failed> {
    let function = "    if op['f'] == 'write':
        state[op['key']] = op['value']
    return {'ok': True, 'value': state.get(op['key'])}
import os
path = os.environ['ANTITHESIS_SDK_LOCAL_OUTPUT']
print(f'Assertion output will be sent to: \"{path}\"\\n')
fields = dict(assert_type='always', message='sorted', condition=False, hit=True, must_hit=True)
print(json.dumps({'antithesis_assert': fields}), file=open(path, 'w'), flush=True)";
    let folder = scripted("['read', 'write']", function, "")?;
    let file = std::fs::read_to_string(folder.path().join("mykv.toml"))?;
    write(
        folder.path(),
        &file.replace("[node]", "[node]\nassertions = true"),
    )?;
    test(&folder, &[], 1, &["failed-assertion"]).map(drop)
}

fn truncated() -> Result<(), Failed> {
    let folder = store("none", "")?;
    test(&folder, &["-w", "register"], 0, &[])?;
    let path = folder.path().join("results/runs/latest/history.jsonl");
    let history = std::fs::read_to_string(&path)?;
    std::fs::write(path, String::from_iter(history.split_inclusive('\n').take(50)))?;
    expect(
        perjury(folder.path(), &["check", "latest"])?,
        2,
        &["the history has only"],
    )
}

fn stale_set() -> Result<(), Failed> {
    let delayed = "    added = state.setdefault(op['key'], [])
    if op['f'] == 'add':
        added.append((time.time() + 1, op['value']))
    return {'ok': True, 'value': [value for at, value in added if at < time.time()]}";
    let folder = scripted("['read', 'add']", delayed, "promises = \"eventual\"")?;
    let output = test(&folder, &["-w", "set"], 0, &["valid set"])?;
    assert!(output.contains("Stale reads"), "{output}");
    let output = test(
        &folder,
        &["-w", "set", "--expect", "linearizable"],
        1,
        &["stale-read"],
    )?;
    assert!(!output.contains("lost"), "{output}");
    let folder = scripted(
        "['read', 'add']",
        &delayed.replace("+ 1", "+ op['value'] % 2 * 1e6"),
        "promises = \"eventual\"",
    )?;
    test(
        &folder,
        &["-w", "set", "--recovery-limit", "2s"],
        1,
        &["lost-write"],
    )
    .map(drop)
}

fn isolation() -> Result<(), Failed> {
    // Serializable, but early read-only transactions see the initial state.
    let old_snapshots = "    steps = op['value']
    is_short = len(steps) <= 4 and time.time() < state.setdefault('end', time.time() + 1.5)
    lists = {} if is_short and all(f == 'r' for f, _, _ in steps) else state
    for step in steps:
        elements = lists.setdefault(step[1], [])
        if step[0] == 'r':
            step[2] = list(elements)
        else:
            elements.append(step[2])
    return {'ok': True, 'value': steps}";
    let folder = scripted("['txn']", old_snapshots, "promises = \"snapshot-isolation\"")?;
    test(&folder, &[], 0, &["valid snapshot-isolation"])?;
    test(&folder, &["--expect", "serializable"], 0, &["valid serializable"])?;
    let output = test(
        &folder,
        &["--isolation", "strict-serializable"],
        1,
        &["invalid strict-serializable"],
    )?;
    assert!(
        output.contains("--isolation strict-serializable"),
        "the rerun command lacks the level:\n{output}"
    );
    expect_usage_error(
        &folder,
        &["-w", "bank", "--isolation", "read-committed"],
        &["allows the anomaly"],
    )?;
    expect_usage_error(
        &folder,
        &["-w", "register", "--isolation", "serializable"],
        &["does not check one"],
    )
}

fn lost_commits() -> Result<(), Failed> {
    let forgets_old_keys = "    for step in op['value']:
        if step[0] == 'r':
            step[2] = [] if len(op['value']) > 4 and step[1] == 'k0' else list(state.get(step[1], []))
        else:
            state.setdefault(step[1], []).append(step[2])
    return {'ok': True, 'value': op['value']}";
    let folder = scripted("['txn']", forgets_old_keys, "promises = \"read-committed\"")?;
    let options = ["--recovery-limit", "2s", "--keys", "5"];
    test(&folder, &options, 1, &["invalid durability"]).map(drop)
}

fn failed_write() -> Result<(), Failed> {
    let applies_anyway = "    if op['f'] == 'write':
        state[op['key']] = op['value']
        return {'fail': 'busy'} if op['value'] % 3 == 0 else {'ok': True}
    return {'ok': True, 'value': state.get(op['key'])}";
    let folder = scripted("['read', 'write']", applies_anyway, "")?;
    let output = test(&folder, &[], 1, &["aborted-read"])?;
    assert!(output.contains("`fail` rule of ./mykv.toml"), "{output}");
    Ok(())
}

fn unreadable() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    // Only the response for a missing key can be interpreted.
    write(
        folder.path(),
        &store_file("none")?.replace("json.value", "json.value|unb64|unb64|unb64"),
    )?;
    test(
        &folder,
        &["-w", "register", "--recovery-limit", "2s"],
        2,
        &["unreadable-responses"],
    )?;
    Ok(())
}

fn inferred_offsets() -> Result<(), Failed> {
    let shared_sequence = "    rows = state.setdefault('rows', [])
    if op['f'] == 'send':
        rows.append((op['key'], op['value']))
        return {'ok': True, 'value': len(rows) - 1}
    return {'ok': True, 'value': [message for key, message in rows[op['value']:] if key == op['key']]}";
    let options = ["-w", "kafka", "--recovery-limit", "2s"];
    let folder = scripted("['send', 'poll']", shared_sequence, "")?;
    test(&folder, &options, 2, &["unreadable-responses"])?;
    let skips = shared_sequence
        .replace("setdefault('rows'", "setdefault(op['key']")
        .replace("if key == op['key']", "if message % 10");
    test(&scripted("['send', 'poll']", &skips, "")?, &options, 1, &[]).map(drop)
}

fn no_failover() -> Result<(), Failed> {
    let folder = store("last-leads", "fail = \"'not leader' in text\"")?;
    let faults = [
        "--nemesis",
        "pause",
        "--target",
        "leader",
        "--interval",
        "1s",
        "--time-limit",
        "3s",
    ];
    let run = || perjury(folder.path(), &[TEST, &faults].concat());
    let found = run()?;
    expect(found.clone(), 2, &["0 failovers observed"])?;
    expect_kinds(folder.path(), found, 2, &["no-failover"])?;
    let file = std::fs::read_to_string(folder.path().join("mykv.toml"))?;
    write(
        folder.path(),
        &file.replace("[node]", "[node]\nfailover = \"never\""),
    )?;
    expect(run()?, 0, &[])
}

fn stalled() -> Result<(), Failed> {
    let dies_down = "    if time.time() > state.setdefault('end', time.time() + 1):
        return {'info': 'timeout'}
    return {'ok': True, 'value': None} if op['f'] == 'read' else {'info': 'timeout'}";
    let folder = scripted("['read', 'write']", dies_down, "")?;
    let mut control = Command::new(env!("CARGO_BIN_EXE_perjury"))
        .args([TEST, &["--time-limit", "2s", "--recovery-limit", "3s"]].concat())
        .current_dir(folder.path())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let mut progress = BufReader::new(control.stderr.take().ok_or("no stderr")?).lines();
    progress.find(|line| line.as_ref().is_ok_and(|line| line.contains("waiting until")));
    let pid = Pid::from_raw(control.id().cast_signed());
    kill(pid, Signal::SIGSTOP)?;
    std::thread::sleep(Duration::from_secs(4));
    kill(pid, Signal::SIGCONT)?;
    let mut output = String::new();
    control
        .stdout
        .take()
        .ok_or("no stdout")?
        .read_to_string(&mut output)?;
    expect_kinds(
        folder.path(),
        (control.wait()?.code(), output),
        2,
        &["overload", "unknown liveness"],
    )?;
    expect(perjury(folder.path(), &["check", "results/runs/latest"])?, 2, &[])
}

fn validated() -> Result<(), Failed> {
    expect_usage_error(
        &store("none", "promises = \"snapshot\"")?,
        &[],
        &["mykv.toml:9: unknown guarantee", "snapshot-isolation"],
    )?;
    expect_usage_error(
        &store("none", "promises = [\"regular\", \"eventual\"]")?,
        &[],
        &["at most one"],
    )?;
    let folder = store("none", "promises = [\"regular\", \"serializable\"]")?;
    test(&folder, &[], 0, &["valid regularity"])?;
    write(
        folder.path(),
        &store_file("none")?.replace("[node]", "[node]\nfailover = \"soon\""),
    )?;
    expect_usage_error(&folder, &[], &["mykv.toml:2: `failover` must be a duration"])
}
