//! Runs with faults at functions and file operations, on `examples/failpoints` and `examples/sqlite`.

use perjury_workloads::GapKind;
use serde_json::json;

use crate::framework::needs::Need::{Fuse, Ptrace, Python};
use crate::framework::plans::{custom, external, failpoint, fault, once, plan};
use crate::framework::row::Expected::{self, Invalid, Unknown};
use crate::framework::row::{Row, VALID};

pub fn rows() -> impl Iterator<Item = Row> {
    let special = [
        undo_during_a_slow_restart(),
        crash_in_a_custom_fault(),
        power_failure_before_any_write(),
        misspelled_point(),
        clock_fault_in_a_held_write(),
    ];
    special
        .map(|row| row.needs(Fuse))
        .into_iter()
        .chain(each_fault())
        .chain(lost_entries())
        .chain(each_power_failure())
        .chain(shared_disk())
        .map(|row| row.example("failpoints"))
}

fn ledger(name: &str, expected: Expected, seconds: u32, options: &str) -> Row {
    Row::new(
        &format!("failpoints::{name}"),
        expected,
        seconds,
        &format!("--system ledger.toml --rate 50 {options}"),
    )
}

/// The same plan has to detect the fault's bug, and to pass the correct program.
#[rustfmt::skip]
fn each_fault() -> impl Iterator<Item = Row> {
    let at = |effect, hold_ms, point| (effect, plan([(1500, 3000, failpoint(effect, hold_ms, &[point]))]));
    let faults = [
        (at("hold", 500, "add"), Ptrace, "shared-buffer", ""),
        (at("hold-kill", 250, "commit"), Ptrace, "acks-early", ""),
        (at("file-delay", 2000, "before write log"), Fuse, "lock-timeout", "--interval 1s"),
        (at("file-kill", 0, "before rename manifest"), Fuse, "unlinks-first", "--failpoints before.rename"),
        (at("file-power-failure", 0, "after rename manifest"), Fuse, "renames-unsynced", ""),
        (at("file-error", 0, "before write log"), Fuse, "ignores-errors", "--failpoints before.write.log"),
        (at("disk-fsync-error", 0, "before fsync log"), Fuse, "retries-fsync", "--failpoints log"),
    ];
    faults.into_iter().flat_map(|((nemesis, plan), need, bug, options)| {
        // Two writers without the lock can also rename the same file, which ends the program.
        let kinds = if bug == "lock-timeout" { "^set|^freshness|node crashed" } else { "^set|^freshness" };
        [
            ledger(&format!("bug::{nemesis}"), Invalid(kinds), 4, &format!("--set bug={bug} --recovery-limit 3s")).nemesis(&format!("{nemesis} {options}")),
            ledger(&format!("correct::{nemesis}"), VALID, 4, "").nemesis(nemesis),
        ]
        .map(|row| row.plan(plan.clone()).needs(need))
    })
}

/// A fault misses the bug if the next write has synced the log, which also commits the rename. So the ledger has to be mostly idle,
/// even on a busy machine.
#[rustfmt::skip]
fn lost_entries() -> [Row; 2] {
    let faults = plan([700, 1900, 3100, 4300, 5500, 6700].map(|at_ms| (at_ms, at_ms + 100, external("n1", json!({"lose-entries": {}})))));
    [
        Row::new("failpoints::bug::disk-lose-entries", Invalid("^set|^freshness"), 8, "--system ledger.toml --set bug=no-directory-sync --recovery-limit 3s --rate 12"),
        ledger("correct::disk-lose-entries", VALID, 8, ""),
    ]
    .map(|row| row.nemesis("disk-lose-entries").plan(faults.clone()).needs(Fuse))
}

/// The ledger syncs under a lock, so it never writes during an fsync. That must not leave a gap in the coverage.
#[rustfmt::skip]
fn each_power_failure() -> impl Iterator<Item = Row> {
    let faults = [
        ("disk-write-during-fsync", false, "counts-after-fsync", "^set"),
        ("disk-stall-crash", false, "write-timeout", "^set"),
        ("disk-lose-pages", true, "expects-prefix", "node crashed"),
        ("disk-torn-append", true, "expects-atomic-page", "node crashed"),
    ];
    faults.into_iter().flat_map(|(nemesis, is_seeded, bug, kinds)| {
        let fault = |seed: u64| external("n1", json!({"power-failure": {"effect": nemesis, "seed": is_seeded.then_some(seed)}}));
        let wal = |name: &str, expected, options: &str| {
            Row::new(&format!("failpoints::{name}::{nemesis}"), expected, 6, &format!("--system wal.toml --rate 150 {options}"))
                .nemesis(nemesis).plan(plan([500, 2000, 3500, 5000].map(|at_ms| (at_ms, at_ms + 100, fault(at_ms))))).needs(Python)
        };
        let with_bug = format!("--set bug={bug} --recovery-limit 3s");
        let mut rows = vec![wal("bug", Invalid(kinds), &with_bug), wal("correct", VALID, "")];
        if nemesis == "disk-write-during-fsync" {
            rows.push(ledger(&format!("no-window::{nemesis}"), VALID, 4, "").nemesis(nemesis).plan(once(fault(0))));
            rows.push(wal("shared-disk", Invalid(kinds), &with_bug).edits("wal.toml", r"data (\}\}.*)", "shared $1\nshared_disk = true"));
        }
        rows.into_iter().map(|row| row.needs(Fuse))
    })
}

