//! The messages to and from a driver.
//!
//! ```text
//! {"hello":1,"nodes":{"n1":{"client":"127.0.0.1:21001"}},"workload":"register"}    → {"hello":1,"ops":["read","write","cas"]}
//! {"id":7,"client":3,"node":"n1","f":"write","key":"a","value":41,"timeout_ms":1000} → {"id":7,"ok":true}
//! {"id":8,"client":4,"node":"n2","f":"read","key":"a","timeout_ms":1000}             → {"id":8,"ok":true,"value":41}
//! {"id":9,"client":3,"node":"n1","f":"cas","key":"a","old":1,"new":2,"timeout_ms":1000} → {"id":9,"fail":"precondition"}
//! {"id":10,"client":3,"node":"n1","f":"write","key":"a","value":42,"timeout_ms":1000}  → {"id":10,"info":"connection reset"}
//! ```
//!
//! An operation starts when its request line is written and ends when its response is read, so the recorded interval always
//! contains the real one.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::time::SystemTime;

use perjury_verdict::responses::{Ambiguity, Form};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::protocol::secrets::Credential;
use crate::protocol::{Exchange, Reply, json};

/// A request to the built-in driver: send the line of a script in `key` through the clients' protocol.
pub const SETUP: &str = "setup";

/// A request to the user's driver: whether `node` is the leader, or which node is.
pub const LEADER: &str = "leader";

/// In a driver's `ops`: it supports [`Request::connection`].
pub const PIPELINE: &str = "pipeline";

/// An operation of one client. A client has at most one operation in flight.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Request {
    /// Matches the response to the request.
    pub id: u64,
    /// For an idempotent operation, or one whose requests use it: a UUID that all of its attempts share.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_id: Option<String>,
    /// The client, counted from 0.
    pub client: usize,
    /// With `--pipeline`: requests to one node with the same number share a connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connection: Option<usize>,
    /// The target node.
    pub node: String,
    /// The node that is currently known to lead, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// The operation's function, such as `read` or `enqueue`.
    pub f: String,
    /// The key.
    pub key: String,
    /// The value that is written, appended or added; the first offset or revision to read; the holder of a lock.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub value: Value,
    /// The value that a compare-and-set expects.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub old: Value,
    /// The value that it then writes.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub new: Value,
    /// For a model's operation: the arguments by their names. `value` lists them too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub args: Option<serde_json::Map<String, Value>>,
    /// What `create` returned for the key.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub object: Value,
    /// How long the client waits.
    pub timeout_ms: u64,
    /// How long a `watch` listens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub listen_ms: Option<u64>,
    /// Whether the response should include the raw exchange. Set only for the built-in driver.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub raw: bool,
    /// The values of `from_setup`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub setup: BTreeMap<String, String>,
    /// The values of `process` and `sequence`. Set only for the built-in driver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<(u64, u64)>,
    /// How to send it. Set only for the built-in driver.
    #[serde(default, skip_serializing_if = "Delivery::is_default")]
    pub delivery: Delivery,
}

/// How the built-in driver sends an operation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delivery {
    /// The index among the operation's equivalent requests.
    pub variant: usize,
    /// The maximum size of padded values; 0 for no padding.
    pub value_size: u32,
    /// Whether to use a new connection.
    pub reconnects: bool,
    /// Whether to roll the transaction back.
    pub aborts: bool,
    /// How long to keep the transaction open.
    pub pause_ms: u32,
    /// The client whose login and cookies it uses, since the attempts of an idempotent operation have further clients.
    pub owner: Option<usize>,
    /// The number of restarts so far, if clients log in. Each may have ended their sessions.
    pub restarts: u32,
    /// For `create`: how many of its steps to send, if not all.
    pub steps: Option<usize>,
}

impl Delivery {
    fn is_default(&self) -> bool {
        *self == Delivery::default()
    }
}

