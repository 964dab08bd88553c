//! Limits on responses, logs, plans and open files; signals in each phase; and the longest silence.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::Signal;
use perjury_clients::protocol::{Destination, Exchange, Protocol, Settings};

use super::system::{TEST, idle_node, store, system, wrapped_store};
use crate::framework::{HARNESS, Running, Sandbox, USAGE};

tests! {
    []: no_protocol_reads_an_endless_response,
        endless_output_of_a_program_ends_the_run,
        a_node_cannot_write_faster_than_its_messages_are_routed,
        try_and_cluster_end_at_an_oversized_log,
        a_log_line_over_the_limit_is_never_valid_and_hides_no_match,
        plans_over_the_limit_are_rejected,
        a_lack_of_descriptors_is_named,
        sigterm_before_the_cluster_serves_leaves_a_verdict,
        sigterm_during_a_check_leaves_a_verdict,
        a_silent_wait_is_announced;
    [Python]: an_endless_response_is_no_violation;
}

const OVER_LIMIT: &str = "limit of 64 MiB";

/// Responds to one message after the other, and then repeats `body` for up to 100 MiB.
fn flood(responses: Vec<Vec<u8>>, body: Vec<u8>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    std::thread::spawn(move || {
        let (mut stream, _) = listener.accept()?;
        for response in responses {
            stream
                .read(&mut [0; 4096])
                .and_then(|_| stream.write_all(&response))?;
        }
        (0..(100 << 20) / body.len()).try_for_each(|_| stream.write_all(&body))
    });
    address
}

fn no_protocol_reads_an_endless_response() {
    let text = vec![b'x'; 1 << 20];
    let message = |tag: u8, body: &[u8]| [&[tag][..], &(body.len() as u32 + 4).to_be_bytes(), body].concat();
    let ready = [message(b'R', &[0; 4]), message(b'Z', b"I")].concat();
    let columns = message(b'T', &[&b"\0\x01v\0"[..], &[0; 18]].concat());
    let row = message(b'D', &[&b"\0\x01\0\x10\0\0"[..], &text].concat());
    let element = [&b"$1048576\r\n"[..], &text, b"\r\n"].concat();
    for (scheme, request, responses, body) in [
        (
            "http",
            "GET /",
            vec![b"HTTP/1.1 200 OK\r\n\r\n".to_vec()],
            text.clone(),
        ),
        ("text", "get", vec![Vec::new()], text.clone()),
        (
            "redis",
            "SADD k 1",
            vec![b"+OK\r\n".to_vec(), b"*1000\r\n".to_vec()],
            element,
        ),
        ("postgres", "SELECT v", vec![ready, columns], row),
    ] {
        let user = if scheme == "postgres" { "user@" } else { "" };
        let to = Destination {
            url: format!("{scheme}://{user}{}", flood(responses, body)),
            ..Destination::default()
        };
        let mut client = (Protocol::find(scheme).expect(scheme).open)(&Settings::default()).expect(scheme);
        match client.exchange_rows(&to, request, Duration::from_secs(100)) {
            Exchange::Unknown(why) => assert!(why.contains("longer than the limit"), "{scheme}: {why}"),
            other => panic!("{scheme}: {}", other.describe(200)),
        }
    }
}

