//! A store runs as it is: with its own working directory, environment and ports.

use super::store::STORE;
use super::system::TRY;
use crate::framework::needs::Need;
use crate::framework::{HARNESS, Outcome, Sandbox};

tests! {
    []: old_data_is_a_setup_error_which_cwd_prevents, all_commands_get_cwd_and_env;
    [OWN_LOCALHOST]: fixed_ports_work_in_namespaces, try_finds_a_store_that_needs_localhost;
}

const OWN_LOCALHOST: Need = Need::Probe(|| {
    let network = perjury_inject::net::start_on_localhost(1, 0);
    network.map(drop).map_err(|reason| reason.to_string())
});

const TEST: &str = "test --system ./mykv.toml --rate 100 --time-limit 2s";

/// Runs `perjury` on this system file, in a folder whose name has a space. There, `./kv` is the test store.
fn run(sandbox: &Sandbox, file: &str, line: &str) -> Outcome {
    sandbox.write("my store/mykv.toml", file);
    let link = sandbox.path("my store/kv");
    if !link.exists() {
        let program = std::env::current_exe().expect("this program");
        std::os::unix::fs::symlink(program, link).expect("a link");
    }
    sandbox.shell(&format!("cd 'my store' && exec perjury {line}"))
}

fn system_file(listen: &str, state: &str, keys: &str) -> String {
    let client = "read = ['GET /kv/{{ key }}', '{key: json.value}[key] if key else 0']\nwrite = 'PUT /kv/{{ key }} {{ value }}'";
    let start = format!("./kv {STORE} {listen} {state} {{{{ all.http }}}} none");
    format!("[node]\nstart = '{start}'\n{keys}\n[client]\n{client}")
}

fn old_data_is_a_setup_error_which_cwd_prevents(sandbox: &Sandbox) {
    let file = system_file("{{ http.listen }}", "state", "count = 1");
    run(sandbox, &file, TRY).expect(0, &["/state", "cwd = "]);
    run(sandbox, &file, TEST).expect(0, &[]);
    run(sandbox, &file, TEST).expect(HARNESS, &["old data", "for k0", "cwd = "]);
    let file = system_file("{{ http.listen }}", "state", "count = 1\ncwd = '{{ data }}'");
    run(sandbox, &file, TEST).expect(0, &[]);
}

fn all_commands_get_cwd_and_env(sandbox: &Sandbox) {
    let script = r#"test "$(pwd -P)" = "$(cd "$DATA/work" && pwd -P)" && echo "$1 $TEXT $COUNT" >> "$SEEN"; shift; exec "$@""#;
    sandbox.write("my store/record", script);
    let file = r#"[node]
        count = 1
        cwd = "{{ data }}/work"
        env = { DATA = "{{ data }}", TEXT = "it's $HOME of {{ name }}", COUNT = 7, SEEN = "{{ folder }}/seen" }
        init = "sh record init true"
        start = "sh record start {{ folder }}/kv store {{ http.listen }} state {{ all.http }} none"
        [client]
        read = ["GET /kv/{{ key }}", "json.value"]
        write = "PUT /kv/{{ key }} {{ value }}""#;
    run(sandbox, file, TEST).expect(0, &[]);
    let seen = sandbox.read("my store/seen");
    assert_eq!(seen, "init it's $HOME of n1 7\nstart it's $HOME of n1 7\n");
}

fn fixed_ports_work_in_namespaces(sandbox: &Sandbox) {
    for (listen, ports) in [
        ("0.0.0.0:4000", "4000"),
        ("127.0.0.1:400{{ index }}", "[4001, 4002, 4003]"),
    ] {
        let keys = format!("ports.http = {ports}\nready = 'GET /health'");
        run(sandbox, &system_file(listen, "{{ shared }}/state", &keys), TEST).expect(0, &[]);
    }
}

fn try_finds_a_store_that_needs_localhost(sandbox: &Sandbox) {
    let try_with = |keys: &str| {
        let file = system_file("127.0.0.1:{{ http.port }}", "{{ shared }}/state", keys);
        run(sandbox, &file, TRY)
    };
    try_with("start_timeout = '5s'").expect(0, &["partitions will not start", "localhost = true"]);
    try_with("localhost = true").expect(0, &["--nemesis kill,pause,partition"]);
}
