//! Queries the kernel's socket table over netlink (`sock_diag`), which needs no privileges.
//!
//! `/proc/net/tcp` has the same data, but reading it takes milliseconds even with few sockets.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};
use std::os::fd::OwnedFd;

use rustix::net::{
    AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink, recv, send, socket_with,
};

use super::foreign::Listener;

/// A socket's inode number, as shown in `/proc/PID/fd`.
pub type Inode = u32;

/// The request type and flags: `SOCK_DIAG_BY_FAMILY`, `NLM_F_REQUEST`, and `NLM_F_DUMP` for all sockets.
const BY_FAMILY: u16 = 20;
const REQUEST: u16 = 0x1;
const DUMP: u16 = 0x300;
const DONE: u16 = 3;
const ERROR: u16 = 2;

/// The bytes of a `nlmsghdr`, of this with an `inet_diag_req_v2`, and of an `inet_diag_msg`.
const HEADER: usize = 16;
const QUESTION: usize = HEADER + 56;
const ANSWER: usize = 72;

const IPV4: u8 = 2;
const IPV6: u8 = 10;
pub const TCP: u8 = 6;
pub const UDP: u8 = 17;

/// The states of a socket as bits, by the kernel's numbers.
const ANY_STATE: u32 = u32::MAX;
const ESTABLISHED: u32 = 1 << 1;
const CLOSED: u32 = 1 << 7;

/// A socket as the kernel lists it. IPv6 sockets that carry IPv4, as Java's do, have IPv4 addresses; true IPv6 sockets have
/// none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Socket {
    pub local: SocketAddrV4,
    pub remote: SocketAddrV4,
    pub inode: Inode,
}

/// A netlink connection to the kernel.
#[derive(Debug)]
pub struct Sockets(pub OwnedFd);

impl Sockets {
    pub fn open() -> io::Result<Self> {
        let kind = SocketType::DGRAM;
        let kernel = socket_with(
            AddressFamily::NETLINK,
            kind,
            SocketFlags::CLOEXEC,
            Some(netlink::SOCK_DIAG),
        )?;
        Ok(Sockets(kernel))
    }

    /// The socket at `near` that is connected to `far`; `None` if there is none, or if its program has closed it.
    pub fn find_connected(&self, near: SocketAddrV4, far: SocketAddrV4) -> io::Result<Option<Inode>> {
        self.send_request(build_request(
            IPV4,
            TCP,
            ANY_STATE,
            REQUEST,
            near.into(),
            far.into(),
        ))?;
        let mut answer = [0; 1024];
        let (length, _) = recv(&self.0, &mut answer[..], RecvFlags::empty())?;
        let (kind, body) = parse_message(&answer[..length]).ok_or(io::ErrorKind::InvalidData)?;
        // Any other kind says that there is no such socket.
        let found = (kind == BY_FAMILY).then(|| parse_socket(body)).flatten();
        Ok(found.map(|socket| socket.inode).filter(|inode| *inode != 0))
    }

