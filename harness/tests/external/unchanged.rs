//! A store runs as it is: with its own working directory, environment and ports.

use super::store::STORE;
use super::system::TRY;
use crate::framework::needs::Need;
use crate::framework::{HARNESS, Outcome, Sandbox};

tests! {
    []: old_data_is_a_setup_error_which_cwd_prevents, all_commands_get_cwd_and_env;
    [Python]: old_data_that_appears_at_the_first_write_is_no_violation;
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

fn old_data_that_appears_at_the_first_write_is_no_violation(sandbox: &Sandbox) {
    // Like a Raft leader, it applies its old entries only with a new one.
    let server = r#"
import http.server, sys
log, data = open("log", "a+"), {}
class Handler(http.server.BaseHTTPRequestHandler):
    def reply(self, body):
        self.wfile.write(b"HTTP/1.0 200 -\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body.encode()))
    def do_PUT(self):
        print(self.path, file=log, flush=True)
        data.clear()
        for line in open("log"):
            _, key, value = line.split("/")
            data.setdefault(key, []).append(int(value))
        self.reply("true")
    def do_GET(self):
        self.reply(str(data.get(self.path[1:], [])))
http.server.HTTPServer(("127.0.0.1", int(sys.argv[1].split(":")[1])), Handler).serve_forever()
"#;
    sandbox.write("my store/store.py", server);
    sandbox.write("my store/log", "/k0/900000\n");
    // The log has to be clearly older than the run.
    std::thread::sleep(std::time::Duration::from_millis(100));
    let file = "[node]\ncount = 1\nstart = 'python3 store.py {{ http.listen }}'\n[client]\n\
                members = ['GET /{{ key }}', 'json']\nadd = 'PUT /{{ key }}/{{ value }}'";
    run(sandbox, file, &format!("{TEST} -w set")).expect(2, &["900000", "/log", "cwd = "]);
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
