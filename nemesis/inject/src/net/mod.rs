//! The network between external nodes: port addresses and link faults.
//!
//! A port has up to three addresses, so that links between nodes can be cut while clients still reach every node.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddrV4;
use std::path::Path;
use std::process::{Child, Command};
use std::sync::Arc;

use perjury_nemesis::{Link, Node, Packets};
use serde::{Deserialize, Serialize};

use crate::host::RemoteHost;

pub mod fate;
pub mod faults;
mod foreign;
mod loopback;
#[cfg(target_os = "linux")]
pub mod namespaces;
pub(crate) mod ports;
#[cfg(target_os = "linux")]
mod proxies;
pub mod relay;
#[cfg(target_os = "linux")]
mod sockets;
pub mod store_relay;

pub use faults::Hits;
pub use foreign::ListenerWatch;
pub use loopback::LoopbackNet;
#[cfg(target_os = "linux")]
pub use {namespaces::Namespaces, proxies::Proxies};

/// The clients' side of the network, which is never partitioned.
pub const CLIENTS: Node = Node(0);

/// The addresses of a node's port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Address {
    /// Where the node has to listen.
    pub listen: SocketAddrV4,
    /// The address that the node must advertise, at which other nodes reach it.
    pub announced: SocketAddrV4,
    /// The address for clients, which faults do not affect.
    pub direct: SocketAddrV4,
}

impl Address {
    /// A port that everyone reaches where it listens.
    pub fn plain(at: SocketAddrV4) -> Self {
        Address {
            listen: at,
            announced: at,
            direct: at,
        }
    }
}

/// The fault of a directed link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LinkFault {
    /// All packets are blocked.
    Cut,
    /// All packets are blocked, and delivered when the link is healed. Proxies do that for a cut too.
    Hold,
    /// Packets are delayed, dropped, duplicated or reordered.
    Packets(Packets),
}

impl LinkFault {
    /// Whether nothing passes.
    pub fn blocks(self) -> bool {
        matches!(self, LinkFault::Cut | LinkFault::Hold)
    }

    /// The reason why proxies cannot inject this fault, if any.
    pub fn refusal_by_proxies(self) -> Option<String> {
        let LinkFault::Packets(packets) = self else {
            return None;
        };
        (packets.loss_percent + packets.duplicate_percent + packets.reorder_percent > 0).then(|| {
            "the nodes connect through proxies, which see streams, not packets: data can be delayed, but not lost, \
             duplicated or reordered"
                .to_owned()
        })
    }
}

/// A network of nodes. Dropping it heals all faults and releases its resources.
pub trait Net: Send {
    /// The name in messages: `loopback`, `proxies`, `namespaces`.
    fn name(&self) -> &'static str;

    /// Keeps other clusters from a port on localhost. Returns false if one already has it.
    fn claim_port(&mut self, _number: u16) -> bool {
        true
    }

    /// Gives a port this number instead of a free one. Nodes that share its name must get the same number.
    ///
    /// # Errors
    /// If the number is taken, or this network has to choose all numbers.
    fn fix_port(&mut self, _node: Node, _name: &str, _number: u16) -> io::Result<()> {
        Err(io::Error::other(format!(
            "{} do not support fixed ports",
            self.name()
        )))
    }

    /// Makes these names resolve for all processes that are started later. A node's first name becomes its host name. `folder`
    /// outlives those processes.
    ///
    /// # Errors
    /// If this network cannot do that.
    fn name_hosts(&mut self, _names: &BTreeMap<Node, Vec<String>>, _folder: &Path) -> io::Result<()> {
        Err(io::Error::other(format!(
            "they need network namespaces, not {}",
            self.name()
        )))
    }

    /// The addresses of a node's named port. Repeated calls return the same ones.
    ///
    /// # Errors
    /// If there is no free port, or its proxy cannot be started.
    fn address(&mut self, node: Node, port: &str) -> io::Result<Address>;

    /// Starts a process in a node's part of the network, or in that of the [`CLIENTS`]. Its descendants belong there
    /// too. It leads a process group, and does not automatically die with this process.
    ///
    /// # Errors
    /// If it cannot be started.
    fn spawn(&mut self, node: Node, command: Command) -> io::Result<Child>;

    /// The host of a node that is not on this machine. That host starts its processes, instead of [`Net::spawn`].
    fn remote_host(&self, _node: Node) -> Option<Arc<dyn RemoteHost>> {
        None
    }

    /// Applies a fault to a link. Faults accumulate: the link is healthy again when all of them are healed.
    ///
    /// # Errors
    /// If the fault cannot be applied.
    fn impair_link(&mut self, fault: u32, link: Link, how: LinkFault) -> Result<(), String>;

    /// Heals a fault on a link, and returns how many packets (or stream chunks) it affected. Does nothing if the fault
    /// is not active there.
    fn heal(&mut self, fault: u32, link: Link) -> u64;

    /// How many packets (or stream chunks) a fault has affected on a link so far.
    fn hits(&self, fault: u32, link: Link) -> u64;

    /// The connections between nodes that would bypass a partition, one sentence each.
    fn leaks(&mut self) -> Vec<String>;

    /// Why this network does not support the fault, with a fix; `None` if it does.
    fn unsupported_reason(&self, how: LinkFault) -> Option<String>;
}

/// A kind of network between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NetworkKind {
    /// Each node in a network namespace of its own.
    Namespaces,
    /// A proxy in front of each port.
    Proxies,
    /// Nothing: nodes talk to each other directly.
    Loopback,
}

impl NetworkKind {
    /// All kinds, in order of preference.
    pub const ALL: [NetworkKind; 3] = [
        NetworkKind::Namespaces,
        NetworkKind::Proxies,
        NetworkKind::Loopback,
    ];

    /// Its name, as [`Net::name`] has it.
    pub fn name(self) -> &'static str {
        match self {
            NetworkKind::Namespaces => "namespaces",
            NetworkKind::Proxies => "proxies",
            NetworkKind::Loopback => "loopback",
        }
    }

    /// Looks up a kind by name.
    pub fn find_by_name(name: &str) -> Option<NetworkKind> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }
}

/// Starts a network of `nodes` nodes. `seed` determines how faults affect packets.
///
/// # Errors
///
/// If this machine or user does not support it. The error suggests a fix.
pub fn start(kind: NetworkKind, nodes: u16, seed: u64) -> io::Result<Box<dyn Net>> {
    match kind {
        NetworkKind::Loopback => Ok(Box::new(LoopbackNet::default())),
        #[cfg(target_os = "linux")]
        NetworkKind::Namespaces => Ok(Box::new(Namespaces::start(nodes, seed)?)),
        #[cfg(target_os = "linux")]
        NetworkKind::Proxies => Ok(Box::new(Proxies::start(nodes, seed)?)),
        #[cfg(not(target_os = "linux"))]
        NetworkKind::Namespaces | NetworkKind::Proxies => {
            let _ = (nodes, seed);
            Err(io::Error::other("network faults require Linux"))
        }
    }
}

/// Starts namespaces that share one localhost.
///
/// # Errors
///
/// If this machine or user does not support it.
pub fn start_on_localhost(nodes: u16, seed: u64) -> io::Result<Box<dyn Net>> {
    #[cfg(target_os = "linux")]
    return Ok(Box::new(Namespaces::start_with(nodes, seed, true)?));
    #[cfg(not(target_os = "linux"))]
    start(NetworkKind::Namespaces, nodes, seed)
}
