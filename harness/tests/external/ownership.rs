//! Perjury writes only to servers that it started, and to the run's own objects in a running service.

use crate::framework::{HARNESS, Running, Sandbox, USAGE};

tests! {
    [Python]: a_server_that_has_the_address_gets_no_request, other_objects_get_no_update, own_objects_are_tested;
    [Python, Linux]: a_server_that_comes_later_gets_no_request, a_server_that_replaces_a_node_is_no_violation;
}

const TEST: &str =
    "test --system s.toml --seed 1 -t 2s --rate 40 --request-timeout 5s --fresh-keys off --store runs";

const REGISTER: &str = "read = 'GET /{{ key }}'\nwrite = 'PUT /{{ key }} {{ value }}'";

/// Starts a server outside Perjury, and returns it with its port.
fn start_server(sandbox: &Sandbox, mode: &str) -> (Running, String) {
    sandbox.write("server.py", include_str!("ownership.py"));
    let server = sandbox.spawn(&mut sandbox.command("python3", &format!("server.py {mode}")));
    let mut server = server
        .until(|output| output.contains('\n') && (mode == "late" || sandbox.path("listening").exists()));
    let port = server.outcome().stdout.trim().replace("port ", "");
    (server, port)
}

/// Writes a file with one node.
fn describe_node(sandbox: &Sandbox, node: &str, client: &str) {
    sandbox.write("s.toml", format!("[node]\ncount = 1\n{node}\n[client]\n{client}"));
}

fn a_server_that_has_the_address_gets_no_request(sandbox: &Sandbox) {
    let (mut server, port) = start_server(sandbox, "");
    let (node, in_use) = (
        "start = 'sleep 600'\nstart_timeout = '3s'",
        format!("127.0.0.1:{port} is in use"),
    );
    describe_node(
        sandbox,
        node,
        &format!("url = 'http://localhost:{port}'\nsetup = 'POST /reset'\n{REGISTER}"),
    );
    sandbox.expect(TEST, HARNESS, &[&in_use]);
    sandbox.expect("replay latest --store runs", HARNESS, &[&in_use]);
    sandbox.expect("try s.toml", USAGE, &[&in_use]);
    sandbox.expect("cluster --system s.toml -t 1s", HARNESS, &[&in_use]);
    sandbox.expect(
        "hunt s.toml --runs 1 --nemesis kill --store runs",
        HARNESS,
        &[&in_use],
    );
    let own = "start = 'python3 server.py {{ http.port }}'";
    for (node, client) in [
        (
            node,
            format!(
                "url = 'redis://127.0.0.1:{port}'\nread = 'GET {{{{ key }}}}'\nwrite = 'SET {{{{ key }}}} {{{{ value }}}}'"
            ),
        ),
        (
            own,
            REGISTER.replace("PUT /", &format!("PUT http://127.0.0.1:{port}/")),
        ),
        (
            &format!("{own}\nsetup = 'POST http://127.0.0.1:{port}/reset'"),
            REGISTER.to_owned(),
        ),
    ] {
        describe_node(sandbox, node, &client);
        sandbox.expect(TEST, HARNESS, &[&in_use]);
    }
    assert_eq!(server.outcome().output, format!("port {port}\n"));
}

fn a_server_that_comes_later_gets_no_request(sandbox: &Sandbox) {
    let (mut server, port) = start_server(sandbox, "late");
    let node = r#"start = "sleep 600"
        init = "sh -c 'touch started; until test -e listening; do sleep 0.1; done'""#;
    describe_node(
        sandbox,
        node,
        &format!("url = 'http://127.0.0.1:{port}'\nsetup = 'POST /reset'\n{REGISTER}"),
    );
    sandbox.expect(TEST, HARNESS, &["but Perjury did not start it"]);
    assert_eq!(server.outcome().output, format!("port {port}\n"));
}

fn a_server_that_replaces_a_node_is_no_violation(sandbox: &Sandbox) {
    let (_, port) = start_server(sandbox, "");
    std::fs::remove_file(sandbox.path("listening")).expect("a file");
    // The listener is a daemon of a wrapper, which is the node's own. The fault lasts until the other server has its port.
    let node = format!(
        r#"start = "sh -c '(python3 server.py {port} &); exec sleep 600'"
        [fault.swap]
        stopped = true
        timeout = "60s"
        do = "sh -c 'rm listening; touch stopped; until test -e listening; do sleep 0.1; done'""#
    );
    describe_node(
        sandbox,
        &node,
        &format!("url = 'http://127.0.0.1:{port}'\n{REGISTER}"),
    );
    sandbox.expect(TEST, 0, &[]);
    let test = sandbox.start(&TEST.replace("-t 2s", "-t 20s --nemesis swap --interval 1s"));
    let test = test.until(|_| sandbox.path("stopped").exists());
    let _server = start_server(sandbox, &port);
    test.wait().expect(HARNESS, &["but Perjury did not start it"]);
}

fn describe_service(sandbox: &Sandbox, port: &str, client: &str) {
    sandbox.write(
        "s.toml",
        format!("[client]\nurl = 'http://127.0.0.1:{port}'\n{client}"),
    );
}

fn other_objects_get_no_update(sandbox: &Sandbox) {
    let (mut server, port) = start_server(sandbox, "");
    let widget = "{ request = 'POST /new widget', keep = { id = 'json.id', etag = 'json.etag' } }";
    for (create, target, exit, message) in [
        (
            "",
            "/7?test={{ run_id }}",
            USAGE,
            "does not name an object of this run",
        ),
        (
            "",
            "/7?test={{ key }}",
            HARNESS,
            "found data under a name that was never used",
        ),
        (
            "create = 'PUT /7?test={{ key }} 0'",
            "/7?test={{ key }}",
            HARNESS,
            "found data",
        ),
        (
            "create = WIDGET",
            "/{{ id }}",
            HARNESS,
            "the same object for two keys",
        ),
        (
            "create = WIDGET",
            "/{{ id }}?if={{ etag }}",
            HARNESS,
            "found data",
        ),
        (
            "create = [WIDGET, 'PUT /{{ id }} 0']",
            "/{{ id }}",
            HARNESS,
            "the same object for two keys",
        ),
    ] {
        let (create, register) = (
            create.replace("WIDGET", widget),
            REGISTER.replace("/{{ key }}", target),
        );
        describe_service(sandbox, &port, &format!("{create}\n{register}"));
        sandbox.expect(TEST, exit, &[message]);
        sandbox.expect("try s.toml", USAGE, &[message]);
    }
    let requests = server.outcome().stdout;
    assert!(!requests.contains("PUT"), "{requests}");
}

fn own_objects_are_tested(sandbox: &Sandbox) {
    let (mut server, port) = start_server(sandbox, "");
    let create = "create = { request = 'POST /new', keep.id = 'json.id' }";
    for (create, target) in [("", "/?id={{ key }}"), (create, "/?id={{ id }}")] {
        describe_service(
            sandbox,
            &port,
            &format!("{create}\n{}", REGISTER.replace("/{{ key }}", target)),
        );
        sandbox.expect(TEST, 0, &[]);
    }
    describe_service(
        sandbox,
        &port,
        "txn = ['POST /txn?test={{ run_id }} {{ steps|tojson }}', 'json[0] if json|length == 1 else json']",
    );
    sandbox.expect(&format!("{TEST} -w bank"), 0, &[]);
    let requests = server.outcome().stdout;
    assert!(
        requests.contains("\"a1") && !requests.contains("\"a1\""),
        "{requests}"
    );
}
