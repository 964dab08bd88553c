//! Whether a small history is legal, by brute force from each model's definition. Nothing here uses the checkers.

use std::collections::{BTreeMap, BTreeSet};

use perjury_checker::{History, Operation, Outcome, Value};

pub fn items(value: &Value) -> &[Value] {
    if let Value::List(items) = value {
        items
    } else {
        &[]
    }
}

pub fn int(value: &Value) -> Option<i64> {
    if let Value::Int(number) = value {
        Some(*number)
    } else {
        None
    }
}

pub fn outcome(operation: &Operation) -> Outcome {
    operation.completion.outcome
}

fn ended(operation: &Operation) -> u64 {
    operation.completion.at.unwrap().index
}

pub fn each_key(history: &History, is_legal: impl Fn(&[&Operation]) -> bool) -> bool {
    let keys: BTreeSet<_> = history.operations.iter().map(|one| &one.key).collect();
    keys.into_iter().all(|key| {
        is_legal(
            &history
                .operations
                .iter()
                .filter(|one| one.key == *key)
                .collect::<Vec<_>>(),
        )
    })
}

fn named<'h>(operations: &[&'h Operation], f: &str, outcomes: &[Outcome]) -> Vec<&'h Operation> {
    operations
        .iter()
        .copied()
        .filter(|one| one.f.name() == f && outcomes.contains(&outcome(one)))
        .collect()
}

/// Whether some order of all successful operations and any of the others respects real time and is legal.
pub fn has_order<S>(left: &[&Operation], state: S, step: &dyn Fn(&S, &Operation) -> Option<S>) -> bool {
    left.iter().all(|one| outcome(one) != Outcome::Ok)
        || left.iter().any(|next| {
            let is_earlier = |one: &&Operation| one.returned() < next.invoked.index;
            let rest: Vec<&Operation> = left
                .iter()
                .copied()
                .filter(|one| one.id != next.id && !is_earlier(one))
                .collect();
            !left
                .iter()
                .any(|one| is_earlier(one) && outcome(one) == Outcome::Ok)
                && step(&state, next).is_some_and(|state| has_order(&rest, state, step))
        })
}

/// Whether each of `takers` can be matched with a distinct element of `offers`.
fn has_matching<A, B: Clone>(takers: &[A], offers: &[B], fits: &dyn Fn(&A, &B) -> bool) -> bool {
    takers.split_first().is_none_or(|(first, rest)| {
        let without = |index: usize| [&offers[..index], &offers[index + 1..]].concat();
        (0..offers.len())
            .any(|index| fits(first, &offers[index]) && has_matching(rest, &without(index), fits))
    })
}

/// A lock may be given up as soon as its holder invokes a release, whatever that returns.
pub fn lock(history: &History) -> bool {
    let step = |holder: &Option<Value>, one: &Operation| match one.f.name() {
        "release" => Some(holder.clone().filter(|holder| *holder != one.argument)),
        _ if outcome(one) == Outcome::Fail => None,
        _ => holder
            .as_ref()
            .is_none_or(|holder| *holder == one.argument)
            .then(|| Some(one.argument.clone())),
    };
    each_key(history, |operations| has_order(operations, None, &step))
}

pub fn fencing(history: &History) -> bool {
    let step = |last: &i64, one: &Operation| int(&one.completion.value).filter(|token| token > last);
    each_key(history, |operations| {
        has_order(&named(operations, "acquire", &[Outcome::Ok]), i64::MIN, &step)
    })
}

pub fn fenced_lock(history: &History) -> bool {
    let step = |&(holder, last): &(Option<u64>, i64), one: &Operation| match (one.f.name(), outcome(one)) {
        (_, Outcome::Fail) => None,
        ("release", _) => (holder == Some(one.process)).then_some((None, last)),
        _ => {
            let token = int(&one.completion.value).unwrap_or(last + 1);
            (holder.is_none() && token > last).then_some((Some(one.process), token))
        }
    };
    each_key(history, |operations| has_order(operations, (None, -100), &step))
}

