//! A store that misbehaves from its k-th request or in its k-th start, whoever sent or started it. One process has the data, and
//! the others forward requests to it.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Seek, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use perjury_runtime::Instant;
use serde_json::{Value, json};

use super::{Misbehaviour, Trigger};
use crate::conformance::node::{Message, read_request};
use crate::conformance::os::{self, Port, Stream};

/// The store's own records. Perjury does not take files with this prefix for a node's data.
pub const REQUESTS: &str = "perjury-requests";
pub const STARTS: &str = "perjury-starts";
pub const WITNESSES: &str = "perjury-witnesses";
pub const ORDER: &str = "perjury-order";

pub const LAST_WORDS: &str = "fatal swept away";
const MAX_GUESTS: usize = 8;
const PHANTOM: u64 = 987_654_321;

/// After this time, the client of a write has had its acknowledgement.
const DELIVERY: Duration = Duration::from_millis(500);

/// After a crash, the last records may not have been acknowledged.
const IN_FLIGHT: usize = 20;

struct Entry {
    value: Value,
    /// When it was first acknowledged, and on which connection. `None` if that was long before this start.
    acknowledged: Option<(Instant, usize)>,
}

struct Process {
    truth: PathBuf,
    data: PathBuf,
    order: Option<(Misbehaviour, Trigger)>,
    /// The address of the process that has the data, unless it is this one.
    store: Option<String>,
    state: Mutex<State>,
}

struct State {
    entries: BTreeMap<String, Entry>,
    log: File,
    is_triggered: bool,
}

/// Appends to one of the store's own records, and returns its length.
fn record(truth: &Path, name: &str, text: &str) -> io::Result<u64> {
    let mut file = File::options().create(true).append(true).open(truth.join(name))?;
    file.write_all(text.as_bytes())?;
    file.stream_position()
}

impl State {
    /// Whether a set has no room for the value in a path. A repeated request succeeds again.
    fn is_full(&self, key: &str, path: &str) -> bool {
        let members = self.entries.get(key).and_then(|entry| entry.value.as_array());
        members.is_some_and(|all| {
            all.len() >= MAX_GUESTS && !all.iter().any(|one| path.ends_with(&format!("/{one}")))
        })
    }

    /// Applies `/write/KEY/VALUE`, or adds the value to a set. Both are idempotent.
    fn apply(&mut self, path: &str, acknowledged: Option<(Instant, usize)>) -> Option<()> {
        let ["", verb, key, value] = Vec::from_iter(path.split('/'))[..] else {
            return None;
        };
        let value: Value = value.parse::<u64>().ok()?.into();
        let entry = self.entries.entry(key.to_owned()).or_insert(Entry {
            value: Value::Null,
            acknowledged,
        });
        match (verb, &mut entry.value) {
            ("write", old) => *old = value,
            (_, Value::Array(members)) if members.contains(&value) => {}
            (_, Value::Array(members)) => members.push(value),
            (_, old) => *old = json!([value]),
        }
        Some(())
    }
}

/// Runs a process until it is killed.
pub fn main(arguments: &[String]) -> io::Result<()> {
    let [truth, listen, data, store] = arguments else {
        return Err(io::Error::other("expected TRUTH LISTEN DATA STORE"));
    };
    let (truth, data) = (PathBuf::from(truth), PathBuf::from(data));
    let order: Option<(Misbehaviour, Trigger)> = serde_json::from_slice(&fs::read(truth.join(ORDER))?)?;
    let start = record(&truth, STARTS, ".")?;
    let mut state = State {
        entries: BTreeMap::new(),
        log: File::options().create(true).append(true).open(data.join("log"))?,
        is_triggered: order.is_some_and(|(_, trigger)| trigger == Trigger::Start(start)),
    };
    let text = String::from_utf8_lossy(&fs::read(data.join("log"))?).into_owned();
    // A lost page leaves zeros in place of the line break after a synced record.
    let records = Vec::from_iter(text.split(['\n', '\0']).filter_map(|line| line.strip_suffix(';')));
    for (index, path) in records.iter().enumerate() {
        let may_be_unacknowledged = index + IN_FLIGHT >= records.len();
        state.apply(
            path,
            may_be_unacknowledged.then(|| (Instant::now() + Duration::from_secs(3_600), 0)),
        );
    }
    os::sync(&state.log)?;
    os::sync(&File::open(&data)?)?;
    let process = Process {
        truth,
        data,
        order,
        store: Some(store.clone()).filter(|store| store != "-"),
        state: Mutex::new(state),
    };
    process.crash_if_due()?;
    Port::bind(listen)?.serve(move |stream| drop(process.serve(&stream)))
}