/// With this bug, the ledger syncs its directory only when it starts.
#[rustfmt::skip]
fn power_failure_before_any_write() -> Row {
    let fault = external("n1", json!({"failpoint": {"effect": "file-power-failure", "at": ["before fsync ."], "during": "rejoin"}}));
    ledger("nothing-written", Unknown(GapKind::FaultWithoutEffect), 4, "--set bug=no-directory-sync")
        .nemesis("file-power-failure --failpoints fsync..$").plan(once(fault)).prints("nothing could be lost")
}

/// The plan is saved as some Windows editors do, with a byte order mark.
#[rustfmt::skip]
fn misspelled_point() -> Row {
    let plan = plan([(100, 2900, failpoint("file-delay", 5, &["before write log", "before write lgo"]))]);
    ledger("misspelled", VALID, 3, "").plan(format!("\u{feff}{plan}")).prints("no fault reached 1 point .*lgo")
}

/// Skewing a clock stops all threads, which one cannot do until the same supervisor releases it.
#[rustfmt::skip]
fn clock_fault_in_a_held_write() -> Row {
    let jump = fault("clock", "n1", json!({"bend": {"jump": {"offset_ms": 5000}}}));
    ledger("clock", VALID, 5, "--request-timeout 5s").plan(plan([(100, 1500, failpoint("file-delay", 1500, &["before write log"])), (900, 4900, jump)])).needs(Ptrace)
}

/// Only the file's own `archive` makes the node write to that file. The last write comes when even a slow failpoint is armed.
#[rustfmt::skip]
fn crash_in_a_custom_fault() -> Row {
    const START: &str = r#"data=$4; mkfifo "$data/../requests"
        (while read line <&3; do for _ in 1 2 3 4; do echo >"$data/archive"; sleep 0.4; done; done) 3<>"$data/../requests" &
        exec "$@""#;
    ledger("in-custom-fault", VALID, 6, "").nemesis("archive,file-kill --overlap --failpoints archive").with_file("start.sh", START)
        .plan(plan([(1000, 3000, custom("archive", false)), (1010, 3000, failpoint("file-kill", 0, &["before write archive"]))]))
        .edits("ledger.toml", r#"start = "(.*)"#, "start = \"sh start.sh $1\n[fault.archive]\ndo = \"sh -c 'echo 1<>{{ data }}/../requests'\"")
        .prints("kill n1 (before|after) .* archive")
}

/// The custom fault ends two seconds after the kill, and the restart takes six.
#[rustfmt::skip]
fn undo_during_a_slow_restart() -> Row {
    const START: &str = r#"mkdir "$4/../started" || sleep 6; exec "$@""#;
    ledger("undo", VALID, 5, "").nemesis("mode,file-kill --overlap").with_file("start.sh", START)
        .plan(plan([(1000, 4000, custom("mode", false)), (2000, 3500, failpoint("file-kill", 0, &["before write log"]))]))
        .edits("ledger.toml", r#"start = "(.*)"#, "start = \"sh start.sh $1\n[fault.mode]\ndo = 'GET /k0'\nundo = 'GET /k0'")
}

/// Two SQLite processes on one disk. Checkpoints only at commits avoid the WAL-reset bug that many installed versions have.
#[rustfmt::skip]
fn shared_disk() -> [Row; 4] {
    let row = |name: &str, expected, seconds, options: &str| {
        let arguments = format!("--system sqlite.toml --nodes 2 --rate 50 --set checkpointers=0 {options}");
        Row::new(&format!("failpoints::shared-disk::{name}"), expected, seconds, &arguments).example("sqlite").needs(Python)
    };
    let after_wal_write = json!({"failpoint": {"effect": "file-power-failure", "at": ["after write db-wal"]}});
    let power_failure = |nodes| fault("kill", nodes, json!({"crash": "lose-unsynced"}));
    [
        row("unsynced", Invalid("lost write|incompatible order"), 5, "--recovery-limit 3s").nemesis("disk-lose-unsynced")
            .plan(once(power_failure("n1,n2"))).prints("unsynced bytes .* db-wal"),
        row("synced", VALID, 5, "--set sync=FULL").nemesis("disk-lose-unsynced,file-power-failure --interval 2s").plan(plan([(3000, 3500, power_failure("n1,n2"))])),
        // On a busy machine, the adds that coverage needs take several seconds, and none follows the fault.
        row("synced-at-a-failpoint", VALID, 14, "--set sync=FULL --request-timeout 5s").plan(plan([(9000, 13000, external("n1,n2", after_wal_write))])),
        ledger("shared-disk::unused", Unknown(GapKind::FaultWithoutEffect), 3, "").plan(once(power_failure("n1")))
            .edits("ledger.toml", "count = 1", "count = 1\nshared_disk = true").prints("`shared_disk`"),
    ]
    .map(|row| row.needs(Fuse))
}
