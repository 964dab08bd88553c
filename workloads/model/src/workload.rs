//! The workload of a model: short-lived objects, each of which gets rounds of simultaneous calls. Reads follow each round, so that
//! a counterexample seldom needs more than one.

use std::collections::BTreeMap;
use std::sync::Arc;

use perjury_core::anomaly::Classified;
use perjury_core::history::access::is_ok;
use perjury_core::linearizability::{Online, Watch};
use perjury_core::words::error_suffix;
use perjury_core::{History, Operation, Options};
use perjury_workloads::{
    Call, Gap, GapKind, MAX_ROUND, MinimumCoverage, Rounds, Situation, Updates, Workload,
};
use rand::RngExt;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

use crate::closing::Closing;
use crate::model::{Definition, Model};
use crate::objects::{Objects, Supply};
use crate::opening::Opening;
use crate::specification::Specification;

/// The number of objects in use at a time.
const KEYS: usize = 3;

/// During a fault, an object gets its next round after this time even if a call hangs: that call may hold a lock that expires.
const STALL_NS: u64 = 250_000_000;

/// One in this many objects gets a single update. Others may end up sold out, where a duplicate of an old request has no effect.
const SINGLE_UPDATES: usize = 4;

/// An object that runs out gives one or two rounds of contention, in which a race is easily missed.
const MIN_CONTENDING: usize = 5;

/// The workload of a model.
pub struct ModelWorkload {
    objects: Objects,
    updates: Updates,
    opening: Option<Opening>,
    closing: Option<Closing>,
    keys: usize,
    active: Vec<Active>,
    /// Since the opening, by operation: why none has succeeded, or `None` once one has.
    obstacles: BTreeMap<usize, Option<String>>,
}

/// An object in use.
struct Active {
    object: usize,
    calls_left: usize,
    is_read_due: bool,
    last_round_ns: u64,
}

impl ModelWorkload {
    /// `keys` is the number of objects in use at a time. Every argument of the model needs values.
    pub fn new(model: Arc<Model>, supply: Supply, keys: Option<usize>) -> Self {
        let updates = model.operations.iter().filter(|one| !one.is_read());
        ModelWorkload {
            updates: Updates::named(updates.map(|one| one.name.as_str())),
            objects: Objects::new(model, supply),
            opening: Some(Opening::default()),
            closing: None,
            keys: keys.unwrap_or(KEYS).max(1),
            active: Vec::new(),
            obstacles: BTreeMap::new(),
        }
    }

    /// Lets `unique` begin after this number.
    #[must_use]
    pub fn with_offset(mut self, offset: u64) -> Self {
        self.objects.offset = offset as usize;
        self
    }

    /// A read of the first object, which shows whether a node is up.
    pub fn probe(model: &Arc<Model>) -> Option<Call> {
        let mut objects = Objects::new(Arc::clone(model), Supply::Keys);
        let object = objects.add()?;
        let reads = objects.reads(object);
        Some(objects.to_call(object, Some(reads.first()?)))
    }

    /// Puts another object to use, if there is room. Returns the call that creates it.
    fn activate(&mut self, now_ns: u64) -> Option<Call> {
        let objects = &mut self.objects;
        self.active.retain(|one| {
            let object = &objects.all[one.object];
            object.in_flight > 0 && !object.exists || object.exists && (one.calls_left > 0 || one.is_read_due)
        });
        let object = match self.active.len() {
            count if count >= self.keys => return None,
            count if objects.are_fixed() && count < objects.all.len() => count,
            _ => objects.add()?,
        };
        self.active.push(Active {
            object,
            calls_left: if objects.are_fixed() {
                usize::MAX
            } else {
                objects.model.lifetime
            },
            // An update may need the version that a read returns.
            is_read_due: objects
                .model
                .operations
                .iter()
                .any(|one| one.is_read() && one.has_used_result),
            last_round_ns: now_ns,
        });
        (!objects.all[object].exists).then(|| objects.issue(object, None))
    }

