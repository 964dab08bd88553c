//! Reads and writes PostgreSQL's messages.

use bytes::BytesMut;
use postgres_protocol::message::{backend::Header, frontend};

use crate::flow::BUFFER_LIMIT;
use crate::link::{Step, Stop};

pub(super) const MALFORMED: &str = "a malformed PostgreSQL message";
/// Neither valid SQL nor the name of a portal. The server quotes it in its error.
pub(super) const MARKER: &str = "perjury_injected_error";

pub(super) struct Message<'a> {
    pub tag: u8,
    pub length: u64,
    /// The part that has arrived.
    pub body: &'a [u8],
}

impl<'a> Message<'a> {
    /// Waits for the body, as far as it fits in the buffer, only if the tag is one of `inspected`.
    pub fn peek(input: &'a [u8], inspected: &[u8]) -> Step<Self> {
        let header = Header::parse(input)
            .map_err(|_| Stop::Unreadable(MALFORMED))?
            .ok_or(Stop::Incomplete)?;
        let length = header.len() as usize + 1;
        if inspected.contains(&header.tag()) && input.len() < length.min(BUFFER_LIMIT) {
            return Err(Stop::Incomplete);
        }
        Ok(Self {
            tag: header.tag(),
            length: length as u64,
            body: &input[5..length.min(input.len())],
        })
    }

    /// One of the strings that the body begins with.
    pub fn string(&self, index: usize) -> &'a [u8] {
        self.body.split(|byte| *byte == 0).nth(index).unwrap_or_default()
    }
}

/// A Query or Execute message that the server rejects.
pub(super) fn rejected(tag: u8) -> BytesMut {
    let mut message = BytesMut::new();
    let written = if tag == b'Q' {
        frontend::query(MARKER, &mut message)
    } else {
        frontend::execute(MARKER, 0, &mut message)
    };
    written.expect("the marker has no null byte");
    message
}

pub(super) fn query_canceled() -> Vec<u8> {
    error("ERROR", "57014", "canceling statement due to user request")
}

pub(super) fn admin_shutdown() -> Vec<u8> {
    error(
        "FATAL",
        "57P01",
        "terminating connection due to administrator command",
    )
}

fn error(severity: &str, code: &str, text: &str) -> Vec<u8> {
    let fields = format!("S{severity}\0V{severity}\0C{code}\0M{text}\0\0");
    [
        b"E",
        &(fields.len() as u32 + 4).to_be_bytes()[..],
        fields.as_bytes(),
    ]
    .concat()
}
