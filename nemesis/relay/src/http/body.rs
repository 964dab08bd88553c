//! Where an HTTP body ends (RFC 9112, section 6.3). `aws-chunked` is a coding inside such a body.

use httparse::{Header, Status};

use super::{MALFORMED, header_values};
use crate::flow::Flow;
use crate::link::{Step, Stop};

/// The next part of a body.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Body {
    Length(u64),
    Chunk,
    Trailer,
    UntilClose,
    Complete,
}

impl Body {
    /// The body that `headers` declare, if any.
    pub fn declared(headers: &[Header]) -> Step<Option<Self>> {
        let mut lengths = header_values(headers, "content-length")
            .map(|length| str::from_utf8(length).ok()?.parse::<u64>().ok());
        match (header_values(headers, "transfer-encoding").last(), lengths.next()) {
            (Some(coding), _) if coding.eq_ignore_ascii_case(b"chunked") => Ok(Some(Self::Chunk)),
            (None, Some(Some(length))) if lengths.all(|other| other == Some(length)) => {
                Ok(Some(Self::Length(length)))
            }
            (None, None) => Ok(None),
            _ => Err(Stop::Unreadable(MALFORMED)),
        }
    }

    /// Consumes this part, and returns the next.
    pub fn advance(self, flow: &mut Flow) -> Step<Self> {
        let (count, next) = match self {
            Self::Length(length) => (length, Self::Complete),
            Self::Chunk => match httparse::parse_chunk_size(&flow.input) {
                Ok(Status::Complete((line, 0))) => (line as u64, Self::Trailer),
                Ok(Status::Complete((line, size))) => (size.saturating_add(line as u64 + 2), Self::Chunk),
                Ok(Status::Partial) => return Err(Stop::Incomplete),
                Err(_) => return Err(Stop::Unreadable(MALFORMED)),
            },
            Self::Trailer => {
                let end = memchr::memchr(b'\n', &flow.input).ok_or(Stop::Incomplete)?;
                (
                    end as u64 + 1,
                    if end <= 1 { Self::Complete } else { Self::Trailer },
                )
            }
            Self::UntilClose if flow.input.is_empty() && flow.end.is_some() => (0, Self::Complete),
            Self::UntilClose if !flow.input.is_empty() => (flow.input.len() as u64, self),
            Self::UntilClose | Self::Complete => return Err(Stop::Incomplete),
        };
        flow.consume(count);
        Ok(next)
    }
}