    /// Calls that contend. Many races need two calls of one operation, or even the same call twice.
    fn contend(&mut self, position: usize, size: usize, rng: &mut ChaCha8Rng) -> Vec<Call> {
        let (active, objects) = (&mut self.active[position], &mut self.objects);
        let (object, mut calls) = (active.object, Vec::new());
        let accepted = objects.choose_accepted(object, rng);
        let first = accepted.or_else(|| objects.choose(object, |_| true, rng));
        let is_single = !objects.are_fixed() && (object + 1) % SINGLE_UPDATES == 0;
        for index in 0..if is_single { 1 } else { size } {
            let choice = match rng.random_range(0..8) {
                draw if index == 0 || draw < 2 => first,
                2..4 => objects.choose(
                    object,
                    |other| first.is_some_and(|(operation, _)| operation == other),
                    rng,
                ),
                4 => objects.choose_accepted(object, rng).or(first),
                _ => objects.choose(object, |_| true, rng),
            };
            let call = choice.and_then(|choice| objects.nth(object, choice));
            calls.extend(call.map(|call| objects.issue(object, Some(&call))));
        }
        // A sold-out object gets one last round.
        let is_spent = accepted.is_none() && !objects.are_fixed();
        active.calls_left = if is_spent || is_single {
            0
        } else {
            active.calls_left.saturating_sub(size)
        };
        active.is_read_due = objects.model.operations.iter().any(Definition::is_read);
        calls.shuffle(rng);
        calls
    }

    /// An update that the object is likely to accept, or else any call.
    fn single_call(&mut self, object: usize, rng: &mut ChaCha8Rng) -> Call {
        let objects = &mut self.objects;
        let choice = objects
            .choose_accepted(object, rng)
            .or_else(|| objects.choose(object, |_| true, rng));
        let call = choice.and_then(|choice| objects.nth(object, choice));
        objects.issue(object, call.as_ref())
    }
}

impl Rounds for ModelWorkload {
    fn opening_call(&mut self, is_late: bool, rng: &mut ChaCha8Rng) -> Result<Option<Call>, String> {
        let Some(opening) = &mut self.opening else {
            return Ok(None);
        };
        let call = opening.next(&mut self.objects, is_late, rng)?;
        self.opening.take_if(|_| call.is_none());
        Ok(call)
    }

    fn closing_call(&mut self, rng: &mut ChaCha8Rng) -> Option<Call> {
        let call = self.closing.get_or_insert_default().next(&mut self.objects, rng);
        self.closing.take_if(|_| call.is_none());
        call
    }

    fn round(&mut self, clients: usize, now_ns: u64, has_fault: bool, rng: &mut ChaCha8Rng) -> Vec<Call> {
        if let Some(create) = self.activate(now_ns) {
            return vec![create];
        }
        let ready = self.active.iter_mut().enumerate().filter(|(_, one)| {
            let object = &self.objects.all[one.object];
            object.exists && (object.in_flight == 0 || has_fault && now_ns >= one.last_round_ns + STALL_NS)
        });
        let Some((position, active)) = ready.min_by_key(|(_, one)| one.last_round_ns) else {
            return Vec::new();
        };
        active.last_round_ns = now_ns;
        if !std::mem::take(&mut active.is_read_due) {
            return self.contend(position, rng.random_range(2..=MAX_ROUND).min(clients), rng);
        }
        let mut reads = self.objects.reads(active.object);
        reads.shuffle(rng);
        reads
            .iter()
            .take(clients.min(MAX_ROUND))
            .map(|read| self.objects.issue(active.object, Some(read)))
            .collect()
    }

    fn fresh_update(&mut self, rng: &mut ChaCha8Rng) -> Call {
        let mut object = self.objects.add().unwrap_or(0);
        if self.objects.choose_accepted(object, rng).is_none() && object > 0 {
            // Every update needs an earlier result, which a used object has.
            self.objects.all.pop();
            object = rng.random_range(0..object);
        }
        self.single_call(object, rng)
    }

    fn can_run_out(&self) -> bool {
        self.objects.are_fixed()
    }
}

