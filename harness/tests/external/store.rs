//! A small HTTP key-value store with a selectable bug: `store ADDRESS STATE PEERS BUG`.
//!
//! All nodes append to one log under a lock, so without a bug the store is linearizable under any crashes.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufReader, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use nix::fcntl::{Flock, FlockArg};

use crate::conformance::node::{Message, read_request};
use crate::conformance::os::Port;

/// The first argument of a node's process.
pub const STORE: &str = "store";

struct Node {
    address: String,
    state: PathBuf,
    peers: Vec<String>,
    bug: String,
    cache: Mutex<BTreeMap<String, i64>>,
    writes: AtomicU64,
}

/// Runs a node until it is killed.
pub fn main(arguments: &[String]) -> ExitCode {
    let [address, state, peers, bug] = arguments else {
        return ExitCode::FAILURE;
    };
    if bug == "becomes-a-daemon" {
        let this = std::env::current_exe().expect("this program");
        let daemon = std::process::Command::new(this)
            .args([STORE, address, state, peers, "none"])
            .spawn();
        return daemon.map_or(ExitCode::FAILURE, |_| ExitCode::SUCCESS);
    }
    let port = match &**bug {
        "ignores-its-port" => "127.0.0.1:0",
        "takes-one-port" => peers.split(',').next().unwrap_or(address),
        _ => address,
    };
    let listener = match Port::bind(port) {
        Ok(listener) => listener,
        Err(error) => {
            eprintln!("cannot listen at {address}: {error}");
            return ExitCode::FAILURE;
        }
    };
    let node = Node {
        address: address.clone(),
        state: PathBuf::from(state),
        peers: peers.split(',').map(str::to_owned).collect(),
        bug: bug.clone(),
        cache: Mutex::default(),
        writes: AtomicU64::new(0),
    };
    listener.serve(move |stream| {
        let mut reader = BufReader::new(&stream);
        while let Some(request) = read_request(&mut reader) {
            let (status, text) = node.respond(&request);
            let length = text.len();
            let response = format!("HTTP/1.1 {status} X\r\ncontent-length: {length}\r\n\r\n{text}");
            if reader.get_mut().write_all(response.as_bytes()).is_err() {
                break;
            }
        }
    })
}

impl Node {
    /// A request without a body is a read.
    fn respond(&self, Message { path, body, .. }: &Message) -> (u16, String) {
        if path == "/health" {
            return (200, "{}".to_owned());
        }
        if path == "/leader" {
            return (200, format!("{{\"leads\":{}}}", self.peers[0] == self.address));
        }
        let key = path.rsplit('/').next().unwrap_or_default();
        if body.is_empty() {
            let value = match &*self.bug {
                "reads-a-cache" => self.cached(key),
                _ => self.read(key),
            };
            return match value {
                Some(value) => (200, format!("{{\"value\":{value}}}")),
                None => (404, "{}".to_owned()),
            };
        }
        let numbers: Vec<i64> = body.split_whitespace().flat_map(str::parse).collect();
        let swapped = match numbers[..] {
            [value] => {
                let number = self.writes.fetch_add(1, Ordering::Relaxed) + 1;
                self.bug == "loses-writes" && number.is_multiple_of(3) || self.write(key, None, value)
            }
            [old, new] => self.write(key, Some(old), new),
            _ => return (400, "{}".to_owned()),
        };
        (200, format!("{{\"swapped\":{swapped}}}"))
    }

    /// The key's latest record. One that a kill has cut short lacks its semicolon.
    fn read(&self, key: &str) -> Option<i64> {
        let log = std::fs::read_to_string(&self.state).ok()?;
        log.rsplit('\n').find_map(|record| {
            let value = record.strip_prefix(key)?.strip_prefix(' ')?;
            value.strip_suffix(';')?.parse().ok()
        })
    }

    /// Appends a record, unless the key lacks the expected value.
    fn write(&self, key: &str, expected: Option<i64>, value: i64) -> bool {
        let log = File::options().create(true).append(true).open(&self.state);
        let mut log = Flock::lock(log.expect("the log"), FlockArg::LockExclusive).expect("its lock");
        let applies = expected.is_none() || self.read(key) == expected;
        if applies {
            log.write_all(format!("\n{key} {value};").as_bytes())
                .expect("written");
        }
        applies
    }

    /// The cache, which keeps the first value that it saw for each key.
    fn cached(&self, key: &str) -> Option<i64> {
        let mut cache = self.cache.lock().expect("nobody panics");
        let value = cache.get(key).copied().or_else(|| self.read(key))?;
        cache.insert(key.to_owned(), value);
        Some(value)
    }
}
