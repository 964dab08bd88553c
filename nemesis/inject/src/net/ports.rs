//! Port numbers for nodes.

use std::io;
use std::net::SocketAddrV4;
use std::os::unix::net::UnixDatagram;
use std::sync::atomic::{AtomicUsize, Ordering};

use socket2::{Domain, Socket, Type};

/// Below the ephemeral port range, so that no outgoing connection takes the port of a node that is down.
const PORTS: std::ops::Range<u16> = 20_000..32_000;

/// The first number that `is_free` accepts.
pub(crate) fn free_port(mut is_free: impl FnMut(u16) -> bool) -> io::Result<u16> {
    // Other processes, and other tests in this one, begin their search elsewhere.
    static SEARCHES: AtomicUsize = AtomicUsize::new(0);
    let offset = std::process::id() as usize * 61 + SEARCHES.fetch_add(1, Ordering::Relaxed);
    let mut ports = (0..PORTS.len()).map(|step| PORTS.start + ((offset + step) % PORTS.len()) as u16);
    let none = || io::Error::new(io::ErrorKind::AddrInUse, "no port is free");
    ports.find(|port| is_free(*port)).ok_or_else(none)
}

/// Tests whether a server can listen at an address. The probe does not listen: a child that another thread forks meanwhile holds
/// a copy of it until `exec`, and would keep the server out.
pub(crate) fn probe(address: SocketAddrV4) -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

/// The ports of one cluster. A port looks free until its node has started, and whenever the node is down. If a concurrent test
/// took it then, clients would talk to the wrong cluster and see violations.
#[derive(Debug, Default)]
pub(crate) struct Reservations(Vec<UnixDatagram>);

impl Reservations {
    /// Holds this port, unless another cluster does.
    pub fn reserve_exactly(&mut self, port: u16) -> io::Result<()> {
        match claim(port) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Err(error),
            claimed => self.0.extend(claimed.ok()),
        }
        Ok(())
    }

    /// Finds a port that `is_free` accepts and that no other cluster on this machine has, and holds it until `self` is dropped.
    pub fn reserve(&mut self, is_free: impl Fn(u16) -> bool) -> io::Result<u16> {
        free_port(|port| match claim(port) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => false,
            // Where ports cannot be claimed, only the different starting points keep clusters apart.
            claimed => {
                let is_free = is_free(port);
                self.0.extend(claimed.ok().filter(|_| is_free));
                is_free
            }
        })
    }
}

/// An abstract socket name belongs to one process in a network namespace, and disappears with it.
#[cfg(target_os = "linux")]
fn claim(port: u16) -> io::Result<UnixDatagram> {
    use std::os::linux::net::SocketAddrExt as _;

    let name = std::os::unix::net::SocketAddr::from_abstract_name(format!("perjury-port-{port}"))?;
    UnixDatagram::bind_addr(&name)
}

#[cfg(not(target_os = "linux"))]
fn claim(_: u16) -> io::Result<UnixDatagram> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_probe_that_a_child_inherited_leaves_the_port_free() {
        let at = |port| SocketAddrV4::new(std::net::Ipv4Addr::LOCALHOST, port);
        let mut reserved = Reservations::default();
        let address = at(reserved.reserve(|port| probe(at(port)).is_ok()).expect("a port"));
        let _inherited = probe(address).expect("the port is free");
        let _server = std::net::TcpListener::bind(address).expect("the port is still free");
        assert!(probe(address).is_err());
    }

    #[test]
    fn a_port_belongs_to_one_cluster_until_that_ends() {
        let (mut first, mut second) = (Reservations::default(), Reservations::default());
        let port = first.reserve(|_| true).expect("a port");
        assert!(second.reserve(|other| other == port).is_err());
        drop(first);
        assert_eq!(second.reserve(|other| other == port).ok(), Some(port));
    }
}
