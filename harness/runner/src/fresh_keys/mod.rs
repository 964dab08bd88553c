//! Sends some writes of a register workload to fresh keys. Each is written once, so no later write can hide its loss.
//!
//! They get about half of the writes near a fault, and a tenth of the others.

pub(crate) mod trial;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use perjury_core::{Function, Key, Operation, Outcome, Value};
use perjury_nemesis::{Node, stream};
use perjury_verdict::requests::{Requests, Stage};
use perjury_workloads::Call;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::options::MS;

const PREFIX: &str = "new";

/// How long before and after a fault a write counts as near it.
pub(crate) const NEAR_FAULT_MS: u64 = 1_000;

/// The highest mean rate. It bounds the store's size and the final reads in a test without a rate limit.
const MAX_KEYS_PER_SECOND: u64 = 100;

/// Once this many acknowledged keys are missing, further final reads would only delay the verdict.
const ENOUGH_MISSING: usize = 20;

/// How many keys that were found at one node are read at the others too, which may have lost them.
const MAX_REREAD_KEYS: usize = 500;

/// The fresh keys of a run.
pub(crate) struct FreshKeys {
    rng: ChaCha8Rng,
    /// Whether each key's write was acknowledged.
    is_acknowledged: BTreeMap<Key, bool>,
    /// The keys whose write has ended, with the acknowledged ones first.
    written: VecDeque<Key>,
    /// Those that still need a final read.
    unread: VecDeque<Key>,
    /// The key that was acknowledged last, until the next read.
    newest: Option<Key>,
    /// The workload's own keys that were not read since their last write.
    just_written: BTreeSet<Key>,
    /// One of the workload's own keys that exists.
    existing: Option<Key>,
    last_fault_ns: Option<u64>,
    /// The nodes that have served a final read, each with its position in `first_reads`.
    readers: BTreeMap<Node, usize>,
    /// The acknowledged keys that have had a final read, and its node.
    first_reads: Vec<(Key, Node)>,
    /// The acknowledged keys that a final read did not find.
    missing: BTreeSet<Key>,
    /// The error of each write that definitely failed.
    rejections: BTreeMap<Key, Arc<str>>,
    /// How often the final reads of a key that may be absent got a familiar rejection.
    familiar_failures: BTreeMap<Key, u32>,
    /// Whether missing keys may be legal, so that they are no reason to stop reading.
    may_lose_writes: bool,
}

pub(crate) fn is_fresh(key: &Key) -> bool {
    key.starts_with(PREFIX)
}

fn read(key: Key) -> Call {
    Call {
        f: Function::Read,
        key,
        value: Value::Nil,
    }
}

impl FreshKeys {
    pub(crate) fn new(seed: u64, may_lose_writes: bool) -> Self {
        FreshKeys {
            rng: stream(seed, "fresh keys"),
            is_acknowledged: BTreeMap::new(),
            written: VecDeque::new(),
            unread: VecDeque::new(),
            newest: None,
            just_written: BTreeSet::new(),
            existing: None,
            last_fault_ns: None,
            readers: BTreeMap::new(),
            first_reads: Vec::new(),
            missing: BTreeSet::new(),
            rejections: BTreeMap::new(),
            familiar_failures: BTreeMap::new(),
            may_lose_writes,
        }
    }

    /// Notes that a fault is active or about to begin.
    pub(crate) fn note_fault(&mut self, now_ns: u64) {
        self.last_fault_ns = Some(now_ns);
    }

    /// Returns the workload's call, sometimes with a fresh key instead of its own.
    pub(crate) fn redirect(&mut self, mut call: Call, now_ns: u64) -> Call {
        match call.f {
            // A stale read is most likely right after a write, so fresh keys get such reads too.
            Function::Read => match self.newest.take().filter(|_| self.rng.random_bool(0.5)) {
                Some(key) => call.key = key,
                None => _ = self.just_written.remove(&call.key),
            },
            Function::Write if self.takes_write(&call.key, now_ns) => {
                call.key = format!("{PREFIX}{}", self.is_acknowledged.len()).into();
                self.is_acknowledged.insert(call.key.clone(), false);
            }
            _ => _ = self.just_written.insert(call.key.clone()),
        }
        call
    }

    /// Notes a call of the trial or of an earlier run, which may have a fresh key.
    pub(crate) fn restore(&mut self, call: &Call) {
        if call.f == Function::Write && is_fresh(&call.key) {
            self.is_acknowledged.entry(call.key.clone()).or_default();
        }
    }

