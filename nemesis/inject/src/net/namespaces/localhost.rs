//! One localhost for all namespaces. Its packets pass through the switch, which finds the node that has the destination's socket.
//!
//! A raw socket delivers them, because the kernel accepts loopback addresses only from the loopback device.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr, UdpSocket};
use std::os::fd::OwnedFd;

use perjury_nemesis::Node;
use rustix::net::{AddressFamily, SendFlags, SocketFlags, SocketType, ipproto, sendto, socket_with};

use super::routes::{IPV6_SOURCE, Routes};
use crate::host::interfaces;
use crate::net::sockets::{Sockets, TCP, UDP};

const FIRST_EPHEMERAL_PORT: u16 = 32_768;

const SYN: u8 = 0x02;
const ACK: u8 = 0x10;

/// Prepares the current namespace, and returns the descriptors for [`Localhost::new`].
pub(super) fn share(device: &str, node: Node, nodes: u16) -> io::Result<Vec<OwnedFd>> {
    // With the same source port, the connections of two nodes would look like one.
    let count = FIRST_EPHEMERAL_PORT / (nodes + 1);
    let first = FIRST_EPHEMERAL_PORT + node.0 * count;
    std::fs::write(
        "/proc/sys/net/ipv4/ip_local_port_range",
        format!("{first} {}", first + (count - 1)),
    )?;
    let raw_socket = |family| {
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let socket = socket_with(family, SocketType::RAW, flags, Some(ipproto::RAW))?;
        interfaces::mark_packets(&socket).map(|()| socket)
    };
    let routes = Routes::open(device)?;
    routes.avoid_fragments()?;
    routes.divert_ipv4()?;
    let mut descriptors = vec![Sockets::open()?.0, raw_socket(AddressFamily::INET)?];
    if UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)).is_ok() {
        routes.divert_ipv6()?;
        descriptors.push(raw_socket(AddressFamily::INET6)?);
    }
    Ok(descriptors)
}

/// The switch's access to one namespace.
struct Access {
    sockets: Sockets,
    ipv4: OwnedFd,
    ipv6: Option<OwnedFd>,
}

pub(super) struct Localhost {
    /// Indexed by node number; 0 is the clients'.
    nodes: Vec<Access>,
    /// The other end of each TCP connection, by a node and its local and remote address. The range of ports limits its size.
    peers: HashMap<(usize, SocketAddr, SocketAddr), usize>,
}

impl Localhost {
    /// `None` unless every namespace was [shared](share).
    pub fn new(descriptors: Vec<Vec<OwnedFd>>) -> Option<Self> {
        let nodes = descriptors.into_iter().map(|descriptors| {
            let mut descriptors = descriptors.into_iter();
            Some(Access {
                sockets: Sockets(descriptors.next()?),
                ipv4: descriptors.next()?,
                ipv6: descriptors.next(),
            })
        });
        Some(Localhost {
            nodes: nodes.collect::<Option<_>>()?,
            peers: HashMap::new(),
        })
    }

    /// The node that gets a packet, if it is for localhost. Without a listener, the sender's own kernel refuses it.
    pub fn destination(&mut self, from: usize, packet: &[u8]) -> Option<Node> {
        let header = Header::parse(packet)?;
        let (source, target) = (header.source, header.target);
        let listener = || {
            let listens = |node: &usize| {
                self.nodes[*node]
                    .sockets
                    .receives(header.protocol, source, target)
            };
            [from]
                .into_iter()
                .chain(0..self.nodes.len())
                .find(listens)
                .unwrap_or(from)
        };
        let to = match header.protocol {
            TCP if header.opens => {
                let to = listener();
                self.peers
                    .extend([((from, source, target), to), ((to, target, source), from)]);
                to
            }
            TCP => self.peers.get(&(from, source, target)).copied().unwrap_or(from),
            UDP => listener(),
            _ => from,
        };
        Some(Node(to as u16))
    }

    /// Returns false if the packet is not for localhost.
    pub fn deliver(&self, to: usize, packet: &[u8]) -> bool {
        let Some(Header { target, .. }) = Header::parse(packet) else {
            return false;
        };
        let node = &self.nodes[to];
        let socket = node
            .ipv6
            .as_ref()
            .filter(|_| target.is_ipv6())
            .unwrap_or(&node.ipv4);
        // A full buffer drops packets, like a real link.
        let _ = sendto(
            socket,
            packet,
            SendFlags::empty(),
            &SocketAddr::new(target.ip(), 0),
        );
        true
    }
}

/// The headers of a packet for localhost.
struct Header {
    protocol: u8,
    source: SocketAddr,
    target: SocketAddr,
    /// For TCP, whether it begins a connection.
    opens: bool,
}

impl Header {
    fn parse(packet: &[u8]) -> Option<Self> {
        fn bytes<const N: usize>(packet: &[u8], at: usize) -> Option<[u8; N]> {
            packet.get(at..)?.first_chunk().copied()
        }
        let (source, target, protocol, at): (IpAddr, IpAddr, _, _) = match packet.first()? >> 4 {
            4 => (
                bytes::<4>(packet, 12)?.into(),
                bytes::<4>(packet, 16)?.into(),
                packet[9],
                usize::from(packet[0] & 15) * 4,
            ),
            _ => (
                bytes::<16>(packet, 8)?.into(),
                bytes::<16>(packet, 24)?.into(),
                packet[6],
                40,
            ),
        };
        (target.is_loopback() || target == IPV6_SOURCE).then_some(Header {
            protocol,
            source: SocketAddr::new(source, u16::from_be_bytes(bytes(packet, at)?)),
            target: SocketAddr::new(target, u16::from_be_bytes(bytes(packet, at + 2)?)),
            opens: packet
                .get(at + 13)
                .is_some_and(|flags| flags & (SYN | ACK) == SYN),
        })
    }
}
