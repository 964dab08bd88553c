//! The queue checker against directed histories, simulated queues with and without a bug, and the linearizability search.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use perjury_core::models::FifoQueue;
use perjury_core::{HistoryBuilder, Outcome, Verdict};
use rand::RngExt;
use rand_chacha::rand_core::SeedableRng;

use super::*;
use crate::guarantees::Properties;
use crate::guarantees::Property::{self, ExactlyOnce, Fifo};
use Outcome::{Fail, Info, Ok};
use Verdict::{Invalid, Unknown, Valid};

fn check(history: &History, convergence: Duration, properties: Properties) -> Vec<Classified> {
    let options = Options {
        convergence: Some(convergence),
        properties,
        ..Options::default()
    };
    QueueWorkload::new(&options).check(history, &Default::default())
}

/// One operation after another, each taking a second. A message of 0 is nil. Replicas get three seconds to converge.
fn verdicts(steps: &[(&str, i64, Outcome)], properties: &[Property]) -> Vec<Verdict> {
    let findings = check(
        &history(steps),
        Duration::from_secs(3),
        properties.iter().copied().collect(),
    );
    findings.iter().map(|finding| finding.verdict).collect()
}

fn history(steps: &[(&str, i64, Outcome)]) -> History {
    let mut builder = HistoryBuilder::default();
    for (process, (f, message, outcome)) in (0..).zip(steps) {
        let message = if *message == 0 {
            Value::Nil
        } else {
            Value::Int(*message)
        };
        let (argument, result) = if *f == ENQUEUE {
            (message, Value::Nil)
        } else {
            (Value::Nil, message)
        };
        let time = process * 1_000_000_000;
        builder.invoke(process, time, f, "q", argument).unwrap();
        builder.complete(process, time + 1, *outcome, result).unwrap();
    }
    builder.finish()
}

const EMPTY: (&str, i64, Outcome) = (DEQUEUE, 0, Ok);
const TWO: [(&str, i64, Outcome); 2] = [(ENQUEUE, 1, Ok), (ENQUEUE, 2, Ok)];

#[test]
fn a_missing_message_is_lost_only_after_the_drain_has_waited_for_it() {
    let after = |rest: &[_]| verdicts(&[&TWO, &[(DEQUEUE, 1, Ok)][..], rest].concat(), &[]);
    assert_eq!(after(&[]), [Unknown]);
    assert_eq!(after(&[EMPTY]), [Unknown]);
    assert_eq!(after(&[EMPTY; 4]), [Invalid]);
    assert_eq!(after(&[EMPTY, EMPTY, EMPTY, EMPTY, (DEQUEUE, 2, Ok)]), [Valid]);
    assert_eq!(after(&[(DEQUEUE, 0, Info)]), [Unknown]);
    assert_eq!(after(&[(DEQUEUE, 0, Info), EMPTY]), [Valid]);
    assert_eq!(after(&[(DEQUEUE, 0, Fail), EMPTY, EMPTY, EMPTY]), [Invalid]);
}

const TIMEOUT: (&str, i64, Outcome) = (DEQUEUE, 0, Info);
const FIRST: [(&str, i64, Outcome); 2] = [(ENQUEUE, 1, Ok), (DEQUEUE, 1, Ok)];
const MISSING: (&str, i64, Outcome) = (ENQUEUE, 2, Ok);

/// The verdict after a drain that waits, and whether the workload asks for that wait.
fn drained(steps: &[(&str, i64, Outcome)]) -> (Verdict, bool) {
    let steps = [&FIRST, steps, &[EMPTY; 4]].concat();
    let (mut workload, operations) = (
        QueueWorkload::new(&Options::default()),
        history(&steps).operations,
    );
    operations
        .iter()
        .for_each(|operation| workload.on_completed(operation));
    (
        verdicts(&steps, &[])[0],
        workload.lag_of(operations.last().unwrap()) > 0,
    )
}

