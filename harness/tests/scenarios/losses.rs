//! Scenarios for `keep_page_cache`, `max_loss` and `kill_loses_writes`.

use serde_json::json;

use crate::framework::Sandbox;
use crate::framework::plans::{fault, kill, plan};

const FILE: &str = r#"
[client]
add = "POST /{{ key }}/{{ value }}"
members = "GET /{{ key }}/"
[node]
count = 1
start = "python3 losses.py {{ http.listen.port }} {{ data }} {{ mode }}"
"#;

const CACHE: &str = "keep_page_cache = true";
const PREFIX: &str = "durability = 'prefix'";
const BOUND: &str = "durability = 'prefix'\nmax_loss = '1s'";
const KILLS: &str = "durability = 'prefix'\nkill_loses_writes = true";

tests! {
    [Python, Fuse]: page_cache, bound, short_recording, kills;
}

fn page_cache(sandbox: &Sandbox) {
    run(sandbox, CACHE, "trusts-cache", 1);
    run(sandbox, CACHE, "syncs", 0);
    run(sandbox, "", "trusts-cache", 0);
}

fn bound(sandbox: &Sandbox) {
    run(sandbox, BOUND, "never-syncs", 1);
    run(sandbox, BOUND, "syncs", 0);
    run(sandbox, &BOUND.replace("1s", "1m"), "never-syncs", 2);
    run(sandbox, PREFIX, "never-syncs", 0);
}

fn short_recording(sandbox: &Sandbox) {
    prepare(sandbox, BOUND);
    let test = "test --system losses.toml --set mode=syncs --crash-states 5s -t 1s";
    sandbox.expect(test, 254, &["--time-limit 3s"]);
}

fn kills(sandbox: &Sandbox) {
    run(sandbox, PREFIX, "buffers", 1);
    run(sandbox, KILLS, "buffers", 0);
}

fn prepare(sandbox: &Sandbox, keys: &str) {
    sandbox.write("losses.py", include_str!("losses.py"));
    sandbox.write("losses.toml", [FILE, keys].concat());
}

fn run(sandbox: &Sandbox, keys: &str, mode: &str, exit: i32) {
    prepare(sandbox, keys);
    // Without `keep_page_cache`, the kill would make the writes before it durable.
    let first = (!keys.contains("max_loss")).then(|| (1000, 1100, kill("n1")));
    let power_failure = fault("kill", "n1", json!({"crash": "lose-unsynced"}));
    sandbox.write(
        "plan.json",
        plan(first.into_iter().chain([(6000, 6500, power_failure)])),
    );
    let test = format!(
        "test --system losses.toml --set mode={mode} --plan plan.json -t 7s --rate 40 --concurrency 2 --recovery-limit 6s --store runs"
    );
    sandbox.expect(&test, exit, &[]);
    // A history has no gaps in its coverage.
    sandbox.check_copy(i32::from(exit == 1));
}
