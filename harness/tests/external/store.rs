//! A small HTTP key-value store with a selectable bug: `store ADDRESS STATE PEERS MISTAKE`.
//!
//! All nodes append to one log under a lock, so without a bug the store is linearizable under any crashes.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use nix::fcntl::{Flock, FlockArg};

/// The first argument of a node's process.
pub const STORE: &str = "store";

struct Node {
    address: String,
    state: PathBuf,
    peers: Vec<String>,
    mistake: String,
    cache: Mutex<BTreeMap<String, i64>>,
    writes: AtomicU64,
}

/// Runs a node until it is killed.
pub fn main(arguments: &[String]) -> ExitCode {
    let [address, state, peers, mistake] = arguments else {
        return ExitCode::FAILURE;
    };
    if mistake == "becomes-a-daemon" {
        let this = std::env::current_exe().expect("this program");
        let daemon = std::process::Command::new(this)
            .args([STORE, address, state, peers, "none"])
            .spawn();
        return daemon.map_or(ExitCode::FAILURE, |_| ExitCode::SUCCESS);
    }
    let port = match &**mistake {
        "ignores-its-port" => "127.0.0.1:0",
        "takes-one-port" => peers.split(',').next().unwrap_or(address),
        _ => address,
    };
    let listener = match TcpListener::bind(port) {
        Ok(listener) => listener,
        Err(error) => {
            eprintln!("cannot listen at {address}: {error}");
            return ExitCode::FAILURE;
        }
    };
    let node = Arc::new(Node {
        address: address.clone(),
        state: PathBuf::from(state),
        peers: peers.split(',').map(str::to_owned).collect(),
        mistake: mistake.clone(),
        cache: Mutex::default(),
        writes: AtomicU64::new(0),
    });
    for stream in listener.incoming().flatten() {
        let node = Arc::clone(&node);
        std::thread::spawn(move || while serve(&node, &stream).is_some() {});
    }
    ExitCode::SUCCESS
}

/// Serves one request; `None` at the end of the connection.
fn serve(node: &Node, stream: &TcpStream) -> Option<()> {
    let mut reader = BufReader::new(stream);
    let mut first = String::new();
    if reader.read_line(&mut first).ok()? == 0 {
        return None;
    }
    let mut length = 0;
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).ok()?;
        if let Some(value) = line.to_lowercase().strip_prefix("content-length:") {
            length = value.trim().parse().ok()?;
        }
        if line.trim().is_empty() {
            break;
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    let body = String::from_utf8(body).ok()?;
    let words: Vec<&str> = first.split_whitespace().collect();
    let (status, text) = node.answer(words.first()?, words.get(1)?, &body);
    let mut stream = stream;
    let head = format!("HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n", text.len());
    stream.write_all(format!("{head}{text}").as_bytes()).ok()
}

impl Node {
    fn answer(&self, method: &str, path: &str, body: &str) -> (u16, String) {
        if path == "/health" {
            return (200, "{}".to_owned());
        }
        if path == "/leader" {
            return (200, format!("{{\"leads\":{}}}", self.peers[0] == self.address));
        }
        let key = path.rsplit('/').next().unwrap_or_default();
        if method == "GET" {
            let value = match &*self.mistake {
                "reads-a-cache" => self.cached(key),
                _ => self.read(key),
            };
            return match value {
                Some(value) => (200, format!("{{\"value\":{value}}}")),
                None => (404, "{}".to_owned()),
            };
        }
        let numbers: Vec<i64> = body
            .split_whitespace()
            .filter_map(|word| word.parse().ok())
            .collect();
        let swapped = match numbers[..] {
            [value] => {
                let number = self.writes.fetch_add(1, Ordering::Relaxed) + 1;
                self.mistake == "loses-writes" && number.is_multiple_of(3) || self.write(key, None, value)
            }
            [old, new] => self.write(key, Some(old), new),
            _ => return (400, "{}".to_owned()),
        };
        (200, format!("{{\"swapped\":{swapped}}}"))
    }

    /// The key's latest record. One that a kill has cut short lacks its semicolon.
    fn read(&self, key: &str) -> Option<i64> {
        let log = std::fs::read_to_string(&self.state).ok()?;
        let mut records = log.rsplit('\n');
        records.find_map(|record| {
            record
                .strip_prefix(key)?
                .strip_prefix(' ')?
                .strip_suffix(';')?
                .parse()
                .ok()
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

/// The system file for this store. It has no fresh keys, which would add a third to the cost of a run.
pub fn system_file(program: &Path, mistake: &str) -> String {
    let program = program.display();
    format!(
        r#"[node]
start  = "{program} {STORE} {{{{ http.listen }}}} {{{{ shared }}}}/state {{{{ all.http }}}} {mistake}"
ready  = "GET /health"
leader = ["GET /leader", "json.leads"]
fixed_keys = true
[client]
read  = ["GET /kv/{{{{ key }}}}", "json.value"]
write = "PUT /kv/{{{{ key }}}} {{{{ value }}}}"
cas   = ["POST /kv/{{{{ key }}}} {{{{ old }}}} {{{{ new }}}}", "json.swapped"]
"#
    )
}
