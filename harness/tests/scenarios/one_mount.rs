//! Commands and other processes that touch a node's data while it is on a simulated disk, and errors of that disk.

use serde_json::{Value as Json, json};

use crate::framework::needs::Need::Fuse;
use crate::framework::plans::{custom, fault, plan};
use crate::framework::{Outcome, Sandbox, Test};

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
fn prepare(sandbox: &Sandbox, lines: &str) {
    sandbox.copy_example("failpoints");
    sandbox.write("tool.sh", TOOL);
    sandbox.write("start.sh", START);
    let replacement = format!(
        "start = \"sh start.sh ${{1}}\n{}",
        lines.replace('@', "sh tool.sh ")
    );
    sandbox.edit("ledger.toml", r#"start = "(.*)"#, &replacement);
}

/// Injects the fault `x`, if the lines define it, and heals it after a power failure.
fn run(sandbox: &Sandbox, lines: &str) -> Outcome {
    let own = lines
        .contains("[fault.x]")
        .then(|| (500, 3000, custom("x", false)));
    run_plan(
        sandbox,
        lines,
        plan(own.into_iter().chain([(2000, 2300, power_failure())])),
    )
}

fn run_plan(sandbox: &Sandbox, lines: &str, plan: String) -> Outcome {
    prepare(sandbox, lines);
    sandbox.write("plan.json", plan);
    sandbox.run("test --system ledger.toml --rate 50 --plan plan.json --seed 1 -t 4s --recovery-limit 5s --store runs")
}

/// The run and a second check of it have this exit code, and its first excuse is this one.
fn row(name: &str, exit: i32, excuse: Option<&'static str>, lines: &'static str) -> Test {
    let test = test!(name, move |sandbox: &Sandbox| {
        let output = run(sandbox, lines).expect(exit, &[]).output;
        let verdict = sandbox.read_json("runs/latest/verdict.json");
        assert_eq!(verdict["excused"][0]["excuse"], json!(excuse), "{output}");
        sandbox.expect("check runs/latest", exit, &[]);
    });
    test.needs(&[Fuse])
}

tests! {
    [Fuse]: replaced_directory, killed_second_line, reader_on_a_full_disk, undo_spans_a_restart, full_disk, disk_error, disk_dies;
    ..rows();
}

#[rustfmt::skip]
fn rows() -> Vec<Test> {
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
        row("crash-after-a-killed-daemon", 2, Some("disk-conflict"), "setup = '@daemon {{ data }}'\n[fault.x]\ndo = 'touch saw-error'"),
        row("unrelated-daemon", 0, None, "setup = '@helper'\n[fault.x]\ndo = 'true'\nundo = '@stop-daemon'"),
        row("outside-process", 2, Some("disk-conflict"), "env.WRITES_ID = 1\n[node.other]\ncount = 1\nstart = '@read {{ ledger[0].data }}'"),
        row("hidden-writer", 2, Some("disk-conflict"), "env.WRITES_ID = 1\n[node.other]\ncount = 1\nstart = '@create {{ shared }}/../ledger1'"),
    ]
}

/// The first `undo` begins while the node is down, and would run into its timeout below the new mount.
fn undo_spans_a_restart(sandbox: &Sandbox) {
    let faults = plan([(300, 1800, custom("x", false)), (1000, 2500, power_failure())]);
    run_plan(
        sandbox,
        "[fault.x]\ndo = 'true'\nundo = '@slow-undo {{ data }}'",
        faults,
    )
    .expect(0, &[]);
}

/// `rm` cannot remove a mount point, so `mv` puts the backup inside it.
fn replaced_directory(sandbox: &Sandbox) {
    let lines = "[fault.x]\ncrashes = true\ndo = '@replace {{ data }}'";
    let faults = plan([(2000, 2500, custom("x", false)), (3500, 3800, power_failure())]);
    run_plan(sandbox, lines, faults).expect(2, &["stopped = true"]);
}

fn killed_second_line(sandbox: &Sandbox) {
    let own = "[fault.x]\ndo = '''@empty {{ idle[0].data }}\n@read {{ idle[0].data }}'''";
    run(sandbox, &format!("{IDLE}\n{own}")).expect(2, &["an earlier line"]);
}

/// A command that has changed nothing does not excuse a failed restart.
fn reader_on_a_full_disk(sandbox: &Sandbox) {
    let faults = plan([
        (300, 2000, custom("x", false)),
        (1000, 3000, super::broker::full_disk()),
    ]);
    let own = "[fault.x]\ndo = 'touch saw-error'\nundo = '@fail-once {{ idle[0].data }}'";
    run_plan(sandbox, &format!("{IDLE}\n{own}"), faults).expect(1, &[]);
}

/// The command truncates the settings, and then has no space for them.
fn full_disk(sandbox: &Sandbox) {
    let faults = plan([
        (300, 2000, custom("x", false)),
        (1000, 3000, super::broker::full_disk()),
    ]);
    // The ledger exits on a full disk, which unmounts it.
    let own = "[fault.x]\ndo = 'true'\nundo = '@configure-once {{ idle[0].data }}'";
    run_plan(sandbox, &format!("{IDLE}\n{own}"), faults).expect(2, &["failed during a disk fault"]);
}

/// The disk cannot write to a file that was created below it.
fn disk_error(sandbox: &Sandbox) {
    let lines = "[node.other]\ncount = 1\nstart = '@create {{ ledger[0].data }}'\nready = 'test -e created'\n\
                 [fault.x]\ndo = 'cp tool.sh {{ data }}/new'";
    let quote = ["the simulated disk of ledger1 failed: .*new"];
    run(sandbox, lines).expect_match(255, &quote);
    sandbox.expect_match("check runs/latest", 255, &quote);
    let hunt = "hunt --system ledger.toml --rate 50 --seed 1 --runs 1 -t 4s --store hunts";
    std::fs::remove_file(sandbox.path("created")).expect("it exists");
    sandbox.edit(
        "ledger.toml",
        "ready = .*",
        r#"setup = "test -e created\ncp tool.sh {{ ledger[0].data }}/new""#,
    );
    sandbox.expect(
        &format!("{hunt} --nemesis disk-lose-unsynced"),
        255,
        &["the simulated disk of ledger1 failed"],
    );
    let output = sandbox.run(hunt).output;
    assert!(
        output.contains("disk faults are left out") && !output.contains("disk-crash"),
        "{output}"
    );
}

fn disk_dies(sandbox: &Sandbox) {
    run(sandbox, "[fault.x]\ndo = '@stop-disk'").expect(255, &["the simulated disk of n1 failed"]);
    sandbox.expect("check runs/latest", 255, &[]);
}
