//! Turns a workload's calls into requests to a driver, and its responses into the runner's `Answer`s.

use std::collections::BTreeMap;
use std::time::Instant;

use perjury_checker::history::PRECONDITION_FAILED;
use perjury_checker::{Function, Value};
use perjury_engine::event_loop::Inbox;
use perjury_runner::{Answer, FinishedTest, Input, PROBE_KEY, Receipt};
use perjury_verdict::UnreadableResponses;
use perjury_verdict::requests::Contact;
use perjury_workloads::Call;
use perjury_workloads::kafka::{COMPACTED, LOG_TXN, WATCH, WATCH_MS};
use serde_json::Value as Json;

use super::ExternalCluster;
use super::stray_values::StrayValues;
use crate::unreadable::Unreadable;
use perjury_clients::meaning::{Offsets, Outcome, history_result, is_false, without_objects};
use perjury_clients::message::{PRECONDITION, Request, Response, is_unsent};
use perjury_clients::protocol::abbreviate;
use perjury_system_file::padding;
use perjury_system_file::{key_of, required_keys};

const MAX_PLACEHOLDER_CHARS: usize = 60;

/// Probes write values above this, which no workload reaches.
const FIRST_PROBE_VALUE: i64 = 1 << 30;

/// State from earlier responses that is needed to interpret later ones.
#[derive(Debug, Default)]
pub(super) struct ResponseState {
    unreadable: BTreeMap<String, UnreadableResponses>,
    offsets: Offsets,
    /// The result of reading an unwritten key, if it is not null: `-1` or `"not found"`.
    placeholder: Option<Json>,
    /// Whether the workload has begun.
    has_begun: bool,
    pub strays: StrayValues,
}

impl ResponseState {
    /// Adds the responses that could not be interpreted to a run's results.
    pub fn finish(&mut self, finished: &mut FinishedTest) {
        finished.unreadable = std::mem::take(&mut self.unreadable);
        finished.coverage.add_gaps(self.strays.gap());
    }

    /// The result of a named workload's operation, as the history has it.
    fn result(&mut self, workload: &str, call: &Call, returned: &Json) -> Result<Json, Unreadable> {
        let (f, argument) = (key_of(workload, &call.f), to_json(&call.value));
        if matches!(f, "write" | "delete") && workload != WATCH {
            return Ok(Json::Null);
        }
        let result = history_result(f, &argument, returned)?;
        if matches!(f, "read" | "members") && &*call.key == PROBE_KEY {
            self.strays.on_read(PROBE_KEY, &result);
        }
        if f == "read" && &*call.key == PROBE_KEY {
            let is_empty_counter = result == 0 && required_keys(workload).contains(&"increment");
            if !self.has_begun && !result.is_null() && result.as_i64() <= Some(0) && !is_empty_counter {
                self.placeholder = Some(result.clone());
            }
        } else if f == "read" {
            // A string may include the key.
            let matches =
                |placeholder: &Json| *placeholder == result || placeholder.is_string() && result.is_string();
            self.reject_placeholder(matches)?;
        } else {
            let recorded = self.offsets.record(f, &call.key, &argument, returned, &result);
            recorded.map_err(Unreadable::systematic)?;
        }
        Ok(result)
    }

    /// Makes a response unreadable if it involves the placeholder, which could mean "missing" or be a phantom.
    fn reject_placeholder(&self, applies: impl Fn(&Json) -> bool) -> Result<(), Unreadable> {
        let Some(placeholder) = self
            .placeholder
            .as_ref()
            .filter(|placeholder| applies(placeholder))
        else {
            return Ok(());
        };
        Err(Unreadable::systematic(format!(
            "`read` returns {} for a key that was never written; if that means \"missing\", make its expression or the \
             driver return nothing instead",
            abbreviate(&placeholder.to_string(), MAX_PLACEHOLDER_CHARS)
        )))
    }
}

pub(super) fn success(value: Value) -> Answer {
    Answer::Ok {
        value,
        version: None,
        term: 0,
        quorum: None,
    }
}

pub(super) fn unknown(why: &str) -> Answer {
    Answer::Unknown { error: why.into() }
}

fn failure(why: &str) -> Answer {
    Answer::Failed {
        error: why.into(),
        observed: None,
        version: None,
    }
}

fn to_json(value: &Value) -> Json {
    serde_json::to_value(value).unwrap_or_default()
}

