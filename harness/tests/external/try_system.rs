//! `perjury try` rejects exactly the incorrect system files, and the cluster starts with the requested options.

use std::path::Path;

use libtest_mimic::{Completion, Failed, Trial};
use perjury_inject::net::{self, NetworkKind};

use super::{expect, perjury, store_file, write};

pub fn trials() -> Vec<Trial> {
    vec![
        Trial::test("try: a wrong txn is a mistake", wrong_transaction),
        Trial::test("try: the results of txn are checked", transaction_results),
        Trial::test(
            "hunt: only the workloads whose steps of txn work",
            hunted_transactions,
        ),
        Trial::test("try: pauses are checked without read and write", pauses_of_a_set),
        Trial::test(
            "try: a correct file with faults and a gateway passes",
            correct_file,
        ),
        Trial::test("try: timeouts end it, with the log as plain text", timeouts),
        Trial::test("try: a queue may ignore its key", fixed_queue),
        Trial::ignorable_test("try: --network isolates the first start", isolated),
        Trial::test("nodes: --nodes is started or rejected", node_count),
        Trial::test("driver: the default workload fits its hello", driver_default),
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
fn write_driver(folder: &Path, node: &str, operations: &str, body: &str) -> Result<(), Failed> {
    let script = format!(
        r#"read hello; echo '{{"hello":1,"ops":{operations}}}'
        while read request; do id=${{request#*\"id\":}}; id=${{id%%,*}}; {body}; done"#
    );
    std::fs::write(folder.join("driver.sh"), script)?;
    write(
        folder,
        &format!("[node]\ncount = 1\n{node}\n[client]\ndriver = 'sh driver.sh'"),
    )
}

fn wrong_transaction() -> Result<(), Failed> {
    let txn = "txn = 'POST /nowhere {{ steps|tojson }}'";
    let file = format!(
        "[node]\ncount = 1\nstart = '{}'\n{REGISTER}\n{txn}",
        store("none")?
    );
    expect(run(&file, TRY)?, 254, &["POST /nowhere"])
}

fn transaction_results() -> Result<(), Failed> {
    for (last_read, code) in [("[5,6]", 0), ("[6]", 254)] {
        let folder = tempfile::tempdir()?;
        let body = format!(
            r#"case $request in
            *append-b*) value='[["r","b",null],["r","a",[5]]]';;
            *'"r"'*'"append"'*) value='[["r","a",[5]],["append","a",6]]';;
            *) value='[["r","a",{last_read}]]';; esac
            echo "{{\"id\":$id,\"ok\":true,\"value\":$value}}""#
        );
        write_driver(folder.path(), "start = 'sleep 600'", r#"["txn"]"#, &body)?;
        expect(perjury(folder.path(), TRY)?, code, &["`txn`"])?;
    }
    Ok(())
}

fn hunted_transactions() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let body = r#"case $request in
        *'"add"'*) exit 1;;
        *w-b*) value='[["r","b",null],["r","a",5]]';;
        *'"r"'*'"w"'*) value='[["r","a",5],["w","a",6]]';;
        *) value='[["r","a",6]]';; esac
        echo "{\"id\":$id,\"ok\":true,\"value\":$value}""#;
    write_driver(folder.path(), "start = 'sleep 600'", r#"["txn"]"#, body)?;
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

fn pauses_of_a_set() -> Result<(), Failed> {
    let client =
        "[client]\nadd = 'PUT /kv/{{ key }} {{ value }}'\nmembers = ['GET /kv/{{ key }}', '[json.value]']";
    let file = format!(
        "[node]\ncount = 2\nstart = '{}'\n{client}\nfail = 'status == 504'",
        store("relays")?
    );
    expect(run(&file, TRY)?, 254, &["`fail` matches too many errors"])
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

fn timeouts() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    std::fs::write(
        folder.path().join("node"),
        r"printf 'no quorum\033]0;title\007\n'; exec sleep 600",
    )?;
    let node = "start = 'sh node'\nstart_timeout = '1s'";
    write_driver(
        folder.path(),
        node,
        r#"["read","write","cas"]"#,
        "echo >> requests",
    )?;
    let found = perjury(folder.path(), TRY)?;
    assert!(!found.1.contains(['\x1b', '\x07']), "{:?}", found.1);
    assert_eq!(std::fs::read_to_string(folder.path().join("requests"))?, "\n");
    expect(found, 254, &["no quorum"])
}

fn fixed_queue() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let body = r#"value=null; case $request in
        *enqueue*) value=${request#*\"value\":}; set -- "$@" "${value%%,*}"; value=null;;
        *) [ $# = 0 ] || { value=$1; shift; };; esac
        echo "{\"id\":$id,\"ok\":true,\"value\":$value}""#;
    write_driver(
        folder.path(),
        "start = 'sleep 600'",
        r#"["enqueue","dequeue"]"#,
        body,
    )?;
    expect(perjury(folder.path(), TRY)?, 0, &["--keys"])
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

fn driver_default() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let body = r#"echo "{\"id\":$id,\"ok\":true,\"value\":\"id$id\"}""#;
    write_driver(folder.path(), "start = 'sleep 600'", r#"["generate"]"#, body)?;
    expect(perjury(folder.path(), TEST)?, 0, &["unique-ids"])
}