/// The store is correct, but from some point on no read has an end.
fn an_endless_response_is_no_violation(sandbox: &Sandbox) {
    let server = r#"
import http.server, sys
data, writes = {}, []
class Handler(http.server.BaseHTTPRequestHandler):
    def reply(self, status, body=b""):
        self.wfile.write(b"HTTP/1.0 %d -\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))
    def do_PUT(self):
        data[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
        writes.append(1)
        self.reply(200)
    def do_GET(self):
        if len(writes) < 20:
            return self.reply(200, data[self.path]) if self.path in data else self.reply(404)
        self.wfile.write(b"HTTP/1.0 200 -\r\n\r\n")
        for _ in range(100): self.wfile.write(b" " * (1 << 20))
http.server.HTTPServer(("127.0.0.1", int(sys.argv[1].split(":")[1])), Handler).serve_forever()
"#;
    sandbox.write("store.py", server);
    system(
        sandbox,
        "[node]\ncount = 1\nstart = 'python3 store.py {{ http.listen }}'\nfixed_keys = true\n[client]",
    )
    .append("read = 'GET /{{ key }}'\nwrite = 'PUT /{{ key }} {{ value }}'");
    let line = format!("{TEST} -t 10s --concurrency 1 --request-timeout 60s");
    sandbox.expect(&line, HARNESS, &["a response is longer", OVER_LIMIT]);
}

fn endless_output_of_a_program_ends_the_run(sandbox: &Sandbox) {
    let flood = "head -c 100000000 /dev/zero; sleep 600";
    idle_node(sandbox).driver(&["read", "write"], flood);
    sandbox.expect(
        &format!("{TEST} -w register"),
        HARNESS,
        &["the driver: a line", OVER_LIMIT],
    );
    sandbox.write("flood.sh", flood);
    store(sandbox, "none").node("init = 'sh flood.sh'");
    sandbox.expect(TEST, HARNESS, &["sh wrote more", OVER_LIMIT]);
    sandbox.expect(
        "test --maelstrom 'sh flood.sh' -w echo --nodes 1",
        HARNESS,
        &[OVER_LIMIT],
    );
}

fn a_node_cannot_write_faster_than_its_messages_are_routed(sandbox: &Sandbox) {
    // Routing blocks as soon as nobody reads the printed messages.
    let message = r#"{"src": "n0", "dest": "c9", "body": {"type": "note"}}"#;
    sandbox.write(
        "flood.sh",
        format!("yes '{message}' | head -n 100000; touch done; sleep 600"),
    );
    let test = "timeout 5 perjury test --maelstrom 'sh flood.sh' -w echo --nodes 1 --set log-net-send=true";
    sandbox
        .shell(&format!("{test} 2>&1 | {{ grep -q note; sleep 3; ls done; }}"))
        .expect(2, &["No such file"]);
}

fn try_and_cluster_end_at_an_oversized_log(sandbox: &Sandbox) {
    wrapped_store(sandbox, "truncate -s 2G /proc/self/fd/2");
    for command in ["try mykv.toml", "cluster mykv.toml -t 60s"] {
        sandbox.expect(command, HARNESS, &["is larger than its limit"]);
    }
}

fn a_log_line_over_the_limit_is_never_valid_and_hides_no_match(sandbox: &Sandbox) {
    for (rest, exit, words) in [("fine", 2, "limit of 4 MiB"), ("corrupt", 1, "n1.log:2: corrupt")] {
        wrapped_store(sandbox, &format!("head -c 5000001 /dev/zero; echo; echo {rest}"))
            .node("fail_on_log = ['corrupt']");
        sandbox.expect(&format!("{TEST} --nodes 1 -t 1s"), exit, &[words]);
    }
}

fn plans_over_the_limit_are_rejected(sandbox: &Sandbox) {
    store(sandbox, "none");
    for (options, words) in [
        ("test -t 400d -n partition", "at most a year"),
        ("test -t 300d -n pause", "more than 200000 faults"),
        (
            "test ./mykv.toml -t 300d -n pause --overlap",
            "more than 200000 faults",
        ),
    ] {
        let script = format!("ulimit -c 0; ulimit -v 1500000; perjury {options}");
        sandbox.shell(&script).expect(USAGE, &[words]);
    }
}

fn a_lack_of_descriptors_is_named(sandbox: &Sandbox) {
    store(sandbox, "none");
    for options in ["", "./mykv.toml --nodes 1 --concurrency 40"] {
        let outcome = sandbox.shell(&format!("ulimit -n 64; perjury test {options} -t 5s"));
        outcome.expect(HARNESS, &["open files"]);
    }
}

#[track_caller]
fn expect_verdict_after_sigterm(sandbox: &Sandbox, running: Running) {
    running.stop(Signal::SIGTERM).expect(130, &[]);
    assert_eq!(sandbox.read_json("runs/latest/verdict.json")["exit_code"], 130);
    assert!(sandbox.read("runs/latest/junit.xml").contains("interrupted"));
    sandbox.expect("show --store runs", 0, &[]);
    std::fs::remove_dir_all(sandbox.path("runs")).expect("the store");
}

fn sigterm_before_the_cluster_serves_leaves_a_verdict(sandbox: &Sandbox) {
    let hang = "touch hangs; exec sleep 600";
    let terminate = |command: &str| {
        let running = sandbox.start(&format!("{command} ./mykv.toml --store runs"));
        expect_verdict_after_sigterm(sandbox, running.until(|_| sandbox.path("hangs").exists()));
        std::fs::remove_file(sandbox.path("hangs")).expect("the mark");
    };
    wrapped_store(sandbox, hang).node("start_timeout = '10m'");
    terminate("test --nodes 1");
    // Without a workload, planning asks the driver for its operations.
    idle_node(sandbox).driver(&[], "");
    sandbox.write("driver.sh", hang);
    for command in ["test -w register", "test", "hunt"] {
        terminate(command);
    }
}

fn sigterm_during_a_check_leaves_a_verdict(sandbox: &Sandbox) {
    let (input, mut history) = std::io::pipe().expect("a pipe");
    let running = sandbox.spawn(
        sandbox
            .command("perjury", "check - --store runs")
            .stdin(Stdio::from(input)),
    );
    // More than a pipe holds, so the check has begun.
    let line = "{\"op\":\"put\",\"value\":1,\"call\":1,\"return\":2}\n";
    history
        .write_all(line.repeat(5_000).as_bytes())
        .expect("a reader");
    expect_verdict_after_sigterm(sandbox, running);
}

fn a_silent_wait_is_announced(sandbox: &Sandbox) {
    wrapped_store(sandbox, "exec sleep 600").node("start_timeout = '10m'");
    let running = sandbox.start(&format!("{TEST} --nodes 1 --json"));
    let running = running.until(|output| output.contains("still waiting for the cluster"));
    running.stop(Signal::SIGTERM).expect(130, &[]).json();
}
