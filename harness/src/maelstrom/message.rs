//! The protocol's messages, and what its errors say.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The body of a message: its `type`, and whatever belongs to that.
pub type Body = Map<String, Value>;

/// One line from or to a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Message {
    /// The sender: `n1`, `c1`, `lin-kv`.
    pub src: String,
    /// To whom.
    pub dest: String,
    /// The body.
    pub body: Body,
}

impl Message {
    /// The number of the message that it answers.
    pub fn in_reply_to(&self) -> Option<u64> {
        self.body.get("in_reply_to")?.as_u64()
    }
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
