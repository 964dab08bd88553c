//! The opening of a test: calls one at a time and without faults, so that each has one right outcome. A wrong model shows here.

use std::collections::BTreeMap;

use perjury_core::history::access::{is_ok, is_served};
use perjury_core::words::{error_suffix, join_with_and};
use perjury_core::{Operation, Outcome, Value};
use perjury_workloads::Call;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

use crate::misfits::NULL_HINT;
use crate::model::{Failure, Invocation};
use crate::objects::Objects;

/// The number of updates, and how many of them a slow system gets in any case.
const UPDATES: usize = 64;
const MIN_UPDATES: usize = 16;
/// It ends after this many errors.
const MAX_ERRORS: usize = 20;
/// An error is the system's way to refuse a call if it takes the place of this many refusals.
const MISSED_REFUSALS: usize = 3;
/// How many of the earlier updates a disagreement lists.
const MAX_LISTED: usize = 6;

#[derive(Default)]
pub(crate) struct Opening {
    object: Option<usize>,
    /// The updates that it has accepted, for messages, and the number that it got.
    accepted: Vec<String>,
    age: usize,
    reads: Vec<Invocation>,
    updates: usize,
    errors: usize,
    /// How often a call was made, by which of the possible calls the model accepted then. That favours the limits of conditions.
    visits: BTreeMap<((usize, usize), Vec<bool>), usize>,
    /// By operation.
    tallies: BTreeMap<usize, Tally>,
    disagreement: Option<String>,
}

#[derive(Clone, Copy, Default)]
struct Tally {
    /// The calls that the model refused, and that it accepted.
    calls: [usize; 2],
    missed_refusals: usize,
    /// Whether a call was refused, or got an error that cannot have been a refusal.
    has_other_errors: bool,
}

impl Opening {
    /// The next call, or `None` at the end.
    pub fn next(
        &mut self,
        objects: &mut Objects,
        is_late: bool,
        rng: &mut ChaCha8Rng,
    ) -> Result<Option<Call>, String> {
        if let Some(failure) = &objects.failure {
            return Err(objects.model.describe_failure(failure));
        }
        if let Some(disagreement) = self.disagreement.take() {
            return Err(disagreement);
        }
        if self.errors >= MAX_ERRORS {
            return Ok(None);
        }
        if let Some((object, read)) = self.object.zip(self.reads.pop()) {
            return Ok(Some(objects.issue(object, Some(&read))));
        }
        let enough = match is_late {
            // The races need what is left of the stock.
            _ if objects.are_fixed() && objects.model.can_run_out() => objects.model.count_updates().max(1),
            true => MIN_UPDATES,
            false => UPDATES,
        };
        if self.updates >= enough {
            return Ok(None);
        }
        let Some(object) = self.object.filter(|_| self.age < objects.model.lifetime) else {
            let Some(object) = objects.add() else {
                return Ok(None);
            };
            (self.object, self.accepted, self.age) = (Some(object), Vec::new(), 0);
            self.reads = objects.reads(object);
            return match objects.all[object].exists {
                true => self.next(objects, is_late, rng),
                false => Ok(Some(objects.issue(object, None))),
            };
        };
        let Some(update) = self.choose_update(objects, object, rng) else {
            return Ok(None);
        };
        (self.updates, self.age) = (self.updates + 1, self.age + 1);
        self.reads = objects.choose_reads(object, rng);
        Ok(Some(objects.issue(object, Some(&update))))
    }

    fn choose_update(
        &mut self,
        objects: &mut Objects,
        object: usize,
        rng: &mut ChaCha8Rng,
    ) -> Option<Invocation> {
        let calls = objects.list(object, |one| !one.is_read());
        let accepted = Vec::from_iter(
            calls
                .iter()
                .map(|(_, call)| objects.is_likely_accepted(object, call)),
        );
        let mut order = Vec::from_iter(0..calls.len());
        order.shuffle(rng);
        let visits = |at: usize| {
            self.visits
                .get(&(calls[at].0, accepted.clone()))
                .copied()
                .unwrap_or(0)
        };
        let best = order.into_iter().min_by_key(|at| {
            let operation = calls[*at].1.operation;
            let is_tried = self
                .tallies
                .get(&operation)
                .is_some_and(|tally| tally.calls[usize::from(accepted[*at])] > 0);
            let has_condition = objects.model.operations[operation].has_condition();
            // A new refusal leaves the state for the next call. Calls with a condition lead towards its limit.
            let rank = match (accepted[*at], visits(*at)) {
                (false, 0) => 0,
                (false, _) => usize::MAX,
                (true, count) if has_condition => 1 + count,
                (true, count) => 2 + 3 * count,
            };
            (is_tried, rank)
        })?;
        if !accepted.contains(&true) && visits(best) > 0 {
            self.age = objects.model.lifetime;
        }
        self.tallies.entry(calls[best].1.operation).or_default().calls[usize::from(accepted[best])] += 1;
        *self.visits.entry((calls[best].0, accepted)).or_default() += 1;
        Some(calls[best].1.clone())
    }

