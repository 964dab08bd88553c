//! The types that describe faults and their targets.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

pub use crate::faults::clock::ClockFault;
pub use crate::faults::disk::DiskFault;
pub use crate::faults::packets::Packets;
pub use crate::faults::partition::{Grudge, Shape};
pub use crate::faults::process::Crash;
use crate::faults::{ExternalFault, Properties};

/// A node of the cluster, numbered from 1. It is displayed and serialized as `n1`; JSON input may also use the bare number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Node(pub u16);

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

impl FromStr for Node {
    type Err = String;

    /// Parses `n1` or `1`.
    ///
    /// # Errors
    /// If the text has neither form.
    fn from_str(text: &str) -> Result<Self, String> {
        let number = text.strip_prefix('n').unwrap_or(text);
        match number.parse() {
            Ok(number) if number > 0 => Ok(Node(number)),
            _ => Err(format!("{text:?} is not a node: nodes are named n1, n2, …")),
        }
    }
}

impl Serialize for Node {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(self)
        } else {
            serializer.serialize_u16(self.0)
        }
    }
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Name;
        impl serde::de::Visitor<'_> for Name {
            type Value = Node;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a node such as \"n1\"")
            }
            fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Node, E> {
                text.parse().map_err(E::custom)
            }
            fn visit_u64<E: serde::de::Error>(self, number: u64) -> Result<Node, E> {
                match u16::try_from(number) {
                    Ok(number) if number > 0 => Ok(Node(number)),
                    _ => Err(E::custom(format!(
                        "{number} is not a node: nodes are numbered from 1"
                    ))),
                }
            }
        }
        if deserializer.is_human_readable() {
            deserializer.deserialize_any(Name)
        } else {
            u16::deserialize(deserializer).map(Node)
        }
    }
}

/// A directed link between two nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Link {
    /// The sender.
    pub from: Node,
    /// The receiver.
    pub to: Node,
}

/// The target of a fault. The leader is resolved when the fault is injected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// Exactly these nodes.
    Nodes(BTreeSet<Node>),
    /// The leader at the time of injection.
    Leader {
        /// The fallback if there is no leader.
        otherwise: Node,
    },
    /// The leader and some other nodes.
    LeaderAnd {
        /// The fallback if there is no leader.
        otherwise: Node,
        /// The other nodes. The set may include the leader.
        others: BTreeSet<Node>,
    },
}

/// A planned fault, whose target is not resolved yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "kind")]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Fault {
    /// A network partition.
    Partition {
        /// The shape of the partition.
        shape: Shape,
    },
    /// Processes are killed; healing restarts them.
    Kill {
        /// The target.
        target: Target,
        /// The part of unsynced writes that the disk keeps.
        crash: Crash,
    },
    /// Processes are paused; healing resumes them.
    Pause {
        /// The target.
        target: Target,
    },
    /// Clocks are skewed; healing resets them.
    Clock {
        target: Target,
        #[serde(rename = "bend")]
        skew: ClockFault,
    },
    /// Packets to and from the target are delayed, lost, duplicated or reordered.
    Packets {
        /// The nodes whose links are affected.
        target: Target,
        packets: Packets,
    },
    /// Disks are faulty; healing repairs them and restarts the nodes that stopped as a result.
    Disk { target: Target, defect: DiskFault },
    /// Nodes are removed through the system's own membership protocol; healing adds them back.
    Leave { target: Target },
    /// A fault that needs a system file.
    External { target: Target, action: ExternalFault },
}

/// The kinds by which coverage counts faults.
pub mod kinds {
    /// Network partitions.
    pub const PARTITION: &str = "partition";
    /// Process kills.
    pub const KILL: &str = "kill";
    /// Process pauses.
    pub const PAUSE: &str = "pause";
    /// Clock skew.
    pub const CLOCK: &str = "clock";
    /// Packet delay, loss, duplication and reordering.
    pub const PACKETS: &str = "packets";
    /// Lost or torn unsynced writes, slow or full disks, and corruption.
    pub const DISK: &str = "disk";
    /// Membership changes.
    pub const MEMBERSHIP: &str = "membership";
    /// The kinds that need no system file.
    pub const ALL: [&str; 7] = [PARTITION, KILL, PAUSE, CLOCK, PACKETS, DISK, MEMBERSHIP];

    /// The name of the colour in which reports draw a kind: one of [`ALL`], or `defined`.
    pub fn colour(kind: &str) -> &'static str {
        let own = ALL.into_iter().find(|known| *known == kind);
        own.or_else(|| crate::faults::colour(kind)).unwrap_or("defined")
    }
}

impl Fault {
    /// The kind under which coverage counts this fault.
    pub fn kind(&self) -> &'static str {
        match self {
            Fault::Partition { .. } => kinds::PARTITION,
            Fault::Kill {
                crash: Crash::Kill, ..
            } => kinds::KILL,
            Fault::Kill { .. } | Fault::Disk { .. } => kinds::DISK,
            Fault::Pause { .. } => kinds::PAUSE,
            Fault::Clock { .. } => kinds::CLOCK,
            Fault::Packets { .. } => kinds::PACKETS,
            Fault::Leave { .. } => kinds::MEMBERSHIP,
            Fault::External { action, .. } => action.kind(),
        }
    }

    /// Whether healing leaves it in place.
    pub fn is_permanent(&self) -> bool {
        matches!(self, Fault::External { action, .. } if action.properties().is_permanent)
    }
}

