//! The objects of a test, and the calls that each can get.
//!
//! Everything but the schedule follows from the completed operations, so that a resumed run has the same objects.

use std::sync::Arc;

use minijinja::Value as Data;
use perjury_core::history::access::is_ok;
use perjury_core::{Function, Operation, Value};
use perjury_workloads::Call;
use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;

use crate::model::{Argument, CREATE, Definition, Failure, Invocation, Model, State};
use crate::values;

/// How many calls of one operation are listed, and how many earlier ones are kept for the arguments of others.
const MAX_CALLS: usize = 12;

/// The most reads after an update that is made alone.
const MAX_READS: usize = 3;

/// Where a test gets its objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Supply {
    /// Every new key is an object in the initial state.
    Keys,
    /// Each has to be created.
    Created,
    /// There are only this many.
    Fixed(usize),
}

pub(crate) struct Object {
    /// The state if the successful calls took effect in the order of their responses.
    pub likely_state: State,
    pub exists: bool,
    pub in_flight: usize,
    /// The latest successful calls of each operation that gives arguments to another.
    sources: Vec<Vec<Data>>,
}

pub(crate) struct Objects {
    pub model: Arc<Model>,
    pub supply: Supply,
    /// The key of the first is `k0`.
    pub all: Vec<Object>,
    /// The first expression that failed for the arguments of a call.
    pub failure: Option<Failure>,
    /// What is added to `unique`.
    pub offset: usize,
    calls: usize,
}

impl Objects {
    pub fn new(model: Arc<Model>, supply: Supply) -> Self {
        Objects {
            model,
            supply,
            all: Vec::new(),
            failure: None,
            offset: 0,
            calls: 0,
        }
    }

    /// Returns the number of a new object, if there can be one.
    pub fn add(&mut self) -> Option<usize> {
        (self.supply != Supply::Fixed(self.all.len())).then(|| {
            self.all.push(Object {
                likely_state: self.model.initial.clone(),
                exists: self.supply != Supply::Created,
                in_flight: 0,
                sources: vec![Vec::new(); self.model.operations.len()],
            });
            self.all.len() - 1
        })
    }

    pub fn are_fixed(&self) -> bool {
        matches!(self.supply, Supply::Fixed(_))
    }

    /// The workload's call for an invocation, or else for the creation of the object.
    pub fn issue(&mut self, object: usize, call: Option<&Invocation>) -> Call {
        self.calls += 1;
        self.all[object].in_flight += 1;
        self.to_call(object, call)
    }

    pub fn to_call(&self, object: usize, call: Option<&Invocation>) -> Call {
        let arguments = call.map(|call| &call.arguments).filter(|all| !all.is_empty());
        Call {
            f: Function::Other(
                call.map_or(CREATE, |call| &self.model.operations[call.operation].name)
                    .into(),
            ),
            key: format!("k{object}").into(),
            value: arguments.map_or(Value::Nil, |all| {
                Value::List(all.iter().map(values::to_history).collect())
            }),
        }
    }

    pub fn on_completed(&mut self, operation: &Operation) {
        self.calls = self.calls.max(operation.id + 1);
        let number = operation
            .key
            .as_ref()
            .and_then(|key| key.strip_prefix('k')?.parse::<usize>().ok());
        while number >= Some(self.all.len()) && self.add().is_some() {}
        let Some(object) = number.and_then(|number| self.all.get_mut(number)) else {
            return;
        };
        object.in_flight = object.in_flight.saturating_sub(1);
        object.exists |= is_ok(operation);
        let Some(call) = self.model.invocation_of(operation).filter(|_| is_ok(operation)) else {
            return;
        };
        let steps = self
            .model
            .step(&object.likely_state, &call)
            .with_results(Some(&operation.completion.value));
        if let Some(next) = steps.ok().and_then(|steps| steps.first()?.next_state().ok()) {
            object.likely_state = next;
        }
        if operation.completion.value != Value::Nil
            && self
                .model
                .operations
                .iter()
                .any(|one| one.source == Some(call.operation))
        {
            let sources = &mut object.sources[call.operation];
            sources.insert(0, self.model.operations[call.operation].as_source(operation));
            sources.truncate(MAX_CALLS);
        }
    }

