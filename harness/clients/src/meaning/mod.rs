//! The classification of responses, for all operations and protocols. `docs/reference/protocols.md` has it as a table.
//!
//! It has two steps, because the built-in protocols run in a process of their own:
//!
//! 1. `Rules::classify` turns a server's response into an [`Outcome`]. A driver or a Rust client does this itself.
//! 2. [`Outcome::of_response`] and [`history_result`] check what any of them reports, and give each result one form.

mod offsets;
mod results;
#[cfg(test)]
mod tests;

use minijinja::value::Serde;
use minijinja::{Value, context};
use perjury_workloads::kafka::COMPACTED;
use perjury_workloads::operations::{self, Kind};
use serde_json::Value as Json;

use super::message::{PRECONDITION, Response, SETUP};
use crate::protocol::grpc::outcome_fields;
use crate::protocol::{Exchange, Reply, json};
use perjury_system_file::{Expression, RequestTemplate, SystemFile, is_true};

pub use offsets::Offsets;
pub use results::{history_result, is_false, is_read, without_objects};
pub(super) use results::{normalize, with_reads};

/// How much of a response an error quotes.
pub(super) const MAX_QUOTED_CHARS: usize = 160;

/// The prefix of an error that is a definite failure only because the system file's `fail` matches it.
const CLAIMED: &str = "said: ";

/// The outcome of one request.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// It took effect, with this result.
    Ok(Json),
    /// It definitely had no effect.
    Failed(String),
    /// It may have taken effect.
    Indeterminate(String),
    /// Indeterminate too, but the system reported no error: the system file or the driver cannot interpret the response.
    Unreadable(String),
}

impl Outcome {
    /// The outcome that a driver reports.
    pub fn of_response(response: Response) -> Self {
        match (response.fail, response.info) {
            (_, Some(why)) if response.unreadable => Outcome::Unreadable(why),
            (_, Some(why)) => Outcome::Indeterminate(why),
            (Some(why), None) => Outcome::Failed(why),
            (None, None) if response.ok => Outcome::Ok(response.value),
            (None, None) => Outcome::Indeterminate("no-answer".to_owned()),
        }
    }

    /// The built-in driver's response with this outcome.
    pub fn into_response(self) -> Response {
        let mut response = Response::default();
        match self {
            Outcome::Ok(value) => (response.ok, response.value) = (true, value),
            Outcome::Failed(why) => response.fail = Some(why),
            Outcome::Indeterminate(why) => response.info = Some(why),
            Outcome::Unreadable(why) => (response.info, response.unreadable) = (Some(why), true),
        }
        response
    }
}

fn kind_of(system_file: &SystemFile, f: &str) -> Kind {
    let mut finals = system_file.workloads.iter().flat_map(|table| &table.finals);
    match operations::find(f) {
        Some(row) => row.kind,
        None if f == SETUP => Kind::Setup,
        None if finals.any(|name| name == f) => Kind::Read,
        None => Kind::Call,
    }
}

/// What a system file says about the responses to one operation.
#[derive(Clone, Copy)]
pub struct Rules<'a> {
    f: &'a str,
    kind: Kind,
    /// The operation's key, which expressions can use.
    key: &'a str,
    ok: Option<&'a Expression>,
    fail: Option<&'a Expression>,
    /// The expression that gives the result.
    result: Option<&'a Expression>,
}

impl<'a> Rules<'a> {
    pub fn new(system_file: &'a SystemFile, f: &'a str) -> Self {
        let clients = &system_file.clients;
        Rules {
            f,
            kind: kind_of(system_file, f),
            key: "",
            ok: clients.ok.as_ref(),
            fail: clients.fail.as_ref(),
            result: clients
                .operations
                .get(f)
                .and_then(|operation| operation.meaning.as_ref()),
        }
    }

    pub fn for_key(self, key: &'a str) -> Self {
        Rules { key, ..self }
    }

    /// The rules for one of the operation's equivalent requests.
    pub fn for_variant(self, request: &'a RequestTemplate) -> Self {
        Rules {
            result: request.meaning.as_ref(),
            ..self
        }
    }

    /// The rules for a request that precedes the operation's last one. It only has to succeed.
    pub fn for_earlier_request(self) -> Self {
        Rules {
            kind: Kind::Write,
            result: None,
            ..self
        }
    }

    pub fn classify(&self, exchange: &Exchange) -> Outcome {
        match exchange {
            Exchange::Answered(reply) => self.classify_reply(reply),
            Exchange::NotDone(why) => Outcome::Failed(why.clone()),
            Exchange::Unknown(why) => Outcome::Indeterminate(why.clone()),
        }
    }

    pub fn classify_reply(&self, reply: &Reply) -> Outcome {
        self.apply_table(reply).unwrap_or_else(Outcome::Unreadable)
    }

