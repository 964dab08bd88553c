//! `g-counter` and `pn-counter`: additions on any node. Every node must eventually return their sum.

use perjury_checker::anomaly::Classified;
use perjury_checker::{Function, History, Key, Value};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::{last_change, without_unsettled_reads};
use crate::common::{self, chance_percent};
use crate::options::Options;
use crate::workload::{Call, MinimumCoverage, Workload};

const READS_PERCENT: u32 = 50;

/// The most that is added or taken away at once.
const MAX_AMOUNT: i64 = 5;

/// An eventually consistent counter.
#[derive(Clone, Debug)]
pub struct Counter {
    name: &'static str,
    settle_ms: u64,
    least: i64,
}

impl Counter {
    /// The workload `g-counter`.
    pub fn grow_only(options: &Options) -> Self {
        Counter {
            name: "g-counter",
            settle_ms: options.agrees_within_ms,
            least: 0,
        }
    }

    /// The workload `pn-counter`.
    pub fn both_ways(options: &Options) -> Self {
        Counter {
            name: "pn-counter",
            settle_ms: options.agrees_within_ms,
            least: -MAX_AMOUNT,
        }
    }
}

impl Workload for Counter {
    fn name(&self) -> &'static str {
        self.name
    }

    fn next(&mut self, _client: usize, rng: &mut ChaCha8Rng) -> Call {
        if chance_percent(rng, READS_PERCENT) {
            return common::read(Key::from("counter"));
        }
        Call {
            f: Function::Increment,
            key: Key::from("counter"),
            value: Value::Int(rng.random_range(self.least..=MAX_AMOUNT)),
        }
    }

    fn final_calls(&mut self) -> Vec<Call> {
        vec![common::read(Key::from("counter"))]
    }

    fn retries_unknown(&self) -> bool {
        false
    }

    fn rests_ms(&self) -> u64 {
        self.settle_ms
    }

    /// Earlier reads may be of any moment, so that only the final ones are judged.
    fn check(&self, history: &History, options: &perjury_checker::Options) -> Vec<Classified> {
        let changed = last_change(history);
        let mut last = without_unsettled_reads(history, self.settle_ms);
        last.operations
            .retain(|operation| operation.f != Function::Read || Some(operation.invoked) > changed);
        vec![perjury_checker::counter::classify(&last, 0, &options.budget)]
    }

    fn minimum_coverage(&self) -> MinimumCoverage {
        common::minimum(&[(Function::Increment, 10), (Function::Read, 1)])
    }
}
