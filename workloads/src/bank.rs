//! Transfers among accounts, and reads of all accounts at once.
//!
//! ```text
//! {"f": "txn", "value": [["add", "a1", -3], ["add", "a4", 3]]}
//! {"f": "txn", "value": [["r", "a0", 5], ["r", "a1", -3], …]}
//! ```
//!
//! Accounts start at zero and may be overdrawn, so the total is always zero. The total changes if only half of a transfer is
//! applied, applied twice, or visible to a read.

use perjury_core::anomaly::Classified;
use perjury_core::linearizability::Watch;
use perjury_core::{Function, History, Key, Value, transactions};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::common::{self, chance_percent};
use crate::options::Options;
use crate::situation::Situation;
use crate::transactions::{commits, step, steps_named, transaction_call};
use crate::workload::{Call, MinimumCoverage, Workload};

const ACCOUNTS: usize = 6;
const READS_PERCENT: u32 = 40;
/// The largest amount of a transfer.
const MAX_AMOUNT: i64 = 10;

/// Accounts begin empty, and may be overdrawn.
const PROMISE: transactions::Bank = transactions::Bank {
    total: Some(0),
    overdrafts: true,
};

/// The workload `bank`.
#[derive(Clone, Debug)]
pub struct Bank {
    accounts: Vec<Key>,
    reads: u32,
}

impl Bank {
    /// Creates the workload, with one account per key.
    pub fn new(options: &Options) -> Self {
        let count = options.keys.unwrap_or(ACCOUNTS).max(2);
        Bank {
            accounts: (0..count).map(|account| format!("a{account}").into()).collect(),
            reads: options.reads.unwrap_or(READS_PERCENT),
        }
    }

    fn read(&self) -> Call {
        transaction_call(
            self.accounts
                .iter()
                .map(|account| step("r", account, Value::Nil))
                .collect(),
        )
    }
}

impl Workload for Bank {
    fn name(&self) -> &'static str {
        "bank"
    }

    fn next(&mut self, _client: usize, rng: &mut ChaCha8Rng) -> Call {
        if chance_percent(rng, self.reads) {
            return self.read();
        }
        let from = rng.random_range(0..self.accounts.len());
        let to = (from + rng.random_range(1..self.accounts.len())) % self.accounts.len();
        let amount = rng.random_range(1..=MAX_AMOUNT);
        transaction_call(vec![
            step("add", &self.accounts[from], Value::Int(-amount)),
            step("add", &self.accounts[to], Value::Int(amount)),
        ])
    }

    fn final_calls(&mut self) -> Vec<Call> {
        vec![self.read()]
    }

    fn retries_unknown(&self) -> bool {
        true
    }

    fn check(&self, history: &History, options: &perjury_core::Options) -> Vec<Classified> {
        vec![PROMISE.check_within(history, &options.budget).into()]
    }

    fn online_checker(&self) -> Option<Box<dyn Watch>> {
        Some(Box::new(PROMISE.watch()))
    }

    fn minimum_coverage(&self) -> MinimumCoverage {
        common::minimum(&[(Function::Txn, 20)])
    }

    fn situations(&self, history: &History) -> Vec<Situation> {
        // A store that keeps nothing has the right total too.
        let balances = Situation::of_successes("reads that found a balance", history, |one| {
            steps_named("r", &one.completion.value)
                .any(|(_, balance)| !matches!(balance, Value::Nil | Value::Int(0)))
        });
        commits(history).into_iter().chain([balances]).collect()
    }
}
