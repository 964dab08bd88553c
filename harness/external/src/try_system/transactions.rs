//! The part of `perjury try` that sends transactions.

use perjury_core::Value;
use serde_json::{Value as Json, json};

use super::markers::Marker;
use super::{Answer, LAG_LIMIT, Result, Sent, Trial};

/// The steps that write, with the workloads that need them.
const STEPS: [(&str, &str); 3] = [
    ("append", "txn-append"),
    ("w", "txn-register and long-fork"),
    ("add", "bank"),
];

const RESULT_HINT: &str = "the result of `txn` is the value of its read, or a list of values if it has several reads; a driver \
                           returns the steps with these values filled in";

/// The transactions that tried one kind of step.
struct StepResult {
    exchanges: Vec<(String, Sent, Answer)>,
    /// What was wrong with the last of them, and a hint.
    problem: Option<(String, &'static str)>,
}

impl Trial<'_, '_> {
    /// Whether `txn` reads what steps of this kind wrote.
    pub(crate) fn supports_step(mut self, step: &str) -> bool {
        self.await_first_response()
            .and_then(|_| self.try_leader())
            .and_then(|()| self.try_step(step))
            .is_ok_and(|trial| trial.problem.is_none())
    }

    /// A file need not support every kind of step. One that fails is a mistake if the template names it, or if none works.
    pub(super) fn try_transactions(&mut self) -> Result<()> {
        if !self.has_operation("txn") || self.is_own("txn") {
            return Ok(());
        }
        let clients = &self.system_file.clients;
        let template = clients.operations.get("txn").filter(|_| !clients.has_driver());
        let source = template.map_or("", |txn| txn.text.template.source());
        let (mut failed, mut works) = (Vec::new(), false);
        for (step, workloads) in STEPS {
            // A file may pad only one kind of step, and amounts are never padded.
            if !workloads
                .split(" and ")
                .any(|workload| self.can_deliver(workload))
            {
                continue;
            }
            // A driver may exit on a step that it does not know.
            if template.is_none() && works {
                self.report
                    .skip(&format!("the `{step}` steps of `txn`, for {workloads}"))?;
                continue;
            }
            let trial = self.try_step(step)?;
            let is_named = ["'", "\""]
                .iter()
                .any(|quote| source.contains(&format!("{quote}{step}{quote}")));
            if trial.problem.is_none() {
                self.offer_marker(Marker::Transaction(step));
                self.show_trial(step, trial)?;
                if !std::mem::replace(&mut works, true) && step != "add" {
                    self.examine_with("txn", "txn", |node, value| {
                        let write =
                            Value::from(vec![step.into(), (&*format!("try-txn-{node}")).into(), value]);
                        (String::new(), vec![write].into())
                    })?;
                }
                self.try_abort(step)?;
            } else if self.last.timed_out {
                self.show_trial(step, trial)?;
                return Ok(self.report.skip("the other steps of `txn`")?);
            } else {
                failed.push((step, workloads, is_named, trial));
            }
        }
        let is_blamed = works || failed.iter().any(|(_, _, is_named, _)| *is_named);
        for (index, (step, workloads, is_named, trial)) in failed.into_iter().enumerate() {
            if is_named || index == 0 && !is_blamed {
                self.show_trial(step, trial)?;
            } else if works {
                self.report.note(&format!(
                    "`txn` does not support `{step}` steps, so do not run {workloads}"
                ))?;
            }
        }
        Ok(())
    }

    /// Writes a key twice, in transactions that have no read, two reads, and one.
    fn try_step(&mut self, step: &str) -> Result<StepResult> {
        let [key, missing] = ["a", "b"].map(|name| format!("try-txn-{step}-{name}{}", self.key_suffix));
        let (first, second) = match step {
            "append" => (json!([5]), json!([5, 6])),
            "add" => (json!(5), json!(11)),
            _ => (json!(5), json!(6)),
        };
        let is_empty = |value: &Json| value.is_null() || *value == json!([]) || step == "add" && *value == 0;
        let mut trial = StepResult {
            exchanges: Vec::new(),
            problem: None,
        };
        // Reads come first in a transaction, with their expected results.
        for (steps, reads) in [
            (json!([[step, key, 5]]), vec![]),
            (
                json!([["r", missing, null], ["r", key, null]]),
                vec![Json::Null, first.clone()],
            ),
            (json!([["r", key, null], [step, key, 6]]), vec![first]),
            (json!([["r", key, null]]), vec![second]),
        ] {
            let is_expected = |result: &Json| {
                reads.iter().enumerate().all(|(index, expected)| {
                    let value = result[index].get(2);
                    value.is_some_and(|value| value == expected || expected.is_null() && is_empty(value))
                })
            };
            let answer = match steps.get(reads.len()) {
                None => self.read_until("txn", "", &steps, is_expected)?,
                Some(_) => self.invoke_anywhere("txn", "", &steps, LAG_LIMIT)?,
            };
            trial.problem = match &answer {
                Answer::Ok(result) if is_expected(result) => None,
                Answer::Ok(result) => Some((
                    format!(
                        "`txn` returned {result}, but its reads should be {}",
                        json!(reads)
                    ),
                    RESULT_HINT,
                )),
                _ => Some(("`txn` did not succeed on a healthy cluster".to_owned(), "")),
            };
            trial
                .exchanges
                .push((format!("`txn` with the steps {steps}"), self.last.clone(), answer));
            if trial.problem.is_some() {
                break;
            }
        }
        Ok(trial)
    }

    fn show_trial(&mut self, step: &str, trial: StepResult) -> Result<()> {
        for (what, sent, answer) in trial.exchanges {
            self.last = sent;
            self.show_exchange(&what, &answer)?;
        }
        match trial.problem {
            Some((what, hint)) => self.report_response(&what, hint),
            None => Ok(self
                .report
                .ok(&format!("`txn` reads what its `{step}` steps wrote"))?),
        }
    }
}
