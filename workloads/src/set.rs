//! Adds of unique elements, and reads of all.
//!
//! ```text
//! {"f": "add", "key": "k0", "value": 7}      {"f": "read", "key": "k0", "value": [3, 5, 7]}
//! ```
//!
//! Once everything is healed, every set is read: nothing that was acknowledged is lost, nothing that failed is
//! there, nothing is there twice.

use perjury_checker::{Finding, Function, History, Value};
use rand_chacha::ChaCha8Rng;

use crate::common::{self, ValueGenerator, chance_percent};
use crate::keys::RotatingKeys;
use crate::options::Options;
use crate::workload::{Call, MinimumCoverage, Workload};

const KEYS: usize = 3;
const OPS_PER_KEY: u64 = 500;
const READS_PERCENT: u32 = 10;

/// The workload `set`.
#[derive(Clone, Debug)]
pub struct SetWorkload {
    keys: RotatingKeys,
    elements: ValueGenerator,
}

impl SetWorkload {
    /// A set workload of this shape.
    pub fn new(options: &Options) -> Self {
        SetWorkload {
            keys: RotatingKeys::new(
                options.keys.unwrap_or(KEYS),
                options.ops_per_key.unwrap_or(OPS_PER_KEY),
            ),
            elements: ValueGenerator::new(None),
        }
    }
}

impl Workload for SetWorkload {
    fn name(&self) -> &'static str {
        "set"
    }

    fn next(&mut self, _client: usize, rng: &mut ChaCha8Rng) -> Call {
        let (_, key, _) = self.keys.draw(rng);
        if chance_percent(rng, READS_PERCENT) {
            return common::read(key);
        }
        Call {
            f: Function::Add,
            key,
            value: Value::Int(self.elements.next(rng)),
        }
    }

    /// Every key: what is not read at the end cannot be said to be lost.
    fn final_calls(&mut self) -> Vec<Call> {
        common::read_calls(self.keys.used_keys(usize::MAX))
    }

    fn retries_unknown(&self) -> bool {
        false
    }

    fn judge(&self, history: &History, _options: &perjury_checker::Options) -> Vec<Finding> {
        vec![perjury_checker::sets::check_every_read(history)]
    }

    fn minimum_coverage(&self) -> MinimumCoverage {
        common::minimum(&[(Function::Add, 10), (Function::Read, 1)])
    }
}
