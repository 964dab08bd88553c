//! A store runs as it is: with its own working directory, environment and ports.

use libtest_mimic::{Completion, Failed, Trial};
use perjury_inject::net;
use tempfile::TempDir;

use super::{expect, perjury, store, write};

pub fn trials() -> Vec<Trial> {
    vec![
        Trial::test(
            "unchanged: old data is a setup error, which `cwd` prevents",
            old_data,
        ),
        Trial::test("unchanged: all commands get `cwd` and `env`", environment),
        Trial::ignorable_test("unchanged: fixed ports work in namespaces", fixed_ports),
        Trial::ignorable_test(
            "unchanged: try finds a store that needs `localhost`",
            needs_localhost,
        ),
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

/// A folder in which `./kv` runs the test store.
fn project() -> Result<TempDir, Failed> {
    let folder = tempfile::Builder::new().prefix("my store").tempdir()?;
    std::os::unix::fs::symlink(std::env::current_exe()?, folder.path().join("kv"))?;
    Ok(folder)
}

fn write_file(folder: &TempDir, listen: &str, state: &str, more: &str) -> Result<(), Failed> {
    let client = "read = ['GET /kv/{{ key }}', '{key: json.value}[key] if key else 0']\nwrite = 'PUT /kv/{{ key }} {{ value }}'";
    let start = format!("./kv {} {listen} {state} {{{{ all.http }}}} none", store::STORE);
    write(
        folder.path(),
        &format!("[node]\nstart = '{start}'\n{more}\n[client]\n{client}"),
    )
}

fn old_data() -> Result<(), Failed> {
    let folder = project()?;
    write_file(&folder, "{{ http.listen }}", "state", "count = 1")?;
    expect(perjury(folder.path(), TRY)?, 0, &["/state", "cwd = "])?;
    expect(perjury(folder.path(), TEST)?, 0, &[])?;
    expect(
        perjury(folder.path(), TEST)?,
        255,
        &["old data", "for k0", "cwd = "],
    )?;
    write_file(
        &folder,
        "{{ http.listen }}",
        "state",
        "count = 1\ncwd = '{{ data }}'",
    )?;
    expect(perjury(folder.path(), TEST)?, 0, &[])
}

fn environment() -> Result<(), Failed> {
    let folder = project()?;
    let script = r#"test "$(pwd -P)" = "$(cd "$DATA/work" && pwd -P)" && echo "$1 $TEXT $COUNT" >> "$SEEN"; shift; exec "$@""#;
    std::fs::write(folder.path().join("record"), script)?;
    let file = r#"[node]
        count = 1
        cwd = "{{ data }}/work"
        env = { DATA = "{{ data }}", TEXT = "it's $HOME of {{ name }}", COUNT = 7, SEEN = "{{ folder }}/seen" }
        init = "sh record init true"
        start = "sh record start {{ folder }}/kv store {{ http.listen }} state {{ all.http }} none"
        [client]
        read = ["GET /kv/{{ key }}", "json.value"]
        write = "PUT /kv/{{ key }} {{ value }}""#;
    write(folder.path(), file)?;
    expect(perjury(folder.path(), TEST)?, 0, &[])?;
    let seen = std::fs::read_to_string(folder.path().join("seen"))?;
    assert_eq!(seen, "init it's $HOME of n1 7\nstart it's $HOME of n1 7\n");
    Ok(())
}

fn fixed_ports() -> Result<Completion, Failed> {
    if let Err(why) = net::start_on_localhost(1, 0) {
        return Ok(Completion::ignored_with(why.to_string()));
    }
    let folder = project()?;
    for (listen, ports) in [
        ("0.0.0.0:4000", "4000"),
        ("127.0.0.1:400{{ index }}", "[4001, 4002, 4003]"),
    ] {
        write_file(
            &folder,
            listen,
            "{{ shared }}/state",
            &format!("ports.http = {ports}\nready = 'GET /health'"),
        )?;
        expect(perjury(folder.path(), TEST)?, 0, &[])?;
    }
    Ok(Completion::Completed)
}

fn needs_localhost() -> Result<Completion, Failed> {
    if let Err(why) = net::start_on_localhost(1, 0) {
        return Ok(Completion::ignored_with(why.to_string()));
    }
    let (folder, listen) = (project()?, "127.0.0.1:{{ http.port }}");
    write_file(&folder, listen, "{{ shared }}/state", "start_timeout = '5s'")?;
    expect(
        perjury(folder.path(), TRY)?,
        0,
        &["partitions will not start", "localhost = true"],
    )?;
    write_file(&folder, listen, "{{ shared }}/state", "localhost = true")?;
    expect(
        perjury(folder.path(), TRY)?,
        0,
        &["--nemesis kill,pause,partition"],
    )?;
    Ok(Completion::Completed)
}
