//! Finds the node that a connection comes from: the one whose process holds the caller's socket.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddrV4;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use perjury_nemesis::Node;

use crate::host::processes;
use crate::net::sockets::{Inode, Sockets};

/// How long the process list is cached. PIDs are reused, so it has to expire.
const CACHE_TTL: Duration = Duration::from_secs(1);

/// The opener of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caller {
    /// A process of this node.
    Node(Node),
    /// A living process that belongs to no node.
    Outside,
    /// Nobody holds the socket any more: it was closed at once, or its process is gone.
    Gone,
}

/// The root process of each node.
#[derive(Debug, Default)]
pub struct Roots(Mutex<BTreeMap<u32, Node>>);

impl Roots {
    /// Assigns a process and its descendants to a node.
    pub fn add(&self, process: u32, node: Node) {
        self.lock().insert(process, node);
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<u32, Node>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The current processes of all nodes.
    pub fn list_processes(&self) -> io::Result<Vec<(u32, Node)>> {
        let parents = processes::read_parents()?;
        let mut roots = self.lock();
        // Drop exited processes before their PIDs are reused.
        roots.retain(|process, _| parents.contains_key(process));
        let node = |process: u32| {
            let mut above = Some(process);
            while let Some(process) = above {
                if let Some(node) = roots.get(&process) {
                    return Some(*node);
                }
                above = parents.get(&process).copied();
            }
            None
        };
        Ok(parents
            .keys()
            .filter_map(|process| Some((*process, node(*process)?)))
            .collect())
    }
}

/// Identifies the node that opened a connection.
#[derive(Debug)]
pub struct Callers {
    sockets: Sockets,
    known: Vec<(u32, Node)>,
    since: Option<Instant>,
}

impl Callers {
    pub fn new(sockets: Sockets) -> Self {
        Callers {
            sockets,
            known: Vec::new(),
            since: None,
        }
    }

    /// The opener of the connection from `caller` to `here`.
    pub fn identify_caller(
        &mut self,
        roots: &Roots,
        caller: SocketAddrV4,
        here: SocketAddrV4,
    ) -> io::Result<Caller> {
        let Some(inode) = self.sockets.find_connected(caller, here)? else {
            return Ok(Caller::Gone);
        };
        let fresh = self.since.is_some_and(|since| since.elapsed() < CACHE_TTL);
        if fresh && let Some(caller) = self.find_holder(inode) {
            return Ok(caller);
        }
        // The socket may belong to a new process.
        self.known = roots.list_processes()?;
        self.since = Some(Instant::now());
        if let Some(caller) = self.find_holder(inode) {
            return Ok(caller);
        }
        // It belongs to no node, or was closed during the search; query the kernel again to see which.
        let still = self.sockets.find_connected(caller, here)?;
        Ok(still.map_or(Caller::Gone, |_| Caller::Outside))
    }

    /// Whether a socket listens on this address. True if the kernel cannot be queried.
    pub fn has_listener(&self, at: SocketAddrV4) -> bool {
        self.sockets.is_listening(at).unwrap_or(true)
    }

    fn find_holder(&self, inode: Inode) -> Option<Caller> {
        let holds =
            |process: u32| processes::list_sockets(process).is_ok_and(|mut all| all.any(|one| one == inode));
        let node = self.known.iter().find(|(process, _)| holds(*process));
        node.map(|(_, node)| Caller::Node(*node))
            .or_else(|| holds(std::process::id()).then_some(Caller::Outside))
    }
}

/// Describes each connection between nodes that bypasses the proxies and would survive a partition. If the other nodes are on
/// other hosts, only one end of a connection is visible here, and `remote` lists the ports of all nodes.
pub fn leaks(
    roots: &Roots,
    sockets: &Sockets,
    remote: Option<&BTreeMap<SocketAddrV4, Node>>,
) -> io::Result<Vec<String>> {
    let mut found = Vec::new();
    let mut owners: BTreeMap<Inode, Node> = BTreeMap::new();
    for (process, node) in roots.list_processes()?.into_iter().filter(|(_, node)| node.0 > 0) {
        match processes::list_sockets(process) {
            Ok(all) => owners.extend(all.map(|inode| (inode, node))),
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => found.push(format!(
                "this user cannot inspect the connections of {node}'s process {process}"
            )),
            // It has just ended.
            Err(_) => {}
        }
    }
    let mut ends = BTreeMap::new();
    for socket in sockets.list_connections()? {
        let Some(&node) = owners.get(&socket.inode) else {
            continue;
        };
        // Incoming connections are checked by the host that opened them.
        let mut outgoing = remote
            .filter(|ports| !ports.contains_key(&socket.local))
            .into_iter()
            .flatten();
        let other = ends
            .get(&(socket.remote, socket.local))
            .or_else(|| Some(outgoing.find(|(port, _)| port.ip() == socket.remote.ip())?.1))
            .filter(|other| **other != node);
        if let Some(other) = other {
            let (near, far) = (socket.local.port(), socket.remote.port());
            // Omit the callers' ephemeral ports, so that many connections share one sentence.
            let ports = match remote {
                Some(_) => format!("port {far}"),
                None => format!("ports {near} and {far}"),
            };
            found.push(format!("{node} and {other} are connected directly ({ports})"));
        }
        ends.insert((socket.local, socket.remote), node);
    }
    for socket in sockets.list_datagrams()? {
        if let Some(node) = owners.get(&socket.inode) {
            found.push(format!("{node} listens to UDP on port {}", socket.local.port()));
        }
    }
    found.sort();
    found.dedup();
    Ok(found)
}
