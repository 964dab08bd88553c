//! A replicated store of integer registers, by the algorithm of Attiya, Bar-Noy and Dolev.
//!
//! `mykv LISTEN PEERS DATA READS` serves one request per line: `GET key` and `PUT key value`. With `READS` set to `local`, it has a
//! bug: a node that cannot reach a majority answers reads from its own copy.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::Duration;

const PEER_TIMEOUT: Duration = Duration::from_millis(300);

/// A counter and a value, ordered in that sequence. Counter 0 means that the key is absent.
type Version = (u64, i64);

struct Node {
    peers: Vec<SocketAddr>,
    reads_locally: bool,
    replica: Mutex<(HashMap<String, Version>, File)>,
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [listen, peers, data, reads] = &arguments[..] else {
        return Err("usage: mykv LISTEN PEERS DATA quorum|local".into());
    };
    let log = File::options()
        .read(true)
        .append(true)
        .create(true)
        .open(Path::new(data).join("log"))?;
    let mut versions = HashMap::new();
    for line in BufReader::new(&log).lines() {
        if let Some((key, version)) = line?.split_once(' ') {
            versions.extend(parse_version(version).map(|version| (key.to_owned(), version)));
        }
    }
    let node = Arc::new(Node {
        peers: peers.split(',').map(str::parse).collect::<Result<_, _>>()?,
        reads_locally: reads == "local",
        replica: Mutex::new((versions, log)),
    });
    for stream in TcpListener::bind(listen)?.incoming() {
        let (node, stream) = (Arc::clone(&node), stream?);
        thread::spawn(move || node.serve(&stream));
    }
    Ok(())
}

fn parse_version(text: &str) -> Option<Version> {
    let (counter, value) = text.trim().split_once(' ')?;
    Some((counter.parse().ok()?, value.parse().ok()?))
}

impl Node {
    fn serve(&self, mut stream: &TcpStream) -> io::Result<()> {
        for line in BufReader::new(stream).lines() {
            let response = self.respond(&line?).unwrap_or_else(|| "ERROR".to_owned());
            stream.write_all(format!("{response}\n").as_bytes())?;
        }
        Ok(())
    }

    fn respond(&self, request: &str) -> Option<String> {
        Some(match request.splitn(3, ' ').collect::<Vec<_>>()[..] {
            ["GET", key] => match self.read(key)? {
                (0, _) => "NIL".to_owned(),
                (_, value) => value.to_string(),
            },
            ["PUT", key, value] => {
                let (counter, _) = self.sync(key, (0, 0))?;
                self.sync(key, (counter + 1, value.parse().ok()?))?;
                "OK".to_owned()
            }
            ["SYNC", key, version] => {
                let (counter, value) = self.merge(key, parse_version(version)?)?;
                format!("{counter} {value}")
            }
            _ => return None,
        })
    }

    fn read(&self, key: &str) -> Option<Version> {
        match self.sync(key, (0, 0)) {
            // A majority has to store the version before it is returned, or a later read could miss it.
            Some(newest) => self.sync(key, newest).map(|_| newest),
            None if self.reads_locally => self.merge(key, (0, 0)),
            None => None,
        }
    }

    /// Offers a version to all replicas, and returns the newest one of a majority.
    fn sync(&self, key: &str, version: Version) -> Option<Version> {
        let (sender, responses) = mpsc::channel();
        for &peer in &self.peers {
            let (sender, request) = (
                sender.clone(),
                format!("SYNC {key} {} {}\n", version.0, version.1),
            );
            thread::spawn(move || call(peer, &request).map(|version| sender.send(version)));
        }
        drop(sender);
        let mut newest = self.merge(key, version)?;
        for _ in 0..self.peers.len().div_ceil(2) {
            newest = newest.max(responses.recv().ok()?);
        }
        Some(newest)
    }

    /// Keeps the newer of the offered and the local version, and returns it.
    fn merge(&self, key: &str, offered: Version) -> Option<Version> {
        let (versions, log) = &mut *self.replica.lock().ok()?;
        let stored = versions.entry(key.to_owned()).or_default();
        if offered > *stored {
            // Without an fsync this survives a kill, but not a power failure.
            log.write_all(format!("{key} {} {}\n", offered.0, offered.1).as_bytes())
                .ok()?;
            *stored = offered;
        }
        Some(*stored)
    }
}

fn call(peer: SocketAddr, request: &str) -> Option<Version> {
    let mut stream = TcpStream::connect_timeout(&peer, PEER_TIMEOUT).ok()?;
    stream.set_read_timeout(Some(PEER_TIMEOUT)).ok()?;
    stream.write_all(request.as_bytes()).ok()?;
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line).ok()?;
    parse_version(line.strip_suffix('\n')?)
}
