//! Scenarios for what a user types and reads every day.

use std::fs;

use crate::framework::plans::{kill, plan};
use crate::framework::{Sandbox, USAGE};

const FILE: &str = r#"[client]
read = "GET /{{ key }}"
write = "PUT /{{ key }}/{{ value }}"
[node]
count = 1
cwd = "{{ data }}"
start = "python3 kv.py {{ http.listen.port }}"
"#;

/// Keeps its data in memory.
const STORE: &str = r#"import http.server, sys
data = {}
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        _, key, *value = self.path.split("/")
        data.update({key: one for one in value})
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"" if value else data.get(key, "null").encode())
    do_PUT = do_GET
http.server.HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"#;

tests! {
    [Python]: failure, tracebacks, failed_start, failed_restart, not_found, control_run, old_rows, two_anomalies, usage;
}

fn prepare(sandbox: &Sandbox) {
    sandbox.write("kv.toml", FILE);
    sandbox.write("kv.py", STORE);
}

fn failure(sandbox: &Sandbox) {
    prepare(sandbox);
    sandbox.write("plan.json", plan([(2000, 2100, kill("n1"))]));
    let test = "test kv.toml --for 5 --rate 80 -c 2 --store runs";
    let build = || sandbox.read_json("runs/latest/test.json")["description"]["build"].take();
    sandbox.expect_match(
        &format!("{test} --plan plan.json"),
        1,
        &[r"INVALID(.*\n){1,2}.*kill n1.*\n(.*\n){5,13}  next .* shrink \w+ --store runs\n"],
    );
    sandbox.expect("show --store runs", 0, &["recovery  "]);
    assert!(sandbox.read("runs/.gitignore").starts_with("*\n"));
    let first = build();
    sandbox.edit(
        "kv.py",
        "in value}",
        "in value if int(one) < 40 or key not in data}",
    );
    sandbox.expect_match(test, 1, &["(?s)anomaly seen on k.*clients stop"]);
    assert_ne!(first, build());
    let run = sandbox.path("runs/latest").canonicalize().expect("a run");
    let shrink = |jobs| {
        sandbox.run(&format!(
            "shrink {} --for 1 --jobs {jobs} --store runs",
            run.display()
        ))
    };
    let regression = || fs::read(run.join("regression.json")).expect("a regression file");
    shrink(2).expect(0, &["prove a fix in 28 runs"]);
    let earlier = regression();
    // The build may have changed, so the latest measurement counts even if its proof is longer.
    shrink(1).expect_match(0, &[r"prove a fix in \d{3} runs"]);
    assert_ne!(earlier, regression());
}

fn tracebacks(sandbox: &Sandbox) {
    prepare(sandbox);
    sandbox.write("plan.json", plan([(1500, 1600, kill("n1"))]));
    let test = "test kv.toml --for 3 --rate 80 -c 2 --plan plan.json --store runs";
    for (logged, expected) in [
        ("traceback.print_exc()", "`show` lists tracebacks"),
        (
            "print(\"thread 'io' panicked at src/io.rs:7:1:\\nBrokenPipe\", flush=True)",
            "First panic.*BrokenPipe",
        ),
    ] {
        let on_restart = format!(
            "import os, traceback\ntry:\n    if os.path.exists('ran'): raise BrokenPipeError()\n    os.mkdir('ran')\nexcept OSError: {logged}\n"
        );
        sandbox.write("kv.py", on_restart + STORE);
        sandbox.expect_match(test, 1, &[expected]);
        sandbox.expect_match("show --store runs", 0, &["First panic.*BrokenPipe"]);
    }
}

/// Some runtimes print the stack after the error, which pushes it out of the last lines.
fn failed_start(sandbox: &Sandbox) {
    prepare(sandbox);
    let program = "import traceback\ntry: {}['term']\nexcept KeyError: traceback.print_exc()\nprint('closing a file\\n' * 40)\nexit(1)";
    sandbox.write("kv.py", program);
    sandbox.expect("try kv.toml", USAGE, &["first panic or traceback: KeyError"]);
    let headline = r"HARNESS FAILED .* of uptime\.\n";
    sandbox.expect_match("test kv.toml", 255, &[headline]);
    // A hint follows the first line.
    sandbox.write("kv.py", "import no_such_module");
    sandbox.expect_match("test kv.toml", 255, &[headline]);
}

fn failed_restart(sandbox: &Sandbox) {
    prepare(sandbox);
    let start = "import os, traceback\nif os.path.exists('started'): [][0]\nopen('started', 'w')\n\
                 try: {}['term']\nexcept KeyError: traceback.print_exc()\n";
    sandbox.write("kv.py", format!("{start}{STORE}"));
    sandbox.expect("try kv.toml", USAGE, &["first panic or traceback: IndexError"]);
}

