//! Restarts on crash states get the paths, addresses and credentials of their recording, and no state from outside its disks.

use std::env;
use std::time::Duration;

use nix::sys::signal::Signal;

use crate::framework::needs::Need::{Fuse, Python};
use crate::framework::{Outcome, Sandbox, Test};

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

tests! {
    [Fuse, Python]: replay_in_library, ci_keeps_no_credentials, interrupted_confirmation;
    ..outcomes().chain(replays()).chain(with_other_features()).map(|test| test.needs(&[Fuse, Python]));
}

fn outcomes() -> impl Iterator<Item = Test> {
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
        (
            "one-old-write-lost",
            LOG,
            "",
            "-n none --set mode=skips",
            1,
            "Crash: kill",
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
    outcomes
        .into_iter()
        .map(|(name, extra, init, arguments, exit, pattern)| {
            test!(name, move |sandbox: &Sandbox| {
                search(sandbox, extra, init, &format!("--crash-states 1s {arguments}"))
                    .expect_match(exit, &[pattern]);
            })
        })
}

fn replays() -> [Test; 2] {
    ["loopback", "proxies"].map(|network| {
        test!(format!("replay-on-{network}"), move |sandbox: &Sandbox| {
            search(sandbox, LOG, "", &format!("{LOSES_DATA} --network {network}")).expect(1, &["lost"]);
            let replay = sandbox.expect("replay runs/latest", 1, &["lost"]).output;
            assert!(!replay.contains("AssertionError"), "{replay}");
        })
    })
}

fn with_other_features() -> [Test; 4] {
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
        test!(name, move |sandbox: &Sandbox| {
            write_store(sandbox, LOG, "");
            sandbox.edit("site.toml", r"(?s)\[fault.edit.*backup.", "");
            sandbox.edit("site.toml", r"\[fault.temporary", &format!("{lines}\n$0"));
            let faults = if command.contains(" -n ") { "" } else { "-n none" };
            sandbox.expect_match(
                &format!("{command} {faults} {OPTIONS} --set mode={mode}"),
                exit,
                &[pattern],
            );
        })
    })
}

/// Runs itself twice more: to find a failure with `perjury::Test`, and then with the variable that the report prints.
fn replay_in_library(sandbox: &Sandbox) {
    let rerun = |variable: &str| {
        let line = format!(
            "CI=true PERJURY_STORE={:?} {variable} restart_site::replay_in_library",
            sandbox.path("runs")
        );
        sandbox.run_this_program(&line).expect(0, &["1 passed"]);
    };
    write_store(sandbox, LOG, "");
    let test = perjury::Test::from_file(sandbox.path("site.toml"))
        .expect("a valid file")
        .workload("set")
        .time_limit(Duration::from_secs(1));
    // Without its image, this test would be valid.
    if env::var_os("PERJURY_IMAGE").is_some() {
        test.run().expect("a report").assert_invalid();
        return;
    }
    if env::var_os("PERJURY_KEEP_DATA").is_none() {
        return rerun("PERJURY_KEEP_DATA=10");
    }
    let test = test.set("mode", "lazy").store(sandbox.path("runs"));
    let report = test
        .crash_states(Duration::from_secs(60))
        .run()
        .expect("a report")
        .to_string();
    let run = report
        .split_whitespace()
        .find(|word| word.starts_with("PERJURY_IMAGE="));
    rerun(run.expect(&report));
}

fn ci_keeps_no_credentials(sandbox: &Sandbox) {
    write_store(sandbox, LOG, "");
    sandbox.expect_match(
        &format!("CI=true test {OPTIONS} {LOSES_DATA}"),
        1,
        &["image was not kept", "rerun .* test --system"],
    );
    assert!(!sandbox.path("runs/latest/node-data").exists());
}

fn interrupted_confirmation(sandbox: &Sandbox) {
    write_store(sandbox, LOG, "");
    // A confirmation waits for as long as the recording took, which leaves time for the signal.
    let arguments = format!("test {OPTIONS} {LOSES_DATA}").replace("2s", "6s");
    sandbox
        .start(&arguments)
        .until(|output| output.contains("confirming a failure"))
        .stop(Signal::SIGINT)
        .expect_match(130, &[r"test\s+was\s+interrupted,\s+which\s+may\s+explain"]);
}

pub fn write_store(sandbox: &Sandbox, extra: &str, init: &str) {
    sandbox.write("site.txt", include_str!("restart_site.py"));
    sandbox.write("site.toml", FILE.replace("EXTRA", extra).replace("INIT", init));
}

fn search(sandbox: &Sandbox, extra: &str, init: &str, arguments: &str) -> Outcome {
    write_store(sandbox, extra, init);
    sandbox.run(&format!("test {OPTIONS} {arguments}"))
}
