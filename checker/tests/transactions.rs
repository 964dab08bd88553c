//! The verdicts on transactions against the definitions of the isolation levels, tried out on every order of small random
//! histories.

#[path = "transactions/losses.rs"]
mod losses;
mod support;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use perjury_checker::transactions::{Isolation, Level, Object, Order, Transactions, analyse};
use perjury_checker::{Event, EventKind, Function, History, Outcome, Process, Value, Verdict};
use support::Rng;

/// Which histories are drawn; `PERJURY_ORACLE_HISTORIES=1000000` asks for more, and `2000000..3000000` for others.
fn rounds() -> Range<u64> {
    let asked = std::env::var("PERJURY_ORACLE_HISTORIES").unwrap_or_else(|_| "9000".to_owned());
    let (from, to) = asked.split_once("..").unwrap_or(("0", &asked));
    let number = |text: &str| text.parse::<u64>().expect("a number of histories, or FROM..TO");
    number(from)..number(to)
}

#[derive(Clone, Debug, PartialEq)]
enum Step {
    Append(usize, i64),
    Read(usize, Vec<i64>),
}

#[derive(Clone, Debug)]
struct Txn {
    process: u64,
    began: usize,
    /// None if nobody ever learned the outcome.
    ended: Option<usize>,
    outcome: Outcome,
    steps: Vec<Step>,
}

const KEYS: usize = 3;

type Lists = [Vec<i64>; KEYS];

/// How a store that is tested goes wrong.
#[derive(Clone, Copy, PartialEq)]
enum Store {
    /// Not at all: each transaction takes effect at one instant.
    Right,
    /// Reads come from the state at the beginning, writes take effect at the end.
    Snapshot,
    /// Reads see the newest state, writes take effect at the end.
    Committed,
    /// Every step takes effect at once.
    Uncommitted,
}

/// Draws a history: transactions take turns, and the store does what its kind does.
fn draw(rng: &mut Rng, size: u64) -> Vec<Txn> {
    let store = [
        Store::Right,
        Store::Snapshot,
        Store::Committed,
        Store::Uncommitted,
    ][rng.below(4) as usize];
    let keys = 1 + rng.below(KEYS as u64);
    let processes = 1 + rng.below(size);
    let lie = [0, 0, 3][rng.below(3) as usize];
    let mut lists = Lists::default();
    let mut past = vec![lists.clone()];
    let mut next = 1;
    let mut open: BTreeMap<u64, (Txn, Vec<Step>, Lists)> = BTreeMap::new();
    let mut done = Vec::new();
    let (mut begun, mut clock) = (0, 0);
    while begun < size || !open.is_empty() {
        clock += 1;
        let process = rng.below(processes);
        let Some((mut txn, mut todo, snapshot)) = open.remove(&process) else {
            if begun < size {
                begun += 1;
                let mut steps = Vec::new();
                for _ in 0..1 + rng.below(3) {
                    let key = rng.below(keys) as usize;
                    steps.push(if rng.below(2) == 0 {
                        Step::Read(key, vec![])
                    } else {
                        Step::Append(key, next)
                    });
                    next += 1;
                }
                let from = if store == Store::Snapshot && lie > 0 {
                    rng.below(past.len() as u64) as usize
                } else {
                    past.len() - 1
                };
                let txn = Txn {
                    process,
                    began: clock,
                    ended: None,
                    outcome: Outcome::Ok,
                    steps: vec![],
                };
                open.insert(process, (txn, steps, past[from].clone()));
            }
            continue;
        };
        let all = store == Store::Right;
        while !todo.is_empty() {
            let mut step = todo.remove(0);
            match &mut step {
                Step::Append(key, value) if matches!(store, Store::Right | Store::Uncommitted) => {
                    lists[*key].push(*value)
                }
                Step::Append(..) => {}
                Step::Read(key, list) => {
                    *list = if store == Store::Snapshot {
                        snapshot[*key].clone()
                    } else {
                        lists[*key].clone()
                    };
                    if matches!(store, Store::Snapshot | Store::Committed) {
                        list.extend(txn.steps.iter().filter_map(|step| match step {
                            Step::Append(k, value) if k == key => Some(*value),
                            _ => None,
                        }));
                    }
                    if rng.below(100) < lie {
                        list.pop();
                    }
                }
            }
            txn.steps.push(step);
            if !all {
                break;
            }
        }
        if !todo.is_empty() {
            open.insert(process, (txn, todo, snapshot));
            continue;
        }
        txn.outcome = match rng.below(12) {
            0 => Outcome::Fail,
            1 | 2 => Outcome::Info,
            _ => Outcome::Ok,
        };
        let effect = txn.outcome != Outcome::Fail && (txn.outcome == Outcome::Ok || rng.below(2) == 0);
        if matches!(store, Store::Snapshot | Store::Committed) && effect {
            for step in &txn.steps {
                if let Step::Append(key, value) = step {
                    lists[*key].push(*value);
                }
            }
        } else if store == Store::Right && !effect && rng.below(4) > 0 {
            lists.iter_mut().for_each(|list| {
                list.retain(|value| {
                    !txn.steps
                        .iter()
                        .any(|step| matches!(step, Step::Append(_, v) if v == value))
                });
            });
        }
        past.push(lists.clone());
        txn.ended = Some(clock);
        done.push(txn);
    }
    done
}

