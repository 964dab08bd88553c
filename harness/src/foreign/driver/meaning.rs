//! The interpretation of answers: done, surely not done, or unknown. Everything is unknown unless the description claims
//! otherwise, or the protocol defines it.

use std::time::{Duration, Instant};

use minijinja::value::Serde;
use minijinja::{Value, context};
use serde_json::Value as Json;

use super::message::{NO_LEADER, PRECONDITION, RawExchange, Request, Response};
use crate::foreign::description::{DescribedRequest, Description, Expression, is_true, text_of};
use crate::foreign::protocol::{Connection, Destination, Exchange, Reply, abbreviate};

/// What is kept of an answer that says nothing, so that a person can see why.
const MAX_QUOTED_CHARS: usize = 160;

/// The outcome of one request.
#[derive(Clone, Debug, PartialEq)]
pub enum RequestOutcome {
    /// It happened, and this was read.
    Done(Json),
    /// It surely did not happen.
    Not(String),
    /// Nobody knows.
    Unknown(String),
}

/// Carries operations out as a description says.
pub struct DescribedClient<'a> {
    /// The description.
    pub description: &'a Description,
    /// The context of its templates, for the node that is asked.
    pub context: &'a Value,
    /// Where the node is.
    pub to: &'a Destination,
    /// Whether what was sent and answered is wanted.
    pub raw: bool,
}

impl DescribedClient<'_> {
    /// Carries an operation out.
    pub fn carry_out(&self, request: &Request, connection: &mut dyn Connection) -> Response {
        let mut raws = Vec::new();
        let deadline = Instant::now() + Duration::from_millis(request.timeout_ms);
        let outcome = match self.description.clients.operations.get(&request.f) {
            Some(action) if needs_version(action) => {
                self.run_versioned(request, action, connection, deadline, &mut raws)
            }
            Some(action) => {
                let (outcome, _) =
                    self.request_once(request, action, &Json::Null, connection, deadline, &mut raws);
                outcome
            }
            None => RequestOutcome::Not(format!("the description has no `{}`", request.f)),
        };
        let mut response = Response {
            id: request.id,
            raw: raws,
            ..Response::default()
        };
        match outcome {
            RequestOutcome::Done(value) => (response.ok, response.value) = (true, value),
            RequestOutcome::Not(why) => response.fail = Some(why),
            RequestOutcome::Unknown(why) => response.info = Some(why),
        }
        response
    }

    /// Reads the version first. Both are one operation: a race that is lost in between is run again, and is not called a
    /// compare-and-set that differed.
    fn run_versioned(
        &self,
        request: &Request,
        action: &DescribedRequest,
        connection: &mut dyn Connection,
        deadline: Instant,
        raws: &mut Vec<RawExchange>,
    ) -> RequestOutcome {
        let (Some(read), Some(version)) = (
            self.description.clients.operations.get("read"),
            &self.description.clients.version,
        ) else {
            return RequestOutcome::Not("the version cannot be read".to_owned());
        };
        let reading = Request {
            f: "read".to_owned(),
            ..request.clone()
        };
        loop {
            let (outcome, reply) = self.request_once(&reading, read, &Json::Null, connection, deadline, raws);
            let value = match outcome {
                RequestOutcome::Done(value) => value,
                // Reading changes nothing.
                RequestOutcome::Not(why) | RequestOutcome::Unknown(why) => {
                    return RequestOutcome::Not(format!("the version cannot be read: {why}"));
                }
            };
            if request.f == "cas" && value != request.old {
                return RequestOutcome::Not(PRECONDITION.to_owned());
            }
            let version = reply.map(|reply| version.evaluate(&answer_context(&reply)));
            let version = match version {
                Some(Ok(version)) => serde_json::to_value(&version).unwrap_or_default(),
                Some(Err(why)) => return RequestOutcome::Not(format!("the version cannot be read: {why}")),
                None => Json::Null,
            };
            match self
                .request_once(request, action, &version, connection, deadline, raws)
                .0
            {
                RequestOutcome::Not(_) if Instant::now() < deadline => {}
                RequestOutcome::Not(_) => {
                    return RequestOutcome::Not("others were always quicker".to_owned());
                }
                other => return other,
            }
        }
    }

    fn request_once(
        &self,
        request: &Request,
        action: &DescribedRequest,
        version: &Json,
        connection: &mut dyn Connection,
        deadline: Instant,
        raws: &mut Vec<RawExchange>,
    ) -> (RequestOutcome, Option<Reply>) {
        let present = |value: &Json| match value {
            Json::Null => Value::UNDEFINED,
            value => Value::from(Serde(value)),
        };
        let filled = action.text.template.fill(&context! {
            key => request.key.as_str(),
            value => present(&request.value),
            old => present(&request.old),
            new => present(&request.new),
            steps => present(&request.value),
            version => present(version),
            ..self.context.clone()
        });
        let text = match filled {
            Ok(text) => text,
            Err(_) if request.leader.is_none() && action.text.template.uses("leader") => {
                return (RequestOutcome::Not(NO_LEADER.to_owned()), None);
            }
            Err(why) => return (RequestOutcome::Not(format!("`{}`: {why}", request.f)), None),
        };
        let left = deadline.saturating_duration_since(Instant::now());
        let exchange = connection.exchange(self.to, &text, left);
        if self.raw {
            raws.push(RawExchange {
                sent: text,
                got: exchange.clone(),
            });
        }
        match exchange {
            Exchange::Answered(reply) => {
                let outcome = interpret_answer(self.description, &request.f, action.meaning.as_ref(), &reply);
                let outcome = match outcome {
                    RequestOutcome::Done(read) if request.f == "txn" => with_reads(&request.value, read),
                    other => other,
                };
                (outcome, Some(reply))
            }
            Exchange::NotDone(why) => (RequestOutcome::Not(why), None),
            Exchange::Unknown(why) => (RequestOutcome::Unknown(why), None),
        }
    }
}

