//! Queues with operations that remove several messages: a `dequeue` that returns a batch, and Jepsen's `drain`, which
//! dequeues until the queue is empty.

use std::collections::BTreeMap;

use rustc_hash::FxHashSet;

use super::{mark_unknown, restore_operations};
use crate::anomaly::{AnomalyKind, Classified};
use crate::history::{Completion, Function, History, Key, Operation, Outcome, Value};
use crate::verdict::{Finding, Verdict, Witness};
use crate::words::{self, short_value};

/// The most witnesses that a finding carries.
const MAX_WITNESSES: usize = 10;

/// A `dequeue` or a `drain`.
struct Removal<'h> {
    operation: &'h Operation,
    messages: &'h [Value],
    /// Whether `messages` are the elements of a list.
    is_batch: bool,
}

impl Removal<'_> {
    fn is_drain(&self) -> bool {
        self.operation.f.name() == "drain"
    }

    /// Whether it may have removed messages that it did not report.
    fn is_indeterminate(&self) -> bool {
        match self.operation.completion.outcome {
            Outcome::Ok => self.is_drain() && !self.is_batch,
            Outcome::Fail => !self.messages.is_empty(),
            Outcome::Info => true,
        }
    }
}

/// The operations on one key.
#[derive(Default)]
struct Queue<'h> {
    enqueues: BTreeMap<&'h Value, Vec<&'h Operation>>,
    removals: Vec<Removal<'h>>,
}

/// The queues of a history.
///
/// # Errors
/// The first operation that cannot be interpreted.
fn parse(history: &History) -> Result<Vec<Queue<'_>>, String> {
    let mut queues: BTreeMap<Option<&Key>, Queue> = BTreeMap::new();
    let mut nested = FxHashSet::default();
    let is_enqueue = |operation: &&Operation| operation.f.name() == "enqueue";
    for enqueue in history.operations.iter().filter(is_enqueue) {
        let queue = queues.entry(enqueue.key.as_ref()).or_default();
        queue.enqueues.entry(&enqueue.argument).or_default().push(enqueue);
        match &enqueue.argument {
            Value::List(items) => nested.extend(items.iter()),
            Value::Nil if enqueue.completion.outcome != Outcome::Fail => {
                return Err(format!("operation {} is an enqueue without a value", enqueue.id));
            }
            _ => {}
        }
    }
    for operation in history.operations.iter().filter(|one| !is_enqueue(one)) {
        let queue = queues.entry(operation.key.as_ref()).or_default();
        let is_known = |message: &Value| queue.enqueues.contains_key(message);
        let (id, result) = (operation.id, &operation.completion.value);
        let is_ok = operation.completion.outcome == Outcome::Ok;
        let (messages, is_batch) = match (operation.f.name(), result) {
            ("drain", Value::List(batch)) => (&batch[..], true),
            ("drain" | "dequeue", _) if !is_ok || *result == Value::Nil => (&[][..], false),
            ("drain", _) => {
                return Err(format!(
                    "operation {id} drained {}, not a list",
                    short_value(result)
                ));
            }
            ("dequeue", Value::List(batch))
                if !is_known(result) && (nested.is_empty() || batch.iter().all(is_known)) =>
            {
                (&batch[..], true)
            }
            ("dequeue", _) => (std::slice::from_ref(result), false),
            (name, _) => {
                let name = words::sanitize(name, 40);
                return Err(format!(
                    "operation {id} is `{name}`, which is not a queue operation"
                ));
            }
        };
        if let Some(part) = messages.iter().find(|one| !is_known(one) && nested.contains(one)) {
            return Err(format!(
                "operation {id} returned {}, an element of a list that was enqueued; record one enqueue for each message",
                short_value(part)
            ));
        }
        queue.removals.push(Removal {
            operation,
            messages,
            is_batch,
        });
    }
    Ok(queues.into_values().collect())
}

/// What became of the messages of all queues.
#[derive(Default)]
struct Tally {
    dequeued: usize,
    /// Acknowledged messages that were never dequeued.
    missing: usize,
    /// Whether a drain or a batch with an unknown outcome may have removed some of them.
    may_be_drained: bool,
    lost: Vec<Witness>,
    unexpected: Vec<Witness>,
}

fn build_witness(operations: &[&Operation], conclusion: String) -> Witness {
    let accounts = words::describe_operations(operations.iter().copied()).into_iter();
    let mut sorted: Vec<Operation> = operations.iter().copied().cloned().collect();
    sorted.sort_by_key(|operation| operation.id);
    Witness {
        key: operations.first().and_then(|operation| operation.key.clone()),
        operations: sorted,
        culprit: operations.last().map(|operation| operation.id),
        story: accounts.chain([conclusion]).collect(),
        orders: Vec::new(),
    }
}

