//! Links between external programs that need no privileges: one TCP proxy for each port of each node.
//!
//! All nodes reach a port at the same address, so the proxy identifies the caller by the process that owns its socket. Clients
//! connect to the nodes directly, so a refused connection proves that the request definitely failed.
//!
//! Unlike in a real partition, the caller's kernel still accepts the connection and acknowledges writes until its buffer is
//! full. Only TCP is supported.

mod connection;
mod owner;
mod server;

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4, TcpListener, TcpStream};
use std::process::{Child, Command};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;

use mio::{Poll, Waker};
use perjury_nemesis::{Link, Node};

use super::faults::Links;
use super::sockets::Sockets;
use super::{Address, LinkFault, Net, ports};
use crate::host::spawn;
use owner::{Callers, Roots};
use server::{ProxiedPort, ProxyServer, ProxyState};

/// A network of proxies. Dropping it stops them.
#[derive(Debug)]
pub struct Proxies {
    nodes: u16,
    shared: Arc<ProxyState>,
    sockets: Sockets,
    doors: mpsc::Sender<ProxiedPort>,
    waker: Waker,
    thread: Option<JoinHandle<()>>,
    /// The number that a port has on every node.
    ports: BTreeMap<String, u16>,
    reserved: ports::Reservations,
    /// The ports that have a proxy, with their nodes.
    served: BTreeMap<SocketAddrV4, Node>,
}

/// The address that a node listens on. All of 127.0.0.0/8 is loopback.
fn listens_at(node: Node) -> Ipv4Addr {
    let [high, low] = node.0.to_be_bytes();
    Ipv4Addr::new(127, 1, high, low)
}

/// The address at which other nodes reach it.
fn announced_address(node: Node) -> Ipv4Addr {
    let [high, low] = node.0.to_be_bytes();
    Ipv4Addr::new(127, 2, high, low)
}

impl Proxies {
    /// Starts a network of `nodes` nodes. `seed` determines the delays.
    ///
    /// # Errors
    ///
    /// If this machine does not support it.
    pub fn start(nodes: u16, seed: u64) -> io::Result<Self> {
        Self::start_for(None, nodes, seed)
    }

    /// Proxies for the outgoing connections of the only node on this machine.
    pub(crate) fn start_outgoing(node: Node, nodes: u16, seed: u64) -> io::Result<Self> {
        Self::start_for(Some(node), nodes, seed)
    }

    fn start_for(only_node: Option<Node>, nodes: u16, seed: u64) -> io::Result<Self> {
        let sockets = Sockets::open()?;
        knows_callers(&sockets)?;
        let shared = Arc::new(ProxyState {
            links: Links::new(nodes),
            only_node,
            roots: Roots::default(),
            stop: AtomicBool::new(false),
        });
        let poll = Poll::new()?;
        let waker = Waker::new(poll.registry(), server::WAKER)?;
        let (doors, inbox) = mpsc::channel();
        let callers = Callers::new(Sockets::open()?);
        let rng = perjury_nemesis::stream(seed, "network");
        let server = ProxyServer::new(poll, Arc::clone(&shared), inbox, callers, rng);
        let thread = std::thread::Builder::new()
            .name("proxies".into())
            .spawn(move || server.serve())?;
        Ok(Proxies {
            nodes,
            shared,
            sockets,
            doors,
            waker,
            thread: Some(thread),
            ports: BTreeMap::new(),
            reserved: ports::Reservations::default(),
            served: BTreeMap::new(),
        })
    }

    /// A number that is free at both addresses of all nodes.
    fn free_port(&mut self, name: &str) -> io::Result<u16> {
        if let Some(port) = self.ports.get(name) {
            return Ok(*port);
        }
        let hosts = (1..=self.nodes)
            .map(Node)
            .flat_map(|node| [listens_at(node), announced_address(node)]);
        let taken = |port| self.ports.values().any(|taken| *taken == port);
        let port = self.reserved.reserve(|port| {
            !taken(port)
                && hosts
                    .clone()
                    .all(|host| ports::probe(SocketAddrV4::new(host, port)).is_ok())
        })?;
        self.ports.insert(name.to_owned(), port);
        Ok(port)
    }

