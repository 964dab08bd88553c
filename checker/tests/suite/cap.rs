//! Tests the classification of partitioned stores: consistent, available, neither or broken.

use std::collections::BTreeMap;

use perjury_checker::cap::{Guarantee, Kind, Partition, Phase, Probed, probe};
use perjury_checker::detection::{self, Detector, Effect, MEMBERS_KEY, Outage};
use perjury_checker::quorum::Promise;
use perjury_checker::{Event, EventKind, Function, History, Options, Process, Value};

const MS: u64 = 1_000_000;
/// The length of each phase in milliseconds. Final reads follow the last phase.
const PHASE: u64 = 1_000;

/// How a toy store behaves while n1 is cut off from n2 and n3.
#[derive(Clone, Copy)]
struct Store {
    /// Whether n1 serves (reads, writes).
    alone: (bool, bool),
    /// Whether n2 and n3 serve (reads, writes).
    others: (bool, bool),
    /// Whether n1 is available after the partition heals.
    returns: bool,
    /// Whether requests time out instead of being refused.
    hangs: bool,
    /// What happens to n1's writes when the partition heals.
    merges: Merge,
}

#[derive(Clone, Copy, PartialEq)]
enum Merge {
    Kept,
    Dropped,
    NeverSpread,
}

const CP: Store = Store {
    alone: (false, false),
    others: (true, true),
    returns: true,
    hangs: false,
    merges: Merge::Kept,
};
const AP: Store = Store {
    alone: (true, true),
    ..CP
};

struct Recorder {
    events: Vec<Event>,
}

impl Recorder {
    fn operation(&mut self, at: u64, node: usize, f: Function, key: &str, value: i64, result: Option<Value>) {
        let mut event = |time, kind, value| {
            self.events.push(Event {
                index: self.events.len() as u64,
                time,
                process: Process::Client(node as u64),
                node: Some(format!("n{}", node + 1).into()),
                kind,
                f: f.clone(),
                key: Some(key.into()),
                value,
                error: None,
                observed: None,
                version: None,
                quorum: None,
            });
        };
        let argument = if f == Function::Read {
            Value::Nil
        } else {
            value.into()
        };
        event(at, EventKind::Invoke, argument.clone());
        match result {
            Some(result) => event(at + MS / 10, EventKind::Ok, result),
            None => event(at + MS / 10, EventKind::Fail, argument),
        }
    }
}

/// Simulates and classifies a store. Each node writes its own key and reads every node's key in turn.
fn simulate(store: Store, promise: Promise) -> Probed {
    let mut recorder = Recorder { events: Vec::new() };
    let mut copies: [BTreeMap<String, i64>; 3] = Default::default();
    let mut value = 0;
    for turn in 0..3 * PHASE / 10 {
        let ms = turn * 10;
        let (cut, healed) = ((PHASE..2 * PHASE).contains(&ms), ms >= 2 * PHASE);
        if ms == 2 * PHASE {
            let alone = copies[0].clone();
            for copy in &mut copies[1..] {
                match store.merges {
                    Merge::Kept => copy.extend(alone.clone()),
                    Merge::Dropped | Merge::NeverSpread => {}
                }
            }
            let theirs = copies[1].clone();
            if store.merges == Merge::NeverSpread {
                copies[0].extend(theirs.into_iter().filter(|(key, _)| !key.starts_with("n1")));
            } else {
                copies[0] = theirs;
            }
        }
        for node in 0..3 {
            let (reads, writes) = match node {
                _ if !cut && (!healed || node != 0 || store.returns) => (true, true),
                _ if healed => (false, false),
                0 => store.alone,
                _ => store.others,
            };
            let at = (ms + node as u64 * 3) * MS;
            // One key per phase, so that the last write during the partition is not overwritten.
            let key = format!("n{}-{}", node + 1, ms / PHASE);
            value += 1;
            recorder.operation(
                at,
                node,
                Function::Write,
                &key,
                value,
                writes.then(|| value.into()),
            );
            if writes {
                let reaches = |other: usize| !cut || (node == 0) == (other == 0);
                for (_, copy) in copies.iter_mut().enumerate().filter(|(other, _)| reaches(*other)) {
                    copy.insert(key.clone(), value);
                }
            }
            let of = (turn as usize + node) % 3;
            let key = format!("n{}-{}", of + 1, ms / PHASE);
            let saw = copies[node].get(&key).map_or(Value::Nil, |value| (*value).into());
            recorder.operation(at + MS, node, Function::Read, &key, 0, reads.then_some(saw));
        }
    }
    let mut at = 3 * PHASE * MS;
    for phase in 0..3 {
        for (node, copy) in copies.iter().enumerate() {
            for of in 1..=3 {
                let key = format!("n{of}-{phase}");
                let saw = copy.get(&key).map_or(Value::Nil, |value| (*value).into());
                recorder.operation(at, node, Function::Read, &key, 0, Some(saw));
                at += MS;
            }
        }
    }
    for event in &mut recorder.events {
        if store.hangs && event.kind == EventKind::Fail && event.f == Function::Write {
            event.kind = EventKind::Info;
        }
    }
    // A process whose request timed out is replaced.
    for event in recorder.events.iter_mut().filter(|_| store.hangs) {
        event.process = Process::Client(event.index / 2);
    }
    let history = History::from_events(recorder.events).expect("a history");
    let side = |names: &[&str]| names.iter().map(|name| (*name).into()).collect();
    let partition = Partition {
        sides: vec![side(&["n2", "n3"]), side(&["n1"])],
        from: PHASE * MS,
        until: 2 * PHASE * MS,
        end: 3 * PHASE * MS,
    };
    probe(&history, &partition, promise, &Options::default())
}

