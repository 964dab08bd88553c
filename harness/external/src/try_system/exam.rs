//! The part of `perjury try` that repeats an operation at every node and reads its effect back, as the exam of a test does.

use perjury_clients::meaning::history_result;
use perjury_core::Value;
use perjury_core::words::join_with_and;
use perjury_nemesis::Node;
use perjury_runner::effects::{EffectCheck, Progress, Step, source_of};
use perjury_runtime::{Instant, thread};
use perjury_workloads::Call;
use perjury_workloads::kafka::{POLL, WATCH};
use serde_json::{Value as Json, json};

use super::availability::ATTEMPT_LIMIT;
use super::{Answer, LAG_LIMIT, RETRY_PAUSE, Result, Trial};

/// The values begin above those of the other checks.
pub(super) const FIRST_VALUE: i64 = 500;

/// How an operation did at one node.
enum Examined {
    Passed,
    Unserved,
    WithoutEffect,
}

impl Trial<'_, '_> {
    /// Examines an operation that has worked at one node. `read` is the name of the operation that reads its keys.
    pub(super) fn examine(&mut self, f: &str, read: &str) -> Result<()> {
        self.examine_with(f, read, |node, value| {
            (
                format!("try-{f}-{node}"),
                if f == "increment" { Value::Int(1) } else { value },
            )
        })
    }

    /// The same, with the key and the argument of the first call for a node and a new value.
    pub(super) fn examine_with(
        &mut self,
        f: &str,
        read: &str,
        first: impl Fn(Node, Value) -> (String, Value),
    ) -> Result<()> {
        let source = source_of(f, true).filter(|_| self.nodes.len() > 1 && self.key_suffix.is_empty());
        let Some(source) = source else { return Ok(()) };
        let mut passed = Vec::new();
        for node in self.nodes.clone() {
            // A store may take a repeated value for a resend.
            self.last_examined += 2;
            let (key, value) = first(node, Value::Int(self.last_examined));
            let update = Call {
                f: source.into(),
                key: key.into(),
                value,
            };
            let mut check = EffectCheck::default();
            check.begin(f, update, Value::Int(self.last_examined + 1), true);
            match self.examine_at(node, check, read)? {
                Examined::Passed => passed.push(node.to_string()),
                Examined::Unserved => {}
                Examined::WithoutEffect => {
                    let text = format!("{node} acknowledged `{f}`, but a read did not show its effect");
                    // A message has no deadline.
                    return Ok(match self.may_lag() || matches!(f, "enqueue" | POLL | WATCH) {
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

    /// Sends a call to these nodes in turn, until one serves it.
    fn send_to_any(&mut self, nodes: &[Node], f: &str, call: &Call) -> Result<Answer> {
        let (value, mut answer) = (json!(call.value), Answer::Unknown(String::new()));
        let arguments = match f {
            "cas" => [Json::Null, value[0].clone(), value[1].clone()],
            _ => [value, Json::Null, Json::Null],
        };
        for &node in nodes {
            if !answer.is_ok() && !self.silent.contains(&node) {
                answer = self.send(node, f, &call.key, arguments.clone(), ATTEMPT_LIMIT)?;
                self.silent.extend(self.last.timed_out.then_some(node));
            }
        }
        Ok(answer)
    }

    fn examine_at(&mut self, node: Node, mut check: EffectCheck, read: &str) -> Result<Examined> {
        let (mut deadline, mut readers) = (None, self.nodes.clone());
        // A message may be only at the node that got it.
        readers.sort_by_key(|other| *other != node);
        while let Some((step, call)) = check.next().cloned() {
            let (f, value) = (call.f.name(), json!(call.value));
            let answer = match step {
                Step::Prepare => self.invoke_anywhere(f, &call.key, &value, LAG_LIMIT)?,
                Step::Call => self.send_to_any(&[node], f, &call)?,
                Step::Read => {
                    let answer = self.send_to_any(&readers, if f == "read" { read } else { f }, &call)?;
                    readers.rotate_left(1);
                    answer
                }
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