    /// The rows of the table, in its order. An error means that the response is unreadable.
    fn apply_table(&self, reply: &Reply) -> Result<Outcome, String> {
        let (kind, status) = (self.kind, reply.status);
        let summary = || reply.summary_line(MAX_QUOTED_CHARS);
        let indeterminate = || Ok(Outcome::Indeterminate(summary()));
        let context = context! { key => self.key, ..answer_context(reply) };
        // Some services also use NOT_FOUND when they have no leader.
        let is_grpc_not_found =
            reply.is_grpc && reply.code == "NOT_FOUND" && !reply.text.to_lowercase().contains("leader");
        let is_not_found = kind.reads() && (status == 404 || is_grpc_not_found);
        let has_error_field = reports_error(&reply.json);
        let holds = |key: &str, rule: Option<&Expression>| match rule.map(|rule| rule.evaluate(&context)) {
            Some(Ok(value)) => Ok(Some(is_true(&value))),
            // An error often lacks the fields that a rule reads, and is no success anyway.
            Some(Err(_)) if !is_not_found && (reply.error.is_some() || has_error_field) => Ok(Some(false)),
            Some(Err(why)) => Err(format!("`{key}`: {why}")),
            None => Ok(None),
        };

        // A gRPC error has no message, so `not json.success` would hold for every one of them, even for a timeout.
        let is_grpc_error = reply.is_grpc && reply.error.is_some();
        let unforeseen = || Reply::of_error("?".to_owned(), "?".to_owned());
        let is_about_message =
            |rule: &Expression| is_grpc_error && rule.names().iter().all(|name| name == "json");
        let fail = self
            .fail
            .filter(|fail| !(is_about_message(fail) || is_grpc_error && accepts(fail, &unforeseen())));
        if holds("fail", fail)? == Some(true) {
            return Ok(Outcome::Failed(format!("{CLAIMED}{}", summary())));
        }
        match (kind, status) {
            // RFC 9110, section 15.5.13: after 412, the method was not applied. No check relies on a rejected `acquire` or
            // `release` having had no effect.
            (Kind::Cas, 412) | (Kind::Acquire, 409 | 412 | 423) | (Kind::Release, 404 | 409 | 410 | 412) => {
                return Ok(precondition());
            }
            (Kind::Watch, 410) => return Ok(Outcome::Failed(COMPACTED.to_owned())),
            _ => {}
        }
        if holds("ok", self.ok.filter(|ok| !is_about_message(ok)))? == Some(false) {
            return indeterminate();
        }
        if is_not_found {
            return Ok(Outcome::Ok(Json::Null));
        }
        if reply.error.is_some() && !self.ok.is_some_and(|ok| names_status(ok, reply)) {
            return indeterminate();
        }
        if reply.error.is_some() && !(200..400).contains(&status) {
            // An error that `ok` explicitly accepts describes the state of a key. It neither has a value nor acknowledges a
            // write.
            return match (kind, status) {
                (Kind::Read | Kind::Watch | Kind::Setup, _) | (Kind::Delete, 404 | 410) => {
                    Ok(Outcome::Ok(Json::Null))
                }
                (Kind::Delete, _) if is_grpc_not_found => Ok(Outcome::Ok(Json::Null)),
                (Kind::Cas, ..500) if self.result_of(reply, &context) == Ok(precondition()) => {
                    Ok(precondition())
                }
                _ => indeterminate(),
            };
        }
        if has_error_field && !self.ok.is_some_and(|ok| names_error_field(ok, reply)) {
            return indeterminate();
        }
        if reply.is_grpc {
            return self.result_of_grpc(reply, &context);
        }
        self.result_of(reply, &context)
    }

    /// The outcome of a gRPC response with the status OK, whose fields may still report an error.
    fn result_of_grpc(&self, reply: &Reply, context: &Value) -> Result<Outcome, String> {
        let is_interpreted = |field: &str| {
            let uses = |rule: &&Expression| outcome_fields::is_used(field, rule);
            // `json.err != 'WrongLeader'` also accepts errors that its author never considered.
            let mut unforeseen = reply.clone();
            let code = outcome_fields::make_unforeseen(&mut unforeseen.json, field)
                .filter(|_| outcome_fields::is_conventional(field));
            let names_code =
                |rule: &Expression| code.as_ref().is_none_or(|code| rule.source().contains(code));
            let mut conditions = self
                .ok
                .into_iter()
                .chain(self.result.filter(|_| !self.kind.reads()))
                .filter(uses);
            conditions.any(|rule| code.is_none() || !accepts(rule, &unforeseen))
                || self.kind.reads() && self.result.filter(uses).is_some_and(names_code)
        };
        if let Some(field) = outcome_fields::rejection(&reply.json, &is_interpreted) {
            let summary = reply.summary_line(MAX_QUOTED_CHARS);
            return Ok(Outcome::Indeterminate(format!(
                "`{field}` suggests an error, and `ok` does not name its value: {summary}"
            )));
        }
        Ok(match self.result_of(reply, context)? {
            // 0 is the default of an integer field.
            Outcome::Ok(value)
                if self.kind.reads() && value == 0 && outcome_fields::is_missing(&reply.json) =>
            {
                Outcome::Ok(Json::Null)
            }
            outcome => outcome,
        })
    }

