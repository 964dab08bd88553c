//! Scenarios for the workloads `table` and `txn-scan`, on SQLite behind the host in `examples/embedded-sql`.

use serde_json::json;

use crate::framework::{Sandbox, USAGE};

const TEST: &str = "test --system sqlite.toml --nodes 1 --seed 1 --request-timeout 5s --store runs";

tests! {
    [Python]: table, auto_vacuum, restart, transactions, declarations, own_names;
    [Python, Fuse]: crash_states;
}

/// Runs a test, and checks a copy of its history.
fn test(sandbox: &Sandbox, options: &str, code: i32, patterns: &[&str]) {
    sandbox.expect_match(&format!("{TEST} {options}"), code, patterns);
    sandbox.check_copy(code);
}

fn table(sandbox: &Sandbox) {
    sandbox.copy_example("embedded-sql");
    sandbox.edit(
        "sessions.py",
        r"execute\(sql\).fetchall",
        r#"execute(sql.replace("k DESC", "k")).fetchall"#,
    );
    test(sandbox, "-w table -t 5s", 1, &["CREATE TABLE t "]);
    sandbox.expect_match(
        "shrink --store runs --regression bug.json --jobs 2",
        0,
        &["a program of [3-6] steps", "k DESC"],
    );
    sandbox.expect("regress bug.json", 1, &[]);
    sandbox.copy_example("embedded-sql");
    sandbox.expect("regress bug.json --runs 1", 0, &[]);
}

/// A new connection must not wait for the lock of a transaction that only a later step ends.
fn auto_vacuum(sandbox: &Sandbox) {
    sandbox.copy_example("embedded-sql");
    test(sandbox, "-w table -t 4s --set auto_vacuum=full", 0, &[])
}

fn restart(sandbox: &Sandbox) {
    sandbox.copy_example("embedded-sql");
    sandbox.edit(
        "sqlite.toml",
        r"(?s)txn = .*",
        "table = 'POST /table {{ step|tojson }}'\n[table]\nsql = true\nsupports = ['restart']",
    );
    sandbox.expect(
        "try sqlite.toml --nodes 1",
        0,
        &["`table` on n1, which was killed"],
    );
    let program = json!([
        {"f": "create", "text": "CREATE TABLE $TABLE (k INT, g INT, v INT, p TEXT)"},
        {"f": "insert", "rows": [[1, 0, 1]]},
        {"f": "count"},
        {"f": "restart"},
        {"f": "select"},
    ]);
    sandbox.write("plan.json", json!({"steps": [], "program": program}).to_string());
    test(sandbox, "-w table -t 5s --plan plan.json", 0, &[]);
    // A process hides all rows until it has created a table.
    sandbox.edit(
        "sessions.py",
        "return rows",
        "self.is_warm = getattr(self, 'is_warm', False) or f == 'create'; return rows * self.is_warm",
    );
    test(
        sandbox,
        "-w table -t 8s --plan plan.json",
        1,
        &["SIGKILL.*\n.*SELECT k"],
    )
}

fn crash_states(sandbox: &Sandbox) {
    sandbox.copy_example("embedded-sql");
    test(sandbox, "-w table -t 2s --crash-states 10s", 0, &[]);
    sandbox.edit("sqlite.toml", r#""synchronous=EXTRA"#, r#""synchronous=OFF"#);
    sandbox.expect(
        &format!("{TEST} -w table -t 2s --crash-states 60s --recovery-limit 3s"),
        1,
        &[],
    );
}

fn transactions(sandbox: &Sandbox) {
    sandbox.copy_example("embedded-sql");
    test(sandbox, "-w txn-scan -t 3s --rate 60 --concurrency 3", 0, &[])
}

fn declarations(sandbox: &Sandbox) {
    let (table, trial) = (format!("{TEST} -w table"), "try sqlite.toml --nodes 1");
    for (file, right, wrong, command, message) in [
        (
            "sqlite.toml",
            "first-statement",
            "first",
            &*table,
            "expected one of `begin`",
        ),
        ("sqlite.toml", "snapshot =", "# ", &table, "need each other"),
        (
            "sqlite.toml",
            "fail =",
            "promises = 'repeatable-read'\nfail =",
            &table,
            "cannot check repeatable-read",
        ),
        (
            "sqlite.toml",
            "fail =",
            "scan = 'GET /{{ start }}/{{ end }}'\nfail =",
            &table,
            r"does not use \{\{ limit",
        ),
        (
            "sqlite.toml",
            "first-statement",
            "begin",
            trial,
            "`snapshot` did not work",
        ),
        (
            "host.py",
            r"< '\{end",
            "<= '{end",
            trial,
            "with bounds did not return",
        ),
    ] {
        sandbox.copy_example("embedded-sql");
        sandbox.edit("sqlite.toml", r"(?s)\[fault.*", "");
        sandbox.edit(file, right, wrong);
        sandbox.expect_match(command, USAGE, &[message]);
    }
}

/// Released files may have workloads and operations with these names.
fn own_names(sandbox: &Sandbox) {
    for name in ["scan", "table"] {
        sandbox.copy_example("embedded-sql");
        let own = format!(
            "[client]\ntable = 'POST /sql SELECT {{{{ value }}}}'\nscan = 'GET /version'\n[workload.{name}]\noperations = ['table']\nfinal = ['scan']\ncheck = 'grep -q sqlite {{{{ history }}}}'"
        );
        sandbox.edit("sqlite.toml", r"(?s)\[client.*", &own);
        sandbox.expect(&format!("{TEST} -t 2s --rate 30"), 0, &[]);
    }
}
