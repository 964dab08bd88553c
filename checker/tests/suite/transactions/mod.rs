//! Tests the transaction checker against brute force and on small histories with known verdicts.

mod examples;
mod generator;
mod losses;
mod oracle;
#[path = "../support/stores.rs"]
mod stores;

use std::collections::BTreeMap;

use crate::support::Rng;
use perjury_checker::transactions::{IsolationLevel, Level, Object, Order, Transactions, analyse};
use perjury_checker::{Event, EventKind, Function, History, Outcome, Process, Value, Verdict};

#[derive(Clone, Debug, PartialEq)]
enum Step {
    Append(usize, i64),
    Read(usize, Vec<i64>),
}

#[derive(Clone, Debug)]
struct Txn {
    process: u64,
    began: usize,
    /// `None` if the transaction never completed.
    ended: Option<usize>,
    outcome: Outcome,
    steps: Vec<Step>,
}

const KEYS: usize = 3;

/// The value that stands for null in a register.
const DELETED: i64 = 0;

type Lists = [Vec<i64>; KEYS];

/// Encodes the steps. A register's value is the last element of the corresponding list.
fn steps_value(steps: &[Step], object: Object, with_results: bool) -> Value {
    let lists = object == Object::Lists;
    let element = |&value: &i64| {
        if value == DELETED {
            Value::Nil
        } else {
            Value::Int(value)
        }
    };
    let step = |step: &Step| {
        let (name, key, value) = match step {
            Step::Append(key, value) => (if lists { "append" } else { "w" }, key, element(value)),
            Step::Read(key, _) if !with_results => ("r", key, Value::Nil),
            Step::Read(key, saw) if lists => ("r", key, saw.iter().map(element).collect::<Vec<_>>().into()),
            Step::Read(key, saw) => ("r", key, saw.last().map_or(Value::Nil, element)),
        };
        Value::from(vec![name.into(), (*key as i64).into(), value])
    };
    Value::from(steps.iter().map(step).collect::<Vec<_>>())
}

fn history(txns: &[Txn], object: Object) -> History {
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
            process: Process::Client(txn.process),
            node: None,
            kind,
            f: Function::Txn,
            key: None,
            value: steps_value(&txn.steps, object, kind == EventKind::Ok),
            error: None,
            observed: None,
            version: None,
            quorum: None,
        });
    History::from_events(events).expect("each process does one thing at a time")
}
