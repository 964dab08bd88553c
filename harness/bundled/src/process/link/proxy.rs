//! The thread that serves all links.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use mio::event::Event;
use mio::net::{TcpListener, TcpStream};
use mio::{Events, Interest, Poll, Registry, Token};
use perjury_nemesis::Link;
use perjury_runner::Fate as Became;
use rand_chacha::ChaCha8Rng;

use super::frames;
use super::held::HeldMessages;
use super::messages::LinkMessageLog;
use super::state::{LinkState, ProxyControl};
use perjury_inject::net::fate::{PacketFate, draw_fate};

/// The token of the control node's waker.
pub(super) const WAKER: Token = Token(usize::MAX);

/// Tokens of one link: 0 is the listener, 1 the connection to the receiver, the rest connections from the sender.
const TOKENS_PER_LINK: usize = 64;
const LISTENER: usize = 0;
const DOWN: usize = 1;
const FIRST_UP: usize = 2;

/// The maximum backlog for a receiver that does not read. Further packets are dropped.
const MAX_WAITING_BYTES: usize = 16 << 20;

/// The minimum time between connection attempts. The next packet after it triggers one.
const BACK_OFF: Duration = Duration::from_millis(10);

/// The proxy of one directed link.
pub(super) struct Proxy {
    state: Arc<LinkState>,
    listener: TcpListener,
    rng: ChaCha8Rng,
    ups: Vec<Option<Upstream>>,
    downstream: Option<Downstream>,
    target: Option<SocketAddr>,
    target_version: u64,
    try_again: Option<Instant>,
    delayed: BinaryHeap<Reverse<DelayedFrame>>,
    /// The earliest time at which the next in-order packet may leave.
    not_before: Option<Instant>,
    serial: u64,
    /// The message log, and this proxy's link.
    log: Option<(Arc<LinkMessageLog>, Link)>,
    /// Set in lockstep mode, where every message is held until released.
    held: Option<HeldMessages>,
}

/// A connection from the sender, with any partly received frame.
struct Upstream {
    stream: TcpStream,
    partial: Vec<u8>,
}

/// The connection to the receiver, with its write buffer.
struct Downstream {
    stream: TcpStream,
    connected: bool,
    waiting: Vec<u8>,
    written: usize,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct DelayedFrame {
    due: Instant,
    serial: u64,
    frame: Vec<u8>,
}

/// The event loop of all proxies.
pub(super) struct LinkServer {
    poll: Poll,
    proxies: Vec<Proxy>,
}

impl LinkServer {
    pub fn new(poll: Poll, mut proxies: Vec<Proxy>) -> io::Result<Self> {
        for (index, proxy) in proxies.iter_mut().enumerate() {
            poll.registry().register(
                &mut proxy.listener,
                Token(index * TOKENS_PER_LINK + LISTENER),
                Interest::READABLE,
            )?;
        }
        Ok(LinkServer { poll, proxies })
    }

    pub fn serve(mut self, control: &ProxyControl) {
        let mut events = Events::with_capacity(256);
        let mut scratch = vec![0; 64 << 10];
        while !control.is_stopped() {
            let next = self.proxies.iter().filter_map(Proxy::next_due).min();
            let wait = next.map(|due| due.saturating_duration_since(Instant::now()));
            if let Err(error) = self.poll.poll(&mut events, wait)
                && error.kind() != io::ErrorKind::Interrupted
            {
                // Such a poll error is permanent. To the nodes, the network is down.
                return;
            }
            let registry = self.poll.registry();
            for event in &events {
                if event.token() == WAKER {
                    for (index, proxy) in self.proxies.iter_mut().enumerate() {
                        proxy.retarget(registry, index);
                        proxy.let_through(registry, index);
                    }
                } else if let Some(proxy) = self.proxies.get_mut(event.token().0 / TOKENS_PER_LINK) {
                    proxy.handle_event(registry, event, &mut scratch);
                }
            }
            if next.is_some() {
                let now = Instant::now();
                for (index, proxy) in self.proxies.iter_mut().enumerate() {
                    proxy.release(registry, index, now);
                }
            }
        }
    }
}

impl Proxy {
    pub fn new(
        state: Arc<LinkState>,
        listener: TcpListener,
        rng: ChaCha8Rng,
        log: Option<(Arc<LinkMessageLog>, Link)>,
    ) -> Self {
        Proxy {
            state,
            listener,
            rng,
            ups: Vec::new(),
            downstream: None,
            target: None,
            target_version: 0,
            try_again: None,
            delayed: BinaryHeap::new(),
            not_before: None,
            serial: 0,
            log,
            held: None,
        }
    }

    /// Holds all messages until they are released, if `held` is given.
    pub fn with_held_messages(mut self, held: Option<HeldMessages>) -> Self {
        self.held = held;
        self
    }