    /// The outcome of a response that reports no error.
    fn result_of(&self, reply: &Reply, context: &Value) -> Result<Outcome, String> {
        let (f, kind, text) = (self.f, self.kind, reply.text.trim());
        let summary = || reply.summary_line(MAX_QUOTED_CHARS);
        let uses = |name: &str| self.result.is_some_and(|result| result.names().contains(name));
        let is_http = reply.status > 0;
        let lacks_json = is_http && reply.json.is_null() && text != "null";
        // Without a length, an empty body may also be JSON that was cut off.
        let is_empty =
            reply.status == 204 || lacks_json && text.is_empty() && !reply.unframed && uses("json");
        if is_empty && (kind.reads() || kind == Kind::Txn) && !uses("headers") {
            return Ok(Outcome::Ok(Json::Null));
        }
        let result = match self.result {
            Some(_) if lacks_json && uses("json") => {
                return Err(format!("`{f}` did not return JSON: {}", summary()));
            }
            Some(expression) => expression
                .evaluate(context)
                .and_then(|value| to_json(&value))
                .map_err(|why| format!("`{f}`: {why}"))?,
            None => match kind {
                Kind::Cas
                    if reply.json == false || is_http && ["0", "false"].contains(&&*text.to_lowercase()) =>
                {
                    false.into()
                }
                Kind::Write | Kind::Delete | Kind::Cas | Kind::Release | Kind::Setup => {
                    return Ok(Outcome::Ok(Json::Null));
                }
                Kind::Acquire if lacks_json => return Ok(Outcome::Ok(Json::Null)),
                _ if lacks_json && json::is_truncated(text) => {
                    return Err(format!("`{f}` returned incomplete JSON: {}", summary()));
                }
                // An ID such as 1e5 only looks like a float.
                _ if reply.json.is_null() && text != "null"
                    || is_http && f == "generate" && reply.json.is_f64() =>
                {
                    text.into()
                }
                _ => reply.json.clone(),
            },
        };
        let is_negative = result.is_null() || is_false(&result);
        Ok(match kind {
            Kind::Watch if result == COMPACTED => Outcome::Failed(COMPACTED.to_owned()),
            Kind::Read | Kind::Watch | Kind::Txn | Kind::Call => Outcome::Ok(result),
            Kind::Cas if self.result.is_none() => Outcome::Indeterminate(summary()),
            Kind::Cas | Kind::Acquire | Kind::Release if is_negative => precondition(),
            _ if is_negative => Outcome::Indeterminate(summary()),
            Kind::Acquire => Outcome::Ok(result),
            // It may be a revision.
            _ if matches!(f, "write" | "delete") => Outcome::Ok(normalize(result).as_i64().into()),
            _ => Outcome::Ok(Json::Null),
        })
    }
}

/// Whether a `read` takes this error response for a missing key.
pub fn means_missing(system_file: &SystemFile, reply: &Reply) -> bool {
    Rules::new(system_file, "read").classify_reply(reply) == Outcome::Ok(Json::Null)
}

fn precondition() -> Outcome {
    Outcome::Failed(PRECONDITION.to_owned())
}

/// Goes through text, since an expression can compute with 128 bits.
fn to_json(value: &Value) -> Result<Json, String> {
    serde_json::to_string(value)
        .and_then(|text| json::parse(&text))
        .map_err(|error| error.to_string())
}

/// The variables of a response, for expressions.
pub fn answer_context(reply: &Reply) -> Value {
    context! {
        status => reply.status,
        text => reply.text.as_str(),
        json => Value::from(Serde(&reply.json)),
        headers => Value::from(Serde(&reply.headers)),
        code => Value::from(Serde(&reply.code)),
        error => reply.error.as_deref(),
    }
}

/// Many systems report errors with a status of success: `{"error": "no leader"}`.
pub fn reports_error(json: &Json) -> bool {
    json.get("error")
        .is_some_and(|error| is_true(&Value::from(Serde(error))))
}

/// Whether `ok`, which accepts this status or error code, does so explicitly. `status < 500` and `status != 503` do not: they
/// also accept errors that their author never considered.
fn names_status(ok: &Expression, reply: &Reply) -> bool {
    let names = ok.names();
    if reply.status == 0 {
        let unforeseen = Reply::of_error("?".to_owned(), "?".to_owned());
        return ["code", "error", "text"].iter().any(|name| names.contains(*name))
            && !accepts(ok, &unforeseen);
    }
    let unforeseen = Reply {
        status: 599,
        ..reply.clone()
    };
    let mut numbers = ok.source().split(|letter: char| !letter.is_ascii_digit());
    numbers.any(|number| number.parse() == Ok(reply.status)) && !accepts(ok, &unforeseen)
}

/// The same for the `error` field of a JSON body, which some systems set to `"OK"`.
fn names_error_field(ok: &Expression, reply: &Reply) -> bool {
    let mut unforeseen = reply.clone();
    unforeseen.json["error"] = "?".into();
    ok.source().contains("error") && !accepts(ok, &unforeseen)
}

fn accepts(ok: &Expression, reply: &Reply) -> bool {
    ok.evaluate(&answer_context(reply))
        .is_ok_and(|value| is_true(&value))
}
