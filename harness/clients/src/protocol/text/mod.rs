//! Text lines over TCP.
//!
//! Each request has its own connection. Lines carry no request IDs, so nothing else could keep a late or extra line from being
//! taken for the next response.

mod patterns;
#[cfg(test)]
mod tests;

use std::io::{self, ErrorKind};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::time::Instant;

use super::{Connection, Destination, Exchange, Format, Protocol, Reply, Settings, abbreviate, json, tcp};
pub(crate) use patterns::recognize;
use perjury_system_file::{Framing, ResponseEnd};

pub(super) const PROTOCOLS: &[Protocol] = &[Protocol {
    keys: &["response", "newline", "greeting", "prompt", "response_end"],
    check: patterns::check,
    keeps_connections: false,
    ..Protocol::new("text", open)
}];

const MAX_QUOTED_CHARS: usize = 80;

/// How long a server may take to send what follows a response, such as a prompt.
const TRAILER_LIMIT: Duration = Duration::from_secs(1);

/// How long it may take to send a response that the client no longer waits for.
const LATE_RESPONSE_LIMIT: Duration = Duration::from_secs(60);

struct Text {
    runtime: Runtime,
    framing: Framing,
}

fn open(settings: &Settings) -> Result<Box<dyn Connection>, String> {
    Ok(Box::new(Text {
        runtime: tcp::runtime()?,
        framing: settings.framing.clone(),
    }))
}

impl Connection for Text {
    fn exchange(&mut self, to: &Destination, request: &str, limit: Duration) -> Exchange {
        self.runtime
            .block_on(send(&self.framing, to.address(), request, Instant::now() + limit))
    }
}

async fn send(framing: &Framing, address: &str, request: &str, deadline: Instant) -> Exchange {
    let mut reader = match tcp::before(deadline, tcp::connect(address)).await {
        Ok(stream) => Reader::new(stream),
        Err(why) => return Exchange::NotDone(why),
    };
    let exchange = converse(&mut reader, framing, request, deadline).await;
    let limit = if matches!(exchange, Exchange::Answered(_)) {
        TRAILER_LIMIT
    } else {
        LATE_RESPONSE_LIMIT
    };
    if let Ok(stream) = reader.stream.into_inner().into_std() {
        tcp::close(stream, limit);
    }
    exchange
}

async fn converse(
    reader: &mut Reader<TcpStream>,
    framing: &Framing,
    request: &str,
    deadline: Instant,
) -> Exchange {
    if let Err(why) = tcp::before(deadline, reader.skip_greeting(framing)).await {
        return Exchange::NotDone(reader.explain(why, "`greeting` or `prompt`"));
    }
    let newline = if framing.crlf { "\r\n" } else { "\n" };
    let lines: String = request.lines().flat_map(|line| [line, newline]).collect();
    let exchange = async {
        reader.stream.write_all(lines.as_bytes()).await?;
        if matches!(framing.end, Some(ResponseEnd::Close)) {
            reader.stream.shutdown().await?;
        }
        reader.response(framing).await
    };
    match tcp::before(deadline, exchange).await {
        Ok(reply) => Exchange::Answered(reply),
        Err(why) => Exchange::Unknown(reader.explain(why, "`response_end`")),
    }
}

enum Piece {
    Line(String),
    Prompt,
    Closed,
}

struct Reader<S> {
    stream: BufReader<S>,
    /// The greeting or the response so far, without prompts.
    received: Vec<u8>,
}

impl<S: AsyncRead + Unpin> Reader<S> {
    fn new(stream: S) -> Self {
        Reader {
            stream: BufReader::new(stream),
            received: Vec::new(),
        }
    }

    async fn next(&mut self, prompt: Option<&str>) -> io::Result<Piece> {
        let start = self.received.len();
        loop {
            super::limit::check(self.received.len())?;
            let available = self.stream.fill_buf().await?;
            if available.is_empty() {
                return Ok(Piece::Closed);
            }
            let rest_of_prompt =
                prompt.and_then(|prompt| prompt.as_bytes().strip_prefix(&self.received[start..]));
            if let Some(rest) = rest_of_prompt.filter(|rest| available.starts_with(rest)) {
                self.stream.consume(rest.len());
                self.received.truncate(start);
                return Ok(Piece::Prompt);
            }
            let line_break = memchr::memchr(b'\n', available);
            let length = line_break.map_or(available.len(), |at| at + 1);
            self.received.extend_from_slice(&available[..length]);
            self.stream.consume(length);
            if line_break.is_some() {
                return Ok(Piece::Line(
                    String::from_utf8_lossy(&self.received[start..]).trim().to_owned(),
                ));
            }
        }
    }

    async fn skip_greeting(&mut self, framing: &Framing) -> io::Result<()> {
        let (mut greeting, mut prompt) = (framing.greeting.as_ref(), framing.prompt.as_deref());
        while greeting.is_some() || prompt.is_some() {
            match self.next(prompt.filter(|_| greeting.is_none())).await? {
                Piece::Line(line) => greeting = greeting.filter(|last| !last.is_match(&line)),
                Piece::Prompt => prompt = None,
                Piece::Closed => return Err(ErrorKind::UnexpectedEof.into()),
            }
        }
        self.received.clear();
        Ok(())
    }

    async fn response(&mut self, framing: &Framing) -> io::Result<Reply> {
        let prompt = framing.prompt.as_deref();
        let unframed = loop {
            match (self.next(prompt).await?, &framing.end) {
                (Piece::Line(line), Some(ResponseEnd::Line(last))) if last.is_match(&line) => break false,
                (Piece::Line(_), None) if prompt.is_none() => break false,
                (Piece::Prompt, None) => break false,
                (Piece::Closed, Some(ResponseEnd::Close)) if !self.received.is_empty() => break true,
                (Piece::Closed, _) => return Err(ErrorKind::UnexpectedEof.into()),
                _ => {}
            }
        };
        let text = String::from_utf8_lossy(&self.received)
            .replace("\r\n", "\n")
            .trim()
            .to_owned();
        Ok(Reply {
            json: json::parse(&text).unwrap_or_default(),
            text,
            unframed,
            format: Format::Text,
            ..Reply::default()
        })
    }

    /// Adds what has arrived to an error, since the key that describes its end may be wrong.
    fn explain(&self, why: String, key: &str) -> String {
        if self.received.is_empty() {
            return why;
        }
        let received = abbreviate(&String::from_utf8_lossy(&self.received), MAX_QUOTED_CHARS);
        format!("{why} after {received:?}; if that is complete, check {key}")
    }
}
