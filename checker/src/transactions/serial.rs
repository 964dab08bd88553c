//! A serial order of transactions: how it is found, and how it is verified without knowing how it was found.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::history::Outcome;

use super::Object;
use super::graph::{CycleShape, Edge, EdgeKind, Graph, Order, is_base};
use super::record::{MicroOp, NONE, Transactions};

/// A further condition for a transaction to come next.
pub(super) trait Gate {
    /// The transaction with the smallest number comes first.
    fn priority(&self, transaction: u32) -> u32 {
        transaction
    }
    /// Whether it has to wait. Then [`Gate::on_placed`] says when it may be tried again.
    fn holds_back(&mut self, _transaction: u32) -> bool {
        false
    }
    /// A transaction took its place: adds those that may be tried again.
    fn on_placed(&mut self, _transaction: u32, _again: &mut Vec<u32>) {}
}

/// Dependencies alone decide.
impl Gate for () {}

/// Puts transactions in an order that respects all edges, and real time if it counts. Gives those that could be placed: all,
/// unless there is a cycle, or the gate kept some back.
///
/// Real time needs no edges. A transaction may come next only if none that had ended before it began is still missing:
/// so it has to have begun before the first end among those that are missing.
pub(super) fn arrange(
    transactions: &Transactions,
    committed: &[bool],
    graph: &Graph,
    order: Order,
    gate: &mut impl Gate,
) -> Vec<u32> {
    let counts = |kind| kind == EdgeKind::Rw || is_base(kind, CycleShape::Any, order);
    let mut waits = vec![0u32; graph.nodes()];
    for node in 0..graph.nodes() as u32 {
        for &(to, _) in graph.edges_from(node).iter().filter(|(_, kind)| counts(*kind)) {
            waits[to as usize] += 1;
        }
    }
    let count = transactions.len();
    let began = |number: u32| {
        transactions.frames[number as usize]
            .invoked
            .map_or(0, |at| at.index)
    };
    let mut by_beginning: Vec<u32> = (0..count as u32).filter(|&one| committed[one as usize]).collect();
    by_beginning.sort_unstable_by_key(|&one| (began(one), one));
    // Transactions are numbered by their ends; one whose end is unknown is before nothing.
    let ends = |number: u32| {
        committed[number as usize] && transactions.frames[number as usize].outcome == Outcome::Ok
    };
    let (mut missing, mut begun, mut horizon) = (0u32, 0, 0);
    let mut placed = vec![false; graph.nodes()];
    let mut result = Vec::with_capacity(by_beginning.len());
    let mut again = Vec::new();
    let mut ready: BinaryHeap<Reverse<(u32, u32)>> = BinaryHeap::new();
    ready.extend(
        (count as u32..graph.nodes() as u32)
            .filter(|&hub| waits[hub as usize] == 0)
            .map(|hub| Reverse((0, hub))),
    );
    loop {
        while let Some(Reverse((_, next))) = ready.pop() {
            if (next as usize) < count {
                if gate.holds_back(next) {
                    continue;
                }
                result.push(next);
                gate.on_placed(next, &mut again);
                ready.extend(again.drain(..).map(|one| Reverse((gate.priority(one), one))));
            }
            placed[next as usize] = true;
            for &(to, _) in graph.edges_from(next).iter().filter(|(_, kind)| counts(*kind)) {
                waits[to as usize] -= 1;
                if waits[to as usize] == 0 {
                    if to as usize >= count {
                        ready.push(Reverse((0, to)));
                    } else if began(to) < horizon {
                        ready.push(Reverse((gate.priority(to), to)));
                    }
                }
            }
        }
        let before = horizon;
        horizon = u64::MAX;
        if order == Order::Realtime {
            while (missing as usize) < count && (placed[missing as usize] || !ends(missing)) {
                missing += 1;
            }
            let first = transactions
                .frames
                .get(missing as usize)
                .and_then(|frame| frame.ended);
            horizon = first.map_or(u64::MAX, |at| at.index);
        }
        if horizon == before {
            return result;
        }
        while let Some(&one) = by_beginning.get(begun).filter(|&&one| began(one) < horizon) {
            if waits[one as usize] == 0 {
                ready.push(Reverse((gate.priority(one), one)));
            }
            begun += 1;
        }
    }
}

