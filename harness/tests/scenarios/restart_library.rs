//! Crash states with a client and a workload that are written in Rust.

use std::io::{self, Write};
use std::net::TcpStream;
use std::time::Duration;

use perjury::checker::{Finding, History, Options, Value};
use perjury::{Node, Operation, Report, Response, Test, Workload};

use super::restart_site::{LOG, write_store};
use crate::framework::Sandbox;

tests! {
    [Fuse, Python]: synced, unsynced, no_replay;
}

fn synced(sandbox: &Sandbox) {
    search(sandbox, "sync", 2).assert_valid();
}

fn unsynced(sandbox: &Sandbox) {
    let report = search(sandbox, "lazy", 60);
    let text = report.to_string();
    report.assert_invalid();
    assert!(
        text.contains("Crash: power failure") && !text.contains("PERJURY_IMAGE"),
        "{text}"
    );
}

fn no_replay(sandbox: &Sandbox) {
    if std::env::var_os("PERJURY_IMAGE").is_some() {
        return drop(search(sandbox, "sync", 1));
    }
    let outcome = sandbox.run_this_program("PERJURY_IMAGE=latest restart_library::no_replay");
    outcome.expect(101, &["does not work with a custom workload"]);
}

/// Adds consecutive numbers to one set.
struct Counting(i64);

impl Workload for Counting {
    fn next(&mut self, _client: usize, _random: u64) -> Operation {
        self.0 += 1;
        Operation::Add {
            key: "k0".into(),
            value: self.0.into(),
        }
    }

    fn final_reads(&mut self) -> Vec<Operation> {
        vec![Operation::read("k0")]
    }

    fn check(&self, history: &History, options: &Options) -> Vec<Finding> {
        let set = perjury_workloads::build("set", &Default::default()).expect("a workload");
        set.check(history, options)
            .iter()
            .map(|one| Finding::clone(one))
            .collect()
    }
}

fn get(node: &Node, path: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(node.address("http"))?;
    stream.set_read_timeout(Some(Duration::from_secs(5)))?;
    stream.write_all(format!("GET /{path} HTTP/1.0\r\n\r\n").as_bytes())?;
    let response = io::read_to_string(stream)?;
    let (_, body) = response
        .split_once("\r\n\r\n")
        .ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok(body.to_owned())
}

fn search(sandbox: &Sandbox, mode: &str, seconds: u64) -> Report {
    write_store(sandbox, LOG, "");
    sandbox.edit("site.toml", r"(?s)\[fault.temporary.*", "");
    let client = |node: Node, operation: Operation| async move {
        let token: String = serde_json::from_str(&get(&node, "login/me")?)?;
        match operation {
            Operation::Add { key, value } => {
                get(&node, &format!("{token}/{key}/{value}"))?;
                Ok(Response::OK)
            }
            Operation::Read { key } => {
                let members: Vec<Value> = serde_json::from_str(&get(&node, &format!("{token}/{key}"))?)?;
                Ok(Response::Ok(members.into()))
            }
            other => panic!("unexpected {other:?}"),
        }
    };
    let test = Test::from_file(sandbox.path("site.toml"))
        .expect("a valid file")
        .client(client)
        .custom_workload(Counting(0))
        .set("mode", mode)
        .seed(1)
        .rate(50.0)
        .request_timeout(Duration::from_secs(5))
        .time_limit(Duration::from_secs(2))
        .store(sandbox.path("runs"));
    test.crash_states(Duration::from_secs(seconds))
        .run()
        .expect("a report")
}
