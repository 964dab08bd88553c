//! Anomalies of single reads: no cycle is needed to see it.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use crate::history::Outcome;

use super::Object;
use super::levels::Anomaly;
use super::record::{MicroOp, NONE, Transactions};
use super::versions::{ListOrders, Writers};

/// One anomaly, and who shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ReadAnomaly {
    pub anomaly: Anomaly,
    pub key: u32,
    /// The value that is wrong, if it is one.
    pub value: u32,
    /// Who read it, and who else is needed to see what is wrong; [`NONE`] for nobody.
    pub reader: u32,
    pub other: u32,
}

/// All of a kind: how many, and the first few.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ReadAnomalies {
    pub count: usize,
    pub first: Vec<ReadAnomaly>,
}

/// How many of each kind are told.
const SHOWN_PER_KIND: usize = 3;

#[derive(Debug, Default)]
pub(super) struct FoundReadAnomalies(pub BTreeMap<Anomaly, ReadAnomalies>);

impl FoundReadAnomalies {
    pub(super) fn add(&mut self, anomaly: Anomaly, key: u32, value: u32, reader: u32, other: u32) {
        self.add_by(anomaly, key, value, || (reader, other));
    }

    /// The same where it takes a search to know who showed it.
    fn add_by(&mut self, anomaly: Anomaly, key: u32, value: u32, by: impl FnOnce() -> (u32, u32)) {
        let kind = self.0.entry(anomaly).or_default();
        kind.count += 1;
        if kind.first.len() < SHOWN_PER_KIND {
            let (reader, other) = by();
            kind.first.push(ReadAnomaly {
                anomaly,
                key,
                value,
                reader,
                other,
            });
        }
    }
}

/// Looks at every read on its own.
pub(super) fn find_read_anomalies(transactions: &Transactions, writers: &Writers) -> FoundReadAnomalies {
    let mut found = FoundReadAnomalies::default();
    if transactions.object() == Object::Lists {
        check_chains(transactions, writers, &mut found);
    }
    let mut own = OwnView {
        last: vec![(NONE, 0, 0); transactions.keys.len()],
    };
    // By key and version read: the first transaction that replaced it.
    let mut replaced: FxHashMap<(u32, u32, u32), u32> = FxHashMap::default();
    for number in 0..transactions.len() as u32 {
        if transactions.frames[number as usize].outcome != Outcome::Ok {
            continue;
        }
        let steps = transactions.steps(number);
        for (at, &step) in steps.iter().enumerate() {
            match step {
                MicroOp::Write { key, value } => {
                    let before = own.before(number, key);
                    own.last[key as usize] = (number, before.map_or(NONE, |(read, _)| read), at as u32 + 1);
                    let Some((read, written)) = before else { continue };
                    let Some(MicroOp::Read { chain, len, .. }) = steps.get(read as usize).copied() else {
                        continue;
                    };
                    if contains_value(transactions, key, chain, len, value) {
                        found.add(Anomaly::FutureRead, key, value, number, NONE);
                    } else if written == 0 {
                        let chain = if len == 0 { 0 } else { chain };
                        let other = *replaced.entry((key, chain, len)).or_insert(number);
                        if other != number {
                            found.add(Anomaly::LostUpdate, key, NONE, number, other);
                        }
                    }
                }
                MicroOp::Read { key, chain, len } => {
                    if !own.agrees_with_own_steps(transactions, steps, number, at, key, chain, len) {
                        found.add(Anomaly::Internal, key, NONE, number, NONE);
                    }
                    own.last[key as usize] = (number, at as u32, 0);
                    let Some(value) = newest_value(transactions, key, chain, len) else {
                        continue;
                    };
                    let writer = writers.find_writer(key, value);
                    if transactions.object() == Object::Registers {
                        if writer == NONE {
                            found.add(Anomaly::GarbageRead, key, value, number, NONE);
                            continue;
                        }
                        if transactions.frames[writer as usize].outcome == Outcome::Fail {
                            found.add(Anomaly::AbortedRead, key, value, number, writer);
                        }
                    }
                    if writer != NONE && writer != number && writers.is_replaced(key, value) {
                        found.add(Anomaly::IntermediateRead, key, value, number, writer);
                    }
                }
            }
        }
    }
    found
}

/// Whether a value was there when a version was read.
pub(super) fn contains_value(
    transactions: &Transactions,
    key: u32,
    chain: u32,
    len: u32,
    value: u32,
) -> bool {
    match transactions.object() {
        Object::Lists if len == 0 => false,
        Object::Lists => {
            transactions.keys[key as usize].chains[chain as usize][..len as usize].contains(&value)
        }
        Object::Registers => len == value + 1,
    }
}

/// The last element of a list, or a register's value.
fn newest_value(transactions: &Transactions, key: u32, chain: u32, len: u32) -> Option<u32> {
    let last = len.checked_sub(1)?;
    Some(match transactions.object() {
        Object::Lists => transactions.keys[key as usize].chains[chain as usize][last as usize],
        Object::Registers => last,
    })
}

/// The current transaction's view of each key: its own number, the step of its last read of it, and one more than that of
/// its last write after it.
struct OwnView {
    last: Vec<(u32, u32, u32)>,
}

