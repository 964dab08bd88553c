//! A store that applies each token once, and services that retry their requests to it.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Mutex;
use std::time::Duration;

const SHELF_SIZE: usize = 6;
const FULL: &str = "full";

/// What a service does if its store gives no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// Correct: it retries with the client's token.
    Retries,
    /// Correct: it exits, and relies on being restarted.
    Exits,
    RetriesWithNewToken,
    ReportsFailure,
    /// Its own retries are safe, but those of its clients are not.
    IgnoresClientToken,
}

impl Method {
    pub const ALL: [Self; 5] = [
        Self::Retries,
        Self::Exits,
        Self::RetriesWithNewToken,
        Self::ReportsFailure,
        Self::IgnoresClientToken,
    ];

    pub fn of(seed: u64) -> Self {
        Self::ALL[seed as usize % Self::ALL.len()]
    }
}

/// The arguments are the address to listen on and, for a service, that of its store.
pub fn main(seed: u64, arguments: &[String]) -> io::Result<()> {
    let (listener, items) = (TcpListener::bind(&arguments[0])?, Mutex::default());
    let serve = |mut stream: TcpStream| -> io::Result<()> {
        let head = BufReader::new(&stream)
            .lines()
            .map_while(Result::ok)
            .take_while(|line| !line.is_empty());
        let head = Vec::from_iter(head);
        let line = head
            .first()
            .and_then(|line| line.strip_suffix(" HTTP/1.1"))
            .ok_or(io::ErrorKind::UnexpectedEof)?;
        if line == "POST /slow" {
            std::thread::sleep(Duration::from_secs(11));
        }
        let (status, body) = match arguments.get(1).filter(|_| line != "POST /slow") {
            Some(store) => forward(Method::of(seed), store, line, stream.peer_addr()?.port()),
            None => (200, apply(&mut items.lock().expect("no panic"), line)),
        };
        stream.write_all(
            format!(
                "HTTP/1.1 {status} -\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            )
            .as_bytes(),
        )
    };
    std::thread::scope(|scope| {
        for stream in listener.incoming().flatten() {
            scope.spawn(move || serve(stream));
        }
    });
    Ok(())
}

/// `POST /KEY/VALUE?TOKEN` adds a value, and `GET /KEY` lists them. `POST /new` returns the key of a set with limited room.
fn apply(items: &mut BTreeMap<String, BTreeMap<String, String>>, line: &str) -> String {
    let parts = Vec::from_iter(line.split(['/', '?']).map(str::to_owned));
    if parts[1] == "new" {
        let key = format!("shelf{}", items.len());
        items.insert(key.clone(), BTreeMap::new());
        return key;
    }
    let set = items.entry(parts[1].clone()).or_default();
    if let [_, _, value, token] = &parts[..] {
        if parts[1].starts_with("shelf") && set.len() >= SHELF_SIZE && !set.contains_key(token) {
            return FULL.to_owned();
        }
        set.insert(token.clone(), value.clone());
        return String::new();
    }
    format!("[{}]", Vec::from_iter(set.values().cloned()).join(","))
}

fn forward(method: Method, store: &str, line: &str, connection: u16) -> (u16, String) {
    for attempt in 0..3 {
        let line = match method {
            Method::RetriesWithNewToken if line.contains('?') => format!("{line}-{attempt}"),
            Method::IgnoresClientToken if line.contains('?') => format!("{line}-{connection}"),
            _ => line.to_owned(),
        };
        match (request(store, &line), method) {
            (Some(body), _) if body == FULL => return (409, body),
            (Some(body), _) => return (200, body),
            (None, Method::Exits) => std::process::exit(1),
            (None, Method::ReportsFailure) => return (402, String::new()),
            (None, _) => {}
        }
    }
    (503, String::new())
}

fn request(store: &str, line: &str) -> Option<String> {
    let mut stream = TcpStream::connect(store).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(5))).ok()?;
    stream
        .write_all(format!("{line} HTTP/1.1\r\nConnection: close\r\n\r\n").as_bytes())
        .ok()?;
    let response = io::read_to_string(stream).ok()?;
    Some(
        response
            .strip_prefix("HTTP/1.1 200")?
            .split_once("\r\n\r\n")?
            .1
            .to_owned(),
    )
}
