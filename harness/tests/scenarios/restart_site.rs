//! Restarts on crash states get the paths, addresses and credentials of their recording, and no state from outside its disks.

use std::fs;

use libtest_mimic::{Failed, Trial};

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

const LOG: &str = "{{ shared }}/server.log";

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
        ("command", LOG, "", "-n copy", 0, "changing the data"),
        ("text-log", "wal.log", "", "-n none", 0, "image"),
        (
            "temporary-file",
            LOG,
            "",
            "-n temporary --set mode=lazy ",
            2,
            "changed:\\s+shared",
        ),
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
                let arguments = format!("--crash-states 60s -n none --set mode=lazy --network {network}");
                search(sandbox, LOG, "", &arguments)?.expect(1, &["lost"])?;
                let replay = sandbox.perjury("replay runs/latest")?;
                assert!(!replay.output.contains("AssertionError"), "{}", replay.output);
                replay.expect(1, &["lost"])
            },
        )
    });
    outcomes.into_iter().chain(replays).collect()
}

fn search(sandbox: &Sandbox, extra: &str, init: &str, arguments: &str) -> Result<Outcome, Failed> {
    fs::write(sandbox.path("site.txt"), include_str!("restart_site.py"))?;
    fs::write(
        sandbox.path("site.toml"),
        FILE.replace("EXTRA", extra).replace("INIT", init),
    )?;
    sandbox.perjury(&format!(
        "test --system site.toml --workload set --seed 1 --time-limit 2s --store runs {arguments}"
    ))
}