pub fn linearizable_counter(history: &History) -> bool {
    let step = |sum: &i64, one: &Operation| match (int(&one.argument), outcome(one)) {
        (_, Outcome::Fail) => None,
        (Some(amount), _) => Some(sum + amount),
        (None, _) => (one.completion.value == Value::Int(*sum)).then_some(*sum),
    };
    each_key(history, |operations| has_order(operations, 0, &step))
}

/// A delete returns whether the key had a value.
pub fn deletes(history: &History) -> bool {
    let step = |value: &Value, one: &Operation| match (one.f.name(), outcome(one)) {
        (_, Outcome::Fail) => None,
        ("write", _) => Some(one.argument.clone()),
        ("delete", Outcome::Info) => Some(Value::Nil),
        ("delete", _) => (one.completion.value == Value::Bool(*value != Value::Nil)).then_some(Value::Nil),
        _ => (one.completion.value == *value).then(|| value.clone()),
    };
    each_key(history, |operations| has_order(operations, Value::Nil, &step))
}

/// The final drain dequeues one message after the other until it finds none. The state is the set of possible queues.
pub fn linearizable_queue(history: &History, is_fifo: bool) -> bool {
    let step = |queues: &BTreeSet<Vec<Value>>, one: &Operation| {
        let mut next = BTreeSet::new();
        for queue in queues.iter().filter(|_| outcome(one) != Outcome::Fail) {
            let result = &one.completion.value;
            if one.f.name() == "enqueue" {
                next.insert([&queue[..], std::slice::from_ref(&one.argument)].concat());
                continue;
            }
            next.extend((queue.is_empty() && *result == Value::Nil).then(Vec::new));
            for (index, message) in queue
                .iter()
                .enumerate()
                .take(if is_fifo { 1 } else { usize::MAX })
            {
                let fits = outcome(one) == Outcome::Info || message == result;
                next.extend(fits.then(|| [&queue[..index], &queue[index + 1..]].concat()));
            }
        }
        (!next.is_empty()).then_some(next)
    };
    each_key(history, |operations| {
        let (drain, others) = operations.split_last().unwrap();
        let results = items(&drain.completion.value).iter().chain([&Value::Nil]);
        let dequeues: Vec<Operation> = (0..)
            .zip(results)
            .map(|(position, result)| {
                let mut dequeue = (*drain).clone();
                dequeue.id += position as usize;
                dequeue.invoked.index += 2 * position;
                dequeue.completion.at.as_mut().unwrap().index += 2 * position;
                dequeue.completion.value = result.clone();
                dequeue
            })
            .collect();
        let all: Vec<&Operation> = others.iter().copied().chain(&dequeues).collect();
        has_order(&all, BTreeSet::from([Vec::new()]), &step)
    })
}

/// All increments return the sum after them, or all the sum before.
pub fn counter_with_results(history: &History) -> bool {
    [0, 1].into_iter().any(|is_after| {
        let step = |sum: &i64, one: &Operation| {
            let amount = int(&one.argument).unwrap_or(0);
            let fits =
                outcome(one) == Outcome::Info || one.completion.value == Value::Int(sum + is_after * amount);
            (outcome(one) != Outcome::Fail && fits).then_some(sum + amount)
        };
        each_key(history, |operations| has_order(operations, 0, &step))
    })
}

/// Each read counts the increments that were acknowledged before it and any that it may have seen. Since the last read that
/// ended before it, the sum has grown by at least those in between, and at most those that either may or may not have seen.
pub fn counter(history: &History) -> bool {
    each_key(history, |operations| {
        let increments = named(operations, "increment", &[Outcome::Ok, Outcome::Info]);
        let reads = named(operations, "read", &[Outcome::Ok]);
        let sum = |counts: &dyn Fn(usize, &Operation) -> bool| -> i64 {
            let counted = increments
                .iter()
                .enumerate()
                .filter(|(index, one)| counts(*index, one));
            counted.filter_map(|(_, one)| int(&one.argument)).sum()
        };
        reads.iter().all(|read| {
            let value = int(&read.completion.value).unwrap();
            let (is_before, may_be_seen) = (
                |one: &Operation| one.returned() < read.invoked.index,
                |one: &Operation| one.invoked.index < ended(read),
            );
            let has_subset = (0..1 << increments.len()).any(|subset: u32| {
                sum(&|index, one| is_before(one) || may_be_seen(one) && subset >> index & 1 == 1) == value
            });
            let earlier = reads
                .iter()
                .filter(|other| is_before(other))
                .max_by_key(|other| ended(other));
            has_subset
                && earlier.is_none_or(|earlier| {
                    let least = sum(&|_, one| is_before(one) && one.invoked.index > ended(earlier));
                    let most = sum(&|_, one| may_be_seen(one) && one.returned() > earlier.invoked.index);
                    (least..=most).contains(&(value - int(&earlier.completion.value).unwrap()))
                })
        })
    })
}