/// A random UUID. It is not seeded, because a restart on an image or a second run must not repeat one.
pub fn new_request_id() -> String {
    let bytes = std::array::from_fn(|at| RandomState::new().hash_one(at) as u8);
    uuid::Builder::from_random_bytes(bytes).into_uuid().to_string()
}

/// The error of a compare-and-set whose comparison failed.
pub const PRECONDITION: &str = "precondition";

/// The error for a node that refuses connections.
pub const CONNECTION_REFUSED: &str = "connection-refused";

/// The error of a request for the leader that was not sent because no leader is known.
pub const NO_LEADER: &str = "no-leader";

/// Whether an error means that the request never reached a node.
pub fn is_unsent(error: &str) -> bool {
    [CONNECTION_REFUSED, NO_LEADER].contains(&error)
}

/// The response to a request: one of `ok`, `fail` and `info`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "ResponseLine")]
pub struct Response {
    /// The id of the request.
    pub id: u64,
    /// The operation succeeded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ok: bool,
    /// The value that was read.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub value: Value,
    /// The error of an operation that definitely failed; [`PRECONDITION`] for a compare-and-set whose comparison failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fail: Option<String>,
    /// The error of an operation whose outcome is indeterminate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub info: Option<String>,
    /// With `info`: the system reported no error, but its response could not be interpreted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unreadable: bool,
    /// With `fail` or `info`: whether the error is a response of the node, if the driver knows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub responded: Option<bool>,
    /// With `responded`: the node says that it is busy or unavailable for the moment.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub temporary: bool,
    /// The node that handled the request, if it is not the target node: after a redirect, for example.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// From the built-in driver: when the operation began, if an HTTP body ended only with its connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unframed_since: Option<SystemTime>,
    /// From the built-in driver: what it knows of the response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "perjury_details")]
    pub details: Option<Details>,
    /// The raw exchange, if it was requested.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub raw: Vec<RawExchange>,
}

impl Response {
    /// The response to a request outside the history, which has yet to be interpreted.
    pub fn of_exchange(sent: String, got: Exchange) -> Self {
        Response {
            ok: true,
            raw: vec![RawExchange { sent, got }],
            ..Response::default()
        }
    }

    /// What became of such a request.
    pub fn exchange(&self) -> Cow<'_, Exchange> {
        match (self.raw.last(), &self.fail) {
            (Some(raw), _) => Cow::Borrowed(&raw.got),
            (None, Some(why)) => Cow::Owned(Exchange::NotDone(why.clone())),
            (None, None) => Cow::Owned(Exchange::Unknown(self.info.clone().unwrap_or_default())),
        }
    }

    /// Its response, if it got one.
    pub fn reply(&self) -> Option<&Reply> {
        match &self.raw.last()?.got {
            Exchange::Answered(reply) => Some(reply),
            _ => None,
        }
    }
}

/// The last response to an operation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Details {
    /// The number of its form.
    pub form: Option<u16>,
    /// That form, if it is new.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub new_form: Option<Box<Form>>,
    /// Whether the node did not accept the login.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_denied: bool,
    /// Whether the node limits the client's rate, or its quota is used up.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_throttled: bool,
    /// Whether the node rejected the request without blaming itself, in a protocol without status codes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_declined: bool,
    /// Whether it is an error in such a protocol.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub lacks_status: bool,
    /// Why the result is no evidence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ambiguity: Option<Ambiguity>,
    /// Whether the operation found nothing. Only the clients' process needs that.
    #[serde(skip)]
    pub is_empty: bool,
    /// Why `login` failed, if the client needed it; empty if it succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub login: Option<String>,
    /// Set if the system file may be the reason why the request failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mistake: Option<Box<Mistake>>,
    /// The credentials that clients have received since the last response.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<Credential>,
}

