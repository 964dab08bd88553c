//! Workloads written by the user.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use perjury_checker::history::final_phase::without_marks;
use perjury_checker::{Finding, History, Options};
use perjury_workloads::{Call, MinimumCoverage, Situation};
use rand::Rng;
use rand_chacha::ChaCha8Rng;

use super::operation::Operation;

/// Generates your own operations, and checks their history.
///
/// The verdict is unknown unless each kind of operation that was generated succeeded at least once.
///
/// ```
/// use perjury::checker::{self, Finding, History, models::Cell};
/// use perjury::{Operation, Workload};
///
/// /// One hot key, with nine reads for each write.
/// #[derive(Default)]
/// struct ReadMostly {
///     written: i64,
/// }
///
/// impl Workload for ReadMostly {
///     fn next(&mut self, _client: usize, random: u64) -> Operation {
///         if random % 10 > 0 {
///             return Operation::read("x");
///         }
///         self.written += 1;
///         Operation::write("x", self.written)
///     }
///
///     fn check(&self, history: &History, options: &checker::Options) -> Vec<Finding> {
///         // Any implementation of `checker::models::Model` can take the place of the register.
///         vec![checker::check(history, &Cell::register(), options)]
///     }
/// }
///
/// assert_eq!(ReadMostly::default().next(0, 20), Operation::write("x", 1));
/// ```
pub trait Workload: Send + 'static {
    /// The next operation of a client, counted from 0. Make random choices from `random`, so that the seed repeats them.
    fn next(&mut self, client: usize, random: u64) -> Operation;

    /// Reads to perform after all faults are healed. Each is retried until it succeeds.
    fn final_reads(&mut self) -> Vec<Operation> {
        Vec::new()
    }

    /// Checks the history, with one finding for each property. `options` has the checker's time limit.
    fn check(&self, history: &History, options: &Options) -> Vec<Finding>;
}

/// The engine builds a workload to run it and again to check, and both have to be the user's one value.
#[derive(Clone)]
pub struct SharedWorkload {
    workload: Arc<Mutex<dyn Workload>>,
    functions: BTreeSet<String>,
}

impl SharedWorkload {
    pub fn new(workload: impl Workload) -> Self {
        SharedWorkload {
            workload: Arc::new(Mutex::new(workload)),
            functions: BTreeSet::new(),
        }
    }

    pub fn into_builder(self) -> perjury_external::CustomWorkload {
        Box::new(move || Box::new(self.clone()))
    }

    fn lock(&self) -> MutexGuard<'_, dyn Workload> {
        self.workload.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl perjury_workloads::Workload for SharedWorkload {
    fn name(&self) -> &'static str {
        perjury_external::CUSTOM_WORKLOAD
    }

    fn next(&mut self, client: usize, rng: &mut ChaCha8Rng) -> Call {
        let call = self.lock().next(client, rng.next_u64()).into_call();
        self.functions.insert(call.f.name().to_owned());
        call
    }

    fn final_calls(&mut self) -> Vec<Call> {
        self.lock()
            .final_reads()
            .into_iter()
            .map(Operation::into_call)
            .collect()
    }

    fn is_shared(&self) -> bool {
        true
    }

    fn retries_unknown(&self) -> bool {
        false
    }

    fn check(&self, history: &History, options: &Options) -> Vec<perjury_checker::anomaly::Classified> {
        self.lock()
            .check(&without_marks(history.clone()), options)
            .into_iter()
            .map(Into::into)
            .collect()
    }

    fn minimum_coverage(&self) -> MinimumCoverage {
        MinimumCoverage {
            succeeded: self.functions.iter().map(|name| (name.clone(), 1)).collect(),
            during_each_fault: 1,
        }
    }

    fn situations(&self, _history: &History) -> Vec<Situation> {
        // Only its own check knows what matters, and that can return unknown.
        Vec::new()
    }
}
