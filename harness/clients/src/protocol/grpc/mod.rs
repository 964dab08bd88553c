//! gRPC calls with one request: `Service/Method {"field": 1}`. The wire format is that of gRPC's `doc/PROTOCOL-HTTP2.md`.
//!
//! No status guarantees that a call had no effect. A call definitely failed only if it was not sent, or if its stream was refused.

mod check;
mod services;
#[cfg(test)]
mod tests;
mod tls;

use std::collections::HashMap;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use h2::client::SendRequest;
use percent_encoding::percent_decode_str;
use prost_reflect::MethodDescriptor;
use serde_json::Value as Json;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

use super::{Connection, Destination, Exchange, Format, Headers, Protocol, Reply, Settings, StatusKind, tcp};
pub use services::Services;

const GRPC: Protocol = Protocol {
    keys: &["proto", "proto_path"],
    check: check::check,
    has_headers: true,
    ..Protocol::new("grpc", open)
};

pub(super) const PROTOCOLS: &[Protocol] = &[
    GRPC,
    Protocol {
        scheme: "grpcs",
        open: open_tls,
        ..GRPC
    },
];

/// The status codes, by number.
const CODES: [&str; 17] = [
    "OK",
    "CANCELLED",
    "UNKNOWN",
    "INVALID_ARGUMENT",
    "DEADLINE_EXCEEDED",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNIMPLEMENTED",
    "INTERNAL",
    "UNAVAILABLE",
    "DATA_LOSS",
    "UNAUTHENTICATED",
];

/// The server's deadline is this much later than the client's, so that a hanging call is a timeout and not a response.
const DEADLINE_MARGIN: Duration = Duration::from_millis(250);

/// `grpc-timeout` has at most eight digits.
const MAX_TIMEOUT_MS: u128 = 99_999_999;

struct Grpc {
    runtime: Runtime,
    services: Services,
    tls: Option<tokio_rustls::TlsConnector>,
    /// By address.
    channels: HashMap<String, Channel>,
}

/// An HTTP/2 connection.
struct Channel {
    sender: SendRequest<Bytes>,
    task: JoinHandle<Result<(), h2::Error>>,
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// With or without TLS. A trait object keeps HTTP/2 from being compiled twice.
trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

fn open(settings: &Settings) -> Result<Box<dyn Connection>, String> {
    Ok(Box::new(Grpc::new(settings, None)?))
}

fn open_tls(settings: &Settings) -> Result<Box<dyn Connection>, String> {
    Ok(Box::new(Grpc::new(settings, Some(tls::connector(settings)?))?))
}

impl Connection for Grpc {
    fn exchange(&mut self, to: &Destination, request: &str, limit: Duration) -> Exchange {
        let mut channel = self.channels.remove(to.address());
        let sent = self.runtime.block_on(self.send(&mut channel, to, request, limit));
        let exchange = sent.unwrap_or_else(Exchange::NotDone);
        if let (Exchange::Answered(_), Some(channel)) = (&exchange, channel) {
            self.channels.insert(to.address().to_owned(), channel);
        }
        // The runtime has to run once more to close a dropped connection.
        self.runtime.block_on(tokio::task::yield_now());
        exchange
    }
}

impl Grpc {
    fn new(settings: &Settings, tls: Option<tokio_rustls::TlsConnector>) -> Result<Self, String> {
        Ok(Grpc {
            runtime: tcp::runtime()?,
            services: settings.services.clone(),
            tls,
            channels: HashMap::new(),
        })
    }

    /// An error means that nothing was sent.
    async fn send(
        &self,
        channel: &mut Option<Channel>,
        to: &Destination,
        request: &str,
        limit: Duration,
    ) -> Result<Exchange, String> {
        let deadline = Instant::now() + limit;
        let (method, body) = self.services.resolve(request)?;
        let message = services::encode(method, body)?;
        let head = self
            .head(method, to, limit)
            .map_err(|error| format!("invalid address or header: {error}"))?;
        let sender = tcp::before(deadline, self.sender(channel, to.address())).await?;
        Ok(
            match timeout_at(deadline, call(sender, method, head, &message)).await {
                Ok(Ok(exchange)) => exchange,
                // RFC 9113, section 8.7.
                Ok(Err(error))
                    if error.is_reset()
                        && error.is_remote()
                        && error.reason() == Some(h2::Reason::REFUSED_STREAM) =>
                {
                    Exchange::NotDone("refused-stream".to_owned())
                }
                Ok(Err(error)) if error.is_library() => {
                    Exchange::Unknown(format!("the response is not valid HTTP/2: {error}"))
                }
                Ok(Err(error)) => {
                    Exchange::Unknown(error.get_io().map_or_else(|| error.to_string(), tcp::describe))
                }
                Err(_) => Exchange::Unknown("timeout".to_owned()),
            },
        )
    }

    fn head(
        &self,
        method: &MethodDescriptor,
        to: &Destination,
        limit: Duration,
    ) -> http::Result<http::Request<()>> {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let timeout_ms = (limit + DEADLINE_MARGIN).as_millis().min(MAX_TIMEOUT_MS);
        let mut head = http::Request::post(format!("{scheme}://{}/{}", to.address(), services::path(method)))
            .header("grpc-timeout", format!("{timeout_ms}m"))
            .header("te", "trailers")
            .header("content-type", "application/grpc");
        for (name, value) in &to.headers {
            head = head.header(name, value);
        }
        head.body(())
    }

