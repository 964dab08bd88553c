//! Turns a workload's calls into requests to a driver, and its responses into the runner's `Answer`s.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use perjury_clients::protocol::secrets::Secrets;
use perjury_core::history::{ACKNOWLEDGED, PRECONDITION_FAILED};
use perjury_core::{Function, Value};
use perjury_model::{Model, ModelWorkload};
use perjury_nemesis::Node;
use perjury_runner::{Answer, FinishedTest, Input, PROBE_KEY, Receipt};
use perjury_verdict::UnreadableResponses;
use perjury_verdict::requests::Contact;
use perjury_verdict::responses::Ambiguity;
use perjury_verdict::{DoubtKind, Phase};
use perjury_workloads::kafka::{COMPACTED, LOG_TXN, WATCH, WATCH_MS};
use perjury_workloads::table::{self, Step, TableWorkload};
use perjury_workloads::{Call, Gap, GapKind};
use serde_json::Value as Json;

use super::objects::{Next, Objects};
use super::responses::HeldResponses;
use super::sessions::Sessions;
use super::stray_values::StrayValues;
use crate::load::{Deliveries, Resends};
use crate::unreadable::Unreadable;
use perjury_clients::meaning::{
    Offsets, Outcome, history_result, is_false, oldest_revision, without_objects,
};
use perjury_clients::message::{PRECONDITION, RawExchange, Request, Response, is_unsent, new_request_id};
use perjury_clients::protocol::abbreviate;
use perjury_system_file::padding;
use perjury_system_file::{SystemFile, key_of, required_keys};

const MAX_PLACEHOLDER_CHARS: usize = 60;

const MAX_EXCHANGE_CHARS: usize = 240;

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

/// The clients' operations, from their calls to their answers.
pub(super) struct Calls {
    system_file: Arc<SystemFile>,
    secrets: Arc<Secrets>,
    pub workload: String,
    /// Whether a probe can be a `read`.
    offers_read: bool,
    deliveries: Deliveries,
    pub resends: Resends,
    pub sessions: Sessions,
    /// How often a program has been started again.
    pub restarts: u32,
    pub objects: Objects,
    model: Option<Arc<Model>>,
    /// For the workload `table`: whether its steps are SQL.
    table_is_sql: Option<bool>,
    /// The requests of the latest call in the opening of a model's test.
    last_exchanges: Vec<RawExchange>,
    /// The node of each pending attempt. With roles, it may be another than the runner chose.
    recipients: HashMap<u64, Node>,
    pub held: HeldResponses,
    pub responses: ResponseState,
}

impl Calls {
    /// How long a watch listens. Its timeout has to leave time for the response.
    fn listen_ms(&self, timeout_ms: u64) -> u64 {
        let wanted_ms = match self.resends.phase {
            Phase::Main => self.deliveries.load.listen_ms(),
            _ => WATCH_MS,
        };
        wanted_ms.min(timeout_ms - timeout_ms.div_ceil(3).min(WATCH_MS / 2))
    }

    /// `operations` are those that the driver supports.
    pub fn new(
        system_file: &Arc<SystemFile>,
        secrets: &Arc<Secrets>,
        workload: String,
        deliveries: Deliveries,
        resends: Resends,
        operations: &[String],
    ) -> Self {
        Calls {
            system_file: Arc::clone(system_file),
            secrets: Arc::clone(secrets),
            objects: Objects::new(system_file),
            model: system_file.model(&workload).cloned(),
            last_exchanges: Vec::new(),
            restarts: 0,
            table_is_sql: system_file
                .table
                .as_ref()
                .filter(|_| workload == table::NAME)
                .map(|table| table.is_sql),
            workload,
            offers_read: system_file.modelled("read").is_none()
                && !system_file.clients.embedded
                && operations.iter().any(|f| f == "read"),
            deliveries,
            resends,
            sessions: Sessions::after(crate::running::new_offset(system_file)),
            recipients: HashMap::new(),
            held: HeldResponses::default(),
            responses: ResponseState::default(),
        }
    }

    fn step_of(&self, call: &Call) -> Option<(Step, bool)> {
        self.table_is_sql
            .and_then(|is_sql| Some((Step::parse(&call.f, &call.value)?, is_sql)))
    }