/// The history of these transactions. A register has the last element of what would be its list.
fn history(txns: &[Txn], object: Object) -> History {
    let lists = object == Object::Lists;
    let value = |steps: &[Step], ended: bool| {
        let list = |list: &[i64]| match list.last() {
            _ if lists => Value::from(list.iter().map(|&value| Value::Int(value)).collect::<Vec<_>>()),
            last => last.map_or(Value::Nil, |&value| Value::Int(value)),
        };
        let write = if lists { "append" } else { "w" };
        let step = |step: &Step| match step {
            Step::Append(key, value) => vec![write.into(), (*key as i64).into(), (*value).into()],
            Step::Read(key, saw) => vec![
                "r".into(),
                (*key as i64).into(),
                if ended { list(saw) } else { Value::Nil },
            ],
        };
        Value::from(steps.iter().map(|one| Value::from(step(one))).collect::<Vec<_>>())
    };
    let mut events = Vec::new();
    for txn in txns {
        events.push((txn.began, txn, EventKind::Invoke));
        let kind = match txn.outcome {
            Outcome::Ok => EventKind::Ok,
            Outcome::Fail => EventKind::Fail,
            Outcome::Info => EventKind::Info,
        };
        events.extend(txn.ended.map(|ended| (ended, txn, kind)));
    }
    events.sort_by_key(|event| event.0);
    let events = events
        .into_iter()
        .enumerate()
        .map(|(index, (_, txn, kind))| Event {
            index: index as u64,
            time: 0,
            process: Process::Client(
                txn.process + 100 * u64::from(txn.outcome == Outcome::Info) * txn.began as u64,
            ),
            node: None,
            kind,
            f: Function::Txn,
            key: None,
            value: value(&txn.steps, kind == EventKind::Ok),
            error: None,
            observed: None,
            version: None,
            quorum: None,
        });
    History::from_events(events).expect("each process does one thing at a time")
}

/// Whether `one` has to come before `other`.
fn before(one: &Txn, other: &Txn, order: Order) -> bool {
    let ended = one.outcome == Outcome::Ok && one.ended.is_some_and(|ended| ended < other.began);
    match order {
        Order::Free => false,
        Order::Session => ended && one.process == other.process && other.outcome != Outcome::Info,
        Order::Realtime => ended,
    }
}

/// Tries every order of the transactions that took effect: all that were acknowledged, and any of unknown outcome.
fn some_order(
    txns: &[Txn],
    order: Order,
    fits: &dyn Fn(&[usize]) -> bool,
    prunes: &dyn Fn(&[usize]) -> bool,
) -> bool {
    fn go(
        txns: &[Txn],
        order: Order,
        chosen: &mut Vec<usize>,
        fits: &dyn Fn(&[usize]) -> bool,
        prunes: &dyn Fn(&[usize]) -> bool,
    ) -> bool {
        let all = |(at, txn): (usize, &Txn)| txn.outcome != Outcome::Ok || chosen.contains(&at);
        if txns.iter().enumerate().all(all) && fits(chosen) {
            return true;
        }
        (0..txns.len()).any(|next| {
            let txn = &txns[next];
            let late = chosen.iter().any(|&placed| before(txn, &txns[placed], order));
            if txn.outcome == Outcome::Fail || chosen.contains(&next) || late {
                return false;
            }
            chosen.push(next);
            let found = !prunes(chosen) && go(txns, order, chosen, fits, prunes);
            chosen.pop();
            found
        })
    }
    go(txns, order, &mut Vec::new(), fits, prunes)
}

