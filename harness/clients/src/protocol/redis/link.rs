//! A connection to a Redis server. The library's own would read a response of any size, and for any length of time.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::{Duration, Instant};

use redis::{IntoConnectionInfo, Parser, RedisResult, Value};

use super::commands::Command;
use crate::protocol::limit;

pub(super) fn time_left(deadline: Instant) -> io::Result<Duration> {
    let left = deadline.saturating_duration_since(Instant::now());
    (!left.is_zero())
        .then_some(left)
        .ok_or(ErrorKind::TimedOut.into())
}

pub(super) fn send(mut stream: &TcpStream, command: &Command, deadline: Instant) -> io::Result<()> {
    stream.set_write_timeout(Some(time_left(deadline)?))?;
    stream.write_all(
        &redis::cmd(&command.0[0])
            .arg(&command.0[1..])
            .get_packed_command(),
    )
}

pub(super) struct Link {
    pub stream: Arc<TcpStream>,
    parser: Parser,
}

impl Link {
    /// Connects, logs in, and selects the protocol and the database.
    pub fn connect(url: &str, deadline: Instant) -> RedisResult<Self> {
        let info = url.into_connection_info()?;
        let mut stream = Err(ErrorKind::AddrNotAvailable.into());
        for address in info.addr().to_string().to_socket_addrs()? {
            stream =
                stream.or_else(|_: io::Error| TcpStream::connect_timeout(&address, time_left(deadline)?));
        }
        let (stream, parser) = (Arc::new(stream?), Parser::new());
        stream.set_nodelay(true)?;
        let (mut link, settings) = (Link { stream, parser }, info.redis_settings());
        let mut run = |words: &[&str]| link.run(&Command::of(words), deadline);
        if let Some(password) = settings.password() {
            // A server without a password rejects this, and serves the commands all the same.
            let words = ["AUTH"].into_iter().chain(settings.username()).chain([password]);
            let is_rejected =
                matches!(run(&Vec::from_iter(words))?, Value::ServerError(error) if error.code() == "ERR");
            // Before version 6, there are no users.
            if is_rejected && settings.username().is_some() {
                run(&["AUTH", password])?;
            }
        }
        if settings.protocol().supports_resp3() {
            run(&["HELLO", "3"])?.extract_error()?;
        }
        if settings.db() != 0 {
            run(&["SELECT", &settings.db().to_string()])?.extract_error()?;
        }
        Ok(link)
    }

    /// Sends a command, and waits for its response.
    pub fn run(&mut self, command: &Command, deadline: Instant) -> RedisResult<Value> {
        send(&self.stream, command, deadline)?;
        loop {
            match self.receive(Some(deadline))? {
                Value::Push { .. } => {}
                value => return Ok(value),
            }
        }
    }

    pub fn receive(&mut self, deadline: Option<Instant>) -> RedisResult<Value> {
        self.parser.parse_value(Response {
            stream: &self.stream,
            deadline,
            bytes: 0,
        })
    }
}

/// The bytes of one response.
struct Response<'a> {
    stream: &'a TcpStream,
    deadline: Option<Instant>,
    bytes: usize,
}

impl Read for Response<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        limit::check(self.bytes)?;
        self.stream
            .set_read_timeout(self.deadline.map(time_left).transpose()?)?;
        let count = self.stream.read(buffer)?;
        self.bytes += count;
        Ok(count)
    }
}
