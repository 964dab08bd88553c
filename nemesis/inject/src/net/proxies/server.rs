//! The thread that serves all proxies.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::io;
use std::net::{SocketAddr, SocketAddrV4};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use mio::net::TcpListener;
use mio::{Events, Interest, Poll, Token};
use perjury_nemesis::Node;
use rand_chacha::ChaCha8Rng;
use rustc_hash::FxHashMap;
use rustix::net::Shutdown;

use super::connection::Connection;
use super::owner::{Caller, Callers, Roots};
use crate::net::faults::{ActiveFault, Links};

/// The token of the control node's waker. Listeners and callers' sockets have even tokens, and the node's end of a
/// connection has the next odd one.
pub(super) const WAKER: Token = Token(0);

/// How often to check whether the nodes are listening.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The listen backlog of a proxy.
const BACKLOG: i32 = 1024;

/// State that the control node and the thread share.
#[derive(Debug)]
pub(super) struct ProxyState {
    pub links: Links,
    /// The only node on this machine, if the others are on other hosts. All connections then come from it, and the
    /// others' listeners cannot be seen from here.
    pub only_node: Option<Node>,
    pub roots: Roots,
    pub stop: AtomicBool,
}

impl ProxyState {
    /// The faults of a connection: to the node, and back.
    fn link_faults(&self, caller: Caller, node: Node) -> [Vec<ActiveFault>; 2] {
        match caller {
            Caller::Node(from) => [self.links.active_on(from, node), self.links.active_on(node, from)],
            Caller::Outside => [Vec::new(), Vec::new()],
            // The caller could be any node, so every partition of a link to this node applies.
            Caller::Gone => {
                let to = self.links.all().filter(|(link, _)| link.to == node);
                let cut = to.flat_map(|(_, faults)| faults.active());
                [cut.filter(|fault| fault.fault.blocks()).collect(), Vec::new()]
            }
        }
    }
}

/// The proxy's listener for one port of a node.
pub(super) struct ProxiedPort {
    pub node: Node,
    pub listener: TcpListener,
    pub at: SocketAddrV4,
    pub target: SocketAddrV4,
    /// Whether the node is listening, and therefore its proxy too.
    pub open: bool,
}

impl ProxiedPort {
    /// A proxy must refuse connections while its node does not listen, which is impossible once they are accepted. On
    /// Linux, a listener that was shut down refuses connections, but keeps its port and can listen again.
    fn follow_listeners(&mut self, callers: &Callers) {
        let open = callers.has_listener(self.target);
        if open != self.open {
            // If it fails, connections are accepted and reset instead.
            let _ = if open {
                rustix::net::listen(&self.listener, BACKLOG)
            } else {
                rustix::net::shutdown(&self.listener, Shutdown::Read)
            };
            self.open = open;
        }
    }
}

pub(super) struct ProxyServer {
    poll: Poll,
    shared: Arc<ProxyState>,
    inbox: mpsc::Receiver<ProxiedPort>,
    callers: Callers,
    doors: BTreeMap<usize, ProxiedPort>,
    connections: FxHashMap<usize, Connection>,
    next_token: usize,
    /// The connections that have work, and when.
    due: BinaryHeap<Reverse<(Instant, usize)>>,
    rng: ChaCha8Rng,
    scratch: Vec<u8>,
}

impl ProxyServer {
    pub fn new(
        poll: Poll,
        shared: Arc<ProxyState>,
        inbox: mpsc::Receiver<ProxiedPort>,
        callers: Callers,
        rng: ChaCha8Rng,
    ) -> Self {
        ProxyServer {
            poll,
            shared,
            inbox,
            callers,
            doors: BTreeMap::new(),
            connections: FxHashMap::default(),
            next_token: 2,
            due: BinaryHeap::new(),
            rng,
            scratch: vec![0; 64 << 10],
        }
    }