    fn next_due(&self) -> Option<Instant> {
        self.delayed.peek().map(|Reverse(delayed)| delayed.due)
    }

    /// Reconnects if the receiver has stopped or changed its address.
    fn retarget(&mut self, registry: &Registry, index: usize) {
        let retargeted = self.state.target_generation();
        if retargeted != self.target_version {
            self.target_version = retargeted;
            self.target = self.state.target();
            self.downstream = None;
            self.try_again = None;
            self.connect(registry, index);
        }
    }

    fn handle_event(&mut self, registry: &Registry, event: &Event, scratch: &mut [u8]) {
        let index = event.token().0 / TOKENS_PER_LINK;
        match event.token().0 % TOKENS_PER_LINK {
            LISTENER => self.accept(registry, index),
            DOWN => self.down_ready(event, scratch),
            other => self.up_ready(
                registry,
                index,
                (other - FIRST_UP, event.is_read_closed()),
                scratch,
            ),
        }
    }

    fn accept(&mut self, registry: &Registry, index: usize) {
        while let Ok((mut stream, _)) = self.listener.accept() {
            let free = self
                .ups
                .iter()
                .position(Option::is_none)
                .unwrap_or(self.ups.len());
            if free + FIRST_UP >= TOKENS_PER_LINK {
                // A node needs one connection, so drop the excess of one that opens dozens.
                continue;
            }
            let token = Token(index * TOKENS_PER_LINK + FIRST_UP + free);
            if registry.register(&mut stream, token, Interest::READABLE).is_err() {
                continue;
            }
            if free == self.ups.len() {
                self.ups.push(None);
            }
            self.ups[free] = Some(Upstream {
                stream,
                partial: Vec::new(),
            });
        }
    }

