//! TCP in memory. Data arrives in order after a random delay, and a partition holds it back until the link heals, as
//! retransmissions would.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind};
use std::time::{Duration, Instant};

use perjury_inject::net::{CLIENTS, LinkFault};
use perjury_nemesis::{Link, Node};
use perjury_runtime::mpsc::{self, Receiver, Sender};
use perjury_runtime::{Scheduler as _, TaskId};

use super::world::{World, world};

const LEAST_DELAY_US: u64 = 30;
const MOST_DELAY_US: u64 = 400;

/// One direction of a connection.
struct Pipe {
    link: Link,
    /// The data in flight, with its time of arrival. An empty chunk is the end.
    chunks: VecDeque<(Instant, Vec<u8>)>,
    reader: Option<TaskId>,
    is_closed: bool,
    /// Whether the writer closed the connection without reading everything.
    is_reset: bool,
    /// Whether the writer has read something since it last wrote.
    is_asked: bool,
}

#[derive(Default)]
struct Losses {
    percent: u8,
    debt: u8,
    dropped: u64,
}

#[derive(Default)]
pub struct Network {
    /// A connection has two neighbours.
    pipes: Vec<Pipe>,
    listeners: BTreeMap<String, (Node, Sender<Socket>)>,
    /// Each fault with the number of chunks that it has affected.
    faults: BTreeMap<(u32, Link), (LinkFault, u64)>,
    losses: BTreeMap<Node, Losses>,
}

impl Network {
    pub fn impair(&mut self, fault: u32, link: Link, how: LinkFault) {
        self.faults.insert((fault, link), (how, 0));
    }

    pub fn hits(&self, fault: u32, link: Link) -> u64 {
        self.faults.get(&(fault, link)).map_or(0, |(_, hits)| *hits)
    }

    /// Returns the tasks that may now have something to read.
    pub fn heal(&mut self, fault: u32, link: Link) -> Vec<TaskId> {
        self.faults.remove(&(fault, link));
        let pipes = self.pipes.iter().filter(|pipe| pipe.link == link);
        pipes.filter_map(|pipe| pipe.reader).collect()
    }

    pub fn lose_responses(&mut self, node: Node, percent: u8) -> u64 {
        let losses = self.losses.entry(node).or_default();
        losses.percent = percent.min(100);
        std::mem::take(&mut losses.dropped)
    }

    fn is_cut(&self, link: Link) -> bool {
        let mut faults = self.faults.iter();
        faults.any(|((_, other), (how, _))| *other == link && how.blocks())
    }

    /// Counts a chunk against the faults of its link, and returns their delay.
    fn pass(&mut self, link: Link) -> Duration {
        let mut delay = Duration::ZERO;
        for (_, (how, hits)) in self.faults.iter_mut().filter(|((_, other), _)| *other == link) {
            *hits += 1;
            if let LinkFault::Packets(packets) = how {
                delay += Duration::from_millis(packets.delay_ms);
            }
        }
        delay
    }

    /// As the clients' relay decides.
    fn loses(&mut self, link: Link) -> bool {
        let Some(losses) = self.losses.get_mut(&link.from).filter(|_| link.to == CLIENTS) else {
            return false;
        };
        losses.debt += losses.percent;
        let is_due = losses.debt >= 100;
        losses.debt %= 100;
        losses.dropped += u64::from(is_due);
        is_due
    }
}

/// A port that accepts connections until it is dropped.
pub struct Listener {
    address: String,
    backlog: Receiver<Socket>,
}

impl Listener {
    pub fn bind(address: &str) -> io::Result<Self> {
        let (world, (sender, backlog)) = (world(), mpsc::channel());
        let listeners = &mut world.network.borrow_mut().listeners;
        if listeners.contains_key(address) {
            return Err(ErrorKind::AddrInUse.into());
        }
        listeners.insert(address.to_owned(), (world.current_node(), sender));
        Ok(Listener {
            address: address.to_owned(),
            backlog,
        })
    }

    pub fn accept(&self) -> io::Result<Socket> {
        self.backlog.recv().map_err(io::Error::other)
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        world().network.borrow_mut().listeners.remove(&self.address);
    }
}

