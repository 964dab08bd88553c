//! The clients' connections, all on the control node's single thread.
//!
//! A sound verdict depends on knowing whether a request may have reached a node. This module therefore implements HTTP/1.1
//! itself, with one request at a time per connection, and tracks which bytes the kernel accepted: it returns
//! [`RequestEnd::NotSent`] only if there were none. It also uses less CPU than a general client, which matters because the
//! nodes share the same cores: reqwest took 20 µs per request, whereas the whole control node, including the runner and
//! recording, takes 9 µs.

use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::time::Instant;

use mio::event::Event;
use mio::net::TcpStream;
use mio::{Interest, Registry, Token};
use rustc_hash::FxHashMap;

/// The maximum response size.
const MAX_ANSWER_BYTES: usize = 256 << 20;

/// The outcome of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestEnd {
    /// A complete response.
    Response {
        /// The HTTP status code.
        status: u16,
        /// The body.
        body: Vec<u8>,
    },
    /// No byte was sent: `connection-refused`, `connection-failed`.
    NotSent(&'static str),
    /// The request may have been sent, but no complete response arrived: `connection-reset`, `connection-closed`,
    /// `unreadable-answer`.
    Lost(&'static str),
    /// The request may have been sent, but no complete response arrived in time.
    TimedOut,
}

/// A finished request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FinishedRequest<Tag> {
    /// Identifies the request.
    pub tag: Tag,
    /// The outcome.
    pub end: RequestEnd,
}

/// A request to send.
#[derive(Clone, Debug)]
pub struct OutgoingRequest<Tag> {
    /// The sender. Requests from one lane to one node share a connection.
    pub lane: u64,
    /// The node's number, which unlike its address survives a restart.
    pub place: u16,
    /// Its address.
    pub address: SocketAddr,
    /// The whole request.
    pub bytes: Vec<u8>,
    /// When to give up.
    pub deadline: Instant,
    /// Identifies the request.
    pub tag: Tag,
}

/// All clients' connections.
#[derive(Debug)]
pub struct Connections<Tag> {
    registry: Registry,
    first_token: usize,
    connections: Vec<Connection<Tag>>,
    by_place: FxHashMap<(u64, u16), usize>,
    ended: Vec<FinishedRequest<Tag>>,
    /// A lower bound on all pending deadlines.
    earliest: Option<Instant>,
    scratch: Box<[u8]>,
}

#[derive(Debug)]
struct Connection<Tag> {
    token: Token,
    address: SocketAddr,
    stream: Option<TcpStream>,
    connected: bool,
    open: Option<PendingRequest<Tag>>,
    input: Vec<u8>,
}

/// A request that awaits its response.
#[derive(Debug)]
struct PendingRequest<Tag> {
    tag: Tag,
    bytes: Vec<u8>,
    sent: usize,
    deadline: Instant,
}

impl<Tag> Connections<Tag> {
    /// Connections whose events carry tokens from `first_token` on.
    pub fn new(registry: Registry, first_token: usize) -> Self {
        Connections {
            registry,
            first_token,
            connections: Vec::new(),
            by_place: FxHashMap::default(),
            ended: Vec::new(),
            earliest: None,
            scratch: vec![0; 64 << 10].into_boxed_slice(),
        }
    }

