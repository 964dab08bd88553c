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
//! An operation begins when its line is written and ends when its answer is read, so that what is recorded of it is never
//! shorter than it was.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::foreign::layout::Layout;
use crate::foreign::protocol::Exchange;

/// The first line to a driver.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Hello {
    /// The protocol's version.
    pub hello: u32,
    /// Node → the name of a port → where clients reach it.
    pub nodes: BTreeMap<String, BTreeMap<String, String>>,
    /// The clients' workload.
    pub workload: String,
    /// The configuration of the built-in driver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<Box<DriverConfig>>,
}

/// The configuration of the built-in driver.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DriverConfig {
    /// The description's file, as it was named.
    pub file: String,
    /// Where relative paths begin.
    pub folder: PathBuf,
    /// The description.
    pub text: String,
    /// Its settings.
    pub settings: BTreeMap<String, String>,
    /// Where everything is.
    pub layout: Layout,
}

/// A driver's answer to [`Hello`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Welcome {
    /// The protocol's version.
    pub hello: u32,
    /// The operations that it can carry out.
    pub ops: Vec<String>,
}

/// Asked of the built-in driver: whether somebody listens at the address in `key`.
pub const ACCEPTS: &str = "accepts";

/// Asked of the built-in driver: an exchange by HTTP with the address in `node`; the request is in `key`.
pub const ASK: &str = "ask";

/// Asked of the built-in driver: a line of the clients' set-up, in `key`.
pub const SETUP: &str = "setup";

/// An operation for one client, who has no other at the same time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Request {
    /// Names it in the answer.
    pub id: u64,
    /// The client, counted from 0.
    pub client: usize,
    /// The node that is asked.
    pub node: String,
    /// The node that is currently known to lead, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// The operation's function: `read`, `write`, `cas`, `delete`, `append`, `add`, `increment`.
    pub f: String,
    /// On which key.
    pub key: String,
    /// The value that is written, appended or added.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub value: Value,
    /// The value that a compare-and-set expects.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub old: Value,
    /// The value that it then writes.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub new: Value,
    /// How long the client waits.
    pub timeout_ms: u64,
    /// Whether the answer is to have what was sent and answered; only the built-in driver is asked for it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub raw: bool,
}

/// Why a compare-and-set fails that compared and differed.
pub const PRECONDITION: &str = "precondition";

/// The error of a node at which nobody listens.
pub const CONNECTION_REFUSED: &str = "connection-refused";

/// Why a request for the leader was not sent.
pub const NO_LEADER: &str = "no-leader";

/// The response to a request: one of `ok`, `fail` and `info`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Response {
    /// The operation.
    pub id: u64,
    /// It happened.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ok: bool,
    /// The value that was read.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub value: Value,
    /// It surely did not happen, and why; [`PRECONDITION`] for a compare-and-set that compared and differed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fail: Option<String>,
    /// Nobody knows, and why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub info: Option<String>,
    /// The node that handled the request, if it is not the one that was asked: after a redirect, for example.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// From the built-in driver: when the operation began, if an HTTP body ended only with its connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unframed_since: Option<SystemTime>,
    /// The raw exchange, if it was asked for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub raw: Vec<RawExchange>,
}

/// The raw request and its raw answer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RawExchange {
    /// The request with everything filled in.
    pub sent: String,
    /// The outcome.
    pub got: Exchange,
}