/// Does a transaction at once; false if it read something else than what was there.
fn replay(lists: &mut Lists, txn: &Txn, object: Object) -> bool {
    txn.steps.iter().all(|step| match step {
        Step::Append(key, value) => {
            lists[*key].push(*value);
            true
        }
        Step::Read(..) if txn.outcome != Outcome::Ok => true,
        Step::Read(key, saw) if object == Object::Registers => lists[*key].last() == saw.last(),
        Step::Read(key, saw) => &lists[*key] == saw,
    })
}

/// Serializability, by its definition.
fn serializable(txns: &[Txn], order: Order, object: Object) -> bool {
    let wrong = |chosen: &[usize]| {
        let mut lists = Lists::default();
        !chosen.iter().all(|&one| replay(&mut lists, &txns[one], object))
    };
    some_order(txns, order, &|_| true, &wrong)
}

/// Snapshot isolation, by its definition: every order of snapshots and commits.
fn snapshots(txns: &[Txn], order: Order, object: Object) -> bool {
    type State = (Lists, BTreeSet<usize>, BTreeSet<usize>);
    fn go(txns: &[Txn], how: (Order, Object), state: State, tried: &mut BTreeSet<State>) -> bool {
        let (lists, taken, committed) = &state;
        if txns
            .iter()
            .enumerate()
            .all(|(at, txn)| txn.outcome != Outcome::Ok || committed.contains(&at))
        {
            return true;
        }
        if !tried.insert(state.clone()) {
            return false;
        }
        (0..txns.len())
            .filter(|next| txns[*next].outcome != Outcome::Fail && !committed.contains(next))
            .any(|next| {
                let mut state = state.clone();
                if !taken.contains(&next) {
                    let missing = |(at, txn): (usize, &Txn)| {
                        !committed.contains(&at) && before(txn, &txns[next], how.0)
                    };
                    let right = replay(&mut lists.clone(), &txns[next], how.1);
                    state.1.insert(next);
                    return right && !txns.iter().enumerate().any(missing) && go(txns, how, state, tried);
                }
                let writes = |txn: &Txn, key: usize| {
                    txn.steps
                        .iter()
                        .any(|step| matches!(step, Step::Append(k, _) if *k == key))
                };
                let clash = |&other: &usize| {
                    other != next
                        && !committed.contains(&other)
                        && (0..KEYS).any(|key| writes(&txns[other], key) && writes(&txns[next], key))
                };
                // Of two that overlap and write one key only one can commit.
                if taken.iter().any(clash) {
                    return false;
                }
                for step in &txns[next].steps {
                    if let Step::Append(key, value) = step {
                        state.0[*key].push(*value);
                    }
                }
                state.2.insert(next);
                go(txns, how, state, tried)
            })
    }
    go(
        txns,
        (order, object),
        (Lists::default(), BTreeSet::new(), BTreeSet::new()),
        &mut BTreeSet::new(),
    )
}

/// The lists that transactions leave in some order, and the place of each value's writer in that order.
fn written(txns: &[Txn], chosen: &[usize]) -> [Vec<(i64, usize)>; KEYS] {
    let mut lists: [Vec<(i64, usize)>; KEYS] = Default::default();
    for &one in chosen {
        for step in &txns[one].steps {
            if let Step::Append(key, value) = step {
                lists[*key].push((*value, one));
            }
        }
    }
    lists
}

