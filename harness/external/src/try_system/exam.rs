//! The part of `perjury try` that repeats an operation at every node and reads its effect back, as the exam of a test does.

use perjury_clients::meaning::history_result;
use perjury_core::Value;
use perjury_core::words::join_with_and;
use perjury_nemesis::Node;
use perjury_runner::effects::{EffectCheck, Progress, Step, source_of};
use perjury_runtime::{Instant, thread};
use perjury_workloads::Call;
use serde_json::{Value as Json, json};

use super::availability::ATTEMPT_LIMIT;
use super::{Answer, LAG_LIMIT, RETRY_PAUSE, Result, Trial};

/// How an operation did at one node.
#[derive(PartialEq)]
enum Examined {
    Passed,
    Unserved,
    WithoutEffect,
}

impl Trial<'_, '_> {
    /// Examines an operation that has worked at one node. `read` is the name of the operation that reads its keys.
    pub(super) fn examine(&mut self, f: &str, read: &str) -> Result<()> {
        self.examine_with(f, read, |node| (format!("try-{f}-{node}"), Value::Int(1)))
    }

    /// The same, with the key and the value of the first call for each node.
    pub(super) fn examine_with(
        &mut self,
        f: &str,
        read: &str,
        first: impl Fn(Node) -> (String, Value),
    ) -> Result<()> {
        let source = source_of(f, true).filter(|_| self.nodes.len() > 1 && self.key_suffix.is_empty());
        let Some(source) = source else { return Ok(()) };
        let mut passed = Vec::new();
        for node in self.nodes.clone() {
            if self.silent.contains(&node) {
                continue;
            }
            let (key, value) = first(node);
            let update = Call {
                f: source.into(),
                key: key.into(),
                value,
            };
            let mut check = EffectCheck::default();
            check.begin(f, update, Value::Int(2), true);
            match self.examine_at(node, check, read)? {
                Examined::Passed => passed.push(node.to_string()),
                Examined::Unserved => {}
                Examined::WithoutEffect => {
                    let text = format!("{node} acknowledged `{f}`, but a read did not show its effect");
                    return Ok(match self.may_lag() {
                        true => self.report.note(&format!("{text} in {} s", LAG_LIMIT.as_secs())),
                        false => self.report.mistake(&format!(
                            "{text}\nhint: if its response was a rejection, let `ok` under [client] reject it"
                        )),
                    }?);
                }
            }
        }
        let (nodes, count) = (join_with_and(&passed), passed.len());
        Ok(match count {
            0 => self
                .report
                .skip(&format!("`{f}` at each node, since none served it again")),
            _ if count < self.nodes.len() => self.report.note(&format!("`{f}` works only at {nodes}")),
            _ => self.report.ok(&format!("`{f}` works at {nodes}")),
        }?)
    }

    fn examine_at(&mut self, node: Node, mut check: EffectCheck, read: &str) -> Result<Examined> {
        let mut deadline = None;
        while let Some((step, call)) = check.next().cloned() {
            let (f, value) = (call.f.name(), json!(call.value));
            let answer = match (step, f) {
                (Step::Call, _) => {
                    let arguments = match f {
                        "cas" => [Json::Null, value[0].clone(), value[1].clone()],
                        _ => [value.clone(), Json::Null, Json::Null],
                    };
                    let answer = self.send(node, f, &call.key, arguments, ATTEMPT_LIMIT)?;
                    self.silent.extend(self.last.timed_out.then_some(node));
                    answer
                }
                (_, "read") => self.invoke_anywhere(read, &call.key, &value, LAG_LIMIT)?,
                _ => self.invoke_anywhere(f, &call.key, &value, LAG_LIMIT)?,
            };
            let Answer::Ok(result) = answer else {
                return Ok(Examined::Unserved);
            };
            let result = history_result(f, &value, &result).unwrap_or(result);
            match check.on_success(&serde_json::from_value(result).unwrap_or_default()) {
                Progress::Continues => {}
                Progress::Passed => return Ok(Examined::Passed),
                Progress::Missed if Instant::now() >= *deadline.get_or_insert(Instant::now() + LAG_LIMIT) => {
                    break;
                }
                // Only ten reads follow an update.
                Progress::Missed => thread::sleep(3 * RETRY_PAUSE),
            }
        }
        Ok(Examined::WithoutEffect)
    }
}