    /// Compares an outcome with the model's, before the object learns of it.
    pub fn on_completed(&mut self, objects: &Objects, operation: &Operation) {
        let (Some(object), call) = (self.object, objects.model.invocation_of(operation)) else {
            return;
        };
        if let Some(call) = &call {
            let found = self.compare(objects, object, call, operation);
            self.disagreement =
                found.unwrap_or_else(|failure| Some(objects.model.describe_failure(&failure)));
        }
        if !is_served(operation) {
            self.errors += 1;
            let is_uncertain = |call: Invocation| {
                operation.completion.outcome == Outcome::Info
                    && !objects.model.operations[call.operation].is_read()
            };
            self.object.take_if(|_| call.is_none_or(is_uncertain));
        }
    }

    fn compare(
        &mut self,
        objects: &Objects,
        object: usize,
        call: &Invocation,
        operation: &Operation,
    ) -> Result<Option<String>, Failure> {
        let (model, state) = (&objects.model, &objects.all[object].likely_state);
        let (definition, step) = (&model.operations[call.operation], model.step(state, call));
        let (is_refused, result) = (operation.precondition_failed(), &operation.completion.value);
        let is_accepted = match step.is_accepted()? {
            None if is_refused => return Ok(Some(model.describe_unlisted(call, "refused"))),
            decided => decided.unwrap_or(true),
        };
        let tally = self.tallies.entry(call.operation).or_default();
        tally.has_other_errors |= is_refused || is_accepted && !is_ok(operation);
        let reason = match (&definition.when, &definition.choices) {
            (_, Some(choices)) => {
                let count = if is_accepted { "a" } else { "no" };
                format!("{} has {count} legal result", model.cite(choices))
            }
            (Some(when), None) => format!("{} is {is_accepted}", model.cite(when)),
            (None, None) => "it has no `when`".to_owned(),
        };
        let mut outcome = definition.describe_outcome(operation);
        let expected = match (is_accepted, is_ok(operation)) {
            (true, true)
                if !step
                    .successors(&definition.checked_parts(result), Some(result))?
                    .is_empty() =>
            {
                self.accepted
                    .extend((!definition.is_read()).then(|| model.show_call(call)));
                return Ok(None);
            }
            (true, true) if definition.chooses() => {
                let results = definition.returns.iter().map(|(_, part)| part);
                let rules = definition.choices.iter().chain(&definition.when).chain(results);
                format!(
                    "a result that fits {}",
                    join_with_and(&Vec::from_iter(rules.map(|rule| model.cite(rule))))
                )
            }
            (true, true) => format!(
                "{}, from {}{}",
                definition.show_result(&step.result()?),
                model.cite(&definition.returns[0].1),
                if *result == Value::Nil {
                    format!("; {NULL_HINT}")
                } else {
                    String::new()
                }
            ),
            (true, false) if is_refused => format!("a success, because {reason}"),
            (false, true) => format!("a refusal, because {reason}"),
            (false, false) if !tally.has_other_errors => {
                tally.missed_refusals += 1;
                if tally.missed_refusals < MISSED_REFUSALS {
                    return Ok(None);
                }
                outcome += &error_suffix(operation);
                format!(
                    "a refusal, because {reason}; if this is one, `refused` has to name the status, code or text of the last request's response, and `fail` must not"
                )
            }
            _ => return Ok(None),
        };
        let earlier = match self.accepted.len().saturating_sub(MAX_LISTED) {
            _ if self.accepted.is_empty() => "in a new object".to_owned(),
            0 => format!("after {}", self.accepted.join(", ")),
            more => format!("after …, {}", self.accepted[more..].join(", ")),
        };
        Ok(Some(format!(
            "the model and the system disagree without concurrency or faults: {} {outcome}\nstate: {}, {earlier}\nexpected: {expected}",
            model.show_call(call),
            model.show_state(state),
        )))
    }
}
