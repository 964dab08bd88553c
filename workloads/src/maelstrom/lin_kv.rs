//! `lin-kv`: the workload `cas`, but for nodes that know no compare-and-set of what is not there.

use perjury_checker::linearizability::Watch;
use perjury_checker::{Finding, Function, History, Operation, Value};
use rand_chacha::ChaCha8Rng;

use crate::cas::Cas;
use crate::options::Options;
use crate::workload::{Call, Minimum, Workload};

/// The workload `lin-kv`.
#[derive(Clone, Debug)]
pub struct LinKv(Cas);

impl LinKv {
    pub fn new(options: &Options) -> Self {
        LinKv(Cas::new(options))
    }
}

impl Workload for LinKv {
    fn name(&self) -> &'static str {
        "lin-kv"
    }

    /// Where `cas` expects nothing, this writes.
    fn next(&mut self, client: usize, rng: &mut ChaCha8Rng) -> Call {
        let call = self.0.next(client, rng);
        match (&call.f, &call.value) {
            (Function::Cas, Value::List(pair)) if pair.first() == Some(&Value::Nil) => Call {
                f: Function::Write,
                value: pair.get(1).cloned().unwrap_or_default(),
                key: call.key,
            },
            _ => call,
        }
    }

    fn completed(&mut self, operation: &Operation) {
        self.0.completed(operation);
    }

    fn final_calls(&mut self) -> Vec<Call> {
        self.0.final_calls()
    }

    fn retries(&self) -> bool {
        false
    }

    fn judge(&self, history: &History, options: &perjury_checker::Options) -> Vec<Finding> {
        self.0.judge(history, options)
    }

    fn watch(&self) -> Option<Box<dyn Watch>> {
        self.0.watch()
    }

    fn minimum(&self) -> Minimum {
        self.0.minimum()
    }
}
