//! One relayed connection: a thread that polls both sockets and feeds a protocol's state machine.

use std::io::{self, ErrorKind};
use std::net::{Shutdown, TcpStream};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use socket2::SockRef;

use crate::flow::{BUFFER_LIMIT, End, Flow};
use crate::point::{Access, Decision, Hooks, Point};

/// A hook that takes this long has held its request.
const MIN_HOLD: Duration = Duration::from_millis(20);
/// Servers abandon the requests of a caller that has left. After a hold, they get this long to respond before they see it leave.
const LATE_WRITE_GRACE: Duration = Duration::from_secs(2);
const MAX_PENDING: usize = 1 << 20;

/// Why a session cannot take another step.
pub(crate) enum Stop {
    /// It needs more bytes.
    Incomplete,
    /// The rest passes unchanged, and is reported.
    Unreadable(&'static str),
    /// The rest passes unchanged, and contains no request.
    Pass,
    /// The connection ends cleanly after the responses so far.
    Finish,
    Reset,
}

pub(crate) type Step<T = ()> = Result<T, Stop>;

/// A protocol's state machine. A step is taken only when the bytes that the previous one consumed have arrived.
pub(crate) trait Session {
    fn request(&mut self, link: &mut Link) -> Step;
    fn response(&mut self, link: &mut Link) -> Step;
    /// The number of requests without a complete response.
    fn pending(&self) -> usize;
    /// Whether an injected error is under way, so that the two sides disagree about the requests.
    fn is_failing(&self) -> bool;
}

/// A request that has points.
#[derive(Clone)]
pub(crate) struct Request {
    pub name: String,
    pub access: Access,
}

pub(crate) struct Link<'a> {
    pub requests: Flow,
    pub responses: Flow,
    caller: TcpStream,
    store: TcpStream,
    hooks: &'a dyn Hooks,
    grace_until: Option<Instant>,
}

/// Makes closing `socket` send a reset.
pub(crate) fn reset_on_close(socket: &TcpStream) {
    let _ = SockRef::from(socket).set_linger(Some(Duration::ZERO));
}

/// Names bytes that a parser rejected.
pub(crate) fn unreadable(input: &[u8], otherwise: &'static str) -> Stop {
    Stop::Unreadable(if input.starts_with(&[0x16]) {
        "TLS"
    } else {
        otherwise
    })
}

impl<'a> Link<'a> {
    pub fn new(caller: TcpStream, store: TcpStream, hooks: &'a dyn Hooks) -> Self {
        Self {
            requests: Flow::default(),
            responses: Flow::default(),
            caller,
            store,
            hooks,
            grace_until: None,
        }
    }

    /// Reaches the point before `request`, and returns whether to inject an error.
    pub fn before(&mut self, request: &Request, can_fail: bool) -> Step<bool> {
        let start = Instant::now();
        let fails = self.at(request, false, can_fail)?;
        if start.elapsed() >= MIN_HOLD {
            self.grace_until = Some(Instant::now() + LATE_WRITE_GRACE);
        }
        Ok(fails)
    }

    /// Reaches the point after `request`, and returns whether to inject an error.
    pub fn after(&mut self, request: &Request, can_fail: bool) -> Step<bool> {
        self.at(request, true, can_fail)
    }

    fn at(&mut self, request: &Request, is_after: bool, can_fail: bool) -> Step<bool> {
        // The earlier part of a pipeline does not wait for a hold.
        self.flush();
        let name = format!("{} {}", if is_after { "after" } else { "before" }, request.name);
        match self.hooks.at(&Point {
            name,
            is_after,
            access: request.access,
            can_fail,
        }) {
            Decision::Continue => Ok(false),
            Decision::Fail if can_fail => Ok(true),
            Decision::Fail | Decision::Reset => Err(Stop::Reset),
            Decision::Close => {
                self.responses.held = None;
                Err(Stop::Finish)
            }
        }
    }

    pub fn run(mut self, session: Box<dyn Session>) {
        if self.relay(Some(session)).is_err() {
            reset_on_close(&self.caller);
            reset_on_close(&self.store);
        }
    }