    /// Reuses the channel if it is still open, and otherwise replaces it.
    async fn sender(&self, channel: &mut Option<Channel>, address: &str) -> io::Result<SendRequest<Bytes>> {
        // Let the runtime notice that the node has closed it, so that the request is not lost on it.
        for _ in 0..2 {
            tokio::task::yield_now().await;
        }
        if let Some(open) = channel
            && let Ok(sender) = open.sender.clone().ready().await
        {
            return Ok(sender);
        }
        let stream = tcp::connect(address).await?;
        let stream: Box<dyn Stream> = match &self.tls {
            Some(tls) => Box::new(tls.connect(tls::server_name(address)?, stream).await?),
            None => Box::new(stream),
        };
        let (sender, connection) = h2::client::handshake(stream).await.map_err(io::Error::other)?;
        *channel = Some(Channel {
            sender: sender.clone(),
            task: tokio::spawn(connection),
        });
        sender.ready().await.map_err(io::Error::other)
    }
}

async fn call(
    mut sender: SendRequest<Bytes>,
    method: &MethodDescriptor,
    head: http::Request<()>,
    message: &[u8],
) -> Result<Exchange, h2::Error> {
    let (response, mut request) = sender.send_request(head, false)?;
    request.send_data(frame(message), true)?;
    let (head, mut stream) = response.await?.into_parts();
    let mut body = Vec::new();
    while let Some(chunk) = stream.data().await.transpose()? {
        stream.flow_control().release_capacity(chunk.len())?;
        body.extend_from_slice(&chunk);
        if let Err(error) = super::limit::check(body.len()) {
            return Ok(Exchange::Unknown(error.to_string()));
        }
    }
    let trailers = stream.trailers().await?.unwrap_or_default();
    let metadata = head.headers.iter().chain(&trailers);
    let metadata = metadata.map(|(name, value)| {
        (
            name.to_string(),
            String::from_utf8_lossy(value.as_bytes()).into_owned(),
        )
    });
    Ok(to_reply(method, head.status, metadata.collect(), &body)
        .map_or_else(Exchange::Unknown, Exchange::Answered))
}

/// Prefixes a message with the flag for no compression, and with its length.
fn frame(message: &[u8]) -> Bytes {
    [&[0][..], &(message.len() as u32).to_be_bytes(), message]
        .concat()
        .into()
}

fn to_reply(
    method: &MethodDescriptor,
    http_status: http::StatusCode,
    headers: Headers,
    mut body: &[u8],
) -> Result<Reply, String> {
    let status = headers
        .get("grpc-status")
        .ok_or_else(|| format!("HTTP status {http_status} without a gRPC status"))?;
    let code = *status
        .parse()
        .ok()
        .and_then(|number: usize| CODES.get(number))
        .unwrap_or(&"UNKNOWN");
    if code != "OK" {
        let message = headers.get("grpc-message").map_or("", String::as_str);
        let mut reply = error_reply(code, &percent_decode_str(message).decode_utf8_lossy());
        if reply.kind == StatusKind::NotFound && !body.is_empty() {
            reply.kind = StatusKind::Other;
        }
        return Ok(Reply { headers, ..reply });
    }
    let mut messages = Vec::new();
    while !body.is_empty() {
        let (message, rest) = match body {
            [0, a, b, c, d, rest @ ..] => {
                rest.split_at_checked(u32::from_be_bytes([*a, *b, *c, *d]) as usize)
            }
            [1, ..] => return Err("the response is compressed, which is not supported".to_owned()),
            _ => None,
        }
        .ok_or("the response ends in the middle of a message")?;
        messages.push(services::decode(method, message)?);
        body = rest;
    }
    let reply = match <[Json; 1]>::try_from(messages) {
        Ok([message]) if !method.is_server_streaming() => message_reply(message),
        Ok(message) => stream_reply(message.into()),
        Err(messages) if method.is_server_streaming() => stream_reply(messages),
        Err(_) => return Err("the response does not have exactly one message".to_owned()),
    };
    Ok(Reply { headers, ..reply })
}

/// A response with the status OK.
pub fn message_reply(json: Json) -> Reply {
    Reply {
        code: "OK".into(),
        format: Format::Message,
        text: json.to_string(),
        json,
        ..Reply::default()
    }
}

fn stream_reply(messages: Vec<Json>) -> Reply {
    let text = Vec::from_iter(messages.iter().map(Json::to_string)).join("\n");
    Reply {
        text,
        messages: Some(messages),
        ..message_reply(Json::Null)
    }
}

/// A response with another status.
pub fn error_reply(code: &str, message: &str) -> Reply {
    Reply {
        kind: match code {
            // Some services also use it when they have no leader.
            "NOT_FOUND" if !message.to_lowercase().contains("leader") => StatusKind::NotFound,
            "UNAUTHENTICATED" | "PERMISSION_DENIED" => StatusKind::Denied,
            "NOT_FOUND"
            | "INVALID_ARGUMENT"
            | "FAILED_PRECONDITION"
            | "OUT_OF_RANGE"
            | "ALREADY_EXISTS"
            | "ABORTED" => StatusKind::Rejected,
            "UNAVAILABLE" => StatusKind::Busy,
            "RESOURCE_EXHAUSTED" => StatusKind::Throttled,
            "DEADLINE_EXCEEDED" => StatusKind::Pending,
            _ => StatusKind::Other,
        },
        format: Format::Message,
        text: message.to_owned(),
        ..Reply::of_error(code.to_owned(), code.to_owned())
    }
}