    fn up_ready(
        &mut self,
        registry: &Registry,
        index: usize,
        (slot, closed): (usize, bool),
        scratch: &mut [u8],
    ) {
        let Some(Some(mut up)) = self.ups.get_mut(slot).map(Option::take) else {
            return;
        };
        let mut open = true;
        loop {
            match up.stream.read(scratch) {
                Ok(0) => {
                    open = false;
                    break;
                }
                Ok(count) => {
                    if self
                        .process_frames(registry, index, &mut up.partial, &scratch[..count])
                        .is_err()
                    {
                        open = false;
                        break;
                    }
                    if count < scratch.len() && !closed {
                        // The socket is drained; more data will raise another event.
                        break;
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => {
                    open = false;
                    break;
                }
            }
        }
        if open {
            self.ups[slot] = Some(up);
        }
        self.flush_downstream();
    }

    /// Forwards, holds or applies faults to each complete frame, and buffers the rest in `partial`.
    fn process_frames(
        &mut self,
        registry: &Registry,
        index: usize,
        partial: &mut Vec<u8>,
        fresh: &[u8],
    ) -> Result<(), frames::NoFrames> {
        let faults = self.state.faults.active();
        let joined;
        let mut rest = if partial.is_empty() {
            fresh
        } else {
            partial.extend_from_slice(fresh);
            joined = std::mem::take(partial);
            &joined[..]
        };
        let mut arrived = 0;
        while let Some((frame, after)) = frames::split(rest)? {
            rest = after;
            arrived += 1;
            if self.held.is_some() {
                self.hold_frame(frame);
            } else if faults.is_empty() && self.delayed.is_empty() {
                let taken = self.forward_frame(registry, index, frame);
                if self.log.is_some() {
                    let now = Instant::now();
                    self.record_message(frame, now, taken.then_some(now), Became::Delivered);
                }
            } else {
                let fate = draw_fate(&faults, &mut self.rng);
                self.apply_faults(registry, index, frame, fate);
            }
        }
        self.state.arrived.fetch_add(arrived, Ordering::Release);
        partial.extend_from_slice(rest);
        Ok(())
    }

    /// Holds a frame for its scheduled release, or drops it if it has none.
    fn hold_frame(&mut self, frame: &[u8]) {
        let Some(held) = &mut self.held else { return };
        let (now, arrivals) = held.hold_frame(frame);
        let arrivals = arrivals.to_vec();
        if arrivals.is_empty() {
            self.state.dropped.fetch_add(1, Ordering::Relaxed);
            self.record_message(frame, now, None, Became::Dropped);
        }
        for (copy, arrives) in arrivals.into_iter().enumerate() {
            let became = if copy > 0 {
                Became::Duplicated
            } else {
                Became::Delivered
            };
            self.record_message(frame, now, Some(arrives), became);
        }
    }

    /// Forwards the held frames that were released.
    fn let_through(&mut self, registry: &Registry, index: usize) {
        for message in self.state.take_let_through() {
            let frame = self.held.as_ref().and_then(|held| held.find_frame(message));
            if let Some(frame) = frame.map(<[u8]>::to_vec) {
                self.forward_frame(registry, index, &frame);
            }
        }
        self.flush_downstream();
    }

    fn apply_faults(&mut self, registry: &Registry, index: usize, frame: &[u8], fate: PacketFate) {
        if fate.dropped {
            self.state.dropped.fetch_add(1, Ordering::Relaxed);
            self.record_message(frame, Instant::now(), None, Became::Dropped);
            return;
        }
        for copy in 0..fate.copies {
            let now = Instant::now();
            // Preserve the order, unless this frame was chosen for reordering.
            let due = if fate.overtaken.is_zero() {
                let due = (now + fate.delay).max(self.not_before.unwrap_or(now));
                self.not_before = Some(due);
                due
            } else {
                now + fate.delay + fate.overtaken
            };
            let became = match due > now {
                _ if copy > 0 => Became::Duplicated,
                true => Became::Delayed,
                false => Became::Delivered,
            };
            if due <= now {
                let taken = self.forward_frame(registry, index, frame);
                self.record_message(frame, now, taken.then_some(now), became);
                continue;
            }
            self.record_message(frame, now, Some(due), became);
            self.serial += 1;
            self.delayed.push(Reverse(DelayedFrame {
                due,
                serial: self.serial,
                frame: frame.to_vec(),
            }));
        }
    }

    /// Forwards the delayed frames that are due.
    fn release(&mut self, registry: &Registry, index: usize, now: Instant) {
        let mut any = false;
        while self.delayed.peek().is_some_and(|Reverse(first)| first.due <= now) {
            if let Some(Reverse(first)) = self.delayed.pop() {
                self.forward_frame(registry, index, &first.frame);
                any = true;
            }
        }
        if self.delayed.is_empty() {
            self.not_before = None;
        }
        if any {
            self.flush_downstream();
        }
    }

    /// Records a message, if recording is on. One without an arrival time counts as dropped.
    fn record_message(&self, frame: &[u8], at: Instant, arrived: Option<Instant>, became: Became) {
        if let Some((log, link)) = &self.log {
            let became = if arrived.is_some() {
                became
            } else {
                Became::Dropped
            };
            log.add(*link, frame, at, arrived, became);
        }
    }

    /// Queues a frame for the receiver. Returns false, and drops it, if there is no connection or the backlog is
    /// full.
    fn forward_frame(&mut self, registry: &Registry, index: usize, frame: &[u8]) -> bool {
        if self.downstream.is_none() && self.try_again.is_none_or(|at| Instant::now() >= at) {
            self.connect(registry, index);
        }
        if let Some(down) = &mut self.downstream
            && down.waiting.len() - down.written + frame.len() <= MAX_WAITING_BYTES
        {
            down.waiting.extend_from_slice(frame);
            return true;
        }
        false
    }

    fn connect(&mut self, registry: &Registry, index: usize) {
        let Some(target) = self.target else { return };
        self.try_again = Some(Instant::now() + BACK_OFF);
        let Ok(mut stream) = TcpStream::connect(target) else {
            return;
        };
        let token = Token(index * TOKENS_PER_LINK + DOWN);
        if registry
            .register(&mut stream, token, Interest::READABLE | Interest::WRITABLE)
            .is_ok()
        {
            self.downstream = Some(Downstream {
                stream,
                connected: false,
                waiting: Vec::new(),
                written: 0,
            });
        }
    }

    fn down_ready(&mut self, event: &Event, scratch: &mut [u8]) {
        let Some(down) = &mut self.downstream else { return };
        let refused = |stream: &TcpStream| matches!(stream.take_error(), Ok(Some(_)) | Err(_));
        if event.is_error() || (!down.connected && refused(&down.stream)) {
            self.downstream = None;
            return;
        }
        if !down.connected && event.is_writable() {
            let _ = down.stream.set_nodelay(true);
            down.connected = true;
        }
        // A node never writes to this connection, so readable means closed.
        if down.connected && (event.is_readable() || event.is_read_closed()) {
            match down.stream.read(scratch) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                _ => {
                    self.downstream = None;
                    return;
                }
            }
        }
        self.flush_downstream();
    }

    fn flush_downstream(&mut self) {
        let Some(down) = &mut self.downstream else { return };
        if !down.connected {
            return;
        }
        while down.written < down.waiting.len() {
            match down.stream.write(&down.waiting[down.written..]) {
                Ok(0) => {
                    self.downstream = None;
                    return;
                }
                Ok(count) => down.written += count,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    // Discard the written prefix, so that the buffer stays bounded.
                    if down.written > MAX_WAITING_BYTES / 4 {
                        down.waiting.drain(..down.written);
                        down.written = 0;
                    }
                    return;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => {
                    self.downstream = None;
                    return;
                }
            }
        }
        down.waiting.clear();
        down.written = 0;
    }
}