/// The expression of a result does not run for a 404, so a default cannot help.
fn not_found(sandbox: &Sandbox) {
    prepare(sandbox);
    sandbox.edit("kv.py", r"\(200\)", "(200 if key in data else 404)");
    let model = "[model.flag]\nstate = { made = false }\nmake = { then.made = 'true' }\nlook = { returns = 'made' }\n\
                 [client]\nmake = 'PUT /{{ key }}/1'\nlook = ['GET /{{ key }}', 'json == 1']\n[node]";
    sandbox.edit("kv.toml", r"(?s)\[client\].*\[node\]", model);
    sandbox.expect(
        "try kv.toml",
        USAGE,
        &[r#"for "not found", let the model return `none`"#],
    );
    sandbox.edit("kv.toml", "returns = 'made'", "returns = 'made or none'");
    sandbox.expect("try kv.toml", 0, &["agrees with the model"]);
}

fn control_run(sandbox: &Sandbox) {
    prepare(sandbox);
    sandbox.edit("kv.py", r"(?m)^http.*", "import threading, time\nHandler.log_message = lambda *_: None\nthreading.Thread(target=http.server.HTTPServer(('127.0.0.1', int(sys.argv[1])), Handler).serve_forever, daemon=True).start()\ntime.sleep(3)\n{}['term']");
    sandbox.edit("kv.toml", r"\[node\]", "[hunt]\nskip = ['crash-states']\n[node]");
    sandbox.expect_match(
        "hunt kv.toml -n pause --interval 500ms -t 4s --for 30 --jobs 1 --rate 50 -s 1",
        1,
        &[
            "without faults",
            "node crashed: KeyError term at kv.py:.*needs no fault",
        ],
    );
}

/// Only the user's checker knows what an own workload may begin with.
fn old_rows(sandbox: &Sandbox) {
    prepare(sandbox);
    sandbox.edit(
        "kv.py",
        "class ",
        "print(1, file=(rows := open('rows', 'a')), flush=True)\nclass ",
    );
    sandbox.edit("kv.py", r#"data.get\(key, "null"\)"#, "str(rows.tell())");
    let table = "[workload.rows]\noperations = ['write', 'read']\nfinal = ['read']\ncheck = 'python3 check.py'\n[node]";
    sandbox.edit("kv.toml", r"\[node\]", table);
    sandbox.edit("kv.toml", "cwd = .*", "");
    let check = "import json, sys\nevents = map(json.loads, open(sys.argv[1]))\n\
                 if any(e['type'] == 'ok' and e['f'] == 'read' and e['value'] != 2 for e in events): print('a phantom'); sys.exit(1)";
    sandbox.write("check.py", check);
    let test = "test kv.toml -w rows --for 2 -c 2 --rate 50";
    sandbox.expect(test, 0, &["whose effect was not checked"]);
    sandbox.expect_match(test, 2, &[r"begun\s+with\s+data\s+in\s+\S*rows"]);
}

/// The loss has the larger counterexample.
fn two_anomalies(sandbox: &Sandbox) {
    prepare(sandbox);
    sandbox.edit(
        "kv.py",
        "in value}",
        "in value if key != 'k0' or key not in data}",
    );
    sandbox.edit(
        "kv.py",
        r#"data.get\(key, "null"\)"#,
        "('null' if key == 'k1' and next(reads) == 9 else data.get(key, 'null'))",
    );
    sandbox.edit("kv.py", "class ", "reads = iter(range(9999))\nclass ");
    sandbox.expect_match(
        "hunt kv.toml -n pause -w register --keys 2 --fresh-keys off -t 3s --runs 1 --rate 60 -c 2 -s 1",
        1,
        &["(?s)linearizability: lost write: 1 run.*stale read: 1 run.*read k1.*shrink: .*--kind"],
    );
}

fn usage(sandbox: &Sandbox) {
    prepare(sandbox);
    for (command, code, pattern) in [
        ("cluster kv.toml --for 0.1", 0, "n1 http="),
        ("try --system kv.toml --for 0", 2, "ended the checks early"),
        ("hunt missing.toml --for 5", USAGE, "missing.toml"),
        ("test kv.toml --system raft", USAGE, "already names"),
        (
            "test --env sim -t 2s",
            0,
            "(?s)such as [a-z]+.toml.*VALID.*of the bundled raft",
        ),
    ] {
        sandbox.expect_match(command, code, &[pattern]);
    }
    sandbox.write("perjury.toml", "[test]\nfor = 3");
    sandbox.expect("test --env sim", 0, &["--time-limit 3s"]);
    sandbox.edit("kv.toml", "kv.py", "-m kv");
    sandbox.expect_match("try kv.toml", USAGE, &["env.PYTHONPATH"]);
    sandbox.edit("kv.toml", "value", "value.id ~ process");
    for command in ["try kv.toml", "test kv.toml", "hunt kv.toml"] {
        sandbox.expect(command, USAGE, &["kv.toml:3: `write`"]);
    }
}
