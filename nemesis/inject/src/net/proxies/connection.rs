//! One proxied connection: two streams that are forwarded, blocked or delayed according to the link faults.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr};
use std::time::{Duration, Instant};

use mio::net::TcpStream;
use mio::{Interest, Registry, Token};
use perjury_nemesis::Node;
use rand_chacha::ChaCha8Rng;

use super::owner::Caller;
use crate::net::fate::draw_fate;
use crate::net::faults::{ActiveFault, count_stopped};

/// The most bytes that one direction buffers before it applies backpressure.
const LIMIT: usize = 1 << 20;

/// The most chunks that a busy stream forwards before the others get a turn.
const MAX_ROUNDS: usize = 32;

/// A connection that a process opened to a node.
pub(super) struct Connection {
    pub caller: Caller,
    pub node: Node,
    /// When to move data next, unless an event comes first.
    pub alarm: Option<Instant>,
    target: SocketAddr,
    caller_end: TcpStream,
    /// The socket to the node, once neither direction blocks the handshake.
    node_end: Option<TcpStream>,
    connected: bool,
    /// Whether the handshake had to wait, and whether the caller closed the connection since it began.
    waited: bool,
    hung_up: bool,
    /// One end failed during a partition; the other is reset after the heal.
    broken: bool,
    /// To the node, and back.
    flows: [Flow; 2],
}

/// The faults of a connection's links: to the node, and back.
pub(super) type Ways<'a> = [&'a [ActiveFault]; 2];

fn is_cut(faults: &[ActiveFault]) -> bool {
    faults.iter().any(|fault| fault.fault.blocks())
}

impl Connection {
    pub fn new(caller: Caller, node: Node, near: TcpStream, target: SocketAddr) -> Self {
        Connection {
            caller,
            node,
            alarm: None,
            target,
            caller_end: near,
            node_end: None,
            connected: false,
            waited: false,
            hung_up: false,
            broken: false,
            flows: [Flow::default(), Flow::default()],
        }
    }

    /// The caller's end, to be registered.
    pub fn caller_socket(&mut self) -> &mut TcpStream {
        &mut self.caller_end
    }

    /// Notes that the caller has stopped sending.
    pub fn hangs_up(&mut self) {
        self.hung_up = true;
    }

    /// Whether both streams are finished.
    pub fn is_finished(&self) -> bool {
        self.flows.iter().all(|flow| flow.finished)
    }

    /// Forwards all data that is ready, and returns when to call again if no event comes first. An error ends the connection:
    /// see [`Connection::reset`].
    pub fn move_data(
        &mut self,
        ways: Ways<'_>,
        far: Token,
        registry: &Registry,
        rng: &mut ChaCha8Rng,
        scratch: &mut [u8],
    ) -> io::Result<Option<Instant>> {
        let cut = ways.iter().any(|faults| is_cut(faults));
        if !self.broken {
            match self.try_pump(ways, far, registry, rng, scratch) {
                // The reset must not cross a link that is cut.
                Err(_) if cut => self.broken = true,
                result => return result,
            }
        }
        if cut {
            Ok(None)
        } else {
            Err(io::ErrorKind::ConnectionReset.into())
        }
    }

    fn try_pump(
        &mut self,
        ways: Ways<'_>,
        token: Token,
        registry: &Registry,
        rng: &mut ChaCha8Rng,
        scratch: &mut [u8],
    ) -> io::Result<Option<Instant>> {
        let Some(far) = &self.node_end else {
            return self.shake_hands(ways, token, registry);
        };
        if !self.connected {
            if let Some(error) = far.take_error()? {
                return Err(error);
            }
            if far.peer_addr().is_err() {
                // Still in the handshake.
                return Ok(None);
            }
            far.set_nodelay(true)?;
            self.connected = true;
        }
        let mut next: Option<Instant> = None;
        for ((flow, faults), (from, to)) in self
            .flows
            .iter_mut()
            .zip(ways)
            .zip([(&self.caller_end, far), (far, &self.caller_end)])
        {
            if is_cut(faults) {
                flow.wait(from, faults, scratch);
            } else if let Some(due) = flow.forward_bytes(from, to, faults, rng, scratch)? {
                next = Some(next.map_or(due, |next| next.min(due)));
            }
        }
        Ok(next)
    }