impl<'h> Queue<'h> {
    /// The first removal that may have taken any number of messages without reporting them.
    fn open_ended(&self) -> Option<&Removal<'h>> {
        let has_batches = self.removals.iter().any(|one| one.is_batch && !one.is_drain());
        let mut indeterminate = self.removals.iter().filter(|one| one.is_indeterminate());
        indeterminate.find(|removal| has_batches || removal.is_drain())
    }

    fn count(&self, tally: &mut Tally) {
        let mut taken: BTreeMap<&Value, usize> = BTreeMap::new();
        for removal in &self.removals {
            for message in removal.messages {
                *taken.entry(message).or_default() += 1;
                tally.dequeued += 1;
                let explains = |enqueue: &&Operation| {
                    enqueue.completion.outcome != Outcome::Fail
                        && enqueue.invoked.index < removal.operation.returned()
                };
                let is_expected = self
                    .enqueues
                    .get(message)
                    .is_some_and(|all| all.iter().any(explains));
                if !is_expected && tally.unexpected.len() < MAX_WITNESSES {
                    let conclusion = format!(
                        "{} was dequeued, but had not been enqueued.",
                        short_value(message)
                    );
                    tally
                        .unexpected
                        .push(build_witness(&[removal.operation], conclusion));
                }
            }
        }
        let mut missing: Vec<&Operation> = Vec::new();
        for (message, enqueues) in &self.enqueues {
            let acknowledged = enqueues
                .iter()
                .filter(|one| one.completion.outcome == Outcome::Ok);
            let mut acknowledged: Vec<&Operation> = acknowledged.copied().collect();
            acknowledged.sort_by_key(|enqueue| enqueue.returned());
            missing.extend(
                acknowledged
                    .into_iter()
                    .skip(taken.get(message).copied().unwrap_or(0)),
            );
        }
        tally.missing += missing.len();
        if self.open_ended().is_some() {
            tally.may_be_drained |= !missing.is_empty();
            return;
        }
        let is_complete = |one: &&Removal| one.is_drain() && one.operation.completion.outcome == Outcome::Ok;
        let Some(drain) = self
            .removals
            .iter()
            .rfind(is_complete)
            .map(|drain| drain.operation)
        else {
            return;
        };
        missing.retain(|enqueue| enqueue.returned() < drain.invoked.index);
        missing.sort_by_key(|enqueue| enqueue.id);
        let may_hide_one =
            |one: &&Removal| one.is_indeterminate() && one.operation.invoked.index < drain.returned();
        let timeouts = self.removals.iter().filter(may_hide_one).count();
        if missing.len() <= timeouts {
            return;
        }
        let extent = match (missing.len(), timeouts) {
            (1, _) => "it is lost".to_owned(),
            (count, 0) => format!("{count} messages are lost"),
            (count, _) => {
                format!(
                    "{count} messages are missing, and dequeues with unknown outcomes explain at most {timeouts}"
                )
            }
        };
        tally
            .lost
            .extend(missing.iter().take(MAX_WITNESSES).map(|&enqueue| {
                let conclusion = format!(
                    "{} was acknowledged, but neither a dequeue nor the final drain returned it: {extent}.",
                    short_value(&enqueue.argument)
                );
                build_witness(&[enqueue, drain], conclusion)
            }));
    }

    /// A batch that lists a message after one that was enqueued later.
    fn find_reordered_batch(&self) -> Option<Witness> {
        self.removals.iter().find_map(|removal| {
            let mut latest: Option<&Operation> = None;
            for message in removal.messages {
                let Some(&[enqueue]) = self.enqueues.get(message).map(Vec::as_slice) else {
                    continue;
                };
                if let Some(later) = latest.filter(|later| enqueue.returned() < later.invoked.index) {
                    let (second, first) = (short_value(&later.argument), short_value(message));
                    let conclusion = format!("{second} overtook {first} within one batch.");
                    return Some(build_witness(&[enqueue, later, removal.operation], conclusion));
                }
                latest = latest
                    .filter(|one| one.invoked > enqueue.invoked)
                    .or(Some(enqueue));
            }
            None
        })
    }

    /// Its operations, with a dequeue for each message that a removal took or may have taken.
    fn split_batches(&self, parts: &mut Vec<Operation>) {
        parts.extend(self.enqueues.values().flatten().copied().cloned());
        let enqueued: usize = self.enqueues.values().map(Vec::len).sum();
        let taken: usize = self.removals.iter().map(|removal| removal.messages.len()).sum();
        let open_ended = self.open_ended().map(|removal| removal.operation.id);
        for removal in &self.removals {
            let whole = removal.operation;
            let part = |outcome, value| Operation {
                f: Function::from("dequeue"),
                completion: Completion {
                    outcome,
                    value,
                    ..whole.completion.clone()
                },
                ..whole.clone()
            };
            parts.extend(removal.messages.iter().map(|one| part(Outcome::Ok, one.clone())));
            if open_ended == Some(whole.id) {
                parts.extend((taken..enqueued).map(|_| part(Outcome::Info, Value::Nil)));
            } else if removal.messages.is_empty() && !removal.is_drain() {
                parts.push(part(whole.completion.outcome, Value::Nil));
            }
        }
    }
}

