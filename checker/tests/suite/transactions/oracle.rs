//! Every level by brute force: tries each set of committed transactions in each order, builds Adya's serialization graph for that
//! order of versions, and tests the level's definition on it. It shares no code with the checker.

use std::collections::BTreeSet;
use std::ops::Range;

use perjury_checker::transactions::read;

use super::*;
use crate::size::{size, sizes};

/// The rounds to run. `PERJURY_ORACLE_HISTORIES` takes a count, or a range such as `2000000..3000000`.
fn rounds() -> Range<u64> {
    let asked =
        std::env::var("PERJURY_ORACLE_HISTORIES").unwrap_or_else(|_| sizes("150", "300", "6000").to_owned());
    let (from, to) = asked.split_once("..").unwrap_or(("0", &asked));
    let number = |text: &str| text.parse::<u64>().expect("a number of histories, or FROM..TO");
    number(from)..number(to)
}

/// An adjacency matrix over transactions, with one bit mask per row.
type Relation = [u8; 8];

fn union(one: Relation, other: Relation) -> Relation {
    std::array::from_fn(|at| one[at] | other[at])
}

fn compose(one: Relation, other: Relation) -> Relation {
    // Row `via` of `other` is added to every row of `one` that contains `via`, to all eight in one multiplication.
    let rows = u64::from_le_bytes(one);
    let through = |via: usize| (rows >> via & 0x0101_0101_0101_0101) * u64::from(other[via]);
    (0..8).fold(0, |all, via| all | through(via)).to_le_bytes()
}

fn closure(relation: Relation) -> Relation {
    (0..3).fold(relation, |known, _| union(known, compose(known, known)))
}

fn is_irreflexive(relation: Relation) -> bool {
    (0..8).all(|at| relation[at] >> at & 1 == 0)
}

fn precedence(txns: &[Txn], order: Order) -> Relation {
    let mut relation = Relation::default();
    for (from, one) in txns
        .iter()
        .enumerate()
        .filter(|(_, one)| one.outcome == Outcome::Ok)
    {
        for (to, other) in txns.iter().enumerate() {
            let counts = order == Order::Realtime || order == Order::Session && one.process == other.process;
            relation[from] |= u8::from(counts && one.ended < Some(other.began)) << to;
        }
    }
    relation
}

fn writes(steps: &[Step], key: usize) -> impl Iterator<Item = i64> {
    steps.iter().filter_map(move |step| match step {
        Step::Append(written, value) if *written == key => Some(*value),
        _ => None,
    })
}

/// An acknowledged read.
struct Read<'a> {
    reader: usize,
    step: usize,
    key: usize,
    saw: &'a [i64],
}

impl Read<'_> {
    fn value(&self) -> i64 {
        self.saw.last().copied().unwrap_or(DELETED)
    }
}

struct Oracle<'a> {
    txns: &'a [Txn],
    object: Object,
    reads: Vec<Read<'a>>,
    orders: [Relation; 3],
    /// Whether every transaction sees its own reads and writes.
    internal: bool,
    sees_own_writes: bool,
    holds: BTreeSet<&'static str>,
}

/// A possible source of a read: its position in the key's version order, and the mask of writers that it observes.
#[derive(Clone, Copy)]
struct Origin {
    version: usize,
    shows: u8,
}