#[test]
fn stores_are_classified_from_the_client_history() {
    let cases = [
        (
            "serves a majority",
            CP,
            Promise::Linearizable,
            Kind::Cp,
            "{n2,n3}",
        ),
        ("serves both sides", AP, Promise::Eventual, Kind::Ap, "Both sides"),
        (
            "serves both sides and claims more",
            AP,
            Promise::Linearizable,
            Kind::Broken,
            "violates its guarantee",
        ),
        (
            "serves nobody",
            Store {
                others: (false, false),
                ..CP
            },
            Promise::Linearizable,
            Kind::Neither,
            "No side",
        ),
        (
            "serves only the minority",
            Store {
                others: (false, false),
                ..AP
            },
            Promise::Eventual,
            Kind::Neither,
            "{n2,n3} could not write",
        ),
        (
            "reads everywhere",
            Store {
                alone: (true, false),
                ..CP
            },
            Promise::Eventual,
            Kind::CpWrites,
            "{n1} could not write",
        ),
        (
            "drops what one side wrote",
            Store {
                merges: Merge::Dropped,
                ..AP
            },
            Promise::Eventual,
            Kind::Broken,
            "was lost",
        ),
        (
            "never tells the others",
            Store {
                merges: Merge::NeverSpread,
                ..AP
            },
            Promise::Eventual,
            Kind::Broken,
            "did not converge",
        ),
        (
            "may only be slow",
            Store {
                returns: false,
                hangs: true,
                ..CP
            },
            Promise::Linearizable,
            Kind::Undecided,
            "timed out",
        ),
        (
            "never comes back",
            Store { returns: false, ..CP },
            Promise::Linearizable,
            Kind::Broken,
            "did not become available",
        ),
    ];
    for (name, store, promise, kind, words) in cases {
        let probed = simulate(store, promise);
        assert_eq!(probed.kind, kind, "{name}: {}", probed.sentence);
        assert!(probed.sentence.contains(words), "{name}: {}", probed.sentence);
        assert!(!probed.operations.is_empty(), "{name}: nothing is quoted");
    }
}

#[test]
fn each_side_is_measured_in_each_phase() {
    let probed = simulate(AP, Promise::Eventual);
    assert_eq!(probed.stretches.len(), 6);
    for stretch in &probed.stretches {
        assert_eq!(stretch.reads.answered, stretch.reads.asked);
        assert_eq!(
            stretch.stale > 0,
            stretch.phase == Phase::Partitioned,
            "{stretch:?}"
        );
    }
    assert_eq!(probed.fate.agreed_after_ns, Some(0));
    let probed = simulate(CP, Promise::Linearizable);
    let alone = probed.stretches.iter().filter(|one| one.side == "{n1}");
    let served: Vec<u64> = alone.map(|one| one.writes.answered).collect();
    assert_eq!(served, [100, 0, 100]);
}

#[test]
fn lag_grows_during_a_partition_and_the_staleness_bound_is_enforced() {
    let mut probed = simulate(AP, Promise::Eventual);
    let lags: Vec<_> = probed.lags.iter().map(|lag| lag.versions).collect();
    assert_eq!((lags[0], lags[2]), ([0; 5], [0; 5]));
    assert!(lags[1].is_sorted() && lags[1][4] >= 98, "{lags:?}");
    probed.bound_staleness(PHASE * MS);
    assert_eq!(probed.kind, Kind::Ap);
    probed.bound_staleness(PHASE * MS / 2);
    assert_eq!((probed.kind, probed.operations.len()), (Kind::Broken, 2));
}