    /// Whether a socket listens on this address.
    pub fn is_listening(&self, at: SocketAddrV4) -> io::Result<bool> {
        let nobody = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0);
        self.find_connected(at, nobody).map(|inode| inode.is_some())
    }

    /// Whether a socket would receive a datagram or a new connection.
    pub fn receives(&self, protocol: u8, source: SocketAddr, target: SocketAddr) -> bool {
        self.find_receiver(protocol, source, target).is_some()
    }

    /// The socket that would accept a local connection to this address.
    pub fn find_listener(&self, at: SocketAddr) -> Option<Listener> {
        self.find_receiver(TCP, at, at)
            .filter(|listener| listener.inode != 0)
    }

    fn find_receiver(&self, protocol: u8, source: SocketAddr, target: SocketAddr) -> Option<Listener> {
        let family = if target.is_ipv4() { IPV4 } else { IPV6 };
        // The kernel takes the addresses of UDP in the opposite order. Without a source port, only a listener matches.
        let (near, far) = match protocol {
            UDP => (source, target),
            _ => (target, SocketAddr::new(source.ip(), 0)),
        };
        let mut answer = [0; 1024];
        self.send_request(build_request(family, protocol, ANY_STATE, REQUEST, near, far))
            .ok()?;
        recv(&self.0, &mut answer[..], RecvFlags::empty()).ok()?;
        let (_, body) = parse_message(&answer).filter(|(kind, _)| *kind == BY_FAMILY)?;
        let word = |at: usize| Some(u32::from_ne_bytes(*body.get(at..)?.first_chunk()?));
        Some(Listener {
            user: word(64)?,
            inode: word(68)?,
        })
    }

    /// All established TCP connections.
    pub fn list_connections(&self) -> io::Result<Vec<Socket>> {
        self.all(TCP, ESTABLISHED)
    }

    /// All unconnected UDP sockets, which the kernel lists as "closed".
    pub fn list_datagrams(&self) -> io::Result<Vec<Socket>> {
        self.all(UDP, CLOSED)
    }

    fn all(&self, protocol: u8, states: u32) -> io::Result<Vec<Socket>> {
        let mut found = Vec::new();
        let nobody = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0);
        let mut answer = vec![0; 64 << 10];
        for family in [IPV4, IPV6] {
            self.send_request(build_request(
                family,
                protocol,
                states,
                REQUEST | DUMP,
                nobody.into(),
                nobody.into(),
            ))?;
            'answers: loop {
                let (length, _) = recv(&self.0, &mut answer[..], RecvFlags::empty())?;
                let mut rest = &answer[..length];
                while let Some((kind, body)) = parse_message(rest) {
                    match kind {
                        BY_FAMILY => found.extend(parse_socket(body)),
                        DONE => break 'answers,
                        ERROR => return Err(io::Error::other("the kernel does not list its sockets")),
                        _ => {}
                    }
                    // Messages begin at multiples of four.
                    rest = rest
                        .get((HEADER + body.len()).next_multiple_of(4)..)
                        .unwrap_or_default();
                }
            }
        }
        Ok(found)
    }

    fn send_request(&self, question: Vec<u8>) -> io::Result<()> {
        send(&self.0, &question, SendFlags::empty())?;
        Ok(())
    }
}

/// The type and payload of the first netlink message in `bytes`.
fn parse_message(bytes: &[u8]) -> Option<(u16, &[u8])> {
    let length = u32::from_ne_bytes(bytes.get(..4)?.try_into().ok()?) as usize;
    let kind = u16::from_ne_bytes(bytes.get(4..6)?.try_into().ok()?);
    Some((kind, bytes.get(HEADER..length)?))
}

fn build_request(
    family: u8,
    protocol: u8,
    states: u32,
    flags: u16,
    near: SocketAddr,
    far: SocketAddr,
) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(QUESTION);
    bytes.extend((QUESTION as u32).to_ne_bytes());
    bytes.extend(BY_FAMILY.to_ne_bytes());
    bytes.extend(flags.to_ne_bytes());
    // No sequence number, no sender.
    bytes.extend([0; 8]);
    bytes.extend([family, protocol, 0, 0]);
    bytes.extend(states.to_ne_bytes());
    bytes.extend(near.port().to_be_bytes());
    bytes.extend(far.port().to_be_bytes());
    for address in [near, far] {
        match address.ip() {
            IpAddr::V4(ip) => bytes.extend(ip.octets().into_iter().chain([0; 12])),
            IpAddr::V6(ip) => bytes.extend(ip.octets()),
        }
    }
    // Any interface, and no cookie.
    bytes.extend([0; 4]);
    bytes.extend([0xff; 8]);
    bytes
}

/// Reads an `inet_diag_msg`.
fn parse_socket(body: &[u8]) -> Option<Socket> {
    let body: &[u8; ANSWER] = body.get(..ANSWER)?.try_into().ok()?;
    let address = |port: usize, ip: usize| {
        let word = match body[0] {
            IPV4 => ip,
            // ::ffff:a.b.c.d, or an address that is not there: `::`.
            _ if body[ip..ip + 10] == [0; 10]
                && (body[ip + 10..ip + 12] == [0xff; 2] || body[ip..ip + 16] == [0; 16]) =>
            {
                ip + 12
            }
            // ::1 is this machine, too.
            _ if body[ip..ip + 15] == [0; 15] && body[ip + 15] == 1 => {
                return Some(SocketAddrV4::new(Ipv4Addr::LOCALHOST, port_at(body, port)));
            }
            _ => return None,
        };
        let octets = [body[word], body[word + 1], body[word + 2], body[word + 3]];
        Some(SocketAddrV4::new(octets.into(), port_at(body, port)))
    };
    let inode = u32::from_ne_bytes(body[68..].try_into().ok()?);
    Some(Socket {
        local: address(4, 8)?,
        remote: address(6, 24)?,
        inode,
    })
}

fn port_at(body: &[u8; ANSWER], at: usize) -> u16 {
    u16::from_be_bytes([body[at], body[at + 1]])
}