impl<'a> Oracle<'a> {
    fn levels_of(txns: &'a [Txn], object: Object) -> BTreeSet<&'static str> {
        let mut reads = Vec::new();
        for (reader, txn) in txns
            .iter()
            .enumerate()
            .filter(|(_, txn)| txn.outcome == Outcome::Ok)
        {
            for (step, read) in txn.steps.iter().enumerate() {
                if let Step::Read(key, saw) = read {
                    reads.push(Read {
                        reader,
                        step,
                        key: *key,
                        saw,
                    });
                }
            }
        }
        let sees_own_writes = reads.iter().all(|read| {
            let last = writes(&txns[read.reader].steps[..read.step], read.key).last();
            last.is_none_or(|last| last == read.value())
        });
        let mut oracle = Oracle {
            txns,
            object,
            reads,
            orders: Order::ALL.map(|order| precedence(txns, order)),
            internal: true,
            sees_own_writes,
            holds: BTreeSet::new(),
        };
        oracle.internal = oracle
            .reads
            .iter()
            .all(|read| oracle.is_internally_consistent(read));
        oracle.try_orders(&mut Vec::new());
        oracle.holds
    }

    fn is_internally_consistent(&self, read: &Read) -> bool {
        let steps = &self.txns[read.reader].steps[..read.step];
        let last = steps.iter().enumerate().rev().find_map(|(at, step)| match step {
            Step::Read(key, saw) if *key == read.key => Some((at, saw)),
            _ => None,
        });
        let mut expected = last.map_or(Vec::new(), |last| last.1.clone());
        expected.extend(writes(&steps[last.map_or(0, |last| last.0)..], read.key));
        match (self.object, last) {
            (Object::Lists, Some(_)) => read.saw == expected,
            (Object::Lists, None) => read.saw.ends_with(&expected),
            (Object::Registers, None) if expected.is_empty() => true,
            (Object::Registers, _) => read.value() == expected.last().copied().unwrap_or(DELETED),
        }
    }

    /// Every level from read committed upwards needs an order in which transactions only read from earlier ones.
    fn try_orders(&mut self, order: &mut Vec<usize>) {
        let missing = |at: &usize| !order.contains(at);
        if (0..self.txns.len())
            .filter(missing)
            .all(|at| self.txns[at].outcome != Outcome::Ok)
        {
            let origins: Vec<Vec<Origin>> = self.reads.iter().map(|read| self.origins(read, order)).collect();
            self.try_origins(order, &origins, &mut Vec::new());
        }
        for next in 0..self.txns.len() {
            if self.txns[next].outcome == Outcome::Fail
                || order.contains(&next)
                || self.holds.contains("strict-serializable")
            {
                continue;
            }
            order.push(next);
            let mut reads = self.reads.iter().filter(|read| read.reader == next);
            if reads.all(|read| !self.origins(read, order).is_empty()) {
                self.try_orders(order);
            }
            order.pop();
        }
    }

    fn writers(&self, key: usize, order: &[usize]) -> impl Iterator<Item = usize> {
        let writes_key = move |one: &usize| writes(&self.txns[*one].steps, key).next().is_some();
        order.iter().copied().filter(writes_key)
    }

    fn origins(&self, read: &Read, order: &[usize]) -> Vec<Origin> {
        let own: Vec<i64> = writes(&self.txns[read.reader].steps[..read.step], read.key).collect();
        let until = order.iter().position(|&one| one == read.reader).unwrap();
        let earlier: Vec<usize> = self.writers(read.key, &order[..until]).collect();
        let mut origins = Vec::new();
        let (mut list, mut shows) = (Vec::new(), 0);
        for version in 0..=earlier.len() {
            if let Some(&writer) = earlier[..version].last() {
                list.extend(writes(&self.txns[writer].steps, read.key));
                shows = 1 << writer | if self.object == Object::Lists { shows } else { 0 };
            }
            let matches = match self.object {
                Object::Lists => read.saw == list,
                Object::Registers => read.value() == list.last().copied().unwrap_or(DELETED),
            };
            origins.extend(matches.then_some(Origin { version, shows }));
        }
        let version = earlier.len() + 1;
        match (self.object, read.saw.strip_prefix(&list[..])) {
            (Object::Lists, Some(rest)) if !rest.is_empty() && own.starts_with(rest) => {
                vec![Origin { version, shows }]
            }
            (Object::Registers, _) if own.contains(&read.value()) => vec![Origin { version, shows: 0 }],
            _ => origins,
        }
    }

    fn try_origins(&mut self, order: &[usize], possible: &[Vec<Origin>], chosen: &mut Vec<Origin>) {
        let Some(next) = possible.get(chosen.len()) else {
            return self.test_definitions(order, chosen);
        };
        for &origin in next {
            chosen.push(origin);
            self.try_origins(order, possible, chosen);
            chosen.pop();
        }
    }

    fn test_definitions(&mut self, order: &[usize], origins: &[Origin]) {
        let set = |members: &[usize]| members.iter().fold(0u8, |set, one| set | 1 << one);
        let writers: [Vec<usize>; KEYS] = std::array::from_fn(|key| self.writers(key, order).collect());
        let [mut ww, mut wr, mut rw] = [Relation::default(); 3];
        for writers in &writers {
            (0..writers.len()).for_each(|at| ww[writers[at]] |= set(&writers[at + 1..]));
        }
        let (mut cursor_stable, mut monotonic, mut seen) = (true, true, Relation::default());
        for (read, origin) in self.reads.iter().zip(origins) {
            let later = &writers[read.key][origin.version..];
            let missed = set(later) & !(1 << read.reader);
            rw[read.reader] |= missed;
            (0..8).for_each(|writer| wr[writer] |= (origin.shows >> writer & 1) << read.reader);
            cursor_stable &= !later.contains(&read.reader) || later[0] == read.reader;
            monotonic &= seen[read.reader] & missed == 0;
            seen[read.reader] |= origin.shows;
        }
        let never_misses = |visible: Relation| is_irreflexive(compose(rw, visible));
        let is_acyclic = |relation: Relation| is_irreflexive(closure(relation));
        for (index, before) in self.orders.into_iter().enumerate() {
            let before: Relation = std::array::from_fn(|from| before[from] & set(order));
            let (information, visible) = (union(union(ww, wr), before), union(wr, before));
            if !is_acyclic(information) {
                continue;
            }
            let serial = is_acyclic(union(information, rw));
            let snapshots = is_acyclic(union(information, compose(information, rw)));
            let definitions: [(&[&'static str], bool); 9] = [
                (
                    &[
                        "read-committed",
                        "strong-session-read-committed",
                        "strong-read-committed",
                    ],
                    true,
                ),
                (&["cursor-stability"], cursor_stable),
                (
                    &["monotonic-atomic-view", "strong-session-monotonic-atomic-view"],
                    monotonic && (index == 0 || self.sees_own_writes),
                ),
                (
                    &["read-atomic", "strong-session-read-atomic"],
                    self.internal && never_misses(visible),
                ),
                (
                    &["causal-cerone", "causal"],
                    self.internal && never_misses(closure(visible)),
                ),
                (&["consistent-view"], never_misses(closure(information))),
                (&["repeatable-read"], serial),
                (
                    &[
                        "snapshot-isolation",
                        "strong-session-snapshot-isolation",
                        "strong-snapshot-isolation",
                    ],
                    self.internal && snapshots,
                ),
                (
                    &[
                        "serializable",
                        "strong-session-serializable",
                        "strict-serializable",
                    ],
                    self.internal && serial,
                ),
            ];
            let satisfied = definitions.into_iter().filter(|definition| definition.1);
            self.holds
                .extend(satisfied.filter_map(|(names, _)| names.get(index)));
        }
    }
}

/// Read uncommitted: reads return values that somebody wrote, and acknowledged transactions can be ordered as the longest read of
/// each list shows them. Returns the verdict for each choice among contradictory reads of the same length.
fn uncommitted(txns: &[Txn], object: Object, order: Order) -> BTreeSet<bool> {
    let acknowledged = || {
        txns.iter()
            .enumerate()
            .filter(|(_, txn)| txn.outcome == Outcome::Ok)
    };
    let mut choices = vec![precedence(txns, order)];
    for key in 0..KEYS {
        let reads = acknowledged()
            .flat_map(|(_, txn)| &txn.steps)
            .filter_map(|step| match step {
                Step::Read(read, saw) if *read == key => Some(&saw[..]),
                _ => None,
            });
        let reads: Vec<&[i64]> = reads.collect();
        let is_written = |value: &i64| {
            *value == DELETED
                || txns
                    .iter()
                    .any(|txn| writes(&txn.steps, key).any(|one| one == *value))
        };
        let is_plausible = |saw: &&[i64]| match object {
            Object::Lists => saw.iter().all(is_written) && BTreeSet::from_iter(*saw).len() == saw.len(),
            Object::Registers => saw.last().is_none_or(is_written),
        };
        if !reads.iter().all(is_plausible) {
            return BTreeSet::from([false]);
        }
        let length = reads
            .iter()
            .map(|saw| saw.len())
            .max()
            .filter(|_| object == Object::Lists);
        let appends =
            acknowledged().flat_map(|(at, txn)| writes(&txn.steps, key).map(move |value| (at, value)));
        let appends: Vec<(usize, i64)> = appends.collect();
        let longest: BTreeSet<_> = reads.iter().filter(|saw| Some(saw.len()) == length).collect();
        let overwrites = |list: &[i64]| {
            let unread = (!list.is_empty()).then_some(usize::MAX);
            let position = |value: i64| {
                let elsewhere = reads.iter().any(|saw| saw.contains(&value));
                list.iter()
                    .position(|one| *one == value)
                    .or(unread.filter(|_| !elsewhere))
            };
            let mut ww = Relation::default();
            for (first, &(from, one)) in appends.iter().enumerate() {
                for (second, &(to, other)) in appends.iter().enumerate() {
                    let is_earlier = position(one)
                        .zip(position(other))
                        .is_some_and(|(one, other)| one < other);
                    ww[from] |= u8::from(is_earlier && (from != to || first > second)) << to;
                }
            }
            ww
        };
        if !longest.is_empty() {
            let with = |list: &&&[i64]| {
                choices
                    .iter()
                    .map(|&known| union(known, overwrites(list)))
                    .collect::<Vec<_>>()
            };
            choices = longest.iter().flat_map(with).collect();
        }
    }
    choices
        .into_iter()
        .map(|relation| is_irreflexive(closure(relation)))
        .collect()
}

/// Compares every verdict on random histories with the oracle's.
fn compare(object: Object, repeats: bool, rounds: impl Iterator<Item = u64>) {
    let mut counts: BTreeMap<(IsolationLevel, Verdict), u64> = BTreeMap::new();
    for round in rounds {
        let mut rng = Rng(Rng(27 << 48 ^ round).next());
        let txns = generator::generate(&mut rng, repeats);
        // With repeated values, a single long history can take the oracle seconds.
        if repeats && txns.len() > size(4, usize::MAX) {
            continue;
        }
        let transactions = Transactions::of(&history(&txns, object)).expect("these are transactions");
        let analysis = analyse(&transactions);
        let holds = Oracle::levels_of(&txns, object);
        for level in IsolationLevel::all() {
            let (name, verdict) = (level.name(), analysis.verdict_at(level));
            *counts.entry((level, verdict)).or_default() += 1;
            let needs_unique_values = ["atomic", "causal", "view"]
                .iter()
                .any(|part| name.contains(part));
            let agrees = match verdict {
                Verdict::Unknown => repeats && needs_unique_values,
                _ if name.ends_with("uncommitted") => {
                    uncommitted(&txns, object, level.order()).contains(&(verdict == Verdict::Valid))
                }
                _ => holds.contains(name) == (verdict == Verdict::Valid),
            };
            let evidence = || analysis.evidence_at(level);
            assert!(
                agrees,
                "round {round}: {level} is {verdict}\n{}\n{:#?}",
                show(&txns),
                evidence()
            );
            if verdict == Verdict::Invalid && round % 8 == 0 {
                let evidence = evidence();
                assert!(
                    !evidence.is_empty() && evidence.iter().all(|one| !one.members.is_empty()),
                    "round {round}: no counterexample for {level}\n{}",
                    show(&txns)
                );
            }
        }
    }
    for level in IsolationLevel::all() {
        let [valid, invalid, unknown] = [Verdict::Valid, Verdict::Invalid, Verdict::Unknown]
            .map(|verdict| counts.get(&(level, verdict)).copied().unwrap_or(0));
        println!("{level}: {valid} valid, {invalid} invalid, {unknown} unknown");
        // A few histories with repeated values do not violate the weakest levels.
        if size(!repeats || level.name().ends_with("serializable"), true) {
            assert!(valid > 0 && invalid > 0, "{level} was never put to the test");
        }
    }
}

fn show(txns: &[Txn]) -> String {
    txns.iter().map(|txn| format!("{txn:?}\n")).collect()
}

#[test]
fn completion_only_histories_match_oracle_at_levels_without_real_time() {
    for round in rounds().step_by(3) {
        let object = [Object::Lists, Object::Registers][round as usize % 2];
        let mut txns = generator::generate(&mut Rng(Rng(28 << 48 ^ round).next()), false);
        txns.retain(|txn| txn.ended.is_some());
        txns.sort_by_key(|txn| txn.ended);
        let completion = |txn: &Txn| {
            let steps = steps_value(&txn.steps, object, txn.outcome == Outcome::Ok);
            let kind = format!("{:?}", txn.outcome).to_lowercase();
            serde_json::json!({"process": txn.process, "type": kind, "f": "txn", "value": steps}).to_string()
        };
        let text: Vec<String> = txns.iter().map(completion).collect();
        let transactions = read(text.join("\n").as_bytes()).unwrap().transactions;
        let (analysis, holds) = (analyse(&transactions), Oracle::levels_of(&txns, object));
        for level in IsolationLevel::all()
            .filter(|level| level.order() != Order::Realtime && !level.name().ends_with("uncommitted"))
        {
            let expected = if holds.contains(level.name()) {
                Verdict::Valid
            } else {
                Verdict::Invalid
            };
            assert_eq!(
                analysis.verdict_at(level),
                expected,
                "round {round}: {level}\n{}",
                show(&txns)
            );
        }
    }
}

#[test]
fn list_verdicts_match_oracle() {
    compare(Object::Lists, false, rounds());
}

#[test]
fn register_verdicts_match_oracle() {
    // In round 125,600, the versions of indeterminate transactions would have to overwrite each other.
    compare(Object::Registers, false, rounds().chain([125_600]));
}

#[test]
fn registers_with_deletes_and_repeated_values_get_no_wrong_verdict() {
    compare(Object::Registers, true, rounds().step_by(3));
}
