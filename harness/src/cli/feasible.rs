//! The faults that this machine allows for the programs of others, and the network that their links need.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use clap::ValueEnum;
use perjury_nemesis::{FaultSort, Nemesis, Packets, Plan, kinds};
use perjury_results::TestRecord;

use super::CommandError;
use perjury_external::foreign::description::Description;
use perjury_inject::host::allowed;
use perjury_inject::net::{self, LinkFault, LoopbackNet, Net, NetworkKind};
use perjury_inject::remote::{HostTarget, Hosts};

/// The kind of network between the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum NetworkArg {
    /// As the faults need it: loopback if links stay whole, otherwise namespaces, or proxies where there are none.
    Auto,
    /// Each node in a network namespace of its own: partitions, delays, loss, duplicates, reordering.
    Namespaces,
    /// A proxy before each port, for machines without namespaces: partitions and delays of TCP.
    Proxies,
    /// Nodes talk to each other directly: no partitions.
    Loopback,
}

impl NetworkArg {
    /// What was chosen, if anything was.
    pub fn name(self) -> Option<&'static str> {
        self.kind().map(NetworkKind::name)
    }

    fn kind(self) -> Option<NetworkKind> {
        match self {
            NetworkArg::Auto => None,
            NetworkArg::Namespaces => Some(NetworkKind::Namespaces),
            NetworkArg::Proxies => Some(NetworkKind::Proxies),
            NetworkArg::Loopback => Some(NetworkKind::Loopback),
        }
    }
}

/// Whether a plan needs links that can be broken.
pub fn breaks_links(plan: &Plan) -> bool {
    plan.kinds()
        .iter()
        .any(|kind| [kinds::PARTITION, kinds::PACKETS].contains(kind))
}

/// Whether a plan needs disks that can be broken.
pub fn breaks_disks(plan: &Plan) -> bool {
    plan.kinds().contains(kinds::DISK)
}

/// Connects to the hosts of a description, and copies its files there.
fn connect(description: &Description, nodes: u16) -> io::Result<Hosts> {
    let targets = description
        .targets(nodes)
        .map_err(|problem| io::Error::other(problem.to_string()))?;
    let names: Vec<&str> = targets.iter().map(|target| target.name.as_str()).collect();
    say!("connecting to {}", names.join(", "));
    let hosts = Hosts::connect(&targets, &description.folder)?;
    let files: Vec<_> = description
        .placement
        .copy
        .iter()
        .map(|path| description.folder.join(path))
        .collect();
    if !files.is_empty() {
        hosts.upload(&files)?;
    }
    Ok(hosts)
}

/// The network of a cluster whose links stay whole.
pub fn direct_network(description: &Description, nodes: u16) -> Result<Box<dyn Net>, CommandError> {
    if !description.is_remote() {
        return Ok(Box::new(LoopbackNet::default()));
    }
    Ok(Box::new(
        connect(description, nodes).map_err(|error| CommandError::Usage(error.to_string()))?,
    ))
}

/// The network for a test of somebody's own programs, and why it is not a better one.
///
/// # Errors
/// If this machine does not allow it.
pub fn choose_network(
    record: &TestRecord,
    description: &Description,
) -> io::Result<(Box<dyn Net>, Option<String>)> {
    if description.is_remote() {
        let mut hosts = connect(description, record.nodes)?;
        if breaks_links(&record.plan) {
            hosts.start_proxies(record.seed)?;
        }
        return Ok((Box::new(hosts), None));
    }
    let chosen = record
        .description
        .as_ref()
        .and_then(|description| description.network.as_deref());
    match chosen.and_then(NetworkKind::find_by_name) {
        Some(kind) => Ok((net::start(kind, record.nodes, record.seed)?, None)),
        None if breaks_links(&record.plan) => net::best_available(record.nodes, record.seed),
        None => Ok((
            net::start(NetworkKind::Loopback, record.nodes, record.seed)?,
            None,
        )),
    }
}

/// Results of earlier probes of the machine: some takes a while, and several sorts of faults need it.
#[derive(Default)]
struct ProbeCache {
    /// Whether the nodes are on other hosts.
    remote: bool,
    net: Option<Box<dyn Net>>,
    clocks: Option<Result<(), String>>,
    disks: Option<Result<(), String>>,
}

