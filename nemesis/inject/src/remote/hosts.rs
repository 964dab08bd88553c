//! The network of a cluster on remote hosts.
//!
//! Nodes listen on their hosts' real addresses, where clients reach them. For network faults, nodes address each other by
//! loopback addresses, which each host's agent forwards to the real ones. Faults are therefore applied on the host that opened
//! a connection, and both ends of a link are notified of its faults.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::Arc;
use std::time::Duration;

use perjury_nemesis::{Link, Node};

use super::bootstrap::Launcher;
use super::connection::Connection;
use super::protocol::AgentRequest;
use crate::host::{RemoteHost, spawn};
use crate::net::{Address, LinkFault, Net, ports};

const CONNECT_LIMIT: Duration = Duration::from_secs(5);

/// A host to connect to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostTarget {
    /// Its name in messages.
    pub name: String,
    /// How commands are run there.
    pub launcher: Launcher,
    /// The address that its node listens on; `None` to query the host.
    pub address: Option<Ipv4Addr>,
}

/// Connections to all hosts, in the order of their nodes.
pub struct Hosts {
    connections: Vec<Arc<Connection>>,
    addresses: Vec<Ipv4Addr>,
    /// The number that a port has on every node.
    ports: BTreeMap<String, u16>,
    proxied: bool,
}

impl Hosts {
    /// Starts an agent on each host; the launchers run in `folder`.
    ///
    /// # Errors
    /// If a host cannot be logged in to, or clients could not reach a node there.
    pub fn connect(targets: &[HostTarget], folder: &Path) -> io::Result<Self> {
        let connections = std::thread::scope(|scope| {
            let threads: Vec<_> = targets
                .iter()
                .map(|target| {
                    scope.spawn(|| Connection::open(&target.name, &target.launcher, folder).map(Arc::new))
                })
                .collect();
            let joined = threads.into_iter().map(|thread| {
                thread
                    .join()
                    .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            });
            joined.collect::<io::Result<Vec<_>>>()
        })?;
        let mut addresses = Vec::new();
        for (target, connection) in targets.iter().zip(&connections) {
            addresses.push(choose_address(target, connection, &addresses).map_err(|problem| {
                io::Error::other(format!(
                    "{problem}; set each node's address with `addresses` in the system file"
                ))
            })?);
        }
        Ok(Hosts {
            connections,
            addresses,
            ports: BTreeMap::new(),
            proxied: false,
        })
    }

    /// Copies files and folders into a new directory on each host, in which commands then run.
    ///
    /// # Errors
    /// If one cannot be read or written.
    pub fn upload(&self, paths: &[PathBuf]) -> io::Result<()> {
        for connection in &self.connections {
            let folder = connection.folder().join(super::COPIES);
            connection.create_dir(&folder)?;
            for path in paths {
                copy_into(connection, path, &folder)
                    .map_err(|error| io::Error::other(format!("cannot copy {}: {error}", path.display())))?;
            }
            connection.call::<()>(&AgentRequest::ChangeDir(folder))?;
        }
        Ok(())
    }

    /// Routes the links between nodes through proxies; to be called before any address is asked for.
    ///
    /// # Errors
    /// If a host's kernel does not allow it.
    pub fn start_proxies(&mut self, seed: u64) -> io::Result<()> {
        self.proxied = true;
        let nodes = self.connections.len() as u16;
        (1..)
            .map(Node)
            .zip(&self.connections)
            .try_for_each(|(node, connection)| {
                connection.call(&AgentRequest::StartProxies { node, nodes, seed })
            })
    }

    /// Checks that all hosts support clock faults.
    ///
    /// # Errors
    ///
    /// Names the host that does not, and the reason.
    pub fn try_clocks(&self) -> Result<(), String> {
        self.call_all(&AgentRequest::TryClocks)
    }

    /// Checks that all hosts support disk faults.
    ///
    /// # Errors
    ///
    /// Names the host that does not, and the reason.
    pub fn try_disks(&self) -> Result<(), String> {
        self.call_all(&AgentRequest::TryDisks)
    }

    /// Checks that all hosts can hold a thread at a function.
    ///
    /// # Errors
    /// If one cannot.
    pub fn try_holds(&self) -> Result<(), String> {
        self.call_all(&AgentRequest::TryHolds)
    }

    fn call_all(&self, request: &AgentRequest) -> Result<(), String> {
        self.connections
            .iter()
            .try_for_each(|connection| connection.call(request))
            .map_err(|error| error.to_string())
    }

    fn connection(&self, node: Node) -> Option<&Arc<Connection>> {
        self.connections.get(usize::from(node.0).checked_sub(1)?)
    }

