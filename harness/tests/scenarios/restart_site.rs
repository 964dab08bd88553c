//! Restarts on crash states get the paths, addresses and credentials of their recording, and no state from outside its disks.

use std::time::Duration;
use std::{env, fs, io};

use libtest_mimic::{Failed, Trial};
use nix::sys::signal::Signal;

use crate::needs::Need::{Fuse, Python};
use crate::sandbox::{Outcome, Sandbox};
use crate::scenario;

const FILE: &str = r#"
[node]
count = 1
durable_setup = true
init = "sh -c 'cp site.txt {{ shared }}/store.py; INIT'"
start = """python3 {{ shared }}/store.py {{ http.listen.host }} {{ http.listen.port }} {{ data }} {{ password }}
  EXTRA {{ mode|default('sync') }}"""

[fault.temporary]
do = "sh -c 'touch {{ shared }}/x; rm {{ shared }}/x'"

[fault.edit]
do = "sh -c 'date >> notes.txt'"

[fault.failing]
do = "false"

[fault.copy]
do = "cp {{ data }}/sets {{ data }}/backup"

[client]
setup = "GET /login/me"
from_setup.token = "json"
add = "GET /{{ token }}/{{ key }}/{{ value }}"
members = ["GET /{{ token }}/{{ key }}", "json"]
"#;

pub const LOG: &str = "{{ shared }}/server.log";
const OPTIONS: &str = "--system site.toml --workload set --seed 1 --time-limit 2s --store runs";
const LOSES_DATA: &str = "--crash-states 60s -n none --set mode=lazy";

pub fn trials() -> Vec<Trial> {
    let outcomes = [
        ("log-is-harmless", LOG, "", "-n none", 0, "image"),
        (
            "shared-file",
            "{{ shared }}/copy",
            "",
            "-n none",
            2,
            "changed:\\s+shared/copy",
        ),
        (
            "working-directory",
            "copy",
            "",
            "-n none",
            2,
            "changed:\\s+\\S+/copy",
        ),
        (
            "reused-pid",
            LOG,
            "echo 1 > {{ data }}/pid",
            "-n none --set mode=once",
            2,
            "another\\s+process",
        ),
        (
            "newest-write-lost",
            LOG,
            "",
            "--set mode=buffers",
            1,
            "Crash: kill",
        ),
        (
            "second-start-fails",
            LOG,
            "",
            "--set mode=truncates",
            1,
            "Crash: kill",
        ),
        (
            "oldest-writes-lost",
            LOG,
            "",
            "--set mode=expires",
            2,
            "or\\s+expire",
        ),
        ("command", LOG, "", "-n copy", 0, "changing the data"),
        ("text-log", "wal.log", "", "-n none", 0, "image"),
        (
            "temporary-file",
            LOG,
            "",
            "-n temporary --set mode=lazy ",
            2,
            "changed.\\s+shared",
        ),
        ("unrelated-edit", LOG, "", "-n edit --set mode=lazy", 1, "lost"),
        ("failing-fault", LOG, "", "-n failing", 2, "never\\s+succeeded"),
        ("daemon", LOG, "sleep 600 &", "-n none", 2, "`sh`\\s+left"),
        ("full-disk", LOG, "", "-n disk-full", 254, "cannot be combined"),
    ];
    let outcomes = outcomes.map(|(name, extra, init, arguments, exit, pattern)| {
        scenario(
            &format!("restart-site::{name}"),
            &[Fuse, Python],
            move |sandbox| {
                search(sandbox, extra, init, &format!("--crash-states 1s {arguments}"))?
                    .expect(exit, &[pattern])
            },
        )
    });
    let replays = ["loopback", "proxies"].map(|network| {
        scenario(
            &format!("restart-site::replay-on-{network}"),
            &[Fuse, Python],
            move |sandbox| {
                let arguments = format!("{LOSES_DATA} --network {network}");
                search(sandbox, LOG, "", &arguments)?.expect(1, &["lost"])?;
                let replay = sandbox.perjury("replay runs/latest")?;
                assert!(!replay.output.contains("AssertionError"), "{}", replay.output);
                replay.expect(1, &["lost"])
            },
        )
    });
    let others = [
        scenario(LIBRARY, &[Fuse, Python], replay_in_library),
        scenario(
            "restart-site::ci-keeps-no-credentials",
            &[Fuse, Python],
            ci_keeps_no_credentials,
        ),
        scenario(
            "restart-site::interrupted-confirmation",
            &[Fuse, Python],
            interrupted_confirmation,
        ),
    ];
    outcomes
        .into_iter()
        .chain(replays)
        .chain(with_other_features())
        .chain(others)
        .collect()
}

