//! Commands and other processes that touch a node's data while it is on a simulated disk, and errors of that disk.

use std::fs;

use libtest_mimic::{Failed, Trial};
use perjury_results::RunFolder;
use serde_json::{Value as Json, json};

use crate::needs::Need::Fuse;
use crate::plans::{custom, fault, plan};
use crate::sandbox::{Outcome, Sandbox};
use crate::scenario;

/// `sh tool.sh VERB DIRECTORY`.
const TOOL: &str = r#"
case $1 in
  mounted) grep -q " $(realpath "$2") fuse" /proc/self/mounts ;;
  configure) echo 1 > "$2/settings" ;;
  configure-once) [ -e tried ] || { touch tried; echo 1 > "$2/settings"; } ;;
  read) while ls "$2"; do sleep 0.01; done; touch saw-error ;;
  slow-undo) sh tool.sh mounted "$2" || sleep 100 ;;
  create) : > "$2/new"; touch created; sleep 100 ;;
  half) : > "$2/settings"; sleep 100 ;;
  daemon) sh tool.sh read "$2" & echo $! > daemon ;;
  helper) sleep 100 & echo $! > daemon ;;
  stop-daemon) kill "$(cat daemon)" ;;
  look) sleep 0.5; ls "$2" ;;
  empty) : > "$2/settings" ;;
  replace) kill -9 "$(cat node)"; cp -a "$2" backup; rm -r "$2"; mv backup "$2" ;;
  fail-once) [ -e tried ] || { touch tried; false; } ;;
  stop-disk) kill -9 "$(cat disk)" ;;
esac
"#;

/// The node never syncs its `id`, and does not start if that or its settings are empty.
const START: &str = r#"
echo $PPID > disk
echo $$ > node
[ -z "$WRITES_ID" ] || [ -e "$4/id" ] || echo 1 > "$4/id"
for name in id settings; do [ -s "$4/$name" ] || [ ! -e "$4/$name" ] || exit 3; done
[ ! -e saw-error ] && exec "$@"
"#;

/// A second process of the node, which changes none of its files.
const IDLE: &str =
    "[node.idle]\ncount = 1\nstart = 'sh start.sh sh -c \"sleep 100\" {{ data }}'\nfile.settings = '1'";

fn power_failure() -> Json {
    fault("kill", "n1", json!({"crash": "lose-unsynced"}))
}