    pub fn serve(mut self) {
        let mut events = Events::with_capacity(256);
        let mut looked = Instant::now();
        while !self.shared.stop.load(Ordering::Acquire) {
            let next = self
                .due
                .peek()
                .map_or(looked + POLL_INTERVAL, |Reverse((due, _))| {
                    (*due).min(looked + POLL_INTERVAL)
                });
            let wait = next.saturating_duration_since(Instant::now());
            if let Err(error) = self.poll.poll(&mut events, Some(wait))
                && error.kind() != io::ErrorKind::Interrupted
            {
                // A failed poll does not recover; the nodes see the network go down.
                return;
            }
            for event in &events {
                let token = event.token().0;
                if event.token() == WAKER {
                    self.on_changed();
                } else if self.doors.contains_key(&token) {
                    self.accept(token);
                } else {
                    let key = token & !1;
                    if token == key
                        && event.is_read_closed()
                        && let Some(connection) = self.connections.get_mut(&key)
                    {
                        connection.hangs_up();
                    }
                    self.pump(key);
                }
            }
            let now = Instant::now();
            while let Some(Reverse((due, key))) = self.due.peek().copied()
                && due <= now
            {
                self.due.pop();
                if let Some(connection) = self.connections.get_mut(&key)
                    && connection.alarm == Some(due)
                {
                    connection.alarm = None;
                    self.pump(key);
                }
            }
            if looked.elapsed() >= POLL_INTERVAL {
                looked = Instant::now();
                for token in self.doors.keys().copied().collect::<Vec<_>>() {
                    if self.shared.only_node.is_none()
                        && let Some(door) = self.doors.get_mut(&token)
                    {
                        door.follow_listeners(&self.callers);
                    }
                    // The poll does not report again the callers that could not be accepted for lack of descriptors.
                    self.accept(token);
                }
            }
        }
    }

    /// Handles new proxies and changed link faults.
    fn on_changed(&mut self) {
        while let Ok(mut door) = self.inbox.try_recv() {
            let token = self.next_token;
            self.next_token += 2;
            let registered =
                self.poll
                    .registry()
                    .register(&mut door.listener, Token(token), Interest::READABLE);
            if registered.is_ok() {
                self.doors.insert(token, door);
                self.accept(token);
            }
        }
        // Polling is edge-triggered: data that arrived during a partition is not reported again.
        for key in self.connections.keys().copied().collect::<Vec<_>>() {
            self.pump(key);
        }
    }

    fn accept(&mut self, token: usize) {
        while let Some(door) = self.doors.get(&token)
            && let Ok((near, SocketAddr::V4(caller))) = door.listener.accept()
        {
            let (node, target) = (door.node, door.target);
            let who = match self.shared.only_node {
                Some(node) => Ok(Caller::Node(node)),
                None => self.callers.identify_caller(&self.shared.roots, caller, door.at),
            };
            let who = who.unwrap_or(Caller::Gone);
            // A connection that was closed before its caller was identified may have come from any node.
            if who == Caller::Gone && !self.shared.link_faults(who, node)[0].is_empty() {
                continue;
            }
            // If this fails, Nagle's algorithm only adds latency.
            let _ = near.set_nodelay(true);
            let key = self.next_token;
            self.next_token += 2;
            let mut connection = Connection::new(who, node, near, target.into());
            let both = Interest::READABLE | Interest::WRITABLE;
            let registry = self.poll.registry();
            if registry
                .register(connection.caller_socket(), Token(key), both)
                .is_ok()
            {
                self.connections.insert(key, connection);
                self.pump(key);
            }
        }
    }

    fn pump(&mut self, key: usize) {
        let Some(connection) = self.connections.get_mut(&key) else {
            return;
        };
        let [there, back] = self.shared.link_faults(connection.caller, connection.node);
        let result = connection.move_data(
            [&there, &back],
            Token(key + 1),
            self.poll.registry(),
            &mut self.rng,
            &mut self.scratch,
        );
        match result {
            Ok(next) => {
                if connection.is_finished() {
                    self.connections.remove(&key);
                } else if let Some(next) = next
                    && connection.alarm.is_none_or(|alarm| next < alarm)
                {
                    connection.alarm = Some(next);
                    self.due.push(Reverse((next, key)));
                }
            }
            Err(_) => {
                if let Some(connection) = self.connections.remove(&key) {
                    connection.reset();
                }
            }
        }
    }
}