impl ProbeCache {
    /// Asks other hosts what they allow, if the faults depend on it.
    fn on_hosts(targets: &[HostTarget], folder: &Path, nemesis: &Nemesis) -> io::Result<Self> {
        let wants = |kind| nemesis.parts().iter().any(|part| part.kind() == kind);
        let mut tried = ProbeCache {
            remote: true,
            ..ProbeCache::default()
        };
        if wants(kinds::CLOCK) || wants(kinds::DISK) {
            let hosts = Hosts::connect(targets, folder)?;
            tried.clocks = wants(kinds::CLOCK).then(|| hosts.try_clocks());
            tried.disks = wants(kinds::DISK).then(|| hosts.try_disks());
        }
        Ok(tried)
    }

    fn link_obstacle(&mut self, network: NetworkArg, how: LinkFault) -> Option<String> {
        if self.remote {
            return how.refusal_by_proxies();
        }
        if self.net.is_none() {
            let started = match network.kind() {
                Some(kind) => net::start(kind, 1, 0),
                None => net::best_available(1, 0).map(|(net, _)| net),
            };
            match started {
                Ok(net) => self.net = Some(net),
                Err(why) => return Some(why.to_string()),
            }
        }
        self.net.as_ref()?.unsupported_reason(how)
    }

    /// Why a sort of faults cannot be had; none if it can.
    fn why_not(&mut self, part: FaultSort, network: NetworkArg) -> Option<String> {
        let calm = Packets::default();
        let packets = match part {
            FaultSort::Kill | FaultSort::Pause => return None,
            FaultSort::ClockJump | FaultSort::ClockStrobe => {
                return self.clocks.get_or_insert_with(allowed::clocks).clone().err();
            }
            FaultSort::ClockDrift => {
                return Some(
                    "the kernel measures how long programs wait, and its clock runs right".to_owned(),
                );
            }
            FaultSort::DiskLoseUnsynced | FaultSort::DiskTornWrite | FaultSort::DiskSlow => {
                return self.disks.get_or_insert_with(allowed::disks).clone().err();
            }
            FaultSort::DiskFull | FaultSort::DiskFlippedBit => {
                return Some("what a system has to do then is known of bundled ones only".to_owned());
            }
            FaultSort::Membership => {
                return Some("only bundled systems are known to change their members".to_owned());
            }
            FaultSort::PacketsDelay => Packets { delay_ms: 1, ..calm },
            FaultSort::PacketsLoss => Packets {
                loss_percent: 1,
                ..calm
            },
            FaultSort::PacketsDuplicate => Packets {
                duplicate_percent: 1,
                ..calm
            },
            FaultSort::PacketsReorder => Packets {
                reorder_percent: 1,
                ..calm
            },
            _ => return self.link_obstacle(network, LinkFault::Cut),
        };
        self.link_obstacle(network, LinkFault::Packets(packets))
    }
}

/// The sorts of faults, among those that were asked for, that cannot be had here for the programs of others.
///
/// # Errors
/// If nothing is left of what was asked for by a name, with the reason.
pub fn unsupported_faults(
    nemesis: &Nemesis,
    network: NetworkArg,
    description: &Description,
    nodes: u16,
) -> Result<BTreeSet<FaultSort>, CommandError> {
    let targets = description
        .targets(nodes)
        .map_err(|problem| CommandError::Usage(problem.to_string()))?;
    let mut tried = if description.is_remote() {
        ProbeCache::on_hosts(&targets, &description.folder, nemesis)?
    } else {
        ProbeCache::default()
    };
    let mut cannot = BTreeMap::new();
    for part in nemesis.parts() {
        if let Some(why) = tried.why_not(part, network) {
            cannot.insert(part, why);
        }
    }
    for entry in nemesis.entries() {
        let able = |part: &FaultSort| !cannot.contains_key(part);
        if let Some(why) = entry.parts.first().and_then(|part| cannot.get(part))
            && !entry.parts.iter().any(able)
        {
            return Err(CommandError::Usage(format!(
                "the nemesis {} is not possible here: {why}",
                entry.name
            )));
        }
    }
    Ok(cannot.into_keys().collect())
}
