//! The checker for `queue`. Messages are unique, so it only has to count.
//!
//! Each indeterminate dequeue may have taken one message, so it rules out a proof for one that is missing or out of order. The
//! verdict is valid only if the two also fit in time ([`excuses`]), and unknown otherwise.

use std::collections::BTreeMap;
use std::time::Duration;

use perjury_checker::anomaly::{AnomalyKind, Classified};
use perjury_checker::words::{duration, short_value};
use perjury_checker::{History, Operation, Outcome, Value, Verdict, Witness};

use super::excuses::{self, Window};
use super::{DEQUEUE, ENQUEUE};
use crate::common::{self, end_time, is_ok};
use crate::counterexample::{MAX_WITNESSES, count, finding, witness};
use crate::guarantees::{Properties, Property};

/// Timeouts may excuse this many missing messages of a queue, or one in `EXCUSED_ONE_IN` if that is more.
const EXCUSED_ANYWAY: usize = 5;
const EXCUSED_ONE_IN: usize = 4;

/// How many messages an empty queue still has to deliver for a valid verdict.
pub(super) fn count_awaited(operations: &[Operation]) -> usize {
    Queue::of(&operations.iter().collect::<Vec<_>>())
        .unexcused()
        .len()
}

/// Checks that no message is lost or unexpected, and whatever else the queue guarantees.
pub(super) fn check(history: &History, convergence: Duration, properties: Properties) -> Vec<Classified> {
    let mut tally = Tally::default();
    for operations in common::by_key(history).values() {
        let queue = Queue::of(operations);
        queue.find_unexpected(&mut tally);
        queue.find_lost(
            common::healed_ns(history),
            convergence.as_nanos() as u64,
            &mut tally,
        );
        queue.find_reordered(properties.has(Property::ExactlyOnce), &mut tally);
    }
    let summary = match (&tally.undecided, tally.delivered) {
        (Some(reason), _) => (Verdict::Unknown, reason.clone()),
        (None, 0) => (Verdict::Unknown, "No message was dequeued.".to_owned()),
        (None, delivered) => {
            let (none, taken) = match tally.missing {
                0 => ("none lost or unexpected", String::new()),
                missing => (
                    "none unexpected",
                    format!(" Dequeues with unknown outcomes may have taken the {missing} missing."),
                ),
            };
            let (delivered, twice, late) = (
                count(delivered, "message"),
                tally.duplicates.len(),
                tally.reordered,
            );
            (
                Verdict::Valid,
                format!("Dequeued {delivered}: {none}, {twice} duplicated, {late} out of order.{taken}"),
            )
        }
    };
    let holds = |sentence: &str| match summary.0 {
        Verdict::Valid => (Verdict::Valid, sentence.to_owned()),
        _ => summary.clone(),
    };
    let optional = [
        (
            Property::ExactlyOnce,
            tally.duplicates,
            holds("No message was delivered twice."),
        ),
        (
            Property::Fifo,
            tally.overtaken,
            match tally.maybe_overtaken {
                0 => holds("No message overtook another."),
                late => (
                    Verdict::Unknown,
                    format!(
                        "{} came out of order, and no dequeue with an unknown outcome was pending at that time.",
                        count(late, "message")
                    ),
                ),
            },
        ),
    ];
    let optional = optional
        .into_iter()
        .filter(|(property, ..)| properties.has(*property));
    let optional =
        optional.map(|(property, witnesses, holds)| finding(history, property.name(), witnesses, holds));
    tally.lost.append(&mut tally.unexpected);
    std::iter::once(finding(history, "queue", tally.lost, summary))
        .chain(optional)
        .collect()
}

#[derive(Default)]
struct Tally {
    delivered: usize,
    missing: usize,
    reordered: usize,
    /// Of these, how many only a dequeue from another time could explain.
    maybe_overtaken: usize,
    undecided: Option<String>,
    lost: Vec<(AnomalyKind, Witness)>,
    unexpected: Vec<(AnomalyKind, Witness)>,
    duplicates: Vec<(AnomalyKind, Witness)>,
    overtaken: Vec<(AnomalyKind, Witness)>,
}

/// The operations on one key, in the order of their invocation.
#[derive(Default)]
struct Queue<'h> {
    enqueues: BTreeMap<&'h Value, &'h Operation>,
    deliveries: BTreeMap<&'h Value, Vec<&'h Operation>>,
    empty: Vec<&'h Operation>,
    /// When each indeterminate dequeue was pending.
    pending: Vec<Window>,
    indeterminate: Vec<&'h Operation>,
}

