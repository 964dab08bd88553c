//! Scenarios for what `[client]` can express: S3, values from `setup`, load options and an embedded database.

use std::fs;

use libtest_mimic::{Failed, Trial};

use crate::needs::Need::{OpenSsl, Python};
use crate::row::Expected::Invalid;
use crate::row::{Row, VALID};
use crate::sandbox::Sandbox;
use crate::scenario;

const USAGE: i32 = 254;

#[rustfmt::skip]
pub fn rows() -> [Row; 3] {
    let row = |name: &str, expected, arguments: &str| {
        Row::new(&format!("objects::{name}"), expected, 3, &format!("--system objects.toml --rate 200 {arguments}")).nemesis("none").needs(Python)
    };
    [
        row("correct", VALID, "--keys 1 --deletes 20% --value-size 100KiB --reconnects 2% --cold-keys 5").checks_copy(),
        row("if-match", Invalid("^linearizability"), "--set bug=if-match --keys 1"),
        // Uploads are so slow that several clients find each key absent and create it.
        row("if-none-match", Invalid("^linearizability"), "--set bug=if-none-match --keys 10 --concurrency 40 --request-timeout 5s")
            .widens("objects.py", r"sleep\(0.02\)", "sleep(1)").checks_copy(),
    ]
}

pub fn trials() -> Vec<Trial> {
    vec![
        scenario("usage::load-options", &[Python], unsupported_options),
        scenario("client::pipelining-driver", &[Python], pipelining_driver),
        scenario("client::token", &[Python], token_from_setup),
        scenario("client::https", &[Python, OpenSsl], https),
        scenario("client::embedded", &[Python], embedded_template),
        scenario("client::partial-padding", &[Python], partial_padding),
    ]
}

fn unsupported_options(sandbox: &Sandbox) -> Result<(), Failed> {
    for (arguments, message) in [
        ("--system raft --cold-keys 5", "is for system files"),
        ("--system objects.toml --pipeline 4", "needs a redis:// URL"),
        ("--system objects.toml --bursts --rate 0", "--rate is 0"),
        ("--system objects.toml --aborts 5%", "cas does not support"),
        ("--system sqlite.toml --value-size 1KiB", "does not pad `value`"),
    ] {
        sandbox
            .perjury(&format!("test {arguments}"))?
            .expect(USAGE, &[message])?;
    }
    Ok(())
}

/// A driver gets shared connections only if its hello says that it supports them.
fn pipelining_driver(sandbox: &Sandbox) -> Result<(), Failed> {
    const TEST: &str = "test --system pipelining.toml -w delete --pipeline 5 --bursts --value-size 1KiB -t 3s \
        --request-timeout 5s --store runs";
    sandbox.perjury(TEST)?.expect(0, &["--pipeline 5 --bursts"])?;
    let log = fs::read_to_string(sandbox.path("runs/latest/nodes/driver.log"))?;
    assert!(
        log.contains("pipeline 1 ") && !log.contains("pipeline 2 "),
        "{log}"
    );
    sandbox.edit("pipelining.py", r#", "pipeline""#, "")?;
    sandbox
        .perjury(TEST)?
        .expect(USAGE, &[r#"does not list "pipeline""#])
}

/// The node creates the secret key and logs it, and only `setup` can give it to the clients.
fn token_from_setup(sandbox: &Sandbox) -> Result<(), Failed> {
    const TOKEN: &str = "made-up-by-the-node";
    fs::write(
        sandbox.path("start.sh"),
        format!("printf {TOKEN} | tee $3/key; echo; exec python3 objects.py $@"),
    )?;
    let file = fs::read_to_string(sandbox.path("objects.toml"))?
        .replace("python3 objects.py", "sh start.sh")
        .replace("file.key = \"{{ password }}\"", "setup = 'cat {{ data }}/key'")
        .replace("{{ password }}", "{{ token }}")
        .replace("[client]", "[client]\nfrom_setup.token = 'text'");
    fs::write(sandbox.path("token.toml"), &file)?;
    let outcome = sandbox.perjury("test --system token.toml --time-limit 1s --store runs")?;
    assert!(matches!(outcome.exit, Some(0 | 2)), "{}", outcome.output);
    let stored = |name: &str| fs::read_to_string(sandbox.path("runs/latest").join(name));
    assert!(stored("history.jsonl")?.contains(r#""type":"ok""#));
    assert!(stored("nodes/n1.log")?.contains(&"*".repeat(TOKEN.len())));
    sandbox
        .run(&mut sandbox.command("grep", &format!("-r {TOKEN} runs")))?
        .expect(1, &[])
}

/// A server is trusted if its certificate is one of the machine's or the system file's, and not otherwise.
fn https(sandbox: &Sandbox) -> Result<(), Failed> {
    const CERTIFICATE: &str = "req -x509 -newkey ed25519 -nodes -keyout key.pem -out node.pem -subj /CN=node \
        -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1";
    const SERVE: &str = r#"import ssl
context, server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), $1
context.load_cert_chain("node.pem", "key.pem")
server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
server.serve_forever"#;
    sandbox
        .run(&mut sandbox.command("openssl", CERTIFICATE))?
        .expect(0, &[])?;
    sandbox.edit("objects.py", r"(.*)\.serve_forever", SERVE)?;
    sandbox.edit("objects.toml", r"s3\+http", "s3+https")?;
    sandbox.edit("objects.toml", "setup .*", "")?;
    sandbox.edit("objects.toml", "count = 1", "count = 1\nstart_timeout = '10s'")?;
    let test = || {
        sandbox.command(
            "perjury",
            "test --system objects.toml -w register --concurrency 2 --rate 100 -t 3s --request-timeout 5s",
        )
    };
    let rejected = sandbox.run(&mut test())?;
    // On an overloaded machine, a start that times out is unknown.
    rejected.expect(if rejected.exit == Some(2) { 2 } else { 255 }, &["UnknownIssuer"])?;
    sandbox
        .run(test().env("SSL_CERT_FILE", sandbox.path("node.pem")))?
        .expect(0, &[])?;
    sandbox.edit("objects.toml", r"\[client]", "[client]\ncertificate = 'node.pem'")?;
    sandbox.run(&mut test())?.expect(0, &[])
}

/// `try` accepts the template, and notices a host that commits in spite of `abort`.
fn embedded_template(sandbox: &Sandbox) -> Result<(), Failed> {
    let host = sandbox.path("host.py");
    fs::remove_file(&host)?;
    sandbox.perjury("init embedded")?.expect(0, &[])?;
    sandbox
        .perjury("try mykv.toml")?
        .expect(0, &["padded values", "rolls `append` steps back"])?;
    fs::write(
        &host,
        fs::read_to_string(&host)?.replace("if abort:", "if False:"),
    )?;
    sandbox
        .perjury("try mykv.toml")?
        .expect(USAGE, &["although `abort` was true"])
}

fn partial_padding(sandbox: &Sandbox) -> Result<(), Failed> {
    let file = fs::read_to_string(sandbox.path("objects.toml"))?.replace("new|pad", "new");
    fs::write(sandbox.path("partial.toml"), file)?;
    sandbox.perjury("try partial.toml")?.expect(0, &["padded values"])
}