    /// Takes the requests that finished since the last call.
    pub fn take_finished(&mut self) -> std::vec::Drain<'_, FinishedRequest<Tag>> {
        self.ended.drain(..)
    }

    /// Whether a lane has an open request to a node.
    pub fn is_waiting(&self, lane: u64, place: u16) -> bool {
        self.by_place
            .get(&(lane, place))
            .is_some_and(|index| self.connections[*index].open.is_some())
    }

    /// Sends a request. Requests from one lane to one node must not overlap.
    ///
    /// # Panics
    /// If they do.
    pub fn send(&mut self, outgoing: OutgoingRequest<Tag>) {
        let OutgoingRequest {
            lane,
            place,
            address,
            bytes,
            deadline,
            tag,
        } = outgoing;
        let index = *self.by_place.entry((lane, place)).or_insert_with(|| {
            self.connections.push(Connection {
                token: Token(self.first_token + self.connections.len()),
                address,
                stream: None,
                connected: false,
                open: None,
                input: Vec::new(),
            });
            self.connections.len() - 1
        });
        let connection = &mut self.connections[index];
        assert!(
            connection.open.is_none(),
            "lane {lane} is already waiting for a response from node {place}"
        );
        self.earliest = Some(self.earliest.map_or(deadline, |earliest| earliest.min(deadline)));
        connection.open = Some(PendingRequest {
            tag,
            bytes,
            sent: 0,
            deadline,
        });
        if connection.address != address {
            connection.address = address;
            connection.close(&self.registry);
        }
        let outcome = if connection.stream.is_none() {
            connection.connect(&self.registry)
        } else if connection.connected {
            connection.write()
        } else {
            Ok(())
        };
        self.settle(index, outcome);
    }

    /// Handles a socket's readiness event. Events with other tokens are ignored.
    pub fn on_ready(&mut self, event: &Event) {
        let Some(index) = event.token().0.checked_sub(self.first_token) else {
            return;
        };
        let Some(connection) = self.connections.get_mut(index) else {
            return;
        };
        if connection.stream.is_none() {
            return;
        }
        let mut outcome = Ok(());
        if !connection.connected {
            outcome = connection.finish_connecting();
        }
        if outcome.is_ok() && connection.connected && event.is_writable() {
            outcome = connection.write();
        }
        if outcome.is_ok() && connection.connected && (event.is_readable() || event.is_read_closed()) {
            match connection.read(&mut self.scratch) {
                Ok(Some((status, body, keep))) => {
                    if let Some(open) = connection.open.take() {
                        self.ended.push(FinishedRequest {
                            tag: open.tag,
                            end: RequestEnd::Response { status, body },
                        });
                    }
                    if !keep || event.is_read_closed() {
                        connection.close(&self.registry);
                    }
                }
                Ok(None) => {}
                Err(why) => outcome = Err(why),
            }
        }
        self.settle(index, outcome);
    }

    /// Times out the requests whose deadline has passed.
    pub fn expire_requests(&mut self, now: Instant) {
        if self.earliest.is_none_or(|earliest| now < earliest) {
            return;
        }
        self.earliest = None;
        for connection in &mut self.connections {
            match &connection.open {
                Some(open) if open.deadline <= now => {
                    // Close the connection, so that a late response is not matched to the next request.
                    connection.close(&self.registry);
                    if let Some(open) = connection.open.take() {
                        let end = if open.sent == 0 {
                            RequestEnd::NotSent("connect-timeout")
                        } else {
                            RequestEnd::TimedOut
                        };
                        self.ended.push(FinishedRequest { tag: open.tag, end });
                    }
                }
                Some(open) => {
                    self.earliest = Some(
                        self.earliest
                            .map_or(open.deadline, |other| other.min(open.deadline)),
                    );
                }
                None => {}
            }
        }
    }

    /// The earliest time at which [`Connections::expire_requests`] can time out a request.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.earliest
    }

    fn settle(&mut self, index: usize, outcome: Result<(), &'static str>) {
        let Err(why) = outcome else { return };
        let connection = &mut self.connections[index];
        connection.close(&self.registry);
        if let Some(open) = connection.open.take() {
            let end = if open.sent == 0 {
                RequestEnd::NotSent(why)
            } else {
                RequestEnd::Lost(why)
            };
            self.ended.push(FinishedRequest { tag: open.tag, end });
        }
    }
}

/// A response's status and body, and whether the connection can be reused.
type ParsedResponse = (u16, Vec<u8>, bool);