#[test]
fn a_timeout_excuses_only_a_message_that_was_due_while_it_was_pending() {
    let (excused, doubtful) = ((Valid, false), (Unknown, true));
    assert_eq!(drained(&[MISSING, TIMEOUT]), excused);
    assert_eq!(drained(&[TIMEOUT, EMPTY, EMPTY, EMPTY, EMPTY, MISSING]), doubtful);
    // The node serves nothing in between, so it may still have the request.
    let down = (DEQUEUE, 0, Fail);
    assert_eq!(drained(&[TIMEOUT, down, down, down, down, MISSING]), excused);
    assert_eq!(drained(&[MISSING, EMPTY, TIMEOUT]), doubtful);
    let newer = [(ENQUEUE, 3, Ok), (DEQUEUE, 3, Ok)];
    assert_eq!(drained(&[MISSING, newer[0], newer[1], TIMEOUT]), doubtful);
    // Message 3 shows that this queue can seem empty although it has messages.
    assert_eq!(drained(&[newer[0], MISSING, EMPTY, TIMEOUT, newer[1]]), excused);
    assert_eq!(drained(&[MISSING, newer[0], TIMEOUT]), (Invalid, true));
    assert_eq!(drained(&[MISSING, newer[0], TIMEOUT, EMPTY, TIMEOUT]), doubtful);
}

#[test]
fn timeouts_do_not_excuse_most_of_the_messages() {
    let taken = |count| {
        (0..count)
            .flat_map(|message| [(ENQUEUE, 2 + message, Ok), TIMEOUT])
            .collect::<Vec<_>>()
    };
    assert_eq!(drained(&taken(5)), (Valid, false));
    assert_eq!(drained(&taken(6)), (Unknown, true));
}

#[test]
fn an_old_timeout_does_not_excuse_reordering() {
    let steps = [
        &[TIMEOUT][..],
        &[EMPTY; 4],
        &TWO,
        &[(DEQUEUE, 2, Ok), (DEQUEUE, 1, Ok)],
    ]
    .concat();
    assert_eq!(verdicts(&steps, &[Fifo]), [Valid, Unknown]);
}

#[test]
fn a_message_needs_an_enqueue_that_may_have_succeeded() {
    for (enqueue, verdict) in [
        ((ENQUEUE, 1, Info), Valid),
        ((ENQUEUE, 1, Fail), Invalid),
        ((ENQUEUE, 2, Info), Invalid),
    ] {
        assert_eq!(verdicts(&[enqueue, (DEQUEUE, 1, Ok)], &[]), [verdict]);
    }
    assert_eq!(verdicts(&[(DEQUEUE, 1, Ok), (ENQUEUE, 1, Ok)], &[]), [Invalid]);
}

#[test]
fn duplicates_and_reordering_fail_only_where_they_are_ruled_out() {
    let twice = [(ENQUEUE, 1, Ok), (DEQUEUE, 1, Ok), (DEQUEUE, 1, Ok)];
    assert_eq!(verdicts(&twice, &[Fifo]), [Valid, Valid]);
    assert_eq!(verdicts(&twice, &[ExactlyOnce]), [Valid, Invalid]);
    let swapped = [(DEQUEUE, 2, Ok), (DEQUEUE, 1, Ok)];
    assert_eq!(verdicts(&[TWO, swapped].concat(), &[ExactlyOnce]), [Valid, Valid]);
    assert_eq!(verdicts(&[TWO, swapped].concat(), &[Fifo]), [Valid, Invalid]);
    let redelivered = [&TWO[..], &[(DEQUEUE, 0, Info)], &swapped].concat();
    assert_eq!(verdicts(&redelivered, &[Fifo]), [Valid, Valid]);
    assert_eq!(
        verdicts(&redelivered, &[ExactlyOnce, Fifo]),
        [Valid, Valid, Invalid]
    );
}

