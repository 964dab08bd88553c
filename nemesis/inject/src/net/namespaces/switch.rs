//! The thread that forwards packets between nodes and applies link faults.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsRawFd as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token};
use perjury_nemesis::{Link, Node};
use rand_chacha::ChaCha8Rng;

use super::localhost::Localhost;
use super::node_at;
use crate::net::LinkFault;
use crate::net::fate::draw_fate;
use crate::net::faults::Links;

/// The token of the control node's waker. A TUN device's token is its node's number.
pub(super) const WAKER: Token = Token(usize::MAX);

/// The most packets that are read from one node before the others get a turn.
const PACKETS_PER_TURN: usize = 64;

/// No packet is longer.
const MAX_PACKET_BYTES: usize = 1 << 16;

/// The buffer of a link that holds packets. When it is full, it drops new ones, as a router does.
const MAX_QUEUED_BYTES: usize = 4 << 20;

/// How often such a link is checked for its heal.
const QUEUE_POLL: Duration = Duration::from_millis(2);

/// State that the control node and the thread share.
#[derive(Debug)]
pub(super) struct SwitchState {
    pub links: Links,
    pub stop: AtomicBool,
}

/// A packet that is held back.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct DelayedPacket {
    due: Instant,
    /// Keeps packets that are due at the same time in order.
    serial: u64,
    to: usize,
    packet: Vec<u8>,
}

struct LinkState {
    rng: ChaCha8Rng,
    /// The earliest delivery time for a packet that is not reordered.
    not_before: Instant,
    /// The packets that wait for a heal.
    queue: Vec<Vec<u8>>,
    queued_bytes: usize,
}

pub(super) struct Switch {
    poll: Poll,
    shared: Arc<SwitchState>,
    /// The TUN devices, indexed by node number; 0 is the clients'.
    wires: Vec<File>,
    localhost: Option<Localhost>,
    ways: BTreeMap<Link, LinkState>,
    held: BinaryHeap<Reverse<DelayedPacket>>,
    serial: u64,
}

impl Switch {
    pub fn new(
        poll: Poll,
        shared: Arc<SwitchState>,
        wires: Vec<File>,
        localhost: Option<Localhost>,
        seed: u64,
    ) -> io::Result<Self> {
        for (number, wire) in wires.iter().enumerate() {
            let fd = wire.as_raw_fd();
            poll.registry()
                .register(&mut SourceFd(&fd), Token(number), Interest::READABLE)?;
        }
        let way = |link: &Link| LinkState {
            rng: perjury_nemesis::stream(seed, &format!("network/{}-{}", link.from, link.to)),
            not_before: Instant::now(),
            queue: Vec::new(),
            queued_bytes: 0,
        };
        Ok(Switch {
            ways: shared.links.all().map(|(link, _)| (*link, way(link))).collect(),
            poll,
            shared,
            wires,
            localhost,
            held: BinaryHeap::new(),
            serial: 0,
        })
    }

    pub fn serve(mut self) {
        let mut events = Events::with_capacity(self.wires.len() + 1);
        // Devices with unread packets after their turn: polling is edge-triggered and will not report them again.
        let mut more = vec![false; self.wires.len()];
        let mut packet = vec![0; MAX_PACKET_BYTES];
        while !self.shared.stop.load(Ordering::Acquire) {
            let wait = if more.contains(&true) {
                Some(Duration::ZERO)
            } else {
                let next = self.held.peek();
                let due = next.map(|Reverse(held)| held.due.saturating_duration_since(Instant::now()));
                let has_queue = self.ways.values().any(|way| !way.queue.is_empty());
                due.into_iter().chain(has_queue.then_some(QUEUE_POLL)).min()
            };
            if let Err(error) = self.poll.poll(&mut events, wait)
                && error.kind() != io::ErrorKind::Interrupted
            {
                // A failed poll does not recover; the nodes see the network go down.
                return;
            }
            for event in &events {
                if let Some(more) = more.get_mut(event.token().0) {
                    *more = true;
                }
            }
            self.release_queues();
            self.release();
            for (from, more) in more.iter_mut().enumerate().filter(|(_, more)| **more) {
                for _ in 0..PACKETS_PER_TURN {
                    let Ok(length) = (&self.wires[from]).read(&mut packet) else {
                        *more = false;
                        break;
                    };
                    self.forward_packet(from, &packet[..length]);
                }
            }
        }
    }