/// Gives each part an id and positions of its own. Returns the id that each had before.
fn renumber(parts: &mut [Operation]) -> Vec<usize> {
    parts.sort_by_key(|part| part.invoked.index);
    let mut events = Vec::new();
    for (id, part) in parts.iter().enumerate() {
        events.push((part.invoked.index, false, id));
        events.extend(part.completion.at.map(|at| (at.index, true, id)));
    }
    events.sort_unstable();
    for (index, (_, is_completion, id)) in (0..).zip(events) {
        let part = &mut parts[id];
        match &mut part.completion.at {
            Some(at) if is_completion => at.index = index,
            _ => part.invoked.index = index,
        }
    }
    let parts = parts.iter_mut().enumerate();
    parts
        .map(|(id, part)| std::mem::replace(&mut part.id, id))
        .collect()
}

fn count_all(queues: &[Queue]) -> Tally {
    let mut tally = Tally::default();
    queues.iter().for_each(|queue| queue.count(&mut tally));
    tally
}

fn build_finding(history: &History, property: &str, verdict: Verdict, sentence: String) -> Finding {
    Finding::new(property, verdict, sentence, "counting messages")
        .with_evidence(history.operations.len() as u64, Vec::new())
}

fn build_violation(history: &History, property: &str, mut witnesses: Vec<Witness>) -> Option<Finding> {
    let sentence = witnesses.first()?.story.last()?.clone();
    witnesses.truncate(MAX_WITNESSES);
    Some(Finding {
        witnesses,
        ..build_finding(history, property, Verdict::Invalid, sentence)
    })
}

fn undecided(history: &History, property: &str, reason: String) -> Finding {
    build_finding(
        history,
        property,
        Verdict::Unknown,
        words::describe_undecided(&[reason]),
    )
}

/// Checks the linearizability of a queue with `check`, which knows only dequeues of single messages.
pub(crate) fn check_linearizable(
    history: &History,
    is_fifo: bool,
    check: impl Fn(&History) -> Classified,
) -> Classified {
    const PROPERTY: &str = "linearizability";
    let may_be_batch =
        |one: &Operation| one.f.name() == "drain" || matches!(one.completion.value, Value::List(_));
    if !history.operations.iter().any(may_be_batch) {
        return check(history);
    }
    let queues = match parse(history) {
        Ok(queues) => queues,
        Err(reason) => return undecided(history, PROPERTY, reason).into(),
    };
    let tally = count_all(&queues);
    if let Some(lost) = build_violation(history, PROPERTY, tally.lost) {
        return Classified::new(lost, [AnomalyKind::LostWrite]);
    }
    let mut split = History::default();
    for queue in &queues {
        queue.split_batches(&mut split.operations);
    }
    let ids = renumber(&mut split.operations);
    let finding = check(&split)
        .map(|finding| restore_operations(finding, history, |id| ids.get(id).copied().unwrap_or(id)));
    if finding.verdict == Verdict::Invalid {
        return finding;
    }
    let reordered = queues
        .iter()
        .filter(|_| is_fifo)
        .filter_map(Queue::find_reordered_batch);
    match build_violation(history, PROPERTY, reordered.collect()) {
        Some(reordered) => Classified::new(reordered, [AnomalyKind::Reordering]),
        None if finding.verdict == Verdict::Valid && tally.may_be_drained => mark_unknown(
            finding.finding,
            "acknowledged messages were never dequeued, but an indeterminate drain or batch may have \
             removed them",
        )
        .into(),
        None => finding,
    }
}

/// Checks Jepsen's total queue: every acknowledged message is dequeued at least once, in any order, and every dequeued message
/// was enqueued.
pub fn check_total(history: &History) -> Classified {
    const PROPERTY: &str = "total-queue";
    let mut tally = match parse(history) {
        Ok(queues) => count_all(&queues),
        Err(reason) => return undecided(history, PROPERTY, reason).into(),
    };
    let kind = if tally.lost.is_empty() {
        AnomalyKind::PhantomValue
    } else {
        AnomalyKind::LostWrite
    };
    tally.lost.append(&mut tally.unexpected);
    if let Some(violation) = build_violation(history, PROPERTY, tally.lost) {
        return Classified::new(violation, [kind]);
    }
    let reason = match (tally.missing, tally.dequeued) {
        (0, 0) => "no message was dequeued".to_owned(),
        (0, dequeued) => {
            let dequeued = words::count(dequeued, "message");
            let sentence = format!("{dequeued} dequeued, with none lost and none that was not enqueued.");
            return build_finding(history, PROPERTY, Verdict::Valid, sentence).into();
        }
        (missing, _) => format!(
            "{} not dequeued. Either no drain succeeded afterwards, or indeterminate removals may account \
             for the difference",
            words::count(missing, "acknowledged message")
        ),
    };
    undecided(history, PROPERTY, reason).into()
}