fn with_other_features() -> [Trial; 4] {
    const HUNT: &str = "hunt --crash-states --runs 1";
    let known = "[hunt]\nknown = ['/lost write/']";
    let checker = "[workload.set]\ncheck = 'true'";
    // The last field goes at the end of `[node]`.
    let cases = [
        (
            "assertion-of-recovery",
            HUNT,
            "sync",
            0,
            "no violation",
            "assertions = true",
        ),
        ("known-failure", HUNT, "lazy", 0, "known ones", known),
        (
            "own-checker",
            "test --crash-states 1s",
            "buffers",
            1,
            "Crash: kill",
            checker,
        ),
        (
            "unconfirmed-in-hunt",
            "hunt --crash-states --runs 1 -n temporary",
            "lazy",
            2,
            "(?s)unresolved: set: lost write.*saved in",
            "",
        ),
    ];
    cases.map(|(name, command, mode, exit, pattern, lines)| {
        scenario(
            &format!("restart-site::{name}"),
            &[Fuse, Python],
            move |sandbox| {
                write_store(sandbox, LOG, "")?;
                sandbox.edit("site.toml", r"(?s)\[fault.edit.*backup.", "")?;
                sandbox.edit("site.toml", r"\[fault.temporary", &format!("{lines}\n$0"))?;
                let faults = if command.contains(" -n ") { "" } else { "-n none" };
                sandbox
                    .perjury(&format!("{command} {faults} {OPTIONS} --set mode={mode}"))?
                    .expect(exit, &[pattern])
            },
        )
    })
}

const LIBRARY: &str = "restart-site::replay-in-library";

/// Runs itself twice more: to find a failure with `perjury::Test`, and then with the variable that the report prints.
fn replay_in_library(sandbox: &Sandbox) -> Result<(), Failed> {
    let rerun = |name: &str, value: &str| {
        let mut command = sandbox.command(env::current_exe()?, LIBRARY);
        command
            .env("CI", "true")
            .env("PERJURY_STORE", sandbox.path("runs"))
            .env(name, value);
        sandbox.run(&mut command)?.expect(0, &["1 passed"])
    };
    write_store(sandbox, LOG, "")?;
    let test = perjury::Test::from_file(sandbox.path("site.toml"))?
        .workload("set")
        .time_limit(Duration::from_secs(1));
    // Without its image, this test would be valid.
    if env::var_os("PERJURY_IMAGE").is_some() {
        test.run()?.assert_invalid();
        return Ok(());
    }
    if env::var_os("PERJURY_KEEP_DATA").is_none() {
        return rerun("PERJURY_KEEP_DATA", "10");
    }
    let test = test.set("mode", "lazy").store(sandbox.path("runs"));
    let report = test.crash_states(Duration::from_secs(60)).run()?.to_string();
    let run = report
        .split_whitespace()
        .find_map(|word| word.strip_prefix("PERJURY_IMAGE="));
    rerun("PERJURY_IMAGE", run.ok_or(&report)?)
}

fn ci_keeps_no_credentials(sandbox: &Sandbox) -> Result<(), Failed> {
    write_store(sandbox, LOG, "")?;
    let mut command = sandbox.command("perjury", &format!("test {OPTIONS} {LOSES_DATA}"));
    let outcome = sandbox.run(command.env("CI", "true"))?;
    outcome.expect(1, &["image was not kept", "rerun .* test --system"])?;
    assert!(!sandbox.path("runs/latest/node-data").exists());
    Ok(())
}

fn interrupted_confirmation(sandbox: &Sandbox) -> Result<(), Failed> {
    write_store(sandbox, LOG, "")?;
    // A confirmation waits for as long as the recording took, which leaves time for the signal.
    let arguments = format!("test {OPTIONS} {LOSES_DATA}").replace("2s", "6s");
    sandbox
        .signal_when(&arguments, Signal::SIGINT, || {
            sandbox.log().contains("confirming a failure")
        })?
        .expect(130, &[r"test\s+was\s+interrupted,\s+which\s+may\s+explain"])
}

pub fn write_store(sandbox: &Sandbox, extra: &str, init: &str) -> io::Result<()> {
    fs::write(sandbox.path("site.txt"), include_str!("restart_site.py"))?;
    fs::write(
        sandbox.path("site.toml"),
        FILE.replace("EXTRA", extra).replace("INIT", init),
    )
}

fn search(sandbox: &Sandbox, extra: &str, init: &str, arguments: &str) -> Result<Outcome, Failed> {
    write_store(sandbox, extra, init)?;
    sandbox.perjury(&format!("test {OPTIONS} {arguments}"))
}