/// Read committed, and what is stronger but no isolation in time: in some order of writing, each read returns what a list was
/// after an earlier transaction, and `missed` does not object to what it missed.
fn versions(txns: &[Txn], order: Order, missed: impl Fn(&[usize], usize, usize, usize) -> bool) -> bool {
    let fits = |chosen: &[usize]| {
        let lists = written(txns, chosen);
        let position = |one: usize| {
            chosen
                .iter()
                .position(|&other| other == one)
                .expect("it took effect")
        };
        chosen
            .iter()
            .filter(|&&one| txns[one].outcome == Outcome::Ok)
            .all(|&one| {
                txns[one].steps.iter().enumerate().all(|(at, step)| {
                    let Step::Read(key, saw) = step else { return true };
                    let list = &lists[*key];
                    let begins =
                        saw.len() <= list.len() && saw.iter().zip(list).all(|(saw, (value, _))| saw == value);
                    let own = txns[one].steps[..at]
                        .iter()
                        .filter(|step| matches!(step, Step::Append(k, _) if k == key))
                        .count();
                    let seen = list[..saw.len().min(list.len())]
                        .iter()
                        .filter(|(_, writer)| *writer == one)
                        .count();
                    if !begins || seen > own {
                        return false;
                    }
                    let last = saw.len().checked_sub(1).map(|last| list[last].1);
                    let whole =
                        last == Some(one) || list.get(saw.len()).is_none_or(|next| Some(next.1) != last);
                    let earlier = last.is_none_or(|last| position(last) <= position(one));
                    let later = list[saw.len()..]
                        .iter()
                        .map(|next| next.1)
                        .filter(|&next| next != one);
                    whole
                        && earlier
                        && (last == Some(one)
                            || !later.into_iter().any(|next| missed(chosen, one, next, *key)))
                })
            })
    };
    some_order(txns, order, &fits, &|_| false)
}

/// What a transaction saw or replaced, and what those did that it saw or replaced, and so on.
fn view(txns: &[Txn], chosen: &[usize], one: usize) -> BTreeSet<usize> {
    let lists = written(txns, chosen);
    let (mut view, mut todo) = (BTreeSet::new(), vec![one]);
    while let Some(next) = todo.pop() {
        for step in &txns[next].steps {
            let seen: Vec<usize> = match step {
                Step::Read(key, saw) if txns[next].outcome == Outcome::Ok => {
                    lists[*key].iter().take(saw.len()).map(|one| one.1).collect()
                }
                Step::Read(..) => vec![],
                Step::Append(key, value) => lists[*key]
                    .iter()
                    .take_while(|one| one.0 != *value)
                    .map(|one| one.1)
                    .collect(),
            };
            todo.extend(seen.into_iter().filter(|&seen| view.insert(seen)));
        }
    }
    view
}

/// Read uncommitted: in some order of writing, lists hold what was acknowledged as the longest read of each shows it.
fn uncommitted(txns: &[Txn], order: Order) -> bool {
    let mut longest = Lists::default();
    for txn in txns.iter().filter(|txn| txn.outcome == Outcome::Ok) {
        for step in &txn.steps {
            if let Step::Read(key, saw) = step
                && saw.len() > longest[*key].len()
            {
                longest[*key] = saw.clone();
            }
        }
    }
    let sure: Vec<Txn> = txns
        .iter()
        .filter(|txn| txn.outcome == Outcome::Ok)
        .cloned()
        .collect();
    let fits = |chosen: &[usize]| {
        let lists = written(&sure, chosen);
        longest.iter().zip(&lists).all(|(saw, list)| {
            let ours: Vec<i64> = saw
                .iter()
                .copied()
                .filter(|value| list.iter().any(|one| one.0 == *value))
                .collect();
            list.iter().map(|one| one.0).take(ours.len()).eq(ours)
        })
    };
    some_order(&sure, order, &fits, &|_| false)
}

/// Whether two reads of a key exclude each other: then there is no order of writing to speak of below read committed.
fn incompatible(txns: &[Txn]) -> bool {
    let reads = |key: usize| {
        txns.iter()
            .filter(|txn| txn.outcome == Outcome::Ok)
            .flat_map(|txn| &txn.steps)
            .filter_map(move |step| match step {
                Step::Read(k, saw) if *k == key => Some(saw),
                _ => None,
            })
    };
    (0..KEYS).any(|key| {
        reads(key).any(|one| reads(key).any(|other| !one.starts_with(other) && !other.starts_with(one)))
    })
}