    fn ends(&self, link: Link) -> impl Iterator<Item = &Arc<Connection>> {
        [link.from, link.to]
            .into_iter()
            .filter_map(|node| self.connection(node))
    }

    /// A lost host counts as zero; its loss is reported separately.
    fn sum_hits(&self, link: Link, request: &AgentRequest) -> u64 {
        self.ends(link)
            .filter_map(|connection| connection.call::<u64>(request).ok())
            .sum()
    }
}

fn choose_address(
    target: &HostTarget,
    connection: &Connection,
    taken: &[Ipv4Addr],
) -> Result<Ipv4Addr, String> {
    let name = &target.name;
    let address = match (target.address, &connection.addresses[..]) {
        (Some(address), _) | (None, &[address]) => address,
        (None, []) => return Err(format!("host {name} has no IPv4 address")),
        (None, several) => return Err(format!("host {name} has several addresses, {several:?}")),
    };
    if taken.contains(&address) {
        return Err(format!(
            "host {name} has the same address as another, {address}, and each node needs its own"
        ));
    }
    let port: u16 = connection
        .call(&AgentRequest::Listen(address))
        .map_err(|error| error.to_string())?;
    TcpStream::connect_timeout(&(address, port).into(), CONNECT_LIMIT).map_err(|error| {
        format!("clients on this machine cannot reach host {name} at {address}:{port} ({error})")
    })?;
    Ok(address)
}

fn copy_into(connection: &Connection, path: &Path, folder: &Path) -> io::Result<()> {
    let copy = folder.join(path.file_name().unwrap_or_default());
    let metadata = std::fs::metadata(path)?;
    if metadata.is_dir() {
        connection.create_dir(&copy)?;
        return std::fs::read_dir(path)?.try_for_each(|entry| copy_into(connection, &entry?.path(), &copy));
    }
    // The file is written in several chunks, so its owner needs write permission.
    connection.write_file(
        &copy,
        &std::fs::read(path)?,
        metadata.permissions().mode() & 0o777 | 0o200,
    )
}

impl Net for Hosts {
    fn name(&self) -> &'static str {
        "hosts"
    }

    fn fix_port(&mut self, _: Node, name: &str, number: u16) -> io::Result<()> {
        self.ports.insert(name.to_owned(), number);
        Ok(())
    }

    fn address(&mut self, node: Node, name: &str) -> io::Result<Address> {
        if !self.ports.contains_key(name) {
            // A host that is lost fails the next request, with the reason.
            let is_free = |port| {
                self.connections
                    .iter()
                    .all(|host| host.call(&AgentRequest::IsFree(port)).unwrap_or(true))
            };
            let port =
                ports::free_port(|port| self.ports.values().all(|taken| *taken != port) && is_free(port))?;
            self.ports.insert(name.to_owned(), port);
        }
        let target = SocketAddrV4::new(self.addresses[usize::from(node.0) - 1], self.ports[name]);
        let mut announced = target;
        if self.proxied {
            for connection in &self.connections {
                announced = connection.call(&AgentRequest::Forward { node, target })?;
            }
        }
        Ok(Address {
            listen: target,
            announced,
            direct: target,
        })
    }

    /// Only clients are started this way, and they run on this machine.
    fn spawn(&mut self, _: Node, command: Command) -> io::Result<Child> {
        spawn::spawn_survivor(command)
    }

    fn remote_host(&self, node: Node) -> Option<Arc<dyn RemoteHost>> {
        Some(self.connection(node)?.clone())
    }

    fn impair_link(&mut self, fault: u32, link: Link, how: LinkFault) -> Result<(), String> {
        let request = AgentRequest::Impair { fault, link, how };
        self.ends(link)
            .try_for_each(|connection| connection.call(&request))
            .map_err(|error| error.to_string())
    }

    fn heal(&mut self, fault: u32, link: Link) -> u64 {
        self.sum_hits(link, &AgentRequest::Heal { fault, link })
    }

    fn hits(&self, fault: u32, link: Link) -> u64 {
        self.sum_hits(link, &AgentRequest::Hits { fault, link })
    }

    fn leaks(&mut self) -> Vec<String> {
        if !self.proxied {
            return Vec::new();
        }
        let leaks = |host: &Arc<Connection>| {
            host.call(&AgentRequest::Leaks)
                .unwrap_or_else(|error| vec![error.to_string()])
        };
        self.connections.iter().flat_map(leaks).collect()
    }

    fn unsupported_reason(&self, how: LinkFault) -> Option<String> {
        how.refusal_by_proxies()
    }
}