/// Adds lines under `[node.ledger]`, in which `@` stands for the tool.
fn prepare(sandbox: &Sandbox, lines: &str) -> Result<(), Failed> {
    fs::write(sandbox.path("tool.sh"), TOOL)?;
    fs::write(sandbox.path("start.sh"), START)?;
    let replacement = format!(
        "start = \"sh start.sh ${{1}}\n{}",
        lines.replace('@', "sh tool.sh ")
    );
    sandbox.edit("ledger.toml", r#"start = "(.*)"#, &replacement)
}

/// Injects the fault `x`, if the lines define it, and heals it after a power failure.
fn run(sandbox: &Sandbox, lines: &str) -> Result<Outcome, Failed> {
    let own = lines
        .contains("[fault.x]")
        .then(|| (500, 3000, custom("x", false)));
    run_plan(
        sandbox,
        lines,
        plan(own.into_iter().chain([(2000, 2300, power_failure())])),
    )
}

fn run_plan(sandbox: &Sandbox, lines: &str, plan: String) -> Result<Outcome, Failed> {
    prepare(sandbox, lines)?;
    fs::write(sandbox.path("plan.json"), plan)?;
    sandbox.perjury("test --system ledger.toml --rate 50 --plan plan.json --seed 1 -t 4s --recovery-limit 5s --store runs")
}

/// The run and a second check of it have this exit code, and its first excuse is this one.
fn row(name: &str, exit: i32, excuse: Option<&'static str>, lines: &'static str) -> Trial {
    scenario(&format!("one-mount::{name}"), &[Fuse], move |sandbox| {
        let outcome = run(sandbox, lines)?;
        outcome.expect(exit, &[])?;
        let verdict = RunFolder::at(sandbox.path("runs/latest"))
            .verdict()?
            .ok_or("no verdict")?;
        assert_eq!(
            json!(verdict.excused.first().map(|one| one.excuse)),
            json!(excuse),
            "{}",
            outcome.output
        );
        sandbox.perjury("check runs/latest")?.expect(exit, &[])
    })
}

#[rustfmt::skip]
pub fn trials() -> Vec<Trial> {
    vec![
        row("every-command", 0, None, "setup = '@mounted {{ data }}'\nready = '@mounted {{ data }}'\n[fault.x]\ndo = '@mounted {{ data }}'\nundo = '@mounted {{ data }}'"),
        row("data-of-another-process", 0, None, "[node.other]\ncount = 1\nstart = 'sleep 100'\ninit = '@mounted {{ ledger[0].data }}'\nfile.'{{ ledger[0].data }}/settings' = '1'"),
        row("writes-are-durable", 0, None, "[fault.x]\ndo = '@configure {{ data }}'"),
        row("sync", 0, None, "env.WRITES_ID = 1\n[fault.x]\ndo = 'sync'"),
        row("no-sync", 1, None, "env.WRITES_ID = 1\n[fault.x]\ndo = 'true'"),
        row("killed-reader", 0, None, "[fault.x]\ndo = '@read {{ data }}'"),
        row("reader-does-not-sync", 1, None, "env.WRITES_ID = 1\n[fault.x]\ndo = '@look {{ data }}'"),
        row("writer-syncs-only-its-files", 1, None, "env.WRITES_ID = 1\n[fault.x]\ndo = '@configure {{ data }}'"),
        row("killed-reader-is-no-excuse", 1, None, "env.WRITES_ID = 1\n[fault.x]\ndo = '@read {{ data }}'"),
        row("killed-writer", 2, Some("disk-conflict"), "[fault.x]\ndo = '@half {{ data }}'"),
        row("killed-daemon", 0, None, "[fault.x]\ndo = '@daemon {{ data }}'\nundo = '@stop-daemon'"),
        row("crash-after-a-killed-daemon", 2, Some("daemon-killed"), "setup = '@daemon {{ data }}'\n[fault.x]\ndo = 'touch saw-error'"),
        row("unrelated-daemon", 0, None, "setup = '@helper'\n[fault.x]\ndo = 'true'\nundo = '@stop-daemon'"),
        row("outside-process", 2, Some("disk-conflict"), "env.WRITES_ID = 1\n[node.other]\ncount = 1\nstart = '@read {{ ledger[0].data }}'"),
        row("hidden-writer", 2, Some("disk-conflict"), "env.WRITES_ID = 1\n[node.other]\ncount = 1\nstart = '@create {{ shared }}/../ledger1'"),
        scenario("one-mount::replaced-directory", &[Fuse], replaced_directory),
        scenario("one-mount::killed-second-line", &[Fuse], killed_second_line),
        scenario("one-mount::reader-on-a-full-disk", &[Fuse], reader_on_a_full_disk),
        scenario("one-mount::undo-spans-a-restart", &[Fuse], undo_spans_a_restart),
        scenario("one-mount::full-disk", &[Fuse], full_disk),
        scenario("one-mount::disk-error", &[Fuse], disk_error),
        scenario("one-mount::disk-dies", &[Fuse], disk_dies),
    ]
}

/// The first `undo` begins while the node is down, and would run into its timeout below the new mount.
fn undo_spans_a_restart(sandbox: &Sandbox) -> Result<(), Failed> {
    let faults = plan([(300, 1800, custom("x", false)), (1000, 2500, power_failure())]);
    run_plan(
        sandbox,
        "[fault.x]\ndo = 'true'\nundo = '@slow-undo {{ data }}'",
        faults,
    )?
    .expect(0, &[])
}

/// `rm` cannot remove a mount point, so `mv` puts the backup inside it.
fn replaced_directory(sandbox: &Sandbox) -> Result<(), Failed> {
    let lines = "[fault.x]\ncrashes = true\ndo = '@replace {{ data }}'";
    let faults = plan([(2000, 2500, custom("x", false)), (3500, 3800, power_failure())]);
    run_plan(sandbox, lines, faults)?.expect(2, &["stopped = true"])
}

fn killed_second_line(sandbox: &Sandbox) -> Result<(), Failed> {
    let own = "[fault.x]\ndo = '''@empty {{ idle[0].data }}\n@read {{ idle[0].data }}'''";
    run(sandbox, &format!("{IDLE}\n{own}"))?.expect(2, &["an earlier line"])
}

/// A command that has changed nothing does not excuse a failed restart.
fn reader_on_a_full_disk(sandbox: &Sandbox) -> Result<(), Failed> {
    let faults = plan([
        (300, 2000, custom("x", false)),
        (1000, 3000, crate::broker::full_disk()),
    ]);
    let own = "[fault.x]\ndo = 'touch saw-error'\nundo = '@fail-once {{ idle[0].data }}'";
    run_plan(sandbox, &format!("{IDLE}\n{own}"), faults)?.expect(1, &[])
}

/// The command truncates the settings, and then has no space for them.
fn full_disk(sandbox: &Sandbox) -> Result<(), Failed> {
    let faults = plan([
        (300, 2000, custom("x", false)),
        (1000, 3000, crate::broker::full_disk()),
    ]);
    // The ledger exits on a full disk, which unmounts it.
    let own = "[fault.x]\ndo = 'true'\nundo = '@configure-once {{ idle[0].data }}'";
    run_plan(sandbox, &format!("{IDLE}\n{own}"), faults)?.expect(2, &["failed during a disk fault"])
}

/// The disk cannot write to a file that was created below it.
fn disk_error(sandbox: &Sandbox) -> Result<(), Failed> {
    let lines = "[node.other]\ncount = 1\nstart = '@create {{ ledger[0].data }}'\nready = 'test -e created'\n\
                 [fault.x]\ndo = 'cp tool.sh {{ data }}/new'";
    let quote = ["the simulated disk of ledger1 failed: .*new"];
    run(sandbox, lines)?.expect(255, &quote)?;
    sandbox.perjury("check runs/latest")?.expect(255, &quote)?;
    let hunt = "hunt --system ledger.toml --rate 50 --seed 1 --runs 1 -t 4s --store hunts";
    fs::remove_file(sandbox.path("created"))?;
    sandbox.edit(
        "ledger.toml",
        "ready = .*",
        r#"setup = "test -e created\ncp tool.sh {{ ledger[0].data }}/new""#,
    )?;
    sandbox
        .perjury(&format!("{hunt} --nemesis disk-lose-unsynced"))?
        .expect(255, &["the simulated disk of ledger1 failed"])?;
    let output = sandbox.perjury(hunt)?.output;
    assert!(
        output.contains("disk faults are left out") && !output.contains("disk-crash"),
        "{output}"
    );
    Ok(())
}

fn disk_dies(sandbox: &Sandbox) -> Result<(), Failed> {
    run(sandbox, "[fault.x]\ndo = '@stop-disk'")?.expect(255, &["the simulated disk of n1 failed"])?;
    sandbox.perjury("check runs/latest")?.expect(255, &[])
}