impl<'h> Queue<'h> {
    fn of(operations: &[&'h Operation]) -> Self {
        let mut queue = Queue::default();
        for &operation in operations {
            match (
                operation.f.name(),
                operation.completion.outcome,
                &operation.completion.value,
            ) {
                (ENQUEUE, ..) => drop(queue.enqueues.insert(&operation.argument, operation)),
                (DEQUEUE, Outcome::Ok, Value::Nil) => queue.empty.push(operation),
                (DEQUEUE, Outcome::Ok, message) => {
                    queue.deliveries.entry(message).or_default().push(operation)
                }
                (DEQUEUE, Outcome::Info, _) => queue.indeterminate.push(operation),
                _ => {}
            }
        }
        queue.pending = excuses::pending_windows(&queue.indeterminate, operations);
        queue
    }

    fn acknowledged(&self) -> impl Iterator<Item = &'h Operation> {
        self.enqueues.values().copied().filter(|enqueue| is_ok(enqueue))
    }

    fn first_delivery(&self, message: &Value) -> Option<&'h Operation> {
        self.deliveries
            .get(message)?
            .iter()
            .copied()
            .min_by_key(|dequeue| dequeue.returned())
    }

    fn find_unexpected(&self, tally: &mut Tally) {
        tally.delivered += self.deliveries.len();
        for (message, dequeues) in &self.deliveries {
            let (name, first) = (
                short_value(message),
                self.first_delivery(message).unwrap_or(dequeues[0]),
            );
            match self
                .enqueues
                .get(message)
                .filter(|enqueue| enqueue.invoked.index < first.returned())
            {
                None => {
                    let conclusion =
                        format!("Unexpected message: {name} was dequeued, but nobody had enqueued it.");
                    tally
                        .unexpected
                        .push((AnomalyKind::PhantomValue, witness(&[first], conclusion)));
                }
                Some(enqueue) if enqueue.completion.outcome == Outcome::Fail => {
                    let conclusion = format!(
                        "Unexpected message: {name} was dequeued, although its enqueue had definitely failed."
                    );
                    tally
                        .unexpected
                        .push((AnomalyKind::AbortedRead, witness(&[enqueue, first], conclusion)));
                }
                Some(enqueue) if dequeues.len() > 1 => {
                    let conclusion = format!(
                        "Duplicate delivery: {name} was enqueued once and dequeued {} times.",
                        dequeues.len()
                    );
                    tally.duplicates.push((
                        AnomalyKind::Duplicate,
                        witness(&[enqueue, dequeues[0], dequeues[1]], conclusion),
                    ));
                }
                Some(_) => {}
            }
        }
    }

    /// The enqueues of the messages that were acknowledged and never dequeued.
    fn missing(&self) -> impl Iterator<Item = &'h Operation> {
        self.acknowledged()
            .filter(|enqueue| !self.deliveries.contains_key(&enqueue.argument))
    }

    /// When each missing message was due: from its enqueue until the queue passed it over, by being empty or by delivering a
    /// newer one. A queue that delivered another message some time after passing it over gets that much longer.
    fn due_windows(&self) -> Vec<(Window, &'h Operation)> {
        let delivered = || {
            self.acknowledged()
                .filter_map(|enqueue| Some((enqueue, self.first_delivery(&enqueue.argument)?)))
        };
        let passes = self.empty.iter().map(|empty| (*empty, *empty)).chain(delivered());
        let mut passes: Vec<(u64, u64)> = passes
            .map(|(from, to)| (from.invoked.index, end_time(to)))
            .collect();
        passes.sort_unstable();
        // For each suffix, the earliest end.
        for index in (1..passes.len()).rev() {
            passes[index - 1].1 = passes[index - 1].1.min(passes[index].1);
        }
        let passed_ns = |enqueue: &Operation| {
            let later = passes.partition_point(|(invoked, _)| *invoked < enqueue.returned());
            passes.get(later).map_or(u64::MAX, |(_, at)| *at)
        };
        let delays =
            delivered().map(|(enqueue, dequeue)| dequeue.invoked.time.saturating_sub(passed_ns(enqueue)));
        let delay_ns = delays.max().unwrap_or(0);
        self.missing()
            .map(|enqueue| {
                (
                    enqueue.invoked.time..=passed_ns(enqueue).saturating_add(delay_ns),
                    enqueue,
                )
            })
            .collect()
    }

    /// Whether so many messages are missing that the others show too little, whatever took them.
    fn misses_too_many(&self) -> bool {
        self.missing().count() > EXCUSED_ANYWAY.max(self.acknowledged().count() / EXCUSED_ONE_IN)
    }

    /// The missing messages that no indeterminate dequeue accounts for.
    fn unexcused(&self) -> Vec<&'h Operation> {
        if self.misses_too_many() {
            return self.missing().collect();
        }
        excuses::unmatched(self.due_windows(), &self.pending)
    }

    fn find_lost(&self, healed_ns: u64, convergence_ns: u64, tally: &mut Tally) {
        let missing: Vec<&Operation> = self.missing().collect();
        tally.missing += missing.len();
        if missing.is_empty() {
            return;
        }
        let progress = self
            .acknowledged()
            .flat_map(|enqueue| [Some(enqueue), self.first_delivery(&enqueue.argument)]);
        let written_ns = self.acknowledged().map(end_time).fold(healed_ns, u64::max);
        let quiet_ns = progress.flatten().map(end_time).fold(healed_ns, u64::max);
        let unmatched = excuses::unmatched(self.due_windows(), &self.pending);
        let excused = unmatched.is_empty() && !self.misses_too_many();
        let drained_ns = if excused {
            written_ns
        } else {
            quiet_ns + convergence_ns
        };
        let Some(drain) = self.empty.last().filter(|empty| empty.invoked.time >= drained_ns) else {
            let missing = count(missing.len(), "acknowledged message");
            tally.undecided = Some(format!(
                "The drain did not finish, so {missing} may be lost or still in the queue."
            ));
            return;
        };
        if excused {
            return;
        }
        if missing.len() <= self.indeterminate.len() {
            let doubt = match unmatched.first() {
                Some(enqueue) => format!(
                    "but for {} of them, such as {}, no such dequeue was pending at the time",
                    unmatched.len(),
                    short_value(&enqueue.argument)
                ),
                None => "but too many are missing to rule out a loss".to_owned(),
            };
            tally.undecided = Some(format!(
                "{} of {} may be lost. Dequeues with unknown outcomes could have taken them, {doubt}.",
                missing.len(),
                count(self.acknowledged().count(), "acknowledged message")
            ));
            return;
        }
        let extent = match self.indeterminate.len() {
            0 => format!(
                "{} acknowledged and never dequeued",
                count(missing.len(), "message")
            ),
            unknown => format!(
                "at least {}. Of {} that were acknowledged and never dequeued, dequeues with unknown outcomes may have taken {unknown}",
                missing.len() - unknown,
                missing.len()
            ),
        };
        let waited = duration(drain.invoked.time - quiet_ns);
        tally.lost.extend(unmatched.iter().take(MAX_WITNESSES).map(|enqueue| {
            let name = short_value(&enqueue.argument);
            let conclusion = format!("Lost messages: {extent}. The queue stayed empty for {waited} after the drain, without message {name}.");
            (AnomalyKind::LostWrite, witness(&[enqueue, drain], conclusion))
        }));
    }

    /// A message is late if another was enqueued after it, and dequeued before anybody asked for it.
    fn find_reordered(&self, is_exactly_once: bool, tally: &mut Tally) {
        let mut delivered: Vec<(&Operation, &Operation)> = self
            .enqueues
            .iter()
            .filter_map(|(message, enqueue)| Some((*enqueue, self.first_delivery(message)?)))
            .collect();
        delivered.sort_by_key(|(enqueue, _)| enqueue.invoked.index);
        // For each suffix, the message that left first.
        let mut earliest = delivered.clone();
        for index in (1..earliest.len()).rev() {
            if earliest[index].1.returned() < earliest[index - 1].1.returned() {
                earliest[index - 1] = earliest[index];
            }
        }
        let mut late = Vec::new();
        for (enqueue, _) in &delivered {
            let dequeue = self.deliveries[&enqueue.argument][0];
            let later = delivered.partition_point(|(other, _)| other.invoked.index < enqueue.returned());
            if let Some((second, taken)) = earliest
                .get(later)
                .filter(|(_, taken)| taken.returned() < dequeue.invoked.index)
            {
                late.push([*enqueue, *second, dequeue, *taken]);
            }
        }
        tally.reordered += late.len();
        let overtaken = late
            .iter()
            .map(|[first, .., taken]| (first.invoked.time..=end_time(taken), ()));
        tally.maybe_overtaken += excuses::unmatched(overtaken.collect(), &self.pending).len();
        late.sort_by_key(|[.., taken]| taken.returned());
        for (before, evidence @ [first, second, _, taken]) in late.iter().enumerate() {
            let excuses = self
                .indeterminate
                .partition_point(|dequeue| dequeue.invoked.index < taken.returned());
            if (is_exactly_once || before >= excuses) && tally.overtaken.len() < MAX_WITNESSES {
                let (first, second) = (short_value(&first.argument), short_value(&second.argument));
                let conclusion = format!(
                    "Reordered messages: {second} was enqueued after {first}, but dequeued before it."
                );
                tally
                    .overtaken
                    .push((AnomalyKind::Reordering, witness(evidence, conclusion)));
            }
        }
    }
}