/// Edges from each transaction to the next of its process.
pub(super) fn session_edges(transactions: &Transactions, committed: &[bool]) -> Vec<Edge> {
    let mut last: rustc_hash::FxHashMap<u64, u32> = rustc_hash::FxHashMap::default();
    let mut edges = Vec::new();
    for (number, frame) in transactions.frames.iter().enumerate() {
        if committed[number]
            && let Some(from) = last.insert(frame.process, number as u32)
        {
            edges.push(Edge {
                from,
                to: number as u32,
                kind: EdgeKind::Session,
            });
        }
    }
    edges
}

/// The state during a replay of transactions.
struct ReplayState<'a> {
    transactions: &'a Transactions,
    /// Of each list its length; of each register one more than its value's number.
    now: Vec<u32>,
    /// Of each list how much of each chain it begins with. A read that names a chain is right if that is all it read.
    agreed: Vec<Vec<u32>>,
}

impl<'a> ReplayState<'a> {
    fn new(transactions: &'a Transactions) -> Self {
        ReplayState {
            transactions,
            now: vec![0; transactions.keys.len()],
            agreed: transactions
                .keys
                .iter()
                .map(|key| vec![0; key.chains.len()])
                .collect(),
        }
    }

    /// Does a step. False if it is a read that returned something else than what is there.
    fn apply_step(&mut self, step: MicroOp) -> bool {
        let lists = self.transactions.object() == Object::Lists;
        match step {
            MicroOp::Write { key, value } if lists => {
                let now = &mut self.now[key as usize];
                let chains = &self.transactions.keys[key as usize].chains;
                for (agreed, chain) in self.agreed[key as usize].iter_mut().zip(chains) {
                    *agreed += u32::from(*agreed == *now && chain.get(*agreed as usize) == Some(&value));
                }
                *now += 1;
                true
            }
            MicroOp::Write { key, value } => {
                self.now[key as usize] = value + 1;
                true
            }
            MicroOp::Read { key, chain, len } => {
                let begins = !lists || len == 0 || self.agreed[key as usize][chain as usize] == len;
                self.now[key as usize] == len && begins
            }
        }
    }
}

/// Verifies a serial order by the definition of serializability, and of nothing else: one transaction after the other, every
/// read returns what was written last, every transaction that was acknowledged is there, none that failed, none twice; and
/// if real time or sessions count, none comes before one that had ended before it began, or that its own process did first.
pub(super) fn verify(transactions: &Transactions, serial: &[u32], order: Order) -> bool {
    let mut store = ReplayState::new(transactions);
    let replayed = serial
        .iter()
        .all(|&one| transactions.steps(one).iter().all(|&step| store.apply_step(step)));
    replayed && complete(transactions, serial) && respects_edges(transactions, serial, order)
}

/// Whether all that were acknowledged are there, none that failed, and none twice.
fn complete(transactions: &Transactions, serial: &[u32]) -> bool {
    let mut there = vec![false; transactions.len()];
    let once = serial
        .iter()
        .all(|&one| !std::mem::replace(&mut there[one as usize], true));
    let right = |(frame, there): (&super::record::TransactionHeader, bool)| match frame.outcome {
        Outcome::Ok => there,
        Outcome::Fail => !there,
        Outcome::Info => true,
    };
    once && transactions.frames.iter().zip(there).all(right)
}

/// Whether nothing comes before what it has to come after.
fn respects_edges(transactions: &Transactions, serial: &[u32], order: Order) -> bool {
    let frame = |one: u32| &transactions.frames[one as usize];
    let mut first_end = u64::MAX;
    let mut later: rustc_hash::FxHashMap<u64, u32> = rustc_hash::FxHashMap::default();
    serial.iter().rev().all(|&one| {
        let began = frame(one).invoked.map_or(0, |at| at.index);
        let in_time = order != Order::Realtime || began <= first_end;
        if frame(one).outcome == Outcome::Ok {
            first_end = first_end.min(frame(one).ended.map_or(u64::MAX, |at| at.index));
        }
        let next = later.insert(frame(one).process, one).unwrap_or(NONE);
        in_time && (order != Order::Session || one < next)
    })
}

/// When a transaction takes its snapshot, or commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TransactionPoint {
    Snapshot(u32),
    Commit(u32),
}