    fn messaging_probe(&self) -> Option<&'static str> {
        Some(perjury_workloads::find(&self.workload)?.messaging?.probe)
    }

    /// The runner's probes are reads. A system without those gets one of the workload's operations, on the probes' key.
    /// Returns `None` if no operation is known to be harmless.
    pub(super) fn adapt_probe(&self, call: Call, attempt: u64) -> Option<Call> {
        if let Some(model) = self.model.as_ref().filter(|_| call.f == Function::Read) {
            return ModelWorkload::probe(model).map(|read| Call {
                key: call.key,
                ..read
            });
        }
        if self.table_is_sql.is_some() && call.f == Function::Read {
            return Some(TableWorkload::ping(PROBE_KEY));
        }
        if call.f != Function::Read || &*call.key != PROBE_KEY || self.offers_read {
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

    /// The function and the argument of a request that shows the state of a key, and changes nothing.
    pub(super) fn read_of_state(&self) -> Option<(String, Json)> {
        if let Some(model) = &self.model {
            return ModelWorkload::probe(model).map(|read| (read.f.name().to_owned(), to_json(&read.value)));
        }
        let f = match self.system_file.clients.has_driver() {
            true => "read",
            false => key_of(&self.workload, &Function::Read),
        };
        let keys = required_keys(&self.workload);
        (keys.contains(&"read") || keys.contains(&"members")).then(|| (f.to_owned(), Json::Null))
    }

    /// A result of `f` with the numbers that were padded for a driver. The built-in driver has restored them itself.
    pub(super) fn without_padding(&self, f: &str, result: Json) -> Json {
        match self.deliveries.driver_value_size(&self.system_file) {
            Some(size) => padding::restore(f, result, size, || false),
            None => result,
        }
    }

    /// Completes the request for a call. `addressed` has its id, client, node, leader, timeout and values from `setup`.
    pub(super) fn request_for(&mut self, call: &Call, addressed: Request, is_ending: bool) -> Request {
        // The argument may be an earlier result.
        let call = &Call {
            value: self.secrets.unmask(&call.value),
            ..call.clone()
        };
        let has_driver = self.system_file.clients.has_driver();
        let mut request = Request {
            f: if has_driver {
                call.f.name()
            } else {
                key_of(&self.workload, &call.f)
            }
            .to_owned(),
            key: call.key.to_string(),
            raw: self.model.is_some() && !has_driver && self.resends.phase == Phase::Start,
            // An attempt that follows a rejected one has less time.
            listen_ms: (call.f.name() == WATCH && self.model.is_none())
                .then(|| self.listen_ms(addressed.timeout_ms)),
            ..addressed
        };
        match (&call.f, &call.value) {
            (Function::Cas, Value::List(pair)) => {
                request.old = pair.first().map(to_json).unwrap_or_default();
                request.new = pair.get(1).map(to_json).unwrap_or_default();
            }
            (_, value) => request.value = to_json(value),
        }
        if let Some((step, is_sql)) = self.step_of(call) {
            (request.f, request.value) = (table::NAME.to_owned(), step.request(&call.key, is_sql));
        }
        self.responses.strays.on_request(&request);
        request.args = self
            .model
            .as_ref()
            .and_then(|model| Some(model.operation(&request.f)?.named_arguments(&request.value)));
        request.request_id = self.new_request_id(&request.f);
        request.connection = self.deliveries.connection(&request, is_ending);
        if !has_driver {
            request.delivery = self.deliveries.choose(&self.system_file, &request, is_ending);
            request.delivery.owner =
                (!self.system_file.clients.idempotent.is_empty()).then_some(request.client);
            if !self.system_file.clients.login.is_empty() {
                request.delivery.restarts = self.restarts;
            }
            self.sessions.number(&self.system_file, &mut request);
        }
        if let Some(size) = self.deliveries.driver_value_size(&self.system_file) {
            for argument in [&mut request.value, &mut request.old, &mut request.new] {
                padding::pad_argument(argument, size);
            }
        }
        if self.model.is_some() && request.key == PROBE_KEY && self.system_file.clients.create.is_none() {
            // Only the workload's keys are sure to exist.
            "k0".clone_into(&mut request.key);
        }
        request
    }

    /// A random UUID, if the operation is idempotent or its requests use one.
    pub fn new_request_id(&self, operation: &str) -> Option<String> {
        let system_file = &self.system_file;
        (system_file.clients.is_idempotent(operation) || system_file.needs_request_id(operation))
            .then(new_request_id)
    }

    /// The node that an attempt was sent to.
    pub fn recipient(&self, attempt: u64) -> Option<Node> {
        self.recipients.get(&attempt).copied()
    }

    /// Returns the first step of an attempt.
    pub fn begin(&mut self, request: Request, recipient: Node) -> Next {
        self.recipients.insert(request.id, recipient);
        self.objects.prepare(request)
    }

    /// Adds the objects and the unreadable responses to a run's results, and its exchange to a disagreement with the model.
    pub fn finish_run(&mut self, finished: &mut FinishedTest) {
        self.responses.finish(finished);
        finished.set_objects(std::mem::take(&mut self.objects.created));
        finished.doubts.extend(self.objects.doubts(&self.system_file));
        let has_other_result = |(f, results): &(&String, &[Json; 2])| {
            let operation = self.model.as_ref().and_then(|model| model.operation(f));
            operation.is_some_and(|one| one.history_result(&results[0]) != one.history_result(&results[1]))
        };
        if let Some((f, _)) = self.resends.other_results().find(has_other_result) {
            let message = format!(
                "two attempts of one `{f}` returned different results, and the model has checked only the first\n\
                 hint: if the response to a resend has no result, let `ok` under [client] reject it"
            );
            finished
                .coverage
                .add_gaps([Gap::new(GapKind::NoResends, message)]);
        }
        for doubt in finished
            .doubts
            .iter_mut()
            .filter(|one| one.kind == DoubtKind::WrongModel)
        {
            for RawExchange { sent, got } in &self.last_exchanges {
                let [sent, got] = [sent, &got.describe(usize::MAX)]
                    .map(|text| abbreviate(&self.secrets.redact(text), MAX_EXCHANGE_CHARS));
                doubt.message += &format!("\nrequest: {sent}\nresponse: {got}");
            }
        }
    }

    /// The runner's input for the response to a call, and the node that handled it.
    pub fn finish(&mut self, call: Option<&Call>, response: Response) -> Option<(Input, Option<Node>)> {
        let attempt = response.id;
        let recipient = self.recipients.remove(&attempt);
        let variant = self
            .deliveries
            .variants
            .finish(attempt, response.ok && call.is_some());
        let call = call?;
        self.sessions.on_response(&response);
        if &*call.key != PROBE_KEY {
            self.last_exchanges.clone_from(&response.raw);
        }
        let responder = response
            .node
            .as_deref()
            .and_then(|node| node.parse().ok())
            .or(recipient);
        let (details, may_expire) = (response.details.as_ref(), !self.system_file.clients.never_renews);
        let (form, ambiguity) = details.map_or((None, None), |details| (details.form, details.ambiguity));
        let is_refused =
            details.is_some_and(|details| details.is_denied && may_expire || details.is_throttled);
        let is_declined = details.is_some_and(|details| details.is_declined);
        let lacks_status = details.is_some_and(|details| details.lacks_status);
        let contact = match response.responded {
            Some(true) if response.temporary => Contact::Busy,
            Some(true) => Contact::Responded,
            Some(false) => Contact::NoResponse,
            None => Contact::NotStated,
        };
        let answer = self.conclude(call, response);
        let is_unreadable = answer.is_err();
        let mut answer = answer.unwrap_or_else(|unreadable| self.count_unreadable(call, unreadable));
        let is_redacted = self.secrets.mask_answer(call, &mut answer);
        let receipt = Receipt {
            responder,
            contact,
            is_unreadable,
            variant,
            form,
            ambiguity: is_redacted.then_some(Ambiguity::Redacted).or(ambiguity),
            is_refused,
            is_declined,
            lacks_status,
        };
        Some((
            Input::Reported {
                attempt,
                answer,
                receipt,
            },
            responder,
        ))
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
        response.value = self.without_padding(f, response.value);
        match Outcome::of_response(response) {
            Outcome::Ok(result) if is_lock && !is_probe && is_false(&result) => {
                Ok(failure(PRECONDITION_FAILED))
            }
            Outcome::Ok(result) => self.value_of(call, result).map(success),
            // A step that failed may have ended its transaction.
            Outcome::Failed(why) if self.table_is_sql.is_some() && !is_probe => Ok(failure(&why)),
            Outcome::Failed(why)
                if why == PRECONDITION && (f == "acquire" || self.model.is_some()) && is_probe =>
            {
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
                Ok(Answer::Failed {
                    error: COMPACTED.into(),
                    observed: None,
                    version: oldest_revision(&why),
                })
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
        if let Some(model) = &self.model {
            let operation = model.operation(call.f.name());
            return Ok(operation.map_or(ACKNOWLEDGED.into(), |one| one.history_result(&result)));
        }
        if let Some((step, is_sql)) = self.step_of(call) {
            return step.result(&call.key, is_sql, &result).map_err(|form| {
                format!(
                    "the step `{}` did not return {form}: {}",
                    call.f,
                    abbreviate(&result.to_string(), MAX_PLACEHOLDER_CHARS)
                )
                .into()
            });
        }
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