#[test]
fn a_correct_queue_passes_with_lost_responses_and_one_that_drops_messages_fails() {
    for (seed, drops) in (0..100).flat_map(|seed| [(seed, false), (seed, true)]) {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let (mut queue, mut steps, mut consumed) = (VecDeque::new(), Vec::new(), 0);
        for message in 1..=60 {
            let outcome = if !drops && consumed < 5 && rng.random_bool(0.2) {
                Info
            } else {
                Ok
            };
            let is_applied = outcome == Ok || rng.random_bool(0.5);
            if rng.random_bool(0.6) || message == 30 {
                queue.extend((is_applied && !(drops && message == 30)).then_some(message));
                steps.push((ENQUEUE, message, outcome));
            } else {
                let taken = is_applied.then(|| queue.pop_front()).flatten();
                consumed += usize::from(outcome == Info && taken.is_some());
                steps.push((DEQUEUE, taken.filter(|_| outcome == Ok).unwrap_or(0), outcome));
            }
        }
        steps.extend(
            queue
                .into_iter()
                .map(|message| (DEQUEUE, message, Ok))
                .chain([EMPTY; 4]),
        );
        let expected = [if drops { Invalid } else { Valid }, Valid, Valid];
        assert_eq!(verdicts(&steps, &[ExactlyOnce, Fifo]), expected, "seed {seed}");
    }
}

/// Concurrent calls that take effect in some order, in which a dequeue sometimes returns any message.
fn random_history(rng: &mut ChaCha8Rng, has_unknown: bool) -> History {
    let (mut builder, mut queue) = (HistoryBuilder::default(), VecDeque::new());
    let (mut time, mut enqueued) = (0, 0);
    // By process: the function, the message, and how many of invocation, effect and completion have happened.
    let mut calls: Vec<(&str, Value, u8)> = Vec::new();
    while time < 24 || !queue.is_empty() || calls.iter().any(|(.., stage)| *stage < 3) {
        time += 1;
        let open: Vec<usize> = (0..calls.len()).filter(|call| calls[*call].2 < 3).collect();
        let may_begin = open.is_empty() || time < 24 && open.len() < 3 && rng.random_bool(0.5);
        if may_begin {
            let is_enqueue = time < 24 && rng.random_bool(0.6);
            enqueued += i64::from(is_enqueue);
            let (f, message) = if is_enqueue {
                (ENQUEUE, Value::Int(enqueued))
            } else {
                (DEQUEUE, Value::Nil)
            };
            builder
                .invoke(calls.len() as u64, time, f, "q", message.clone())
                .unwrap();
            calls.push((f, message, 1));
            continue;
        }
        let process = *open.choose(rng).unwrap();
        let (f, message, stage) = &mut calls[process];
        *stage += 1;
        match (*f, *stage) {
            (ENQUEUE, 2) => queue.push_back(message.clone()),
            (_, 2) if !queue.is_empty() && rng.random_bool(0.2) => {
                let index = rng.random_range(0..queue.len());
                *message = queue[index].clone();
                if rng.random_bool(0.8) {
                    queue.remove(index);
                }
            }
            (_, 2) => *message = queue.pop_front().unwrap_or_default(),
            _ if has_unknown && rng.random_bool(0.15) => {
                builder.complete(process as u64, time, Info, Value::Nil).unwrap()
            }
            _ => builder
                .complete(process as u64, time, Ok, message.clone())
                .unwrap(),
        }
    }
    builder.finish()
}

#[test]
fn fifo_with_exactly_once_agrees_with_the_linearizability_search() {
    let mut outcomes = BTreeSet::new();
    for (seed, has_unknown) in
        (0..crate::size::sizes(250, 1_000, 1_000)).flat_map(|seed| [(seed, false), (seed, true)])
    {
        let history = random_history(&mut ChaCha8Rng::seed_from_u64(seed), has_unknown);
        let findings = check(
            &history,
            Duration::ZERO,
            [ExactlyOnce, Fifo].into_iter().collect(),
        );
        let is_invalid = findings.iter().any(|finding| finding.verdict == Invalid);
        let expected = perjury_core::check(&history, &FifoQueue, &Default::default()).verdict == Invalid;
        // With indeterminate operations, the search can also rule out that they explain a missing message.
        assert!(
            is_invalid == expected || has_unknown && expected,
            "seed {seed}: {findings:?}"
        );
        outcomes.insert((has_unknown, is_invalid));
    }
    assert_eq!(outcomes.len(), 4);
}