    /// Prefers writes that would overwrite an unread value, which do the least to reveal stale reads.
    fn takes_write(&mut self, key: &Key, now_ns: u64) -> bool {
        let is_near_fault = self
            .last_fault_ns
            .is_some_and(|at_ns| now_ns <= at_ns + NEAR_FAULT_MS * MS);
        let percent = match (is_near_fault, self.just_written.contains(key)) {
            (true, true) => 80,
            (true, false) => 30,
            (false, true) => 20,
            (false, false) => 0,
        };
        // Quiet times leave half of the keys for the next fault.
        let limit = now_ns / MS * MAX_KEYS_PER_SECOND / if is_near_fault { 1_000 } else { 2_000 };
        (self.is_acknowledged.len() as u64) < limit && self.rng.random_ratio(percent, 100)
    }

    pub(crate) fn on_completed(&mut self, operation: &Operation) {
        let (Function::Write, Some(key)) = (&operation.f, &operation.key) else {
            return;
        };
        match (self.is_acknowledged.get_mut(key), operation.completion.outcome) {
            (Some(is_acknowledged), Outcome::Ok) => {
                *is_acknowledged = true;
                self.newest = Some(key.clone());
                self.written.push_front(key.clone());
            }
            (Some(_), outcome) => {
                let error = operation
                    .completion
                    .error
                    .clone()
                    .filter(|_| outcome == Outcome::Fail);
                self.rejections.extend(error.map(|error| (key.clone(), error)));
                self.written.push_back(key.clone());
            }
            (None, Outcome::Ok) => self.existing = Some(key.clone()),
            (None, _) => {}
        }
    }

    /// Keeps the keys so far out of the main phase, whose first errors count as those of a healthy cluster.
    pub(crate) fn forget_newest(&mut self) {
        self.newest = None;
    }

    /// Begins to read all keys.
    pub(crate) fn begin_final_reads(&mut self) {
        self.unread.clone_from(&self.written);
        self.readers.clear();
        self.first_reads.clear();
        self.missing.clear();
        self.familiar_failures.clear();
    }

    /// The final reads that follow a successful one at `node`. A node that fails thus never has many of them to retry.
    pub(crate) fn next_final_reads(&mut self, node: Node, previous: &Operation) -> Vec<(Node, Call)> {
        let mut reads = Vec::from_iter(self.next_key(node).map(|key| (node, read(key))));
        if let Some(key) = &previous.key
            && previous.completion.value == Value::Nil
            && self.is_acknowledged.get(key) == Some(&true)
            && self.missing.insert(key.clone())
        {
            // These show whether the write is lost or one node is behind.
            reads.extend(self.readers.keys().map(|node| (*node, read(key.clone()))));
        }
        reads
    }

    fn next_key(&mut self, node: Node) -> Option<Key> {
        let position = self.readers.entry(node).or_default();
        if self.missing.len() >= ENOUGH_MISSING && !self.may_lose_writes {
            return None;
        }
        if let Some(key) = self.unread.pop_front() {
            if self.is_acknowledged[&key] && self.first_reads.len() < MAX_REREAD_KEYS {
                self.first_reads.push((key.clone(), node));
            }
            return Some(key);
        }
        *position += self.first_reads[*position..]
            .iter()
            .position(|(_, first)| *first != node)?
            + 1;
        Some(self.first_reads[*position - 1].0.clone())
    }

    /// Counts a final read at `node` that failed. It need not succeed if its key may be absent, and the store keeps giving a
    /// rejection that it gave to the key's write, or when it was healthy. Some followers serve only keys that exist.
    pub(crate) fn gives_up_reading(
        &mut self,
        read: &Operation,
        node: Node,
        requests: &Requests,
        nodes: u16,
    ) -> bool {
        let (Some(key), Some(attempt)) = (&read.key, requests.last(Stage::FinalRead, node)) else {
            return false;
        };
        let may_be_absent = self.is_acknowledged.get(key) == Some(&false) || self.missing.contains(key);
        let is_familiar = requests
            .of(Stage::Healthy)
            .any(|healthy| attempt.repeats(healthy))
            || self
                .rejections
                .get(key)
                .is_some_and(|error| Some(error) == read.completion.error.as_ref());
        if !may_be_absent || !is_familiar {
            return false;
        }
        // Another node may serve it.
        let failures = self.familiar_failures.entry(key.clone()).or_default();
        *failures += 1;
        *failures >= 2 * u32::from(nodes)
    }

    /// A key that nothing has written, if the store has accepted others.
    pub(crate) fn unused_key(&self) -> Option<Key> {
        let has_accepted = self.is_acknowledged.values().any(|is| *is);
        has_accepted.then(|| format!("{PREFIX}{}", self.is_acknowledged.len()).into())
    }

    /// A key that can be written even if fresh keys have filled the store.
    pub(crate) fn existing_key(&self) -> Option<Key> {
        self.existing.clone()
    }
}
