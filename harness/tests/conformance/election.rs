//! Elects a leader by heartbeats over TCP, so that the nodes notice kills, pauses and partitions as real ones do.
//!
//! The terms belong to the nodes in turn, and the highest term wins. Two nodes may lead for a moment, which is harmless, because
//! the shared log orders all operations.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use perjury_runtime::Instant;
use perjury_runtime::thread::sleep;

use crate::conformance::case::Case;
use crate::conformance::files::NODES;
use crate::conformance::folder::OUTPUT;
use crate::conformance::habit::Habit;
use crate::conformance::os::Stream;
use crate::conformance::request::Request;
use crate::conformance::simulation::RECOVERING;

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(80);
const ELECTION_TIMEOUT: Duration = Duration::from_millis(350);
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const SHORT_TERM: Duration = Duration::from_millis(1_500);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Leader,
    Follower,
    /// The leader of its own term, which has heard from no peer for this long.
    Deposed {
        silence: Duration,
    },
    Leaderless,
}

/// What one node knows of the cluster.
struct View {
    node: usize,
    term: usize,
    term_began: Instant,
    heard: BTreeMap<usize, Instant>,
    /// Whether a probe has followed the workload, so that the next operations are final reads.
    has_seen_recovery: bool,
    /// A node hands over once in recovery and once in the final reads, so that both can finish.
    unused_habits: BTreeSet<Habit>,
}

impl View {
    fn leader(&self) -> usize {
        self.term % NODES + 1
    }

    /// The time since any peer responded. One peer makes a majority.
    fn silence(&self) -> Option<Duration> {
        self.heard.values().map(Instant::elapsed).min()
    }

    fn role(&self) -> Role {
        let is_recent = |at: &Instant| at.elapsed() < ELECTION_TIMEOUT;
        match self.silence().filter(|_| self.leader() == self.node) {
            Some(silence) if silence < ELECTION_TIMEOUT => Role::Leader,
            Some(silence) => Role::Deposed { silence },
            None if self.heard.get(&self.leader()).is_some_and(is_recent) => Role::Follower,
            None => Role::Leaderless,
        }
    }

    fn begin_term(&mut self, term: usize) {
        (self.term, self.term_began) = (term, Instant::now());
    }

    fn next_term(&mut self) {
        self.begin_term(self.term + 1);
    }

    fn on_heartbeat(&mut self, peer: usize, term: usize) {
        // A node that returns gives the leader time to respond too.
        if term > self.term || self.silence().is_none_or(|silence| silence >= ELECTION_TIMEOUT) {
            self.begin_term(term.max(self.term));
        }
        self.heard.insert(peer, Instant::now());
        let limit = match self.role() {
            Role::Leaderless => ELECTION_TIMEOUT,
            Role::Leader if self.unused_habits.contains(&Habit::ShortTerms) => SHORT_TERM,
            _ => return,
        };
        if self.term_began.elapsed() > limit {
            self.next_term();
        }
    }
}

pub struct Election {
    view: Mutex<View>,
    /// The case's folder, which has Perjury's output.
    folder: PathBuf,
}

impl Election {
    pub fn new(case: &Case, node: usize, folder: &Path) -> Self {
        Election {
            view: Mutex::new(View {
                node,
                term: 0,
                term_began: Instant::now(),
                heard: BTreeMap::new(),
                has_seen_recovery: false,
                unused_habits: case.habits.clone(),
            }),
            folder: folder.to_owned(),
        }
    }

    fn view(&self) -> MutexGuard<'_, View> {
        self.view.lock().expect("no panic")
    }

    pub fn term(&self) -> usize {
        self.view().term
    }

    pub fn leader(&self) -> usize {
        self.view().leader()
    }

    pub fn role(&self) -> Role {
        self.view().role()
    }

    /// Sends heartbeats to a peer until the process ends.
    pub fn watch(&self, peer: usize, address: &str) {
        loop {
            // The silence is all that matters about an error.
            let _ = self.exchange_heartbeats(peer, address);
            sleep(HEARTBEAT_INTERVAL);
        }
    }

    fn exchange_heartbeats(&self, peer: usize, address: &str) -> io::Result<()> {
        let mut stream = &Stream::connect(address)?;
        stream.set_read_timeout(Some(RECONNECT_TIMEOUT))?;
        loop {
            let mut term = [0; size_of::<usize>()];
            stream.write_all(b"GET /heartbeat HTTP/1.1\r\n\r\n")?;
            stream.read_exact(&mut term)?;
            self.view().on_heartbeat(peer, usize::from_be_bytes(term));
            sleep(HEARTBEAT_INTERVAL);
        }
    }

    /// Hands over during recovery or the final reads, which are too short for a timer to hit.
    pub fn on_request(&self, request: &Request) {
        // The main phase has probes too.
        let output = || std::fs::read_to_string(self.folder.join(OUTPUT)).unwrap_or_default();
        let is_recovery = request.is_probe()
            && (self.folder.join(RECOVERING).exists() || output().contains("waiting until"));
        let habit = match is_recovery {
            true => Habit::HandoverInRecovery,
            false => Habit::HandoverInFinalReads,
        };
        let mut view = self.view();
        view.has_seen_recovery |= is_recovery;
        if view.has_seen_recovery && view.role() == Role::Leader && view.unused_habits.remove(&habit) {
            view.next_term();
        }
    }
}