/// Puts snapshots and commits in an order that respects all edges. What depends on another transaction takes its snapshot after
/// that one's commit; what overwrites something that another one read commits after that one's snapshot.
pub(super) fn find_schedule(
    transactions: &Transactions,
    committed: &[bool],
    nodes: usize,
    edges: &[Edge],
    order: Order,
) -> Vec<TransactionPoint> {
    let count = transactions.len() as u32;
    let mut halves = Vec::with_capacity(edges.len() + committed.len());
    let mut add = |from: u32, to: u32| {
        halves.push(Edge {
            from,
            to,
            kind: EdgeKind::Ww,
        })
    };
    (0..count).for_each(|one| add(2 * one, 2 * one + 1));
    for edge in edges {
        // The commit of a transaction; the half of a hub that commits lead to, or the one that snapshots lead to.
        match edge.kind {
            EdgeKind::Rw => add(2 * edge.from, 2 * edge.to + 1),
            EdgeKind::Link => {
                add(2 * edge.from, 2 * edge.to);
                add(2 * edge.from + 1, 2 * edge.to + 1);
            }
            kind if is_base(kind, CycleShape::Apart, order) => {
                add(2 * edge.from + u32::from(edge.from < count), 2 * edge.to);
            }
            _ => {}
        }
    }
    let graph = Graph::new(2 * nodes, &halves);
    let mut waits = vec![0u32; 2 * nodes];
    halves.iter().for_each(|edge| waits[edge.to as usize] += 1);
    let mut ready: std::collections::BTreeSet<u32> = (0..2 * nodes as u32)
        .filter(|&half| waits[half as usize] == 0)
        .collect();
    let mut result = Vec::new();
    while let Some(half) = ready.pop_first() {
        if half < 2 * count && committed[half as usize / 2] {
            result.push(if half % 2 == 0 {
                TransactionPoint::Snapshot(half / 2)
            } else {
                TransactionPoint::Commit(half / 2)
            });
        }
        for &(to, _) in graph.edges_from(half) {
            waits[to as usize] -= 1;
            if waits[to as usize] == 0 {
                ready.insert(to);
            }
        }
    }
    result
}

/// Verifies snapshot isolation by its definition: a transaction sees what had been committed when it took its snapshot, and
/// its own writes; of two that write one key, one commits before the other takes its snapshot.
pub(super) fn verify_snapshots(
    transactions: &Transactions,
    schedule: &[TransactionPoint],
    order: Order,
) -> bool {
    let mut store = ReplayState::new(transactions);
    let mut taken = vec![usize::MAX; transactions.len()];
    let mut written = vec![0; transactions.keys.len()];
    let mut commits = Vec::new();
    for (at, &moment) in schedule.iter().enumerate() {
        match moment {
            TransactionPoint::Snapshot(one) => {
                taken[one as usize] = at;
                let steps = transactions.steps(one);
                let keys = steps.iter().filter_map(|step| match *step {
                    MicroOp::Write { key, .. } => Some(key as usize),
                    MicroOp::Read { .. } => None,
                });
                let before: Vec<_> = keys
                    .map(|key| (key, store.now[key], store.agreed[key].clone()))
                    .collect();
                if !steps.iter().all(|&step| store.apply_step(step)) {
                    return false;
                }
                for (key, now, agreed) in before {
                    (store.now[key], store.agreed[key]) = (now, agreed);
                }
            }
            TransactionPoint::Commit(one) => {
                for &step in transactions.steps(one) {
                    if let MicroOp::Write { key, .. } = step {
                        if written[key as usize] > taken[one as usize] {
                            return false;
                        }
                        store.apply_step(step);
                    }
                }
                for &step in transactions.steps(one) {
                    if let MicroOp::Write { key, .. } = step {
                        written[key as usize] = at;
                    }
                }
                commits.push(one);
            }
        }
    }
    complete(transactions, &commits) && is_in_order(transactions, schedule, order)
}

/// Whether whatever has to come later takes its snapshot after the commit.
fn is_in_order(transactions: &Transactions, schedule: &[TransactionPoint], order: Order) -> bool {
    let frame = |one: u32| &transactions.frames[one as usize];
    // Seen from the end: the first end of those that commit later, and of each process its last transaction that does.
    let mut first_end = u64::MAX;
    let mut open: rustc_hash::FxHashMap<u64, u32> = rustc_hash::FxHashMap::default();
    schedule.iter().rev().all(|&moment| match moment {
        TransactionPoint::Commit(one) => {
            if frame(one).outcome == Outcome::Ok {
                first_end = first_end.min(frame(one).ended.map_or(u64::MAX, |at| at.index));
            }
            let first = open.entry(frame(one).process).or_insert(one);
            *first = one.min(*first);
            true
        }
        TransactionPoint::Snapshot(one) => match order {
            Order::Free => true,
            Order::Session => open.get(&frame(one).process).is_none_or(|&first| first >= one),
            Order::Realtime => frame(one).invoked.map_or(0, |at| at.index) <= first_end,
        },
    })
}