impl OwnView {
    fn before(&self, number: u32, key: u32) -> Option<(u32, u32)> {
        let (by, read, written) = self.last[key as usize];
        (by == number).then_some((read, written))
    }

    /// Whether a read shows what the transaction read and wrote before.
    #[allow(clippy::too_many_arguments)]
    fn agrees_with_own_steps(
        &self,
        transactions: &Transactions,
        steps: &[MicroOp],
        number: u32,
        at: usize,
        key: u32,
        chain: u32,
        len: u32,
    ) -> bool {
        let Some((read, written)) = self.before(number, key) else {
            return true;
        };
        let known = match steps.get(read as usize) {
            Some(&MicroOp::Read { chain, len, .. }) => Some((chain, len)),
            _ => None,
        };
        if transactions.object() == Object::Registers {
            let last = (written > 0).then(|| steps[written as usize - 1]);
            return match last {
                Some(MicroOp::Write { value, .. }) => len == value + 1,
                _ => known.is_none_or(|(_, before)| before == len),
            };
        }
        let chains = &transactions.keys[key as usize].chains;
        let list = |chain: u32, len: u32| {
            if len == 0 {
                &[][..]
            } else {
                &chains[chain as usize][..len as usize]
            }
        };
        let mut rest = list(chain, len);
        if written > 0 {
            let from = known.map_or(0, |_| read as usize + 1);
            let own = steps[from..at].iter().rev().filter_map(|step| match step {
                MicroOp::Write { key: other, value } if *other == key => Some(value),
                _ => None,
            });
            for value in own {
                match rest.split_last() {
                    Some((last, before)) if last == value => rest = before,
                    _ => return false,
                }
            }
        }
        known.is_none_or(|(before, length)| {
            rest.len() == length as usize && (chain == before || rest == list(before, length))
        })
    }
}

/// Finds anomalies in the lists that were read, whoever read them.
fn check_chains(transactions: &Transactions, writers: &Writers, found: &mut FoundReadAnomalies) {
    // By value: the last chain that had it.
    let mut seen = vec![NONE; writers.values()];
    let mut chains = 0;
    for (key, record) in transactions.keys.iter().enumerate() {
        let key = key as u32;
        for (number, chain) in record.chains.iter().enumerate() {
            let reader = |at: usize| first_reader(transactions, key, number as u32, at as u32 + 1);
            let mut aborted = None;
            for (at, &value) in chain.iter().enumerate() {
                if std::mem::replace(&mut seen[writers.index_of(key, value)], chains) == chains {
                    found.add_by(Anomaly::DuplicateElements, key, value, || (reader(at), NONE));
                    continue;
                }
                let writer = writers.find_writer(key, value);
                if writer == NONE {
                    found.add_by(Anomaly::GarbageRead, key, value, || (reader(at), NONE));
                    continue;
                }
                match transactions.frames[writer as usize].outcome {
                    Outcome::Fail => {
                        found.add_by(Anomaly::AbortedRead, key, value, || (reader(at), writer));
                        aborted = aborted.or(Some((value, writer)));
                    }
                    Outcome::Ok => {
                        if let Some((value, writer)) = aborted.take() {
                            found.add_by(Anomaly::DirtyUpdate, key, value, || (reader(at), writer));
                        }
                    }
                    Outcome::Info => {}
                }
            }
            chains += 1;
            if number > 0 {
                let pairs = chain.iter().zip(&record.chains[0]);
                let common = pairs.take_while(|(one, other)| one == other).count();
                let other = || first_reader(transactions, key, 0, common as u32 + 1);
                found.add_by(Anomaly::IncompatibleOrder, key, NONE, || {
                    (reader(common), other())
                });
            }
        }
    }
}

/// Transactions that appended to a list in another order than reads show, or of whose elements only a later one was kept.
pub(super) fn find_disordered(
    transactions: &Transactions,
    writers: &Writers,
    orders: &ListOrders,
) -> ReadAnomalies {
    let mut found = FoundReadAnomalies::default();
    let mut last = vec![(NONE, 0); transactions.keys.len()];
    for number in 0..transactions.len() as u32 {
        if transactions.frames[number as usize].outcome != Outcome::Ok {
            continue;
        }
        for &step in transactions.steps(number) {
            let MicroOp::Write { key, value } = step else {
                continue;
            };
            let at = writers.index_of(key, value);
            let (by, before) = std::mem::replace(&mut last[key as usize], (number, at));
            let place = orders.place[at];
            if by == number && place != NONE && !orders.stray[before] && orders.place[before] > place {
                let chain = orders.chain[key as usize];
                found.add_by(Anomaly::CyclicVersions, key, value, || {
                    (number, first_reader(transactions, key, chain, place + 1))
                });
            }
        }
    }
    found.0.remove(&Anomaly::CyclicVersions).unwrap_or_default()
}

/// The first transaction that read so much of a chain. Only asked for what goes into a finding.
fn first_reader(transactions: &Transactions, key: u32, chain: u32, len: u32) -> u32 {
    let reads = |step: &MicroOp| matches!(step, MicroOp::Read { key: k, chain: c, len: l } if *k == key && *c == chain && *l >= len);
    let mut numbers = 0..transactions.len() as u32;
    numbers
        .find(|&number| transactions.steps(number).iter().any(reads))
        .unwrap_or(NONE)
}
