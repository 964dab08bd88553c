//! A small HTTP key-value store with a selectable bug: `store ADDRESS STATE PEERS MISTAKE`.
//!
//! All nodes share one file and change it under a lock, so without a bug the store is linearizable under any crashes.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Arc, Mutex};
use std::time::Duration;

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
        let session = std::process::id().to_string();
        if path == "/login" {
            return (200, format!("{{\"token\":\"session-{session}\"}}"));
        } else if self.mistake == "has-sessions" && !path.contains(&session) {
            return (401, "log in again".to_owned());
        }
        if path == "/reset" {
            return self.reset();
        }
        let follows = self.mistake == "last-leads" && self.peers.last() != Some(&self.address);
        if path == "/leader" {
            let leads = match &*self.mistake {
                "last-leads" => !follows,
                "all-lead" => true,
                _ => self.peers[0] == self.address,
            };
            return (200, format!("{{\"leads\":{leads}}}"));
        }
        if follows {
            return (503, "not leader".to_owned());
        }
        if self.mistake == "relays" && self.peers[0] != self.address {
            return self.relay(method, path, body);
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
        if self.mistake == "hides-errors" && !self.majority() {
            return (200, "{\"failure\":\"no majority\"}".to_owned());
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
                    swapped = self.mistake == "always-swaps" || values.get(&key) == Some(&old);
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

    /// Deletes the ordinary keys. The first request times out, and does that later.
    fn reset(&self) -> (u16, String) {
        let file = self.state.with_extension("");
        if std::mem::replace(&mut *self.writes.lock().expect("nobody panics"), 1) > 0 {
            return (200, String::new());
        }
        std::thread::spawn(move || {
            std::thread::sleep(Duration::from_secs(2));
            std::fs::remove_file(file)
        });
        (504, "timed out".to_owned())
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

    fn majority(&self) -> bool {
        let up = self.peers.iter().filter(|peer| TcpStream::connect(peer).is_ok());
        up.count() * 2 > self.peers.len()
    }

    /// Forwards a request to the first node. After a short timeout it returns 504, although the request may still take effect.
    fn relay(&self, method: &str, path: &str, body: &str) -> (u16, String) {
        let ask = || -> std::io::Result<String> {
            let mut stream = TcpStream::connect(&self.peers[0])?;
            stream.set_read_timeout(Some(Duration::from_millis(300)))?;
            let request = format!(
                "{method} {path} HTTP/1.1\r\ncontent-length: {}\r\n\r\n{body}",
                body.len()
            );
            stream.write_all(request.as_bytes())?;
            let mut answer = vec![0; 4096];
            let length = stream.read(&mut answer)?;
            Ok(String::from_utf8_lossy(&answer[..length]).into_owned())
        };
        match ask() {
            Ok(answer) => {
                let status = answer
                    .split_whitespace()
                    .nth(1)
                    .and_then(|word| word.parse().ok());
                let text = answer.split_once("\r\n\r\n").map_or("", |(_, text)| text);
                (status.unwrap_or(500), text.to_owned())
            }
            Err(_) => (504, "{\"error\":\"the first node does not answer\"}".to_owned()),
        }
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
