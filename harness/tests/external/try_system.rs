//! `perjury try` rejects exactly the incorrect system files, and the cluster starts with the requested options.

use std::path::Path;

use libtest_mimic::{Completion, Failed, Trial};
use perjury_inject::net::{self, NetworkKind};

use super::{expect, perjury, store_file, write};

pub fn trials() -> Vec<Trial> {
    vec![
        Trial::test(
            "hunt: only the workloads whose steps of txn work",
            hunted_transactions,
        ),
        Trial::test(
            "try: a correct file with faults and a gateway passes",
            correct_file,
        ),
        Trial::ignorable_test("try: --network isolates the first start", isolated),
        Trial::test("nodes: --nodes is started or rejected", node_count),
    ]
}

const TRY: &[&str] = &["try", "./mykv.toml"];
const TEST: &[&str] = &[
    "test",
    "--system",
    "./mykv.toml",
    "--rate",
    "100",
    "--time-limit",
    "2s",
];

/// The `start` command of the test store.
fn store(mistake: &str) -> Result<String, Failed> {
    Ok(store_file(mistake)?
        .split('"')
        .nth(1)
        .ok_or("no start command")?
        .to_owned())
}

const REGISTER: &str =
    "[client]\nread = ['GET /kv/{{ key }}', 'json.value']\nwrite = 'PUT /kv/{{ key }} {{ value }}'";

fn run(file: &str, arguments: &[&str]) -> Result<(Option<i32>, String), Failed> {
    let folder = tempfile::tempdir()?;
    write(folder.path(), file)?;
    perjury(folder.path(), arguments)
}

/// Writes a file with one node, and a driver that runs `body` for each request.
fn write_driver(folder: &Path, operations: &str, body: &str) -> Result<(), Failed> {
    let script = format!(
        r#"read hello; echo '{{"hello":1,"ops":{operations}}}'
        while read request; do id=${{request#*\"id\":}}; id=${{id%%,*}}; {body}; done"#
    );
    std::fs::write(folder.join("driver.sh"), script)?;
    write(
        folder,
        "[node]\ncount = 1\nstart = 'sleep 600'\n[client]\ndriver = 'sh driver.sh'",
    )
}

fn hunted_transactions() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let body = r#"case $request in
        *'"add"'*) exit 1;;
        *w-b*) value='[["r","b",null],["r","a",5]]';;
        *'"r"'*'"w"'*) value='[["r","a",5],["w","a",6]]';;
        *) value='[["r","a",6]]';; esac
        echo "{\"id\":$id,\"ok\":true,\"value\":$value}""#;
    write_driver(folder.path(), r#"["txn"]"#, body)?;
    let hunted = perjury(folder.path(), &["hunt", "--system", "./mykv.toml", "--for", "1s"])?;
    expect(
        hunted,
        2,
        &[
            "workloads: txn-append, txn-register, long-fork\n",
            "leaving out bank",
        ],
    )
}

/// The gateway exits unless its store runs. `second` fails until the store has been found unready three times.
fn correct_file() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    for (name, script) in [
        ("store", "rm -f pid; sleep 0.3; echo $$ > pid; exec \"$@\""),
        ("gateway", "kill -0 $(cat pid) && exec sleep 600"),
        (
            "ready",
            "[ -e busy ] || exit 0; echo >> busy; [ $(wc -l < busy) -gt 3 ] && rm busy",
        ),
    ] {
        std::fs::write(folder.path().join(name), script)?;
    }
    let file = format!(
        "[node]\ncount = 1\n[node.store]\nstart = 'sh store {}'\nready = 'sh ready'\ncorrupt = 'snapshots/*'\n\
         [node.gateway]\nstart = 'sh gateway'\n\
         [fault.first]\ndo = 'touch busy'\n[fault.second]\ndo = 'test ! -e busy'\n{REGISTER}",
        store("none")?
    );
    write(folder.path(), &file)?;
    expect(
        perjury(folder.path(), TRY)?,
        0,
        &["skipped  `corrupt`", "ok       [fault.second]"],
    )
}

fn isolated() -> Result<Completion, Failed> {
    if let Err(why) = net::start(NetworkKind::Namespaces, 1, 0) {
        return Ok(Completion::ignored_with(why.to_string()));
    }
    let folder = tempfile::tempdir()?;
    std::fs::write(
        folder.path().join("record"),
        "readlink /proc/self/ns/net >> seen; exec \"$@\"",
    )?;
    let node = format!("init = 'sh record true'\nstart = 'sh record {}'", store("none")?);
    write(folder.path(), &format!("[node]\ncount = 1\n{node}\n{REGISTER}"))?;
    expect(
        perjury(folder.path(), &[TRY, &["--network", "namespaces"]].concat())?,
        0,
        &[],
    )?;
    let (seen, own) = (
        std::fs::read_to_string(folder.path().join("seen"))?,
        std::fs::read_link("/proc/self/ns/net")?,
    );
    assert!(
        seen.lines().count() >= 2 && seen.lines().all(|line| Path::new(line) != own),
        "{seen}"
    );
    Ok(Completion::Completed)
}

fn node_count() -> Result<(), Failed> {
    // Each node has a state of its own.
    let start = store("none")?.replace("{{ shared }}", "{{ data }}");
    let file = |table: &str| format!("[{table}]\ncount = 1\nstart = '{start}'\n{REGISTER}");
    expect(run(&file("node"), &[TEST, &["--nodes", "3"]].concat())?, 1, &[])?;
    let cluster = ["cluster", "--system", "./mykv.toml"];
    let hunt = ["hunt", "--system", "./mykv.toml", "--runs", "1"];
    for table in ["node.store", "role.store"] {
        for command in [TEST, TRY, &cluster, &hunt] {
            expect(
                run(&file(table), &[command, &["--nodes", "3"]].concat())?,
                254,
                &["--nodes"],
            )?;
        }
    }
    Ok(())
}