/// Each element of a read matches a distinct add. A final read contains every element acknowledged or read before it.
pub fn set(history: &History, only_last: bool) -> bool {
    each_key(history, |operations| {
        let (adds, reads) = (
            named(operations, "add", &[Outcome::Ok, Outcome::Info]),
            named(operations, "read", &[Outcome::Ok]),
        );
        reads.iter().all(|read| {
            let shown = items(&read.completion.value);
            let is_complete = match only_last {
                true => reads.iter().all(|other| other.id <= read.id),
                false => adds
                    .iter()
                    .all(|add| outcome(add) != Outcome::Ok || ended(add) < read.invoked.index),
            };
            let earlier = operations
                .iter()
                .filter(|one| outcome(one) == Outcome::Ok && ended(one) < read.invoked.index);
            let mut known = earlier.flat_map(|one| {
                items(&one.completion.value)
                    .iter()
                    .chain(int(&one.argument).map(|_| &one.argument))
            });
            has_matching(shown, &adds, &|element, add| {
                add.argument == *element && add.invoked.index < ended(read)
            }) && (!is_complete || known.all(|element| shown.contains(element)))
        })
    })
}

/// Each delivery matches an enqueue, a distinct one with `exactly_once`. Each message acknowledged before the final
/// drain matches a distinct delivery or timed-out dequeue.
pub fn queue(history: &History, exactly_once: bool) -> bool {
    each_key(history, |operations| {
        let enqueues = named(operations, "enqueue", &[Outcome::Ok, Outcome::Info]);
        let drain = named(operations, "drain", &[Outcome::Ok])[0];
        let mut deliveries: Vec<(&Operation, Option<&Value>)> = items(&drain.completion.value)
            .iter()
            .map(|one| (drain, Some(one)))
            .collect();
        let dequeues = named(operations, "dequeue", &[Outcome::Ok])
            .into_iter()
            .filter(|one| one.completion.value != Value::Nil);
        deliveries.extend(dequeues.map(|one| (one, Some(&one.completion.value))));
        let explains = |(dequeue, message): &(&Operation, Option<&Value>), enqueue: &&Operation| {
            *message == Some(&enqueue.argument) && enqueue.invoked.index < ended(dequeue)
        };
        let is_explained = match exactly_once {
            true => has_matching(&deliveries, &enqueues, &explains),
            false => deliveries
                .iter()
                .all(|delivery| enqueues.iter().any(|enqueue| explains(delivery, enqueue))),
        };
        deliveries.extend(
            named(operations, "dequeue", &[Outcome::Info])
                .into_iter()
                .map(|one| (one, None)),
        );
        let acknowledged = named(operations, "enqueue", &[Outcome::Ok]);
        is_explained
            && has_matching(&acknowledged, &deliveries, &|enqueue, (_, message)| {
                message.is_none_or(|one| *one == enqueue.argument)
            })
    })
}

struct Send<'h> {
    by: &'h Operation,
    key: i64,
    message: i64,
    offset: Option<i64>,
}

struct Poll<'h> {
    by: &'h Operation,
    key: i64,
    /// None if it starts at a committed offset.
    from: Option<i64>,
    records: Vec<(i64, i64)>,
}

#[derive(Default)]
struct Steps<'h> {
    sends: Vec<Send<'h>>,
    polls: Vec<Poll<'h>>,
    /// The polls whose results were not recorded.
    blind: Vec<&'h Operation>,
}