#[test]
fn each_session_guarantee_violation_is_detected() {
    use Guarantee::*;
    // Each step is process, read or write, key, value (0 is nil). Only process 0 observes violations.
    let cases: [(&str, &[Guarantee]); 8] = [
        ("1wx1 0rx0 0rx1", &[]),
        ("0wx1 0rx0", &[ReadYourWrites]),
        ("1wx1 0wx2 0rx1", &[]),
        ("1wx1 1wx2 0rx2 0rx1", &[MonotonicReads]),
        ("1wx1 1wy2 0ry2 0rx0", &[MonotonicWrites, ConsistentPrefix]),
        ("1wx1 1wy2 0rx0 0ry2", &[]),
        ("1wx1 2rx1 2wy2 0ry2 0rx0", &[WritesFollowReads, ConsistentPrefix]),
        ("1wx1 2wy2 2rx1 0ry2 0rx0", &[ConsistentPrefix]),
    ];
    for (steps, expected) in cases {
        let mut recorder = Recorder { events: Vec::new() };
        for (at, step) in (0..).zip(steps.split(' ')) {
            let digit = |place: usize| step.as_bytes()[place] - b'0';
            let f = if step.contains('r') {
                Function::Read
            } else {
                Function::Write
            };
            let value = i64::from(digit(3));
            let result = if value == 0 { Value::Nil } else { value.into() };
            recorder.operation(at * MS, digit(0).into(), f, &step[2..3], value, Some(result));
        }
        let history = History::from_events(recorder.events).expect("a history");
        let partition = Partition {
            sides: Vec::new(),
            from: 0,
            until: 0,
            end: 0,
        };
        let sessions = probe(&history, &partition, Promise::Eventual, &Options::default()).sessions;
        assert!(sessions[0].broken.keys().eq(expected), "{steps}: {sessions:?}");
        assert!(
            sessions[1..].iter().all(|other| other.broken.is_empty()),
            "{steps}"
        );
    }
}

#[test]
fn membership_lists_are_checked_against_outages() {
    use perjury_checker::Verdict::{Invalid, Valid};
    let outage = |from: u64, until: u64, effect| Outage {
        from: from * MS,
        until: until * MS,
        effect,
    };
    let down = || outage(0, 50, Effect::Down([3].into()));
    let cut = |from, links: &[(u16, u16)]| outage(from, 90, Effect::Cut(links.into()));
    // The outages, when the list is read, and whether it names n3 as failed.
    let cases = [
        (vec![], 5, false, Some(Valid)),
        (vec![], 5, true, Some(Invalid)),
        (vec![down()], 9, false, Some(Valid)),
        (vec![down()], 11, false, Some(Invalid)),
        (vec![down()], 11, true, Some(Valid)),
        (vec![down()], 59, true, Some(Valid)),
        (vec![down()], 61, true, Some(Invalid)),
        (vec![down(), cut(55, &[(1, 3)])], 80, true, Some(Valid)),
        (vec![down(), cut(65, &[(1, 3)])], 80, true, Some(Invalid)),
        (vec![cut(0, &[(1, 3), (3, 2)])], 80, true, Some(Valid)),
        (vec![down(), outage(5, 6, Effect::Unknown)], 30, false, None),
        (vec![outage(0, 50, Effect::Down([2, 3].into()))], 30, false, None),
    ];
    for (outages, at, failed, expected) in cases {
        let alive = Value::from(vec!["alive".into(), Value::Int(1), Value::Int(2)]);
        let third = Value::from(vec![
            if failed { "failed" } else { "suspected" }.into(),
            Value::Int(3),
        ]);
        let mut recorder = Recorder { events: Vec::new() };
        recorder.operation(
            at * MS,
            0,
            Function::Read,
            MEMBERS_KEY,
            0,
            Some(vec![alive, third].into()),
        );
        let history = History::from_events(recorder.events).expect("a history");
        let detector = Detector {
            nodes: 3,
            quorum: 2,
            bound_ns: 10 * MS,
        };
        let verdict = detection::check(&history, &outages, &detector).map(|finding| finding.verdict);
        assert_eq!(verdict, expected, "{outages:?} at {at}");
    }
}