impl Workload for ModelWorkload {
    fn name(&self) -> &'static str {
        "model"
    }

    /// Only a restart on a crash state calls this. It uses the latest objects, and some new ones.
    fn next(&mut self, _client: usize, rng: &mut ChaCha8Rng) -> Call {
        match self
            .objects
            .all
            .len()
            .checked_sub(rng.random_range(1..=2 * self.keys))
        {
            Some(object) if rng.random_ratio(3, 4) => self.single_call(object, rng),
            _ => self.fresh_update(rng),
        }
    }

    fn rounds(&mut self) -> Option<&mut dyn Rounds> {
        Some(self)
    }

    fn updates(&self) -> Updates {
        self.updates.clone()
    }

    fn on_completed(&mut self, operation: &Operation) {
        if let Some(opening) = &mut self.opening {
            opening.on_completed(&self.objects, operation);
        } else if let Some(closing) = &mut self.closing {
            closing.on_completed(&self.objects, operation);
        } else if let Some(index) = self.objects.model.index_of(&operation.f)
            && self.obstacles.get(&index) != Some(&None)
        {
            let obstacle = (!is_ok(operation)).then(|| match operation.precondition_failed() {
                true => "the last one was refused".to_owned(),
                false => format!("the last one got an error{}", error_suffix(operation)),
            });
            self.obstacles.insert(index, obstacle);
        }
        self.objects.on_completed(operation);
    }

    /// Without reads, the outcomes of updates have to show what is left.
    fn final_calls(&mut self) -> Vec<Call> {
        let (objects, mut calls) = (&mut self.objects, Vec::new());
        let has_reads = objects.model.operations.iter().any(Definition::is_read);
        let is_wanted = |one: &Definition| match has_reads {
            true => one.is_read(),
            // Every node gets the same call, so it must not need a unique argument.
            false => {
                (one.has_condition() || !one.returns.is_empty())
                    && (one.has_source() || one.computed_arguments().next().is_none())
            }
        };
        for object in 0..objects.all.len() {
            if objects.all[object].exists {
                calls.extend(
                    objects
                        .list(object, is_wanted)
                        .iter()
                        .map(|(_, call)| objects.to_call(object, Some(call))),
                );
            }
        }
        calls
    }

    fn accepts_final_failure(&self, call: &Operation) -> bool {
        call.precondition_failed()
    }

    fn retries_unknown(&self) -> bool {
        false
    }

    fn check(&self, history: &History, options: &Options) -> Vec<Classified> {
        vec![self.objects.model.check(history, options)]
    }

    fn online_checker(&self) -> Option<Box<dyn Watch>> {
        Some(Box::new(Online::new(Specification::new(&self.objects.model))))
    }

    fn minimum_coverage(&self) -> MinimumCoverage {
        MinimumCoverage {
            during_each_fault: 1,
            ..MinimumCoverage::default()
        }
    }

    fn situations(&self, history: &History) -> Vec<Situation> {
        let model = &self.objects.model;
        let is_update = |one: &Operation| self.updates.includes(&one.f, &one.argument);
        let mut contention = Situation::of_contention(history, is_update);
        if self.opening.is_some() {
            return vec![contention];
        }
        let cause = match self.objects.are_fixed() && model.can_run_out() {
            true => "the objects may have run out, so use `create`, or put {{ key }} in the requests",
            false => "",
        };
        if !model.operations.iter().all(Definition::is_read) {
            contention = contention.contended(MIN_CONTENDING, cause);
        }
        let failure = self.objects.failure.as_ref();
        let mistake = failure.map(|failure| Gap::new(GapKind::WrongModel, model.describe_failure(failure)));
        let mut operations = model.operations.iter().enumerate();
        let unserved = operations.find_map(|(index, operation)| {
            let why = self
                .obstacles
                .get(&index)
                .map_or(Some("none was sent"), Option::as_deref)?;
            Some(Gap::new(
                GapKind::TooFewOperations,
                format!("no `{}` succeeded under load: {why}", operation.name),
            ))
        });
        let served = Situation {
            gap: mistake.or(unserved),
            ..Situation::new(
                "operations of the model",
                self.obstacles.values().filter(|why| why.is_none()).count(),
            )
        };
        vec![served, contention]
    }
}