    /// A handshake needs both directions.
    fn shake_hands(
        &mut self,
        ways: Ways<'_>,
        token: Token,
        registry: &Registry,
    ) -> io::Result<Option<Instant>> {
        if ways.iter().any(|faults| is_cut(faults)) {
            if !self.waited {
                ways.iter().for_each(|faults| count_stopped(faults));
            }
            self.waited = true;
            return Ok(None);
        }
        if self.waited && self.hung_up {
            // A caller that gave up before the connection existed has sent nothing.
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        let mut far = TcpStream::connect(self.target)?;
        registry.register(&mut far, token, Interest::READABLE | Interest::WRITABLE)?;
        self.node_end = Some(far);
        Ok(None)
    }

    /// Resets both sides, as if each one's peer had died.
    pub fn reset(self) {
        for end in [Some(self.caller_end), self.node_end].into_iter().flatten() {
            // If it fails, the connection is closed instead.
            let _ = rustix::net::sockopt::set_socket_linger(&end, Some(Duration::ZERO));
        }
    }
}

/// One direction.
#[derive(Default)]
struct Flow {
    /// Buffered chunks, each with the time when it may be written.
    pieces: VecDeque<(Instant, Vec<u8>)>,
    bytes: usize,
    /// The unread bytes at the last check during a partition.
    unread: usize,
    ended: bool,
    finished: bool,
}

impl Flow {
    /// While the link is cut: leaves incoming data unread, and counts it as blocked.
    fn wait(&mut self, from: &TcpStream, faults: &[ActiveFault], scratch: &mut [u8]) {
        let unread = from.peek(scratch).unwrap_or(0);
        if unread > self.unread {
            count_stopped(faults);
        }
        self.unread = unread;
    }

    fn forward_bytes(
        &mut self,
        from: &TcpStream,
        to: &TcpStream,
        faults: &[ActiveFault],
        rng: &mut ChaCha8Rng,
        scratch: &mut [u8],
    ) -> io::Result<Option<Instant>> {
        self.unread = 0;
        for _ in 0..MAX_ROUNDS {
            let next = self.write(to)?;
            if self.ended || self.bytes >= LIMIT {
                if self.ended && self.pieces.is_empty() && !self.finished {
                    self.finished = true;
                    // This fails only if the other end is already gone.
                    let _ = to.shutdown(Shutdown::Write);
                }
                return Ok(next);
            }
            match (&*from).read(scratch) {
                Ok(0) => self.ended = true,
                Ok(length) => self.queue_data(&scratch[..length], to, faults, rng)?,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(next),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(Some(Instant::now()))
    }

    /// Queues data that was read. Data that no fault delays is forwarded immediately.
    fn queue_data(
        &mut self,
        mut bytes: &[u8],
        to: &TcpStream,
        faults: &[ActiveFault],
        rng: &mut ChaCha8Rng,
    ) -> io::Result<()> {
        let mut due = Instant::now();
        if !faults.is_empty() {
            due += draw_fate(faults, rng).delay;
        }
        if let Some((last, _)) = self.pieces.back() {
            due = due.max(*last);
        } else if faults.is_empty() {
            match (&*to).write(bytes) {
                Ok(written) => bytes = &bytes[written..],
                Err(error) if is_for_later(&error) => {}
                Err(error) => return Err(error),
            }
        }
        if !bytes.is_empty() {
            self.bytes += bytes.len();
            self.pieces.push_back((due, bytes.to_vec()));
        }
        Ok(())
    }

    /// Writes the data that is due, and returns when more will be.
    fn write(&mut self, to: &TcpStream) -> io::Result<Option<Instant>> {
        while let Some((due, piece)) = self.pieces.front_mut() {
            if *due > Instant::now() {
                return Ok(Some(*due));
            }
            match (&*to).write(piece) {
                Ok(written) => {
                    self.bytes -= written;
                    piece.drain(..written);
                    if piece.is_empty() {
                        self.pieces.pop_front();
                    }
                }
                // The poll reports when the socket is writable again.
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(None),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }
}

fn is_for_later(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted
    )
}