    /// Sends on the packets of the links that no longer hold them. Any other fault of the link still applies.
    fn release_queues(&mut self) {
        let mut released = Vec::new();
        for (link, way) in self.ways.iter_mut().filter(|(_, way)| !way.queue.is_empty()) {
            let faults = self.shared.links.active_on(link.from, link.to);
            if faults.iter().all(|one| one.fault != LinkFault::Hold) {
                way.queued_bytes = 0;
                released.extend(way.queue.drain(..).map(|packet| (*link, packet)));
            }
        }
        for (link, packet) in released {
            self.send(link, &packet);
        }
    }

    /// Delivers the delayed packets that are due.
    fn release(&mut self) {
        while self
            .held
            .peek()
            .is_some_and(|Reverse(held)| held.due <= Instant::now())
        {
            if let Some(Reverse(held)) = self.held.pop() {
                self.deliver(held.to, &held.packet);
            }
        }
    }

    /// A full device drops packets, like a real link.
    fn deliver(&self, to: usize, packet: &[u8]) {
        if !self
            .localhost
            .as_ref()
            .is_some_and(|localhost| localhost.deliver(to, packet))
        {
            let _ = (&self.wires[to]).write(packet);
        }
    }

    fn forward_packet(&mut self, from: usize, packet: &[u8]) {
        let to = destination(packet).or_else(|| self.localhost.as_mut()?.destination(from, packet));
        let Some(to) = to.filter(|to| usize::from(to.0) < self.wires.len()) else {
            return;
        };
        let from = Node(from as u16);
        self.send(Link { from, to }, packet);
    }

    fn send(&mut self, link: Link, packet: &[u8]) {
        let to = usize::from(link.to.0);
        let faults = self.shared.links.active_on(link.from, link.to);
        let Some(way) = self.ways.get_mut(&link) else {
            // Faults do not affect client traffic.
            return self.deliver(to, packet);
        };
        let now = Instant::now();
        if faults.is_empty() && way.not_before <= now {
            return self.deliver(to, packet);
        }
        let fate = draw_fate(&faults, &mut way.rng);
        if fate.dropped {
            return;
        }
        if fate.is_held {
            if way.queued_bytes + packet.len() <= MAX_QUEUED_BYTES {
                way.queued_bytes += packet.len();
                way.queue.push(packet.to_vec());
            }
            return;
        }
        let mut due = (now + fate.delay).max(way.not_before);
        if fate.overtaken.is_zero() {
            way.not_before = due;
        } else {
            due += fate.overtaken;
        }
        for _ in 0..fate.copies {
            self.serial += 1;
            self.held.push(Reverse(DelayedPacket {
                due,
                serial: self.serial,
                to,
                packet: packet.to_vec(),
            }));
        }
    }
}

/// The destination of an IPv4 packet. Other packets occur too, such as IPv6 autoconfiguration.
fn destination(packet: &[u8]) -> Option<Node> {
    let octets: [u8; 4] = packet.get(16..20)?.try_into().ok()?;
    (packet[0] >> 4 == 4).then(|| node_at(octets.into())).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ipv4_packets_for_nodes_are_carried() {
        let mut packet = [0; 40];
        packet[0] = 0x45;
        packet[16..20].copy_from_slice(&crate::net::namespaces::address(Node(2)).octets());
        assert_eq!(destination(&packet), Some(Node(2)));
        assert_eq!(destination(&packet[..19]), None);
        packet[0] = 0x60;
        assert_eq!(destination(&packet), None);
        packet[0] = 0x45;
        packet[16..20].copy_from_slice(&[8, 8, 8, 8]);
        assert_eq!(destination(&packet), None);
    }
}
