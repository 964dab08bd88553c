//! Scenarios for what `[client]` can express: S3, values from `setup`, load options and an embedded database.

use crate::framework::needs::Need::Python;
use crate::framework::row::Expected::Invalid;
use crate::framework::row::{Row, VALID};
use crate::framework::{Sandbox, USAGE};

#[rustfmt::skip]
pub fn rows() -> [Row; 3] {
    let row = |name: &str, expected, arguments: &str| {
        Row::new(&format!("objects::{name}"), expected, 3, &format!("--system objects.toml --rate 200 {arguments}")).example("objects").nemesis("none").needs(Python)
    };
    [
        row("correct", VALID, "--keys 1 --deletes 20% --value-size 100KiB --reconnects 2% --cold-keys 5").checks_copy(),
        row("if-match", Invalid("^linearizability"), "--set bug=if-match --keys 1"),
        // Uploads are so slow that several clients find each key absent and create it.
        row("if-none-match", Invalid("^linearizability"), "--set bug=if-none-match --keys 10 --concurrency 40 --request-timeout 5s")
            .widens("objects.py", r"sleep\(0.02\)", "sleep(1)").checks_copy(),
    ]
}

tests! {
    [Python]: unsupported_options, pipelining_driver, token_from_setup, embedded_template, partial_padding;
    [Python, OpenSsl]: https;
}

fn unsupported_options(sandbox: &Sandbox) {
    sandbox.copy_example("sqlite");
    sandbox.copy_example("objects");
    for (arguments, message) in [
        ("--system raft --cold-keys 5", "is for system files"),
        ("--system objects.toml --pipeline 4", "needs a redis:// URL"),
        ("--system objects.toml --bursts --rate 0", "--rate is 0"),
        ("--system objects.toml --aborts 5%", "cas does not support"),
        ("--system sqlite.toml --value-size 1KiB", "does not pad `value`"),
    ] {
        sandbox.expect_match(&format!("test {arguments}"), USAGE, &[message]);
    }
}

/// A driver gets shared connections only if its hello says that it supports them.
fn pipelining_driver(sandbox: &Sandbox) {
    const TEST: &str = "test --system pipelining.toml -w delete --pipeline 5 --bursts --value-size 1KiB -t 3s \
        --request-timeout 5s --store runs";
    sandbox.copy_example("store");
    sandbox.expect(TEST, 0, &["--pipeline 5 --bursts"]);
    let log = sandbox.read("runs/latest/nodes/driver.log");
    assert!(
        log.contains("pipeline 1 ") && !log.contains("pipeline 2 "),
        "{log}"
    );
    sandbox.edit("pipelining.py", r#", "pipeline""#, "");
    sandbox.expect(TEST, USAGE, &[r#"does not list "pipeline""#]);
}

/// The node creates the secret key and logs it, and only `setup` can give it to the clients.
fn token_from_setup(sandbox: &Sandbox) {
    const TOKEN: &str = "made-up-by-the-node";
    sandbox.copy_example("objects");
    sandbox.write(
        "start.sh",
        format!("printf {TOKEN} | tee $3/key; echo; exec python3 objects.py $@"),
    );
    let file = sandbox
        .read("objects.toml")
        .replace("python3 objects.py", "sh start.sh")
        .replace("file.key = \"{{ password }}\"", "setup = 'cat {{ data }}/key'")
        .replace("{{ password }}", "{{ token }}")
        .replace("[client]", "[client]\nfrom_setup.token = 'text'");
    sandbox.write("token.toml", &file);
    let outcome = sandbox.run("test --system token.toml --time-limit 1s --store runs");
    assert!(matches!(outcome.exit, Some(0 | 2)), "{}", outcome.output);
    let stored = |name: &str| sandbox.read(&format!("runs/latest/{name}"));
    assert!(stored("history.jsonl").contains(r#""type":"ok""#));
    assert!(stored("nodes/n1.log").contains(&"*".repeat(TOKEN.len())));
    sandbox.shell(&format!("grep -r {TOKEN} runs")).expect(1, &[]);
}

/// A server is trusted if its certificate is one of the machine's or the system file's, and not otherwise.
fn https(sandbox: &Sandbox) {
    const CERTIFICATE: &str = "openssl req -x509 -newkey ed25519 -nodes -keyout key.pem -out node.pem -subj /CN=node \
        -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1";
    const SERVE: &str = r#"import ssl
context, server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), $1
context.load_cert_chain("node.pem", "key.pem")
server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
server.serve_forever"#;
    sandbox.copy_example("objects");
    sandbox.shell(CERTIFICATE).expect(0, &[]);
    sandbox.edit("objects.py", r"(.*)\.serve_forever", SERVE);
    sandbox.edit("objects.toml", r"s3\+http", "s3+https");
    sandbox.edit("objects.toml", "setup .*", "");
    sandbox.edit("objects.toml", "count = 1", "count = 1\nstart_timeout = '10s'");
    let test = "test --system objects.toml -w register --concurrency 2 --rate 100 -t 3s --request-timeout 5s";
    let rejected = sandbox.run(test);
    // On an overloaded machine, a start that times out is unknown.
    let exit = if rejected.exit == Some(2) { 2 } else { 255 };
    rejected.expect(exit, &["UnknownIssuer"]);
    sandbox.expect(
        &format!("SSL_CERT_FILE={:?} {test}", sandbox.path("node.pem")),
        0,
        &[],
    );
    sandbox.edit("objects.toml", r"\[client]", "[client]\ncertificate = 'node.pem'");
    sandbox.expect(test, 0, &[]);
}

/// `try` accepts the template, and notices a host that commits in spite of `abort`.
fn embedded_template(sandbox: &Sandbox) {
    sandbox.expect("init embedded", 0, &[]);
    sandbox.expect(
        "try mykv.toml",
        0,
        &["padded values", "rolls `append` steps back"],
    );
    sandbox.edit("host.py", "if abort:", "if False:");
    sandbox.expect("try mykv.toml", USAGE, &["although `abort` was true"]);
}

fn partial_padding(sandbox: &Sandbox) {
    sandbox.copy_example("objects");
    let file = sandbox.read("objects.toml").replace("new|pad", "new");
    sandbox.write("partial.toml", file);
    sandbox.expect("try partial.toml", 0, &["padded values"]);
}