    fn relay(&mut self, mut session: Option<Box<dyn Session>>) -> io::Result<()> {
        for socket in [&self.caller, &self.store] {
            socket.set_nonblocking(true)?;
            socket.set_nodelay(true)?;
        }
        let mut buffer = vec![0; 64 * 1024];
        loop {
            self.receive(&mut buffer)?;
            if let Some(current) = &mut session
                && let Err(stop) = self.parse(current.as_mut())
            {
                self.leave_session(stop, current.is_failing())?;
                session = None;
            }
            for flow in [&mut self.requests, &mut self.responses] {
                if session.is_none() || flow.end.is_some() {
                    flow.consume_input();
                }
            }
            self.flush();
            let is_idle = session.as_ref().is_none_or(|session| session.pending() == 0);
            self.grace_until
                .take_if(|until| is_idle || *until <= Instant::now());
            if pass_end(&mut self.responses, &self.requests, &self.caller)?
                || self.grace_until.is_none() && pass_end(&mut self.requests, &self.responses, &self.store)?
            {
                return Ok(());
            }
        }
    }

    /// Takes steps until both directions need more bytes.
    fn parse(&mut self, session: &mut dyn Session) -> Step {
        let advanced = |step| match step {
            Err(Stop::Incomplete) => Ok(false),
            step => step.map(|()| true),
        };
        while self.requests.is_at_boundary() && advanced(session.request(self))?
            || self.responses.is_at_boundary() && advanced(session.response(self))?
        {}
        if self.requests.input.len().max(self.responses.input.len()) >= BUFFER_LIMIT {
            Err(Stop::Unreadable("an oversized header"))
        } else if session.pending() > MAX_PENDING {
            Err(Stop::Unreadable("an oversized pipeline"))
        } else if self.responses.end.is_some() {
            Err(Stop::Pass)
        } else {
            Ok(())
        }
    }

    fn leave_session(&mut self, stop: Stop, is_failing: bool) -> io::Result<()> {
        if let Stop::Unreadable(what) = stop {
            self.hooks.unreadable(what);
        }
        if let Stop::Finish = stop {
            // Closing with unread requests would send a reset, which can overtake the error.
            self.requests.is_discarding = true;
            self.responses.is_discarding = true;
            self.responses.end = Some(End::Closed);
            let _ = self.store.shutdown(Shutdown::Both);
        } else if is_failing || matches!(stop, Stop::Reset) {
            self.flush();
            return Err(ErrorKind::ConnectionReset.into());
        }
        Ok(())
    }

    /// Waits until a socket is ready, and reads what has arrived.
    fn receive(&mut self, buffer: &mut [u8]) -> io::Result<()> {
        let mut sockets = Vec::with_capacity(2);
        for (socket, from, to) in [
            (&self.caller, &self.requests, &self.responses),
            (&self.store, &self.responses, &self.requests),
        ] {
            let mut flags = PollFlags::empty();
            flags.set(PollFlags::IN, from.wants_read());
            flags.set(PollFlags::OUT, to.wants_write());
            // A hang-up is reported even without flags.
            if !flags.is_empty() {
                sockets.push(PollFd::new(socket, flags));
            }
        }
        let timeout = self
            .grace_until
            .map(|until| until.saturating_duration_since(Instant::now()));
        let timeout = timeout.and_then(|timeout| Timespec::try_from(timeout).ok());
        rustix::io::retry_on_intr(|| poll(&mut sockets, timeout.as_ref()))?;
        for (flow, socket) in [
            (&mut self.requests, &self.caller),
            (&mut self.responses, &self.store),
        ] {
            if flow.wants_read() {
                flow.read(socket, buffer);
            }
        }
        Ok(())
    }

    fn flush(&mut self) {
        self.requests.write(&self.store);
        self.responses.write(&self.caller);
    }
}

/// Passes on the end of `flow` after its last byte. Returns whether the connection is over, and an error for a reset.
fn pass_end(flow: &mut Flow, reverse: &Flow, receiver: &TcpStream) -> io::Result<bool> {
    if flow.end.is_none() || flow.wants_write() {
        return Ok(false);
    }
    // A socket reports a reset once: if a write got it, reads see a clean end. A broken pipe follows a real clean end.
    if flow.end == Some(End::Reset)
        || reverse
            .write_error
            .is_some_and(|kind| kind != ErrorKind::BrokenPipe)
    {
        return Err(ErrorKind::ConnectionReset.into());
    }
    if !std::mem::replace(&mut flow.is_finished, true) {
        let _ = receiver.shutdown(Shutdown::Write);
    }
    Ok(reverse.is_finished || reverse.write_error.is_some())
}