impl ResolvedFault {
    /// The kind under which coverage counts this fault.
    pub fn kind(&self) -> &'static str {
        match self {
            ResolvedFault::Cut { .. } => kinds::PARTITION,
            ResolvedFault::Kill {
                crash: Crash::Kill, ..
            } => kinds::KILL,
            ResolvedFault::Kill { .. } | ResolvedFault::Disk { .. } => kinds::DISK,
            ResolvedFault::Pause { .. } => kinds::PAUSE,
            ResolvedFault::Clock { .. } => kinds::CLOCK,
            ResolvedFault::Packets { .. } => kinds::PACKETS,
            ResolvedFault::Leave { .. } => kinds::MEMBERSHIP,
            ResolvedFault::External { action, .. } => action.kind(),
        }
    }

    /// How it affects its nodes.
    pub fn properties(&self) -> Properties {
        let stops_node = match self {
            ResolvedFault::Kill { .. } | ResolvedFault::Pause { .. } | ResolvedFault::Leave { .. } => true,
            ResolvedFault::Cut { .. } | ResolvedFault::Clock { .. } | ResolvedFault::Packets { .. } => false,
            ResolvedFault::Disk { defect, .. } => defect.stops_node(),
            ResolvedFault::External { action, .. } => return action.properties(),
        };
        Properties {
            stops_node,
            ..Properties::default()
        }
    }

    /// The nodes that it kills, pauses, or leaves without a two-way link to a majority of `nodes`.
    pub fn isolated_nodes(&self, nodes: u16) -> BTreeSet<Node> {
        let all = || (1..=nodes).map(Node);
        match self {
            ResolvedFault::Kill { nodes, .. } | ResolvedFault::Pause { nodes } => nodes.clone(),
            ResolvedFault::Cut { links } => {
                let is_cut = |from, to| links.contains(&Link { from, to });
                let reached = |node| {
                    all()
                        .filter(|other| !is_cut(node, *other) && !is_cut(*other, node))
                        .count()
                };
                all()
                    .filter(|node| reached(*node) <= usize::from(nodes / 2))
                    .collect()
            }
            _ => BTreeSet::new(),
        }
    }

    /// The affected nodes; `None` for a network fault.
    pub fn nodes(&self) -> Option<&BTreeSet<Node>> {
        match self {
            ResolvedFault::Cut { .. } | ResolvedFault::Packets { .. } => None,
            ResolvedFault::Kill { nodes, .. }
            | ResolvedFault::Pause { nodes }
            | ResolvedFault::Clock { nodes, .. }
            | ResolvedFault::Disk { nodes, .. }
            | ResolvedFault::External { nodes, .. }
            | ResolvedFault::Leave { nodes } => Some(nodes),
        }
    }

    /// The affected links; `None` unless it is a network fault.
    pub fn links(&self) -> Option<&BTreeSet<Link>> {
        match self {
            ResolvedFault::Cut { links } | ResolvedFault::Packets { links, .. } => Some(links),
            _ => None,
        }
    }

    /// Whether it affects nothing, because every target is already down or the cluster has only one node.
    pub fn is_empty(&self) -> bool {
        self.nodes().is_none_or(BTreeSet::is_empty) && self.links().is_none_or(BTreeSet::is_empty)
    }
}

/// A fault with its targets resolved, ready for an environment to inject.
///
/// Network faults may overlap: a link stays cut while any fault cuts it, and every packet fault on a link applies. A node
/// never has two process faults, two clock faults or two disk faults at once (see [`Situation`](crate::Situation)).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "kind")]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum ResolvedFault {
    /// Cut these directed links.
    Cut { links: BTreeSet<Link> },
    /// Kill these nodes.
    Kill {
        /// The affected nodes.
        nodes: BTreeSet<Node>,
        /// The part of unsynced writes that the disk keeps.
        crash: Crash,
    },
    /// Pause these nodes.
    Pause {
        /// The affected nodes.
        nodes: BTreeSet<Node>,
    },
    /// Skew these nodes' clocks.
    Clock {
        nodes: BTreeSet<Node>,
        #[serde(rename = "bend")]
        skew: ClockFault,
    },
    /// Delay, drop, duplicate or reorder packets on these links.
    Packets { links: BTreeSet<Link>, packets: Packets },
    /// Inject a fault into these nodes' disks.
    Disk {
        nodes: BTreeSet<Node>,
        defect: DiskFault,
    },
    /// Remove these nodes from the cluster.
    Leave { nodes: BTreeSet<Node> },
    /// Inject a fault that needs a system file.
    External {
        nodes: BTreeSet<Node>,
        action: ExternalFault,
    },
}