fn truth(txns: &[Txn], level: Level) -> Option<bool> {
    let order = level.order;
    let place = |chosen: &[usize], one: usize| chosen.iter().position(|&other| other == one);
    Some(match level.isolation {
        Isolation::ReadUncommitted if incompatible(txns) => return None,
        Isolation::ReadUncommitted => uncommitted(txns, order),
        Isolation::ReadCommitted => versions(txns, order, |_, _, _, _| false),
        Isolation::ConsistentView => versions(txns, order, |chosen, one, next, _| {
            view(txns, chosen, one).contains(&next)
        }),
        Isolation::RepeatableRead => versions(txns, order, |chosen, one, next, _| {
            place(chosen, next) < place(chosen, one)
        }),
        Isolation::SnapshotIsolation => snapshots(txns, order, Object::Lists),
        Isolation::Serializable => serializable(txns, order, Object::Lists),
    })
}

/// The same for registers. Nobody sees the order of their versions, so weaker levels are only known to hold where a stronger one
/// does.
fn truth_of_registers(txns: &[Txn], level: Level) -> Option<bool> {
    let serial = serializable(txns, level.order, Object::Registers);
    let held = match level.isolation {
        Isolation::Serializable => return Some(serial),
        Isolation::SnapshotIsolation => return Some(snapshots(txns, level.order, Object::Registers)),
        Isolation::RepeatableRead => serial,
        _ => serial || snapshots(txns, level.order, Object::Registers),
    };
    held.then_some(true)
}

/// Compares verdicts on random histories with the truth, as far as that is known, and counts them.
fn compare(
    rounds: impl Iterator<Item = u64>,
    object: Object,
    truth: impl Fn(&[Txn], Level) -> Option<bool>,
) -> BTreeMap<(Level, Verdict), u64> {
    let mut counts: BTreeMap<(Level, Verdict), u64> = BTreeMap::new();
    for round in rounds {
        let mut rng = Rng(27 << 48 ^ round);
        let mut rng = Rng(rng.next());
        let size = 2 + rng.below(5);
        let txns = draw(&mut rng, size);
        let transactions = Transactions::of(&history(&txns, object)).expect("these are transactions");
        let analysis = analyse(&transactions);
        for level in Level::all() {
            let verdict = analysis.verdict(level);
            *counts.entry((level, verdict)).or_default() += 1;
            let agrees = match (verdict, truth(&txns, level)) {
                (Verdict::Unknown, _) | (_, None) => true,
                (verdict, Some(truth)) => truth == (verdict == Verdict::Valid),
            };
            assert!(
                agrees,
                "round {round}: {level} is {verdict}, and truly not: {txns:#?}\n{:?}",
                analysis.phenomena()
            );
        }
    }
    for level in Level::all() {
        let of = |verdict| counts.get(&(level, verdict)).copied().unwrap_or(0);
        println!(
            "{level}: {} valid, {} invalid, {} unknown",
            of(Verdict::Valid),
            of(Verdict::Invalid),
            of(Verdict::Unknown)
        );
    }
    counts
}

#[test]
fn every_level_agrees_with_its_definition() {
    let counts = compare(rounds(), Object::Lists, truth);
    for level in Level::all() {
        let of = |verdict| counts.get(&(level, verdict)).copied().unwrap_or(0);
        assert!(
            of(Verdict::Valid) > 0 && of(Verdict::Invalid) > 0,
            "{level} was never put to the test"
        );
        assert!(
            of(Verdict::Unknown) * 100 < of(Verdict::Valid) + of(Verdict::Invalid),
            "{level} is left open too often"
        );
    }
}

#[test]
fn registers_are_never_accused_or_acquitted_against_the_definitions() {
    let counts = compare(rounds().step_by(3), Object::Registers, truth_of_registers);
    for level in Level::all().filter(|level| level.isolation >= Isolation::SnapshotIsolation) {
        let of = |verdict| counts.get(&(level, verdict)).copied().unwrap_or(0);
        assert!(
            of(Verdict::Valid) > 0 && of(Verdict::Invalid) > 0,
            "{level} was never put to the test"
        );
    }
}