/// A transaction's steps with what its reads returned: of one read that is the answer, of several the answer lists it.
fn with_reads(steps: &Json, read: Json) -> RequestOutcome {
    let mut steps = steps.as_array().cloned().unwrap_or_default();
    let mut reads: Vec<&mut Json> = steps
        .iter_mut()
        .filter(|step| matches!(step.get(0).and_then(Json::as_str), Some("r" | "read")))
        .filter_map(|step| step.get_mut(2))
        .collect();
    let values = match (read, reads.len()) {
        (read, 1) => vec![read],
        (Json::Array(values), _) => values,
        _ => Vec::new(),
    };
    if values.len() != reads.len() {
        let (read, came) = (reads.len(), values.len());
        return RequestOutcome::Unknown(format!(
            "the transaction has {read} reads, and {came} values came back"
        ));
    }
    reads
        .iter_mut()
        .zip(values)
        .for_each(|(read, value)| **read = value);
    RequestOutcome::Done(Json::Array(steps))
}

fn needs_version(action: &DescribedRequest) -> bool {
    action.text.template.names().contains("version")
}

/// An answer as expressions see it.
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

/// Interprets the answer to an operation.
pub fn interpret_answer(
    description: &Description,
    f: &str,
    meaning: Option<&Expression>,
    reply: &Reply,
) -> RequestOutcome {
    let context = answer_context(reply);
    let says = |expression: &Expression| expression.evaluate(&context);
    let reads = matches!(f, "read" | "members" | "txn");
    let clients = &description.clients;
    if let Some(fail) = &clients.fail {
        match says(fail) {
            Ok(value) if is_true(&value) => {
                return RequestOutcome::Not(format!("{CLAIMED}{}", reply.summary_line(MAX_QUOTED_CHARS)));
            }
            Ok(_) => {}
            Err(why) => return RequestOutcome::Unknown(format!("`fail`: {why}")),
        }
    }
    match &clients.ok {
        Some(ok) => match says(ok) {
            Ok(value) if is_true(&value) => {}
            Ok(_) => return RequestOutcome::Unknown(reply.summary_line(MAX_QUOTED_CHARS)),
            Err(why) => return RequestOutcome::Unknown(format!("`ok`: {why}")),
        },
        // By the definition of HTTP: there is nothing, and the condition did not hold.
        None if reply.status == 404 && reads => return RequestOutcome::Done(Json::Null),
        None if reply.status == 412 && f == "cas" => return RequestOutcome::Not(PRECONDITION.to_owned()),
        None if reply.error.is_some() || reports_error(&reply.json) => {
            return RequestOutcome::Unknown(reply.summary_line(MAX_QUOTED_CHARS));
        }
        None => {}
    }
    let asks_json = meaning.is_some_and(|meaning| meaning.names().contains("json"));
    if asks_json && reply.status > 0 && reply.json.is_null() && reply.text.trim() != "null" {
        // Nothing stands in it, so it does not say that there is nothing.
        return RequestOutcome::Unknown(format!("no JSON: {}", reply.summary_line(MAX_QUOTED_CHARS)));
    }
    let value = match meaning.map(says) {
        Some(Ok(value)) => value,
        Some(Err(why)) => return RequestOutcome::Unknown(format!("`{f}`: {why}")),
        None if !reads => return RequestOutcome::Done(Json::Null),
        None if reply.json.is_null() => Value::from(reply.text.trim()),
        None => Value::from(Serde(&reply.json)),
    };
    if reads {
        return match to_history_value(serde_json::to_value(&value).unwrap_or_default()) {
            Some(Json::Array(elements)) if f == "members" => RequestOutcome::Done(Json::Array(elements)),
            Some(Json::Null) => RequestOutcome::Done(Json::Null),
            Some(value) if f != "members" => RequestOutcome::Done(value),
            _ => RequestOutcome::Unknown(format!(
                "`{f}` is no {}: {}",
                if f == "read" { "value" } else { "list" },
                abbreviate(&text_of(&value), MAX_QUOTED_CHARS)
            )),
        };
    }
    match (is_true(&value), f) {
        (true, _) => RequestOutcome::Done(Json::Null),
        (false, "cas") => RequestOutcome::Not(PRECONDITION.to_owned()),
        (false, _) => RequestOutcome::Unknown(reply.summary_line(MAX_QUOTED_CHARS)),
    }
}

