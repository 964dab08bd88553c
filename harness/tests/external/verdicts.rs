//! Verdicts that rest on the control node's own process, or on a driver's.

use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};
use std::time::Duration;

use libtest_mimic::{Failed, Trial};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tempfile::TempDir;

use super::kinds::expect_kinds;
use super::{expect, perjury, write};

pub fn trials() -> Vec<Trial> {
    let no_python = Command::new("python3").arg("--version").output().is_err();
    let in_python = |name: &str, test: fn() -> Result<(), Failed>| {
        Trial::test(format!("verdicts: {name}"), test).with_ignored_flag(no_python)
    };
    vec![
        in_python("a stalled control node excuses a timeout", stalled),
        in_python("a driver's failed assertion is a violation", asserting_driver),
    ]
}

const TEST: &[&str] = &["test", "--system", "./mykv.toml", "--rate", "100", "--seed", "7"];

/// A folder with a one-node system whose driver is this Python function of `op` and the dictionary `state`.
fn scripted(function: &str) -> Result<TempDir, Failed> {
    let folder = tempfile::tempdir()?;
    let driver = format!(
        "import json, sys, time\nstate = {{}}\ndef respond(op):\n{function}\ninput()\n\
         print(json.dumps({{'hello': 1, 'ops': ['read', 'write']}}), flush=True)\nfor line in sys.stdin:\n    op = json.loads(line)\n    \
         print(json.dumps({{'id': op['id'], **respond(op)}}), flush=True)\n"
    );
    std::fs::write(folder.path().join("driver.py"), driver)?;
    let file = "[node]\ncount = 1\nstart = 'sleep 600'\n[client]\ndriver = 'python3 driver.py'";
    write(folder.path(), file)?;
    Ok(folder)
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
    let folder = scripted(function)?;
    let file = std::fs::read_to_string(folder.path().join("mykv.toml"))?;
    write(
        folder.path(),
        &file.replace("[node]", "[node]\nassertions = true"),
    )?;
    let found = perjury(folder.path(), &[TEST, &["--time-limit", "2s"]].concat())?;
    expect_kinds(folder.path(), found, 1, &["failed-assertion"])?;
    expect(perjury(folder.path(), &["check", "results/runs/latest"])?, 1, &[])
}

fn stalled() -> Result<(), Failed> {
    let dies_down = "    if time.time() > state.setdefault('end', time.time() + 1):
        return {'info': 'timeout'}
    return {'ok': True, 'value': None} if op['f'] == 'read' else {'info': 'timeout'}";
    let folder = scripted(dies_down)?;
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