/// One end of a connection, with the index of the pipe that it reads.
pub struct Socket(usize);

impl Socket {
    /// The kernel completes the handshake, so a paused process accepts connections too.
    pub fn connect(address: &str) -> io::Result<Self> {
        let world = world();
        let mut network = world.network.borrow_mut();
        let (to, backlog) = network
            .listeners
            .get(address)
            .cloned()
            .ok_or(ErrorKind::ConnectionRefused)?;
        let (from, index) = (world.current_node(), network.pipes.len());
        network
            .pipes
            .extend([(to, from), (from, to)].map(|(from, to)| Pipe {
                link: Link { from, to },
                chunks: VecDeque::new(),
                reader: None,
                is_closed: false,
                is_reset: false,
                is_asked: false,
            }));
        drop(network);
        let _ = backlog.send(Socket(index + 1));
        Ok(Socket(index))
    }

    /// A number that no other connection has.
    pub fn id(&self) -> usize {
        self.0 / 2
    }

    pub fn write(&self, bytes: &[u8]) {
        let world = world();
        let mut network = world.network.borrow_mut();
        let pipe = &mut network.pipes[self.0 ^ 1];
        let (link, is_response) = (pipe.link, std::mem::take(&mut pipe.is_asked));
        let is_lost = is_response && network.loses(link);
        if is_lost || !bytes.is_empty() {
            self.send(&world, &mut network, if is_lost { &[] } else { bytes });
        }
    }

    fn send(&self, world: &World, network: &mut Network, chunk: &[u8]) {
        if network.pipes[self.0 ^ 1].is_closed {
            return;
        }
        let delay_us = LEAST_DELAY_US + world.random() % (MOST_DELAY_US - LEAST_DELAY_US);
        let delay = network.pass(network.pipes[self.0 ^ 1].link) + Duration::from_micros(delay_us);
        let pipe = &mut network.pipes[self.0 ^ 1];
        pipe.chunks
            .push_back((world.scheduler.now() + delay, chunk.to_owned()));
        pipe.is_closed = chunk.is_empty();
        pipe.reader
            .into_iter()
            .for_each(|task| world.scheduler.unpark(task));
    }

    /// Waits for data or the end of the connection. A peek leaves the data there.
    pub fn read(&self, buffer: &mut [u8], limit: Option<Duration>, is_peek: bool) -> io::Result<usize> {
        let world = world();
        let deadline = limit.map(|limit| world.scheduler.now() + limit);
        loop {
            let (mut network, now) = (world.network.borrow_mut(), world.scheduler.now());
            let is_cut = network.is_cut(network.pipes[self.0].link);
            let pipe = &mut network.pipes[self.0];
            pipe.reader = None;
            let arrival = match pipe.chunks.front_mut().filter(|_| !is_cut) {
                Some((at, _)) if *at > now => Some(*at),
                Some((_, chunk)) if chunk.is_empty() && pipe.is_reset => {
                    return Err(ErrorKind::ConnectionReset.into());
                }
                Some((_, chunk)) => {
                    let length = chunk.len().min(buffer.len());
                    buffer[..length].copy_from_slice(&chunk[..length]);
                    if length > 0 && !is_peek {
                        chunk.drain(..length);
                        if chunk.is_empty() {
                            pipe.chunks.pop_front();
                        }
                        network.pipes[self.0 ^ 1].is_asked = true;
                    }
                    return Ok(length);
                }
                None => None,
            };
            if deadline.is_some_and(|deadline| deadline <= now) {
                return Err(ErrorKind::WouldBlock.into());
            }
            pipe.reader = Some(world.scheduler.current());
            drop(network);
            world.scheduler.park(arrival.into_iter().chain(deadline).min());
        }
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        let world = world();
        let network = &mut *world.network.borrow_mut();
        let unread = std::mem::take(&mut network.pipes[self.0].chunks);
        (network.pipes[self.0].is_closed, network.pipes[self.0].reader) = (true, None);
        network.pipes[self.0 ^ 1].is_reset = unread.iter().any(|(_, chunk)| !chunk.is_empty());
        self.send(&world, network, &[]);
    }
}
