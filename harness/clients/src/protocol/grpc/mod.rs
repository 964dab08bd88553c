//! Unary gRPC calls: `Service/Method {"field": 1}`. The wire format is that of gRPC's `doc/PROTOCOL-HTTP2.md`.
//!
//! No status guarantees that a call had no effect. A call definitely failed only if it was not sent, or if its stream was refused.

mod check;
pub(crate) mod outcome_fields;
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
use perjury_verdict::requests::Contact;
use prost_reflect::MethodDescriptor;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

use super::{Connection, Destination, Exchange, Headers, Reply, Settings, tcp};
pub(super) use check::check;
pub use services::Services;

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

const MAX_RESPONSE_BYTES: usize = 64 << 20;

struct Grpc {
    runtime: Runtime,
    services: Services,
    tls: Option<tokio_rustls::TlsConnector>,
    /// By address.
    channels: HashMap<String, Channel>,
    contact: Contact,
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

pub(super) fn open(settings: &Settings) -> Result<Box<dyn Connection>, String> {
    Ok(Box::new(Grpc::new(settings, None)?))
}

pub(super) fn open_tls(settings: &Settings) -> Result<Box<dyn Connection>, String> {
    Ok(Box::new(Grpc::new(settings, Some(tls::connector(settings)?))?))
}

impl Connection for Grpc {
    fn exchange(&mut self, to: &Destination, request: &str, limit: Duration) -> Exchange {
        let mut channel = self.channels.remove(to.address());
        let sent = self.runtime.block_on(self.send(&mut channel, to, request, limit));
        let exchange = sent.unwrap_or_else(Exchange::NotDone);
        self.contact = Contact::NotStated;
        if let (Exchange::Answered(reply), Some(channel)) = (&exchange, channel) {
            self.channels.insert(to.address().to_owned(), channel);
            if matches!(
                reply.code.as_str(),
                Some("UNAVAILABLE" | "RESOURCE_EXHAUSTED" | "DEADLINE_EXCEEDED")
            ) {
                self.contact = Contact::Busy;
            }
        }
        // The runtime has to run once more to close a dropped connection.
        self.runtime.block_on(tokio::task::yield_now());
        exchange
    }

    fn last_contact(&self) -> Contact {
        self.contact
    }
}

impl Grpc {
    fn new(settings: &Settings, tls: Option<tokio_rustls::TlsConnector>) -> Result<Self, String> {
        Ok(Grpc {
            runtime: tcp::runtime()?,
            services: settings.services.clone(),
            tls,
            channels: HashMap::new(),
            contact: Contact::NotStated,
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
        if body.len() > MAX_RESPONSE_BYTES {
            return Ok(Exchange::Unknown("the response is too long".to_owned()));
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
    body: &[u8],
) -> Result<Reply, String> {
    let status = headers
        .get("grpc-status")
        .ok_or_else(|| format!("HTTP status {http_status} without a gRPC status"))?;
    let code = *status
        .parse()
        .ok()
        .and_then(|number: usize| CODES.get(number))
        .unwrap_or(&"UNKNOWN");
    let mut reply = Reply {
        code: code.into(),
        is_grpc: true,
        ..Reply::default()
    };
    match body {
        _ if code != "OK" => {
            let message = headers.get("grpc-message").map_or("", String::as_str);
            reply.text = percent_decode_str(message).decode_utf8_lossy().into_owned();
            reply.error = Some(code.to_owned());
        }
        [0, a, b, c, d, message @ ..] if u32::from_be_bytes([*a, *b, *c, *d]) as usize == message.len() => {
            reply.json = services::decode(method, message)?;
            reply.text = reply.json.to_string();
        }
        [1, ..] => return Err("the response is compressed, which is not supported".to_owned()),
        _ => return Err("the response does not have exactly one message".to_owned()),
    }
    Ok(Reply { headers, ..reply })
}
