//! The messages and error codes of Maelstrom's protocol.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Map, Value};

use super::json;

/// The body of a message: its `type` and the fields of that type.
pub type Body = Map<String, Value>;

/// The fields of a body, each as it was written.
pub type RawFields = BTreeMap<String, Box<RawValue>>;

/// One line from or to a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Message {
    /// The sender: `n1`, `c1`, `lin-kv`.
    pub src: String,
    /// The recipient.
    pub dest: String,
    /// The body, which is delivered byte for byte.
    pub body: Box<RawValue>,
}

impl Message {
    /// A message from a client or a service.
    pub fn new(src: &str, dest: &str, body: &impl Serialize) -> Self {
        Message {
            src: src.to_owned(),
            dest: dest.to_owned(),
            body: to_raw(body),
        }
    }

    /// Parses a line of a node's standard output.
    ///
    /// # Errors
    /// If it is not a message; the text quotes the line.
    pub fn parse(line: &str) -> Result<Self, String> {
        let line = line.trim_start_matches('\u{feff}');
        let problem = match serde_json::from_str::<Message>(line) {
            Ok(message) if message.body.get().starts_with('{') => return Ok(message),
            Ok(_) => "`body` is not an object".to_owned(),
            Err(error) => error.to_string(),
        };
        let shown: String = line.chars().take(200).collect();
        Err(if serde_json::from_str::<RawFields>(line).is_ok() {
            format!(
                r#"it wrote a malformed message, {shown} ({problem}); expected {{"src": "n1", "dest": "c1", "body": {{…}}}}"#
            )
        } else {
            format!(
                "it wrote {shown:?} to its standard output, which is for messages only ({problem}); log output belongs on \
                 standard error"
            )
        })
    }

    /// The fields of the body, unparsed.
    pub fn raw_fields(&self) -> RawFields {
        serde_json::from_str(self.body.get()).unwrap_or_default()
    }

    /// The body, parsed.
    pub fn parse_body(&self) -> Body {
        match json::parse(&self.body) {
            Value::Object(body) => body,
            _ => Body::new(),
        }
    }

    /// The `type` of the body, if it has one.
    pub fn kind(&self) -> Option<String> {
        kind_of(&self.raw_fields())
    }
}

/// The `type` among the fields of a body.
pub fn kind_of(fields: &RawFields) -> Option<String> {
    serde_json::from_str(fields.get("type")?.get()).ok()
}

/// A value as JSON text.
pub fn to_raw(value: &impl Serialize) -> Box<RawValue> {
    // Serialization fails only for a map with non-string keys.
    to_raw_value(value).unwrap_or_default()
}

/// Error codes.
pub mod codes {
    /// No node or service has this name.
    pub const NODE_NOT_FOUND: i64 = 1;
    /// The node does not support this type of message.
    pub const NOT_SUPPORTED: i64 = 10;
    /// The operation cannot be performed at this time.
    pub const TEMPORARILY_UNAVAILABLE: i64 = 11;
    /// The request is malformed.
    pub const MALFORMED_REQUEST: i64 = 12;
    /// The operation was aborted, and may be retried.
    pub const ABORT: i64 = 14;
    /// There is no such key.
    pub const KEY_DOES_NOT_EXIST: i64 = 20;
    /// The key already exists.
    pub const KEY_ALREADY_EXISTS: i64 = 21;
    /// The comparison of a compare-and-set failed.
    pub const PRECONDITION_FAILED: i64 = 22;
    /// The transaction was aborted because of a conflict.
    pub const TXN_CONFLICT: i64 = 30;
}

/// The name of a definite error; `None` for all other codes, which are indeterminate.
pub fn definite_error(code: i64) -> Option<&'static str> {
    Some(match code {
        codes::NODE_NOT_FOUND => "node-not-found",
        codes::NOT_SUPPORTED => "not-supported",
        codes::TEMPORARILY_UNAVAILABLE => "temporarily-unavailable",
        codes::MALFORMED_REQUEST => "malformed-request",
        codes::ABORT => "abort",
        codes::KEY_DOES_NOT_EXIST => "key-does-not-exist",
        codes::KEY_ALREADY_EXISTS => "key-already-exists",
        codes::PRECONDITION_FAILED => "precondition-failed",
        codes::TXN_CONFLICT => "txn-conflict",
        _ => return None,
    })
}

/// A body of this type with these fields.
pub fn build_body<const N: usize>(kind: &str, fields: [(&str, Value); N]) -> Body {
    let mut body = Body::new();
    body.insert("type".to_owned(), kind.into());
    body.extend(fields.map(|(name, value)| (name.to_owned(), value)));
    body
}

/// The body of an error reply.
pub fn error_body(code: i64, text: &str) -> Body {
    build_body("error", [("code", code.into()), ("text", text.into())])
}
