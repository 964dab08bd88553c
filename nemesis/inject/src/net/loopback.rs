//! Plain loopback: direct connections and no network faults.

use std::collections::{BTreeMap, HashSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::process::{Child, Command};

use perjury_nemesis::{Link, Node};

use super::{Address, LinkFault, Net, ports};
use crate::host::spawn;

/// The plain network.
#[derive(Debug, Default)]
pub struct LoopbackNet {
    ports: BTreeMap<(Node, String), SocketAddrV4>,
    taken: HashSet<u16>,
    reserved: ports::Reservations,
}

impl Net for LoopbackNet {
    fn name(&self) -> &'static str {
        "loopback"
    }

    fn fix_port(&mut self, node: Node, name: &str, number: u16) -> io::Result<()> {
        let address = SocketAddrV4::new(Ipv4Addr::LOCALHOST, number);
        let reserved = self
            .reserved
            .reserve_exactly(number)
            .and_then(|()| ports::probe(address));
        reserved.map_err(|error| io::Error::other(format!("the fixed port {number} of {node}: {error}")))?;
        self.ports.insert((node, name.to_owned()), address);
        Ok(())
    }

    fn claim_port(&mut self, number: u16) -> bool {
        self.reserved.reserve_exactly(number).is_ok()
    }

    fn address(&mut self, node: Node, port: &str) -> io::Result<Address> {
        let key = (node, port.to_owned());
        let address = match self.ports.get(&key) {
            Some(address) => *address,
            None => {
                let address = self.free_port()?;
                self.ports.insert(key, address);
                address
            }
        };
        Ok(Address::plain(address))
    }

    fn spawn(&mut self, _: Node, command: Command) -> io::Result<Child> {
        spawn::spawn_survivor(command)
    }

    fn impair_link(&mut self, _: u32, _: Link, how: LinkFault) -> Result<(), String> {
        Err(self.unsupported_reason(how).unwrap_or_default())
    }

    fn heal(&mut self, _: u32, _: Link) -> u64 {
        0
    }

    fn hits(&self, _: u32, _: Link) -> u64 {
        0
    }

    fn leaks(&mut self) -> Vec<String> {
        Vec::new()
    }

    fn unsupported_reason(&self, _: LinkFault) -> Option<String> {
        Some("the nodes connect directly over loopback, so their links cannot be cut".to_owned())
    }
}

impl LoopbackNet {
    /// A port that is not in use and was not handed out before.
    fn free_port(&mut self) -> io::Result<SocketAddrV4> {
        let at = |port| SocketAddrV4::new(Ipv4Addr::LOCALHOST, port);
        let port = self
            .reserved
            .reserve(|port| !self.taken.contains(&port) && ports::probe(at(port)).is_ok())?;
        self.taken.insert(port);
        Ok(at(port))
    }
}
