//! `echo`: a node answers what it was sent.

use perjury_checker::{Finding, Function, History, Key, Operation, Outcome, Value, Verdict, Witness};
use rand_chacha::ChaCha8Rng;

use crate::common;
use crate::workload::{Call, MinimumCoverage, Workload};

/// The workload `echo`.
#[derive(Clone, Debug, Default)]
pub struct Echo {
    last: i64,
}

fn echo() -> Function {
    Function::from("echo")
}

impl Workload for Echo {
    fn name(&self) -> &'static str {
        "echo"
    }

    fn next(&mut self, _client: usize, _rng: &mut ChaCha8Rng) -> Call {
        self.last += 1;
        Call {
            f: echo(),
            key: Key::from("echo"),
            value: Value::from(format!("please echo {}", self.last).as_str()),
        }
    }

    fn final_calls(&mut self) -> Vec<Call> {
        Vec::new()
    }

    fn retries_unknown(&self) -> bool {
        false
    }

    fn judge(&self, history: &History, _options: &perjury_checker::Options) -> Vec<Finding> {
        let answered = |operation: &&Operation| operation.completion.outcome == Outcome::Ok;
        let answers = history.operations.iter().filter(answered).count();
        let other = |operation: &&Operation| operation.completion.value != operation.argument;
        let wrong = history.operations.iter().filter(answered).find(other);
        let sentence = match wrong {
            Some(operation) => format!(
                "Client {} sent {} and was answered {}.",
                operation.process, operation.argument, operation.completion.value
            ),
            None => format!("All {answers} answers repeat what was sent."),
        };
        vec![Finding {
            property: "echo".to_owned(),
            verdict: match (wrong, answers) {
                (Some(_), _) => Verdict::Invalid,
                (None, 0) => Verdict::Unknown,
                _ => Verdict::Valid,
            },
            method: "one by one".to_owned(),
            operations: history.operations.len() as u64,
            states: 0,
            witnesses: wrong
                .map(|operation| Witness {
                    key: operation.key.clone(),
                    operations: vec![operation.clone()],
                    culprit: Some(operation.id),
                    story: vec![sentence.clone()],
                    orders: Vec::new(),
                })
                .into_iter()
                .collect(),
            sentence,
            linearizations: Vec::new(),
            levels: Vec::new(),
        }]
    }

    fn minimum_coverage(&self) -> MinimumCoverage {
        common::minimum(&[(echo(), 10)])
    }
}