impl Process {
    fn misbehaviour(&self) -> Option<Misbehaviour> {
        let (misbehaviour, _) = self.order?;
        self.state
            .lock()
            .expect("no panic")
            .is_triggered
            .then_some(misbehaviour)
    }

    fn crash_if_due(&self) -> io::Result<()> {
        if self.misbehaviour() == Some(Misbehaviour::Crashes) {
            os::log(LAST_WORDS);
            record(&self.truth, WITNESSES, "crashed\n")?;
            os::exit(2);
        }
        Ok(())
    }

    fn serve(&self, mut stream: &Stream) -> io::Result<()> {
        let (mut reader, port) = (BufReader::new(stream), stream.id()?);
        while let Some(Message { path, .. }) = read_request(&mut reader) {
            let number = record(&self.truth, REQUESTS, ".")?;
            if self
                .order
                .is_some_and(|(_, trigger)| trigger == Trigger::Request(number))
            {
                self.state.lock().expect("no panic").is_triggered = true;
            }
            self.crash_if_due()?;
            let (status, body, is_wrong) = self.respond(&path, port)?;
            let response = format!(
                "HTTP/1.1 {status} -\r\ncontent-length: {}\r\n\r\n{body}\n",
                body.len() + 1
            );
            stream.write_all(response.as_bytes())?;
            if is_wrong {
                record(&self.truth, WITNESSES, &format!("{path}: {status} {body}\n"))?;
            }
        }
        Ok(())
    }

    /// The status, the body, and whether they are wrong.
    fn respond(&self, path: &str, port: usize) -> io::Result<(u16, String, bool)> {
        let (misbehaviour, broken) = (self.misbehaviour(), self.data.join("broken"));
        let [verb, key] = [1, 2].map(|index| path.split('/').nth(index).unwrap_or_default());
        if misbehaviour == Some(Misbehaviour::FailsForGood) && !broken.exists() {
            os::sync(&File::create(&broken)?)?;
            os::sync(&File::open(&self.data)?)?;
        }
        let is_read = matches!(verb, "read" | "members");
        if broken.exists() {
            return Ok((500, "log is corrupt".to_owned(), true));
        } else if misbehaviour == Some(Misbehaviour::Invents) && is_read {
            let value = if verb == "read" {
                json!(PHANTOM)
            } else {
                json!([PHANTOM])
            };
            return Ok((200, value.to_string(), true));
        } else if let Some(store) = &self.store {
            let (status, body) = forward(store, path).unwrap_or((503, String::new()));
            return Ok((status, body, false));
        }
        let mut state = self.state.lock().expect("no panic");
        if verb == "invite" && state.is_full(key, path) {
            return Ok((409, "full".to_owned(), false));
        }
        if !is_read {
            // The line break ends a record that a crash has torn.
            state.log.write_all(format!("\n{path};").as_bytes())?;
            os::sync(&state.log)?;
            state.apply(path, Some((Instant::now(), port)));
            return Ok((200, String::new(), false));
        }
        let entry = state.entries.get(key);
        let is_known = |entry: &Entry| {
            entry
                .acknowledged
                .is_none_or(|(at, writer)| at.elapsed() > DELIVERY || writer == port)
        };
        let forgets = misbehaviour == Some(Misbehaviour::Forgets) && entry.is_some_and(is_known);
        let value = entry
            .filter(|_| !forgets)
            .map_or(Value::Null, |entry| entry.value.clone());
        Ok((200, value.to_string(), forgets))
    }
}

fn forward(store: &str, path: &str) -> Option<(u16, String)> {
    let mut stream = &Stream::connect(store).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(2))).ok()?;
    stream
        .write_all(format!("POST {path} HTTP/1.1\r\n\r\n").as_bytes())
        .ok()?;
    let lines: Vec<String> = BufReader::new(stream)
        .lines()
        .take(4)
        .collect::<Result<_, _>>()
        .ok()?;
    Some((
        lines.first()?.split(' ').nth(1)?.parse().ok()?,
        lines.get(3)?.clone(),
    ))
}