impl ExternalCluster {
    fn messaging_probe(&self) -> Option<&'static str> {
        Some(perjury_workloads::find(&self.workload)?.messaging?.probe)
    }

    /// The runner's probes are reads. A system without those gets one of the workload's operations, on the probes' key.
    /// Returns `None` if no operation is known to be harmless.
    pub(super) fn adapt_probe(&self, call: Call, attempt: u64) -> Option<Call> {
        let offers_read = self.embedded.is_none() && self.operations().iter().any(|f| f == "read");
        if call.f != Function::Read || &*call.key != PROBE_KEY || offers_read {
            return Some(call);
        }
        let (f, value) = match (
            self.messaging_probe(),
            self.system_file.own_workload(&self.workload),
        ) {
            (Some(f @ ("write" | "acquire")), _) => {
                (f.into(), Value::Int(FIRST_PROBE_VALUE + attempt as i64))
            }
            (Some("poll"), _) => ("poll".into(), Value::Int(0)),
            (Some(f), _) => (f.into(), Value::Nil),
            (_, Some(table)) => (Function::Other(table.finals.first()?.as_str().into()), Value::Nil),
            _ if required_keys(&self.workload) == ["txn"] => {
                let step = Value::from(vec!["r".into(), Value::Text(call.key), Value::Nil]);
                return Some(Call {
                    f: Function::Txn,
                    key: "".into(),
                    value: vec![step].into(),
                });
            }
            _ => return Some(call),
        };
        Some(Call { f, value, ..call })
    }

    /// Completes the request for a call. `addressed` has its id, client and node.
    pub(super) fn request_for(&mut self, call: &Call, timeout_ms: u64, addressed: Request) -> Request {
        let has_driver = self.clients.is_some() || self.embedded.is_some();
        let mut request = Request {
            leader: self.known_leader().map(|leader| leader.to_string()),
            f: if has_driver {
                call.f.name()
            } else {
                key_of(&self.workload, &call.f)
            }
            .to_owned(),
            key: call.key.to_string(),
            timeout_ms,
            setup: self.layout.from_setup.clone(),
            // An attempt that follows a rejected one has less time.
            listen_ms: (call.f.name() == WATCH).then(|| WATCH_MS.min(timeout_ms * 2 / 3)),
            ..addressed
        };
        match (&call.f, &call.value) {
            (Function::Cas, Value::List(pair)) => {
                request.old = pair.first().map(to_json).unwrap_or_default();
                request.new = pair.get(1).map(to_json).unwrap_or_default();
            }
            (_, value) => request.value = to_json(value),
        }
        self.responses.strays.on_request(&request);
        request.request_id = self.new_request_id(&request.f);
        request.connection = self.deliveries.connection(&request, self.procedures.is_ending);
        if !has_driver {
            request.delivery = self
                .deliveries
                .choose(&self.system_file, &request, self.procedures.is_ending);
            self.sessions.number(&self.system_file, &mut request);
        }
        if let Some(size) = self.deliveries.driver_value_size(&self.system_file) {
            for argument in [&mut request.value, &mut request.old, &mut request.new] {
                padding::pad_argument(argument, size);
            }
        }
        request
    }

    /// Passes the response to a client's attempt on to the runner.
    pub(super) fn on_response(&mut self, response: Response, inbox: &mut Inbox) {
        let Some(response) = self.resends.on_response(response, Instant::now()) else {
            return;
        };
        let attempt = response.id;
        let recipient = self.recipients.remove(&attempt);
        let call = inbox.take_pending(attempt);
        let variant = self
            .deliveries
            .variants
            .finish(attempt, response.ok && call.is_some());
        if let Some(call) = call {
            let responder = response.node.as_deref().and_then(|node| node.parse().ok());
            if let Some(node) = responder.or(recipient).filter(|_| response.ok) {
                self.resend_after_restart(node);
            }
            if let Some(node) = recipient {
                self.check_login(node, &response);
            }
            self.sessions.on_response(&response);
            if &*call.key == PROBE_KEY {
                self.forms.count_probe(&response);
            }
            let form = response.details.as_ref().and_then(|details| details.form);
            let contact = match response.responded {
                Some(true) if response.temporary => Contact::Busy,
                Some(true) => Contact::Responded,
                Some(false) => Contact::NoResponse,
                None => Contact::NotStated,
            };
            let answer = self.conclude(&call, response);
            let receipt = Receipt {
                responder: responder.or(recipient),
                contact,
                is_unreadable: answer.is_err(),
                variant,
                form,
            };
            let answer = answer.unwrap_or_else(|unreadable| self.count_unreadable(&call, unreadable));
            let answer = self.secrets.mask_answer(&call, answer);
            inbox.push(Input::Reported {
                attempt,
                answer,
                receipt,
            });
        }
    }

    fn count_unreadable(&mut self, call: &Call, mut unreadable: Unreadable) -> Answer {
        unreadable.reason = self.secrets.redact(&unreadable.reason);
        let answer = unknown(&unreadable.reason);
        if &*call.key != PROBE_KEY {
            unreadable.add_to(
                self.responses
                    .unreadable
                    .entry(call.f.name().to_owned())
                    .or_default(),
            );
        }
        answer
    }

    /// Classifies a driver's response for the runner.
    fn conclude(&mut self, call: &Call, mut response: Response) -> Result<Answer, Unreadable> {
        let (f, is_probe) = (call.f.name(), &*call.key == PROBE_KEY);
        let is_lock = f == "acquire" && self.messaging_probe().is_some();
        self.responses.has_begun |= !is_probe;
        if let Some(size) = self.deliveries.driver_value_size(&self.system_file) {
            response.value = padding::restore(f, response.value, size, || false);
        }
        match Outcome::of_response(response) {
            Outcome::Ok(result) if is_lock && !is_probe && is_false(&result) => {
                Ok(failure(PRECONDITION_FAILED))
            }
            Outcome::Ok(result) => self.value_of(call, result).map(success),
            Outcome::Failed(why) if why == PRECONDITION && f == "acquire" && is_probe => {
                Ok(success(Value::Nil))
            }
            Outcome::Failed(why)
                if why == PRECONDITION && matches!(call.f, Function::Cas | Function::Other(_)) =>
            {
                // The built-in driver may have compared with a placeholder.
                let expects_nothing = call.f == Function::Cas && to_json(&call.value)[0].is_null();
                let compared = self.responses.reject_placeholder(|_| expects_nothing);
                compared.map(|()| failure(PRECONDITION_FAILED))
            }
            Outcome::Failed(why) if f == WATCH && why.to_lowercase().contains(COMPACTED) => {
                Ok(failure(COMPACTED))
            }
            // A rejected compare-and-set is not retried, since its comparison may have failed. Nor is an aborted transaction,
            // whose writes must never be seen.
            Outcome::Failed(why)
                if (matches!(call.f, Function::Cas | Function::Txn) || f == LOG_TXN) && !is_unsent(&why) =>
            {
                Ok(failure(&why))
            }
            Outcome::Failed(why) => Ok(Answer::Unavailable {
                error: why.into(),
                leader: None,
            }),
            Outcome::Indeterminate(why) => Ok(unknown(&why)),
            Outcome::Unreadable(why) => Err(why.into()),
        }
    }

    /// The value of a successful call in the history, or why its result is unreadable.
    fn value_of(&mut self, call: &Call, result: Json) -> Result<Value, Unreadable> {
        let result = match call.f {
            _ if self.messaging_probe().is_some() && &*call.key == PROBE_KEY => Json::Null,
            _ if self.system_file.own_workload(&self.workload).is_some() => without_objects(result),
            _ if !required_keys(&self.workload).is_empty() => {
                self.responses.result(&self.workload, call, &result)?
            }
            // Rust and Maelstrom workloads get the client's result unchanged.
            Function::Read | Function::Txn | Function::Other(_) => result,
            _ => Json::Null,
        };
        serde_json::from_value(result)
            .map_err(|error| format!("`{}` did not return a value: {error}", call.f.name()).into())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_placeholder_for_an_unwritten_key_is_not_a_phantom() {
        for (workload, unwritten, returned, is_readable) in [
            ("register", json!(-1), json!(-1), false),
            ("register", json!(0), json!("0"), false),
            ("register", json!("probe not found"), json!("k0 not found"), false),
            ("register", json!(-1), json!(-2), true),
            ("register", json!("not found"), json!(7), true),
            ("register", Json::Null, json!("garbage"), true),
            ("register", json!(999), json!(999), true),
            ("counter", json!(0), json!(0), true),
        ] {
            let mut state = ResponseState::default();
            let mut read = |key: &str, returned| {
                let call = Call {
                    f: Function::Read,
                    key: key.into(),
                    value: Value::Nil,
                };
                state.result(workload, &call, returned).is_ok()
            };
            assert!(read(PROBE_KEY, &unwritten));
            assert_eq!(
                read("k0", &returned),
                is_readable,
                "{workload} {unwritten} {returned}"
            );
        }
    }
}
