//! A small HTTP key-value store with a selectable bug: `store ADDRESS STATE PEERS MISTAKE`.
//!
//! All nodes share one file and change it under a lock, so without a bug the store is linearizable under any crashes.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Arc, Mutex};

use nix::fcntl::{Flock, FlockArg};

/// The first argument of a node's process.
pub const STORE: &str = "store";

type Values = BTreeMap<String, i64>;

struct Node {
    address: String,
    state: PathBuf,
    peers: Vec<String>,
    mistake: String,
    cache: Mutex<Values>,
    writes: Mutex<u64>,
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
        writes: Mutex::default(),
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
        let key = path.rsplit('/').next().unwrap_or_default().to_owned();
        if method == "GET" {
            let values = match &*self.mistake {
                "reads-a-cache" => self.cached(&key),
                _ => self.change(&key, |_| false),
            };
            return match values.get(&key) {
                Some(value) => (200, format!("{{\"value\":{value}}}")),
                None => (404, "{}".to_owned()),
            };
        }
        let numbers: Vec<i64> = body
            .split_whitespace()
            .filter_map(|word| word.parse().ok())
            .collect();
        let mut swapped = true;
        match numbers[..] {
            [value] => {
                let mut writes = self.writes.lock().expect("nobody panics");
                *writes += 1;
                if self.mistake != "loses-writes" || !writes.is_multiple_of(3) {
                    self.change(&key, |values| values.insert(key.clone(), value) != Some(value));
                }
            }
            [old, new] => {
                self.change(&key, |values| {
                    swapped = values.get(&key) == Some(&old);
                    swapped && values.insert(key.clone(), new) != Some(new)
                });
            }
            _ => return (400, "{}".to_owned()),
        }
        (200, format!("{{\"swapped\":{swapped}}}"))
    }

    /// Applies `change` to the shared state under the lock, and saves the state if it returns true.
    fn change(&self, key: &str, change: impl FnOnce(&mut Values) -> bool) -> Values {
        // In one file, the many fresh keys would slow every request down.
        let state = self
            .state
            .with_extension(if key.starts_with("new") { key } else { "" });
        let lock = std::fs::File::create(self.state.with_extension("lock")).expect("a lock");
        let _held = Flock::lock(lock, FlockArg::LockExclusive).expect("the lock");
        let text = std::fs::read_to_string(&state).unwrap_or_default();
        let mut values: Values = serde_json::from_str(&text).unwrap_or_default();
        if change(&mut values) {
            let next = self.state.with_extension("next");
            let text = serde_json::to_string(&values).expect("JSON");
            std::fs::write(&next, text).expect("written");
            std::fs::rename(&next, &state).expect("renamed");
        }
        values
    }

    /// The cache, which keeps the first value that it saw for each key.
    fn cached(&self, key: &str) -> Values {
        let mut cache = self.cache.lock().expect("nobody panics");
        if !cache.contains_key(key)
            && let Some(value) = self.change(key, |_| false).get(key)
        {
            cache.insert(key.to_owned(), *value);
        }
        cache.clone()
    }
}

/// The system file for this store.
pub fn system_file(program: &Path, mistake: &str) -> String {
    let program = program.display();
    format!(
        r#"[node]
start  = "{program} {STORE} {{{{ http.listen }}}} {{{{ shared }}}}/state {{{{ all.http }}}} {mistake}"
ready  = "GET /health"
leader = ["GET /leader", "json.leads"]
[client]
read  = ["GET /kv/{{{{ key }}}}", "json.value"]
write = "PUT /kv/{{{{ key }}}} {{{{ value }}}}"
cas   = ["POST /kv/{{{{ key }}}} {{{{ old }}}} {{{{ new }}}}", "json.swapped"]
"#
    )
}