impl<Tag> Connection<Tag> {
    fn connect(&mut self, registry: &Registry) -> Result<(), &'static str> {
        let mut stream = TcpStream::connect(self.address).map_err(|error| error_name(&error))?;
        registry
            .register(&mut stream, self.token, Interest::READABLE | Interest::WRITABLE)
            .map_err(|_| "connection-failed")?;
        self.stream = Some(stream);
        self.connected = false;
        self.input.clear();
        Ok(())
    }

    fn finish_connecting(&mut self) -> Result<(), &'static str> {
        let Some(stream) = &self.stream else { return Ok(()) };
        if let Ok(Some(error)) | Err(error) = stream.take_error() {
            return Err(error_name(&error));
        }
        match stream.peer_addr() {
            Ok(_) => {
                // Nagle's algorithm would delay small requests.
                let _ = stream.set_nodelay(true);
                self.connected = true;
                Ok(())
            }
            Err(error) if error.kind() == io::ErrorKind::NotConnected => Ok(()),
            Err(error) => Err(error_name(&error)),
        }
    }

    fn write(&mut self) -> Result<(), &'static str> {
        let (Some(stream), Some(open)) = (&mut self.stream, &mut self.open) else {
            return Ok(());
        };
        while open.sent < open.bytes.len() {
            match stream.write(&open.bytes[open.sent..]) {
                Ok(0) => return Err("connection-closed"),
                Ok(count) => open.sent += count,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(()),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error_name(&error)),
            }
        }
        Ok(())
    }

    fn read(&mut self, scratch: &mut [u8]) -> Result<Option<ParsedResponse>, &'static str> {
        loop {
            let Some(stream) = &mut self.stream else {
                return Ok(None);
            };
            match stream.read(scratch) {
                Ok(0) => return Err("connection-closed"),
                Ok(count) => {
                    self.input.extend_from_slice(&scratch[..count]);
                    match &self.open {
                        // Unsolicited data makes the connection unsafe to reuse.
                        None => return Err("unreadable-answer"),
                        Some(open) if open.sent < open.bytes.len() => return Err("unreadable-answer"),
                        Some(_) => {}
                    }
                    if let Some(parsed) = parse(&self.input)? {
                        self.input.clear();
                        return Ok(Some(parsed));
                    }
                    if self.input.len() > MAX_ANSWER_BYTES {
                        return Err("unreadable-answer");
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(None),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error_name(&error)),
            }
        }
    }

    fn close(&mut self, registry: &Registry) {
        if let Some(mut stream) = self.stream.take() {
            // Closing the socket deregisters it anyway.
            let _ = registry.deregister(&mut stream);
        }
        self.connected = false;
        self.input.clear();
    }
}

fn error_name(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::ConnectionRefused => "connection-refused",
        io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => "connection-reset",
        _ => "connection-failed",
    }
}

/// Parses one response. Returns `None` if it is incomplete.
fn parse(input: &[u8]) -> Result<Option<ParsedResponse>, &'static str> {
    const UNREADABLE: &str = "unreadable-answer";
    let mut headers = [httparse::EMPTY_HEADER; 32];
    let mut response = httparse::Response::new(&mut headers);
    let head = match response.parse(input) {
        Ok(httparse::Status::Complete(length)) => length,
        Ok(httparse::Status::Partial) => return Ok(None),
        Err(_) => return Err(UNREADABLE),
    };
    let status = response.code.ok_or(UNREADABLE)?;
    let mut length = None;
    let mut keep = response.version == Some(1);
    for header in response.headers.iter() {
        if header.name.eq_ignore_ascii_case("content-length") {
            let text = std::str::from_utf8(header.value).map_err(|_| UNREADABLE)?;
            let bytes: usize = text.trim().parse().map_err(|_| UNREADABLE)?;
            if length.is_some_and(|other| other != bytes) || bytes > MAX_ANSWER_BYTES {
                return Err(UNREADABLE);
            }
            length = Some(bytes);
        } else if header.name.eq_ignore_ascii_case("connection") {
            keep &= !header.value.eq_ignore_ascii_case(b"close");
        } else if header.name.eq_ignore_ascii_case("transfer-encoding") {
            return Err(UNREADABLE);
        }
    }
    let length = length.ok_or(UNREADABLE)?;
    if input.len() < head + length {
        return Ok(None);
    }
    // Trailing bytes match no request, so the connection cannot be reused.
    keep &= input.len() == head + length;
    Ok(Some((status, input[head..head + length].to_vec(), keep)))
}
