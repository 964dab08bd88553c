//! Learns what the nodes of an external system serve, so that its recovery can be compared with that.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use perjury_core::history::PRECONDITION_FAILED;
use perjury_core::history::access::elements_of;
use perjury_core::{Function, Key, Operation, Outcome, Value};
use perjury_nemesis::Node;
use perjury_verdict::requests::{Ending, Exchange};
use perjury_workloads::Call;
use perjury_workloads::scan::SCAN;

/// All nodes serve a request if each did this often in turn, with no error in between. Once is not enough: the leader moves.
const ROUNDS: u32 = 3;

const MAX_KEYS: usize = 7;

#[derive(Debug, Default)]
pub(crate) struct Baseline {
    /// For each request: the complete rounds since its last error, and the nodes that have served in the current one.
    rounds: BTreeMap<(Option<String>, usize), (u32, BTreeSet<Node>)>,
    /// The nodes that have served a read of a value themselves while no fault was active.
    pub(crate) readers: BTreeSet<Node>,
    /// The nodes that have executed an update.
    pub(crate) writers: BTreeSet<Node>,
    /// Whether reads return lists, which grow.
    reads_lists: bool,
    /// The keys that were read after their last write.
    read_keys: BTreeSet<Key>,
    /// In the first moments: the keys that were written, each with the nodes that have served a read of it.
    early_keys: BTreeMap<Key, BTreeSet<Node>>,
    has_deletes: bool,
    /// The keys on which each function last wrote.
    written_keys: BTreeMap<String, VecDeque<Key>>,
    /// The keys on which it last failed, unless it has been served there since.
    failed_keys: BTreeMap<String, VecDeque<Key>>,
    /// By function: a read that finds data after the faults, and its node. Some nodes serve only keys that exist.
    pub(crate) served_reads: BTreeMap<String, (Node, Call)>,
    /// By function and node: the last call that failed, unless one has succeeded since in the main phase.
    pub(crate) failed_calls: BTreeMap<String, BTreeMap<Node, Call>>,
}

impl Baseline {
    /// Counts a response while no fault is active. Returns whether it shows that all `nodes` serve its request.
    pub(crate) fn completes_rounds(&mut self, exchange: &Exchange, nodes: u16) -> bool {
        let (rounds, served) = self
            .rounds
            .entry((exchange.f.clone(), exchange.variant))
            .or_default();
        if !matches!(exchange.ending, Ending::Ok | Ending::Mismatch) {
            (*rounds, *served) = Default::default();
        } else if served.insert(exchange.node) && served.len() == usize::from(nodes) {
            (*rounds, *served) = (rounds.saturating_add(1), BTreeSet::new());
            return *rounds == ROUNDS;
        }
        false
    }

    /// Whether the last response to this request ended a round without errors.
    pub(crate) fn has_ended_round(&self, exchange: &Exchange) -> bool {
        let state = self.rounds.get(&(exchange.f.clone(), exchange.variant));
        state.is_some_and(|(rounds, served)| *rounds > 0 && served.is_empty())
    }

    /// Notes a response in the first moments of the main phase.
    pub(crate) fn on_early_answer(&mut self, node: Node, call: &Call, ending: Ending) {
        self.has_deletes |= call.f == Function::Delete;
        if ending == Ending::Ok && call.writes() {
            self.early_keys.entry(call.key.clone()).or_default();
        } else if let Some(readers) = self.early_keys.get_mut(&call.key) {
            readers.extend((ending == Ending::Ok).then_some(node));
        }
    }

    /// Whether a call reads a key that exists, at a node that has served it or is the only one.
    pub(crate) fn must_read(&self, node: Node, call: &Call, nodes: u16) -> bool {
        let readers = self.early_keys.get(&call.key);
        call.f == Function::Read
            && !self.has_deletes
            && readers.is_some_and(|readers| nodes == 1 || readers.contains(&node))
    }

    pub(crate) fn on_completed(&mut self, operation: &Operation) {
        let Some(key) = &operation.key else { return };
        if operation.f != Function::Read {
            self.reads_lists |= !matches!(operation.f.name(), "write" | "cas" | "delete");
            self.read_keys.remove(key);
            let keys = self
                .written_keys
                .entry(operation.f.name().to_owned())
                .or_default();
            if operation.completion.outcome == Outcome::Ok && !keys.contains(key) {
                keys.push_front(key.clone());
                keys.truncate(MAX_KEYS);
            }
            let failed = self.failed_keys.entry(operation.f.name().to_owned()).or_default();
            failed.retain(|other| other != key);
            let error = operation.completion.error.as_deref();
            if error.is_some_and(|error| error != PRECONDITION_FAILED) {
                failed.push_front(key.clone());
                failed.truncate(MAX_KEYS);
            }
        } else if operation.completion.outcome == Outcome::Ok {
            self.reads_lists |= matches!(operation.completion.value, Value::List(_));
            self.read_keys.insert(key.clone());
        }
    }

    /// Notes a final read that found data. A scan also shows a key that can be read alone.
    pub(crate) fn on_final_read(&mut self, f: &str, node: Node, call: &Call, result: &Value) {
        self.served_reads.insert(f.to_owned(), (node, call.clone()));
        if let (SCAN, [row, ..]) = (f, elements_of(result))
            && let Value::Text(key) = elements_of(row).first().unwrap_or(row)
        {
            let read = Call {
                f: Function::Read,
                key: key.clone(),
                value: Value::Nil,
            };
            self.served_reads.insert("read".to_owned(), (node, read));
        }
    }

    /// Whether a key is among the last ones that were updated, in a test without deletes.
    pub(crate) fn was_written(&self, key: &Key) -> bool {
        !self.has_deletes && self.written_keys.values().any(|keys| keys.contains(key))
    }

    /// A key on which a function has succeeded. It varies with `turn`, to reach every shard.
    pub(crate) fn written_key(&self, f: &str, turn: u64) -> Option<Key> {
        let keys = self.written_keys.get(f)?;
        keys.get((turn as usize).checked_rem(keys.len())?).cloned()
    }

    /// The keys of a shard that has stopped serving a function would be among these, and no longer among the written ones.
    pub(crate) fn failed_keys(&self, f: &str) -> impl Iterator<Item = &Key> {
        self.failed_keys.get(f).into_iter().flatten()
    }

    /// Whether the result of a read is a single value, or one that was served before.
    pub(crate) fn is_known_size(&self, call: &Call) -> bool {
        call.f == Function::Read && (!self.reads_lists || self.read_keys.contains(&call.key))
    }
}