/// A request that cannot be sent, or whose response blames it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Mistake {
    /// Its line in the system file.
    pub line: usize,
    /// The status of its response; `None` if it cannot be sent.
    pub status: Option<i64>,
    /// The request and its response, or why it has none.
    pub message: String,
}

/// A [`Response`] as a driver wrote it.
#[derive(Deserialize)]
struct ResponseLine {
    id: u64,
    #[serde(default)]
    ok: bool,
    value: Option<Box<RawValue>>,
    fail: Option<String>,
    info: Option<String>,
    /// Not part of the protocol, but a driver's author may write it instead of `fail` or `info`.
    #[serde(default)]
    error: Value,
    #[serde(default)]
    unreadable: bool,
    /// Any type is accepted, since an older driver may use these two names for something else.
    #[serde(default)]
    responded: Value,
    #[serde(default)]
    temporary: Value,
    node: Option<String>,
    unframed_since: Option<SystemTime>,
    perjury_details: Option<Details>,
    #[serde(default)]
    raw: Vec<RawExchange>,
}

impl TryFrom<ResponseLine> for Response {
    type Error = serde_json::Error;

    /// Keeps exactly one outcome, so that a contradictory response is never mistaken for a success.
    fn try_from(line: ResponseLine) -> Result<Self, Self::Error> {
        let value = line.value.map(|value| json::parse(value.get())).transpose()?;
        let response = Response {
            id: line.id,
            responded: line.responded.as_bool(),
            temporary: line.temporary == true,
            node: line.node,
            unframed_since: line.unframed_since,
            details: line.perjury_details,
            raw: line.raw,
            ..Response::default()
        };
        let error = match line.error {
            Value::String(text) => Some(text),
            Value::Null | Value::Bool(false) => None,
            error if error == 0 => None,
            error => Some(error.to_string()),
        };
        // Some JSON libraries write every field, with "" for those that are not set.
        let errors = [("fail", &line.fail), ("info", &line.info), ("error", &error)];
        let contradiction = errors.into_iter().find_map(|(field, text)| {
            let text = text.as_deref().filter(|text| line.ok && !text.is_empty())?;
            Some(format!("the driver returned both `ok` and `{field}`: {text}"))
        });
        Ok(match contradiction {
            Some(why) => Response {
                info: Some(why),
                unreadable: true,
                ..response
            },
            None if line.ok => Response {
                ok: true,
                value: value.unwrap_or_default(),
                ..response
            },
            None if line.fail.is_some() && line.info.is_none() => Response {
                fail: line.fail,
                ..response
            },
            None => Response {
                info: line.info.or(error),
                unreadable: line.unreadable,
                ..response
            },
        })
    }
}

/// A raw request and its response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RawExchange {
    /// The rendered request.
    pub sent: String,
    /// The outcome.
    pub got: Exchange,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(fields: &str) -> Response {
        serde_json::from_str(&format!(r#"{{"id":1,{fields}}}"#)).expect("a response")
    }

    #[test]
    fn a_response_that_contradicts_itself_is_indeterminate() {
        for fields in [
            r#""ok":true,"fail":"no leader""#,
            r#""ok":true,"value":5,"info":"timeout""#,
            r#""ok":true,"error":"timeout""#,
            r#""ok":true,"error":{"code":7}"#,
            r#""fail":"no leader","info":"timeout""#,
        ] {
            let response = parse(fields);
            assert!(
                !response.ok && response.fail.is_none() && response.info.is_some(),
                "{fields}"
            );
            assert_eq!(response.unreadable, fields.contains("ok"), "{fields}");
        }
        assert!(parse(r#""ok":true,"fail":"","info":null,"error":false"#).ok);
        assert!(parse(r#""ok":false,"fail":"no leader""#).fail.is_some());
    }

    #[test]
    fn a_value_is_not_rounded() {
        let response = parse(r#""ok":true,"value":{"id":[18446744073709551617]}"#);
        assert_eq!(response.value["id"][0], "18446744073709551617");
    }
}
