//! The protocol's messages, and what its errors say.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Map, Value};

use super::json;

/// The body of a message: its `type`, and whatever belongs to that.
pub type Body = Map<String, Value>;

/// The fields of a body, each as it was written.
pub type RawFields = BTreeMap<String, Box<RawValue>>;

/// One line from or to a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Message {
    /// The sender: `n1`, `c1`, `lin-kv`.
    pub src: String,
    /// To whom.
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
    // Only a map whose keys are not strings cannot be written.
    to_raw_value(value).unwrap_or_default()
}

/// Codes of errors.
pub mod codes {
    /// There is nobody of this name.
    pub const NODE_NOT_FOUND: i64 = 1;
    /// The node does not know this type of message.
    pub const NOT_SUPPORTED: i64 = 10;
    /// It cannot be done now.
    pub const TEMPORARILY_UNAVAILABLE: i64 = 11;
    /// The message lacks something.
    pub const MALFORMED_REQUEST: i64 = 12;
    /// It was given up, and may be tried again.
    pub const ABORT: i64 = 14;
    /// There is no such key.
    pub const KEY_DOES_NOT_EXIST: i64 = 20;
    /// There is such a key already.
    pub const KEY_ALREADY_EXISTS: i64 = 21;
    /// A compare-and-set compared and differed.
    pub const PRECONDITION_FAILED: i64 = 22;
    /// A transaction was given up because of another one.
    pub const TXN_CONFLICT: i64 = 30;
}

/// The name of an error after which surely nothing was done; none for all others, which tell nothing.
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

/// An answer that says what went wrong.
pub fn error_body(code: i64, text: &str) -> Body {
    build_body("error", [("code", code.into()), ("text", text.into())])
}