    /// How many different calls of an operation an object can get.
    fn count(&self, object: usize, operation: usize) -> usize {
        let definition = &self.model.operations[operation];
        let sources = definition
            .source
            .map_or(1, |source| self.all[object].sources[source].len());
        definition
            .arguments
            .iter()
            .fold(sources, |count, (_, argument)| match argument {
                Argument::Choices(choices) => count.saturating_mul(choices.len()),
                Argument::Computed(_) => count,
            })
    }

    /// One of those calls. The first ones use the latest earlier call.
    pub fn nth(&mut self, object: usize, (operation, mut number): (usize, usize)) -> Option<Invocation> {
        let count = Some(self.count(object, operation)).filter(|count| *count > 0)?;
        let sources = self.model.operations[operation]
            .source
            .map(|source| &self.all[object].sources[source]);
        let source = sources.map(|all| &all[number / (count / all.len()) % all.len()]);
        let call = self
            .model
            .invoke(operation, source, self.offset + self.calls + 1, |_, choices| {
                let choice = choices[number % choices.len()].clone();
                number /= choices.len();
                choice
            });
        call.map_err(|failure| self.failure.get_or_insert(failure)).ok()
    }

    /// Chooses a call of one of the wanted operations, for [`Self::nth`].
    pub fn choose(
        &self,
        object: usize,
        is_wanted: impl Fn(usize) -> bool,
        rng: &mut ChaCha8Rng,
    ) -> Option<(usize, usize)> {
        let all = &self.model.operations;
        let possible = Vec::from_iter(
            (0..all.len()).filter(|index| is_wanted(*index) && self.count(object, *index) > 0),
        );
        let mut left = rng.random_range(
            0..possible
                .iter()
                .map(|index| all[*index].weight)
                .sum::<usize>()
                .max(1),
        );
        let operation = *possible.iter().find(|index| {
            left.checked_sub(all[**index].weight)
                .map(|rest| left = rest)
                .is_none()
        })?;
        Some((operation, rng.random_range(0..self.count(object, operation))))
    }

    /// Chooses an update that the object is likely to accept.
    pub fn choose_accepted(&mut self, object: usize, rng: &mut ChaCha8Rng) -> Option<(usize, usize)> {
        let model = Arc::clone(&self.model);
        let random = self.choose(object, |index| !model.operations[index].is_read(), rng)?;
        if self
            .nth(object, random)
            .is_some_and(|call| self.is_likely_accepted(object, &call))
        {
            return Some(random);
        }
        let mut all = self.list(object, |one| !one.is_read());
        all.retain(|(_, call)| self.is_likely_accepted(object, call));
        all.choose(rng).map(|(choice, _)| *choice)
    }

    pub fn is_likely_accepted(&self, object: usize, call: &Invocation) -> bool {
        self.model
            .step(&self.all[object].likely_state, call)
            .is_accepted()
            .is_ok_and(|is_accepted| is_accepted != Some(false))
    }

    /// The calls of the wanted operations. Of an operation with many, it has a sample.
    pub fn list(
        &mut self,
        object: usize,
        is_wanted: impl Fn(&Definition) -> bool,
    ) -> Vec<((usize, usize), Invocation)> {
        let (model, mut calls) = (Arc::clone(&self.model), Vec::new());
        for operation in (0..model.operations.len()).filter(|index| is_wanted(&model.operations[*index])) {
            let count = self.count(object, operation);
            // A prime stride varies every argument.
            for number in (0..count.min(MAX_CALLS)).map(|step| {
                if count > MAX_CALLS {
                    step * 7_919 % count
                } else {
                    step
                }
            }) {
                calls.extend(
                    self.nth(object, (operation, number))
                        .map(|call| ((operation, number), call)),
                );
            }
        }
        calls
    }

    /// Chooses the reads that follow an update.
    pub fn choose_reads(&mut self, object: usize, rng: &mut ChaCha8Rng) -> Vec<Invocation> {
        let mut reads = self.reads(object);
        reads.shuffle(rng);
        reads.truncate(MAX_READS);
        reads
    }

    /// The reads that show an object's state.
    pub fn reads(&mut self, object: usize) -> Vec<Invocation> {
        self.list(object, Definition::is_read)
            .into_iter()
            .map(|(_, call)| call)
            .collect()
    }
}
