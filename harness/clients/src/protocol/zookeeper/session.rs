//! A client's session, which stays open when it moves to another server.

use std::io::{ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

use super::wire::{self, Answer, Command, Credentials, ErrorCode};

/// How long a server keeps a silent client's session, if its own limits allow it.
const SESSION_TIMEOUT_MS: i32 = 10_000;

/// A session, and its current connection.
#[derive(Default)]
pub struct Session {
    identity: Credentials,
    open: Option<OpenSession>,
}

struct OpenSession {
    server: String,
    stream: TcpStream,
    number: i32,
}

/// Why there is no response.
#[derive(Debug)]
pub struct NoAnswer {
    /// Whether the command may have reached the server.
    pub sent: bool,
    pub why: String,
}

impl Session {
    /// Sends a command to a server, without retries, and waits for the response.
    pub fn send_command(
        &mut self,
        server: &str,
        command: &Command<'_>,
        deadline: Instant,
    ) -> Result<Result<Answer, ErrorCode>, NoAnswer> {
        let lost = |sent| {
            move |error: std::io::Error| NoAnswer {
                sent,
                why: match error.kind() {
                    ErrorKind::WouldBlock | ErrorKind::TimedOut => "timeout".to_owned(),
                    ErrorKind::UnexpectedEof => "connection closed".to_owned(),
                    _ => error.to_string(),
                },
            }
        };
        let here = self
            .open
            .take()
            .filter(|open| open.server == server && open.is_alive());
        let mut open = match here {
            Some(open) => open,
            None => self.connect(server, deadline).map_err(lost(false))?,
        };
        open.number = open.number.wrapping_add(1) & i32::MAX;
        let request = wire::encode_request(open.number, command);
        set_limits(&open.stream, deadline).map_err(lost(false))?;
        open.stream.write_all(&request).map_err(lost(true))?;
        loop {
            let message = receive(&mut open.stream, deadline).map_err(lost(true))?;
            let Some(response) = wire::parse_response(&message, command) else {
                return Err(lost(true)(ErrorKind::InvalidData.into()));
            };
            // Skip notifications and other unsolicited messages.
            if response.number != open.number {
                continue;
            }
            self.identity.seen = self.identity.seen.max(response.seen);
            return match response.answer {
                Err(code) if !code.is_refusal() => Err(NoAnswer {
                    sent: true,
                    why: code.to_string(),
                }),
                answer => {
                    self.open = Some(open);
                    Ok(answer)
                }
            };
        }
    }

    /// Moves the session to a server, or starts a new one if it has expired.
    fn connect(&mut self, server: &str, deadline: Instant) -> std::io::Result<OpenSession> {
        loop {
            let address = server
                .to_socket_addrs()?
                .next()
                .ok_or_else(|| std::io::Error::other(format!("{server} has no address")))?;
            let mut stream = TcpStream::connect_timeout(&address, time_left(deadline)?)?;
            stream.set_nodelay(true)?;
            set_limits(&stream, deadline)?;
            stream.write_all(&wire::encode_hello(&self.identity, SESSION_TIMEOUT_MS))?;
            let message = receive(&mut stream, deadline)?;
            match wire::parse_welcome(&message).ok_or(ErrorKind::InvalidData)? {
                Some((session, password)) => {
                    self.identity.session = session;
                    self.identity.password = password;
                    return Ok(OpenSession {
                        server: server.to_owned(),
                        stream,
                        number: 0,
                    });
                }
                None if self.identity.session != 0 => {
                    self.identity.session = 0;
                    self.identity.password.clear();
                }
                None => return Err(std::io::Error::other("no session was granted")),
            }
        }
    }
}

impl OpenSession {
    /// Whether the connection is still open. A command sent on a closed one would be needlessly indeterminate.
    fn is_alive(&self) -> bool {
        let looked = self
            .stream
            .set_nonblocking(true)
            .and_then(|()| self.stream.peek(&mut [0]));
        let lives = match looked {
            Ok(bytes) => bytes > 0,
            Err(error) => error.kind() == ErrorKind::WouldBlock,
        };
        lives && self.stream.set_nonblocking(false).is_ok()
    }
}

fn time_left(deadline: Instant) -> std::io::Result<Duration> {
    let left = deadline.saturating_duration_since(Instant::now());
    if left.is_zero() {
        return Err(ErrorKind::TimedOut.into());
    }
    Ok(left)
}

fn set_limits(stream: &TcpStream, deadline: Instant) -> std::io::Result<()> {
    let left = time_left(deadline)?;
    stream.set_write_timeout(Some(left))?;
    stream.set_read_timeout(Some(left))
}

fn receive(stream: &mut TcpStream, deadline: Instant) -> std::io::Result<Vec<u8>> {
    let mut length = [0; 4];
    set_limits(stream, deadline)?;
    stream.read_exact(&mut length)?;
    let length = u32::from_be_bytes(length) as usize;
    crate::protocol::limit::check(length)?;
    let mut message = vec![0; length];
    stream.read_exact(&mut message)?;
    Ok(message)
}