/// Many systems tell errors with a status of success: `{"error": "no leader"}`.
fn reports_error(json: &Json) -> bool {
    json.get("error")
        .is_some_and(|error| is_true(&Value::from(Serde(error))))
}

/// What begins an error that only the description's `fail` calls one after which surely nothing was done.
pub const CLAIMED: &str = "said: ";

/// A value as histories have it: numbers are numbers, however they are written.
fn to_history_value(value: Json) -> Option<Json> {
    match value {
        Json::String(text) => Some(match text.trim() {
            "" => Json::Null,
            word => word.parse::<i64>().map_or_else(|_| Json::from(word), Json::from),
        }),
        Json::Number(number) if number.as_i64().is_none() => {
            let number = number.as_f64()?;
            (number.fract() == 0.0 && number.abs() < 9e15).then(|| Json::from(number as i64))
        }
        Json::Array(values) => values
            .into_iter()
            .map(to_history_value)
            .collect::<Option<_>>()
            .map(Json::Array),
        Json::Object(_) => None,
        other => Some(other),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::path::Path;

    use super::*;

    /// What is made of an answer by HTTP to an operation, with these lines under `[client]`.
    fn made_of(client: &str, f: &str, status: i64, text: &str) -> RequestOutcome {
        let file = format!("[node]\nstart = \"x {{{{ http.listen }}}}\"\n[client]\n{client}");
        let description =
            Description::parse("x.toml", Path::new("/"), &file, &BTreeMap::new()).expect("well");
        let reply = Reply {
            status,
            json: serde_json::from_str(text).unwrap_or_default(),
            error: (status >= 300).then(|| format!("status {status}")),
            text: text.to_owned(),
            ..Reply::default()
        };
        let action = &description.clients.operations[f];
        interpret_answer(&description, f, action.meaning.as_ref(), &reply)
    }

    #[test]
    fn an_answer_is_believed_only_as_far_as_the_description_and_the_protocol_go() {
        const PLAIN: &str = r#"
            read = "GET /{{ key }}"
            write = "PUT /{{ key }} {{ value }}"
            cas = "POST /{{ key }} {{ old }} {{ new }}""#;
        const JSON: &str = r#"
            read = ["GET /{{ key }}", "json.kvs[0].value|unb64"]
            cas = ["POST /{{ key }} {{ old }} {{ new }}", "json.succeeded"]"#;
        const CLAIMS: &str = r#"
            ok = "status == 200 and not json.failure"
            fail = "'not leader' in text"
            read = "GET /{{ key }}"
            write = "PUT /{{ key }} {{ value }}""#;
        for (client, f, status, text, expected) in [
            (PLAIN, "read", 200, "41", "41"),
            (PLAIN, "read", 200, "", "done"),
            (PLAIN, "read", 404, "no such key", "done"),
            (PLAIN, "read", 503, "no leader", "unknown"),
            (PLAIN, "read", 200, r#"{"error":"leadership lost"}"#, "unknown"),
            (PLAIN, "read", 200, r#"{"value":41}"#, "unknown"),
            (PLAIN, "write", 204, "", "done"),
            (PLAIN, "write", 404, "", "unknown"),
            (PLAIN, "write", 500, "request timed out", "unknown"),
            (
                PLAIN,
                "write",
                200,
                r#"{"results":[],"error":"leadership lost"}"#,
                "unknown",
            ),
            (PLAIN, "write", 200, r#"{"error":null}"#, "done"),
            (PLAIN, "cas", 412, "", "not done"),
            (PLAIN, "cas", 409, "", "unknown"),
            (
                JSON,
                "read",
                200,
                r#"{"kvs":[{"value":"NDE="}],"count":"1"}"#,
                "41",
            ),
            (JSON, "read", 200, r#"{"header":{"revision":"5"}}"#, "done"),
            (JSON, "read", 200, "", "unknown"),
            (JSON, "read", 200, "<html>please log in</html>", "unknown"),
            (JSON, "cas", 200, r#"{"succeeded":true}"#, "done"),
            (JSON, "cas", 200, r#"{"responses":[]}"#, "not done"),
            (JSON, "cas", 200, "", "unknown"),
            (CLAIMS, "write", 200, r#"{"failure":"no quorum"}"#, "unknown"),
            (CLAIMS, "write", 503, "not leader", "not done"),
            (CLAIMS, "write", 202, "", "unknown"),
            (CLAIMS, "read", 404, "", "unknown"),
        ] {
            let made = match made_of(client, f, status, text) {
                RequestOutcome::Done(Json::Null) => "done".to_owned(),
                RequestOutcome::Done(value) => value.to_string(),
                RequestOutcome::Not(_) => "not done".to_owned(),
                RequestOutcome::Unknown(_) => "unknown".to_owned(),
            };
            assert_eq!(made, expected, "{f}: {status} {text}");
        }
    }
}