fn records(result: &Value) -> Vec<(i64, i64)> {
    items(result)
        .iter()
        .map(|record| (int(&items(record)[0]).unwrap(), int(&items(record)[1]).unwrap()))
        .collect()
}

impl<'h> Steps<'h> {
    fn of(history: &'h History) -> Self {
        let mut steps = Steps::default();
        // Process → whether it is subscribed, and its next offsets.
        let mut consumers: BTreeMap<u64, (bool, BTreeMap<i64, i64>)> = BTreeMap::new();
        for by in &history.operations {
            let result = &by.completion.value;
            match (by.f.name(), &by.key) {
                (f, Some(key)) => steps.add_named(by, f, key, &by.argument, result),
                ("log_txn", _) => {
                    for (step, result) in items(&by.argument).iter().zip(items(result)) {
                        let [Value::Text(f), Value::Text(key), argument] = items(step) else {
                            panic!("{step}")
                        };
                        steps.add_named(by, f, key, argument, result);
                    }
                }
                ("assign", _) if outcome(by) == Outcome::Ok => {
                    consumers.insert(by.process, (false, [(int(&items(result)[0]).unwrap(), 0)].into()));
                }
                ("assign", _) if outcome(by) == Outcome::Fail => {}
                (f @ ("assign" | "subscribe"), _) => {
                    let (is_subscribed, positions) = consumers.entry(by.process).or_default();
                    *is_subscribed |= f == "subscribe";
                    positions.clear();
                }
                _ => {
                    let (is_subscribed, positions) = consumers.entry(by.process).or_default();
                    steps.add_transaction(by, positions);
                    let polls = items(result).iter().any(|step| items(step).len() < 3);
                    if *is_subscribed || polls && outcome(by) != Outcome::Ok {
                        positions.clear();
                    }
                }
            }
        }
        steps
    }

    fn add_named(&mut self, by: &'h Operation, f: &str, key: &str, argument: &Value, result: &Value) {
        let (key, is_ok) = (key.parse().unwrap(), outcome(by) == Outcome::Ok);
        if f == "send" {
            let (message, offset) = (int(argument).unwrap(), int(result).filter(|_| is_ok));
            self.sends.push(Send {
                by,
                key,
                message,
                offset,
            });
        } else if is_ok {
            self.polls.push(Poll {
                by,
                key,
                from: int(argument),
                records: records(result),
            });
        }
    }

    fn add_transaction(&mut self, by: &'h Operation, positions: &mut BTreeMap<i64, i64>) {
        for step in items(&by.completion.value) {
            match items(step) {
                [_, key, sent] => {
                    let (offset, message) = if let [offset, message] = items(sent) {
                        (int(offset), message)
                    } else {
                        (None, sent)
                    };
                    self.sends.push(Send {
                        by,
                        key: int(key).unwrap(),
                        message: int(message).unwrap(),
                        offset,
                    });
                }
                [_, logs] => {
                    let log = items(&items(logs)[0]);
                    let (key, records) = (int(&log[0]).unwrap(), records(&log[1]));
                    if let Some((last, _)) = records.last() {
                        self.polls.push(Poll {
                            by,
                            key,
                            from: positions.insert(key, last + 1),
                            records,
                        });
                    }
                }
                _ => self.blind.push(by),
            }
        }
    }

    fn is_unique(&self, send: &Send) -> bool {
        let same = |other: &&Send| {
            (other.key, other.message) == (send.key, send.message) && outcome(other.by) != Outcome::Fail
        };
        self.sends.iter().filter(same).count() == 1
    }

