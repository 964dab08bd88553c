//! Directed links between nodes, each through a proxy of the control node.
//!
//! A node connects to the proxy instead of to its peer. The proxy understands frames (see [`crate::node`]), so it can
//! drop, delay, duplicate and reorder single messages of one direction while the connections stay up, as a network
//! between machines would. One thread serves all links; a frame that no fault touches is copied once.

mod frames;
mod held;
mod messages;
mod proxy;
mod state;

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::Instant;

use mio::net::TcpListener;
use mio::{Poll, Waker};
use perjury_nemesis::{Link, Node};
use perjury_runner::Messages;

use crate::environment::LinkTraffic;
use held::HeldMessages;
use messages::LinkMessageLog;
use state::{LinkState, ProxyControl};

pub use held::{Arrivals, HoldSchedule, Nth};
pub use perjury_inject::net::LinkFault;
pub use perjury_inject::net::faults::Hits;

/// All links of a cluster, and the thread that serves them. Dropping it stops the thread.
#[derive(Debug)]
pub struct Links {
    links: BTreeMap<Link, Arc<LinkState>>,
    control: Arc<ProxyControl>,
    thread: Option<JoinHandle<()>>,
    log: Option<Arc<LinkMessageLog>>,
}

impl Links {
    /// Opens a listener for every directed link between `nodes` and starts forwarding. With `kinds`, the system's message names
    /// by index, it records every message. With `holding`, it delivers only released messages.
    ///
    /// # Errors
    ///
    /// If the machine runs out of ports, descriptors or threads.
    pub fn start(
        nodes: &[Node],
        seed: u64,
        kinds: Option<&[&str]>,
        holding: Option<&Arc<HoldSchedule>>,
    ) -> io::Result<Self> {
        let log = kinds.map(|kinds| Arc::new(LinkMessageLog::new(kinds)));
        let poll = Poll::new()?;
        let control = Arc::new(ProxyControl::new(Waker::new(poll.registry(), proxy::WAKER)?));
        let mut links = BTreeMap::new();
        let mut proxies = Vec::new();
        for (from, to) in nodes
            .iter()
            .flat_map(|from| nodes.iter().map(move |to| (*from, *to)))
        {
            if from == to {
                continue;
            }
            let link = Link { from, to };
            let listener = TcpListener::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))?;
            let state = Arc::new(LinkState::new(listener.local_addr()?));
            let rng = perjury_nemesis::stream(seed, &format!("network/{from}-{to}"));
            let log = log.clone().map(|log| (log, link));
            let held = holding.map(|holding| HeldMessages::new(holding, link));
            proxies.push(proxy::Proxy::new(Arc::clone(&state), listener, rng, log).with_held_messages(held));
            links.insert(link, state);
        }
        let for_thread = Arc::clone(&control);
        let server = proxy::LinkServer::new(poll, proxies)?;
        let thread = std::thread::Builder::new()
            .name("links".into())
            .spawn(move || server.serve(&for_thread))?;
        Ok(Links {
            links,
            control,
            thread: Some(thread),
            log,
        })
    }

    /// Where node `from` reaches the others.
    pub fn peer_addresses(&self, from: Node) -> BTreeMap<Node, SocketAddr> {
        self.links
            .iter()
            .filter(|(link, _)| link.from == from)
            .map(|(link, state)| (link.to, state.address))
            .collect()
    }

    /// Sets the address at which node `to` listens; `None` if it is down.
    pub fn set_target(&self, to: Node, address: Option<SocketAddr>) {
        for (_, state) in self.links.iter().filter(|(link, _)| link.to == to) {
            state.set_target(address);
        }
        self.control.wake();
    }

    /// Releases a held message.
    pub fn let_through(&self, link: Link, message: Nth) {
        if let Some(state) = self.links.get(&link) {
            state.let_through(message);
        }
        self.control.wake();
    }

    /// How many messages of a node have reached its links.
    pub fn arrived_from(&self, from: Node) -> u64 {
        let links = self.links.iter().filter(|(link, _)| link.from == from);
        links
            .map(|(_, state)| state.arrived.load(Ordering::Acquire))
            .sum()
    }

    /// Applies a fault to a link from the next packet until [`Links::heal`]. Does nothing if the link does not exist.
    pub fn impair_link(&self, id: u32, link: Link, how: LinkFault) {
        if let Some(state) = self.links.get(&link) {
            state.faults.add(id, how);
        }
    }

    /// Heals a fault and returns counts of the affected packets.
    pub fn heal(&self, id: u32, link: Link) -> Hits {
        self.links
            .get(&link)
            .and_then(|state| state.faults.remove(id))
            .unwrap_or_default()
    }

    /// The recorded messages, if any, timed from `begin`; earlier ones count as 0.
    pub fn recorded_messages(&self, begin: Instant) -> Option<Messages> {
        self.log.as_ref().map(|log| log.take(begin))
    }

    /// The traffic so far.
    pub fn traffic(&self) -> Vec<LinkTraffic> {
        self.links
            .iter()
            .map(|(link, state)| LinkTraffic {
                link: *link,
                arrived: state.arrived.load(Ordering::Relaxed),
                dropped: state.dropped.load(Ordering::Relaxed),
            })
            .collect()
    }
}

impl Drop for Links {
    fn drop(&mut self) {
        self.control.stop();
        if let Some(thread) = self.thread.take() {
            // A panic in the thread has already been printed.
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests;