    /// Starts a proxy for a node's port, and returns the proxy's address.
    pub(crate) fn add_proxy(&mut self, node: Node, target: SocketAddrV4) -> io::Result<SocketAddrV4> {
        let announced = SocketAddrV4::new(announced_address(node), target.port());
        if self.served.insert(target, node).is_none() {
            // On Linux, a listener that was shut down keeps its port only if it was bound to an explicit port number.
            let listener = mio::net::TcpListener::bind(announced.into())?;
            let door = ProxiedPort {
                node,
                listener,
                at: announced,
                target,
                open: true,
            };
            let gone = |_| io::Error::other("the proxy thread has exited");
            self.doors.send(door).map_err(gone)?;
            self.wake();
        }
        Ok(announced)
    }

    fn wake(&self) {
        // It fails only if the thread has ended.
        let _ = self.waker.wake();
    }
}

/// Tests whether the kernel reports the owner of a connection, using one of our own.
fn knows_callers(sockets: &Sockets) -> io::Result<()> {
    let listener = TcpListener::bind((listens_at(Node(1)), 0))?;
    let caller = TcpStream::connect(listener.local_addr()?)?;
    let (std::net::SocketAddr::V4(near), std::net::SocketAddr::V4(far)) =
        (caller.local_addr()?, caller.peer_addr()?)
    else {
        return Err(io::ErrorKind::AddrNotAvailable.into());
    };
    match sockets.find_connected(near, far) {
        Ok(Some(_)) => Ok(()),
        _ => Err(io::Error::other(
            "this kernel does not report which process owns a connection (sock_diag)",
        )),
    }
}

impl Net for Proxies {
    fn name(&self) -> &'static str {
        "proxies"
    }

    fn claim_port(&mut self, number: u16) -> bool {
        self.reserved.reserve_exactly(number).is_ok()
    }

    fn fix_port(&mut self, node: Node, name: &str, number: u16) -> io::Result<()> {
        let taken = |error| io::Error::other(format!("the port {number} of {node}: {error}"));
        if self.ports.insert(name.to_owned(), number) != Some(number) {
            self.reserved.reserve_exactly(number).map_err(taken)?;
        }
        ports::probe(SocketAddrV4::new(listens_at(node), number))
            .map(drop)
            .map_err(taken)
    }

    fn address(&mut self, node: Node, port: &str) -> io::Result<Address> {
        let listen = SocketAddrV4::new(listens_at(node), self.free_port(port)?);
        Ok(Address {
            listen,
            announced: self.add_proxy(node, listen)?,
            direct: listen,
        })
    }

    fn spawn(&mut self, node: Node, command: Command) -> io::Result<Child> {
        let child = spawn::spawn_survivor(command)?;
        self.shared.roots.add(child.id(), node);
        Ok(child)
    }

    fn impair_link(&mut self, fault: u32, link: Link, how: LinkFault) -> Result<(), String> {
        if let Some(why) = self.unsupported_reason(how) {
            return Err(why);
        }
        self.shared.links.impair_link(fault, link, how)
    }

    fn heal(&mut self, fault: u32, link: Link) -> u64 {
        let hits = self.shared.links.heal(fault, link);
        self.wake();
        hits
    }

    fn hits(&self, fault: u32, link: Link) -> u64 {
        self.shared.links.count_hits(fault, link)
    }

    fn leaks(&mut self) -> Vec<String> {
        let remote = self.shared.only_node.map(|_| &self.served);
        let found = owner::leaks(&self.shared.roots, &self.sockets, remote);
        found.unwrap_or_else(|error| vec![format!("cannot list connections: {error}")])
    }

    fn unsupported_reason(&self, how: LinkFault) -> Option<String> {
        how.refusal_by_proxies()
    }
}

impl Drop for Proxies {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Release);
        self.wake();
        if let Some(thread) = self.thread.take() {
            // A panic of the thread was already printed.
            let _ = thread.join();
        }
    }
}
