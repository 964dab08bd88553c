//! Scenarios for `keep_page_cache`, `max_loss` and `kill_loses_writes`.

use std::fs;

use libtest_mimic::{Failed, Trial};
use serde_json::json;

use crate::needs::Need::{Fuse, Python};
use crate::plans::{fault, kill, plan};
use crate::sandbox::Sandbox;
use crate::scenario;

const FILE: &str = r#"
[client]
add = "POST /{{ key }}/{{ value }}"
members = "GET /{{ key }}/"
[node]
count = 1
start = "python3 losses.py {{ http.listen.port }} {{ data }} {{ mode }}"
"#;

pub fn trials() -> Vec<Trial> {
    const CACHE: &str = "keep_page_cache = true";
    const PREFIX: &str = "durability = 'prefix'";
    const BOUND: &str = "durability = 'prefix'\nmax_loss = '1s'";
    const KILLS: &str = "durability = 'prefix'\nkill_loses_writes = true";
    vec![
        scenario("losses::page-cache", &[Python, Fuse], |sandbox| {
            run(
                sandbox,
                &[
                    (CACHE, "trusts-cache", 1),
                    (CACHE, "syncs", 0),
                    ("", "trusts-cache", 0),
                ],
            )
        }),
        scenario("losses::bound", &[Python, Fuse], |sandbox| {
            run(
                sandbox,
                &[
                    (BOUND, "never-syncs", 1),
                    (BOUND, "syncs", 0),
                    ("durability = 'prefix'\nmax_loss = '1m'", "never-syncs", 2),
                    (PREFIX, "never-syncs", 0),
                ],
            )
        }),
        scenario("losses::short-recording", &[Python, Fuse], |sandbox| {
            fs::write(sandbox.path("losses.py"), include_str!("losses.py"))?;
            fs::write(sandbox.path("losses.toml"), [FILE, BOUND].concat())?;
            sandbox
                .perjury("test --system losses.toml --set mode=syncs --crash-states 5s -t 1s")?
                .expect(254, &["--time-limit 3s"])
        }),
        scenario("losses::kill", &[Python, Fuse], |sandbox| {
            run(sandbox, &[(PREFIX, "buffers", 1), (KILLS, "buffers", 0)])
        }),
    ]
}

/// Each case has further keys, the store's mode, and the exit code.
fn run(sandbox: &Sandbox, cases: &[(&str, &str, i32)]) -> Result<(), Failed> {
    let power_failure = fault("kill", "n1", json!({"crash": "lose-unsynced"}));
    fs::write(sandbox.path("losses.py"), include_str!("losses.py"))?;
    for (keys, mode, code) in cases {
        fs::write(sandbox.path("losses.toml"), [FILE, keys].concat())?;
        // Without `keep_page_cache`, the kill would make the writes before it durable.
        let first = (!keys.contains("max_loss")).then(|| (1000, 1100, kill("n1")));
        fs::write(
            sandbox.path("plan.json"),
            plan(first.into_iter().chain([(6000, 6500, power_failure.clone())])),
        )?;
        let test = format!(
            "test --system losses.toml --set mode={mode} --plan plan.json -t 7s --rate 40 --concurrency 2 --recovery-limit 6s --store runs"
        );
        sandbox.perjury(&test)?.expect(*code, &[])?;
        fs::copy(
            sandbox.path("runs/latest/history.jsonl"),
            sandbox.path("copy.jsonl"),
        )?;
        // A history has no gaps in its coverage.
        sandbox
            .perjury("check copy.jsonl")?
            .expect(i32::from(*code == 1), &[])?;
    }
    Ok(())
}