    /// Tries every offset for each of the sends that are `left`.
    fn has_log<'s>(&'s self, key: i64, left: &[&'s Send], placed: &mut Vec<(&'s Send<'s>, i64)>) -> bool {
        let Some((send, rest)) = left.split_first() else {
            return self
                .polls
                .iter()
                .filter(|poll| poll.key == key)
                .all(|poll| self.explains(placed, poll));
        };
        let seen = self
            .polls
            .iter()
            .flat_map(|poll| &poll.records)
            .map(|record| record.0);
        let highest = seen
            .chain(self.sends.iter().filter_map(|send| send.offset))
            .chain(placed.iter().map(|one| one.1))
            .max();
        send.offset
            .map_or(0..=highest.unwrap_or(0) + 1, |offset| offset..=offset)
            .any(|offset| {
                let conflicts = |(earlier, at): &(&Send, i64)| {
                    let precedes = earlier.by.id == send.by.id
                        || earlier.by.process == send.by.process && outcome(earlier.by) == Outcome::Ok;
                    *at == offset && earlier.message != send.message
                        || *at > offset && precedes && self.is_unique(earlier) && self.is_unique(send)
                };
                if placed.iter().any(conflicts) {
                    return false;
                }
                placed.push((send, offset));
                let is_legal = self.has_log(key, rest, placed);
                placed.pop();
                is_legal
            })
    }

    fn explains(&self, placed: &[(&Send, i64)], poll: &Poll) -> bool {
        let log: BTreeMap<i64, i64> = placed
            .iter()
            .map(|(send, offset)| (*offset, send.message))
            .collect();
        let Some(&(first, _)) = poll.records.first() else {
            return true;
        };
        let suffix: Vec<(i64, i64)> = log
            .range(poll.from.unwrap_or(first)..)
            .map(|(at, message)| (*at, *message))
            .collect();
        let was_sent_before = |message: i64, position: u64| {
            placed
                .iter()
                .any(|(send, _)| send.message == message && send.by.invoked.index < position)
        };
        let was_stored = |(offset, _): &(i64, i64)| {
            placed
                .iter()
                .any(|(send, at)| at == offset && send.by.invoked.index < ended(poll.by))
        };
        let was_consumed = |(offset, message): (&i64, &i64)| {
            self.polls
                .iter()
                .any(|other| other.key == poll.key && other.records.contains(&(*offset, *message)))
                || self.blind.iter().any(|blind| {
                    blind.invoked.index < ended(poll.by) && was_sent_before(*message, blind.returned())
                })
        };
        suffix.starts_with(&poll.records)
            && poll.records.iter().all(was_stored)
            && (poll.from.is_some() || log.range(..first).all(was_consumed))
    }

    fn reads_from(&self, reader: usize, writer: usize, hops: usize) -> bool {
        let polls = self
            .polls
            .iter()
            .filter(|poll| poll.by.id == reader && outcome(poll.by) != Outcome::Fail);
        polls
            .flat_map(|poll| poll.records.iter().map(|record| (poll.key, record.1)))
            .any(|read| {
                let mut sources = self.sends.iter().filter(|send| {
                    (send.key, send.message) == read
                        && outcome(send.by) != Outcome::Fail
                        && self.is_unique(send)
                });
                sources.any(|send| {
                    send.by.id == writer || hops > 0 && self.reads_from(send.by.id, writer, hops - 1)
                })
            })
    }
}

/// Whether, for some choice of committed transactions, each key has a log that explains all responses.
pub fn logs(history: &History) -> bool {
    let steps = Steps::of(history);
    let unknown: BTreeSet<usize> = steps
        .sends
        .iter()
        .filter(|send| outcome(send.by) == Outcome::Info)
        .map(|send| send.by.id)
        .collect();
    let keys: BTreeSet<i64> = steps
        .sends
        .iter()
        .map(|send| send.key)
        .chain(steps.polls.iter().map(|poll| poll.key))
        .collect();
    let has_logs = |subset: u32| {
        let has_committed = |by: &Operation| {
            outcome(by) == Outcome::Ok
                || unknown
                    .iter()
                    .position(|id| *id == by.id)
                    .is_some_and(|index| subset >> index & 1 == 1)
        };
        keys.iter().all(|key| {
            let sends: Vec<&Send> = steps
                .sends
                .iter()
                .filter(|send| send.key == *key && has_committed(send.by))
                .collect();
            steps.has_log(*key, &sends, &mut Vec::new())
        })
    };
    (0..1 << unknown.len()).any(has_logs)
        && !history
            .operations
            .iter()
            .any(|one| steps.reads_from(one.id, one.id, 6))
}
