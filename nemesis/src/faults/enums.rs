//! The enums of all faults, before and after their targets are resolved.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::clock::ClockFault;
use super::disk::DiskFault;
use super::packets::Packets;
use super::partition::Shape;
use super::process::Crash;
use super::{ExternalFault, Properties};
use crate::target::{Link, Node, Target};

/// A planned fault, whose target is not resolved yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "kind")]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum Fault {
    /// A network partition.
    Partition {
        /// The shape of the partition.
        shape: Shape,
        /// Whether the packets that it stops are delivered when it is healed.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        hold: bool,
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
    /// A partition that drops packets.
    pub fn partition(shape: Shape) -> Self {
        Fault::Partition { shape, hold: false }
    }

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

    /// Its target; `None` for a partition that lists its groups or links.
    pub fn target_mut(&mut self) -> Option<&mut Target> {
        match self {
            Fault::Partition { shape, .. } => match shape {
                Shape::Alone(target) | Shape::Minority(target) | Shape::OneWay { target, .. } => Some(target),
                Shape::Groups(_) | Shape::Grudge(_) => None,
            },
            Fault::Kill { target, .. }
            | Fault::Pause { target }
            | Fault::Clock { target, .. }
            | Fault::Packets { target, .. }
            | Fault::Disk { target, .. }
            | Fault::Leave { target }
            | Fault::External { target, .. } => Some(target),
        }
    }

    /// Whether its target names the leader.
    pub fn targets_leader(&self) -> bool {
        matches!(
            self.clone().target_mut(),
            Some(Target::Leader { .. } | Target::LeaderAnd { .. })
        )
    }

    /// Whether it acts on the simulated disk.
    pub fn uses_disk(&self) -> bool {
        match self {
            Fault::External { action, .. } => action.properties().uses_disk,
            _ => self.kind() == kinds::DISK,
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
        match self {
            ResolvedFault::Cut { .. } | ResolvedFault::Packets { .. } => Properties::NONE,
            ResolvedFault::Kill {
                crash: Crash::Kill, ..
            } => super::process::KILL,
            ResolvedFault::Kill { .. } => super::process::POWER_FAILURE,
            ResolvedFault::Pause { .. } => super::process::PAUSE,
            ResolvedFault::Clock { .. } => super::clock::PROPERTIES,
            ResolvedFault::Leave { .. } => super::membership::PROPERTIES,
            ResolvedFault::Disk { defect, .. } => defect.properties(),
            ResolvedFault::External { action, .. } => Properties {
                heals_slowly: true,
                explains_no_effect: true,
                may_damage: true,
                ..action.properties()
            },
        }
    }

    /// The nodes that it kills, pauses, or leaves without a two-way link to a majority of `nodes`.
    pub fn isolated_nodes(&self, nodes: u16) -> BTreeSet<Node> {
        let all = || (1..=nodes).map(Node);
        match self {
            _ if self.properties().stops_at_once => self.nodes().cloned().unwrap_or_default(),
            ResolvedFault::Cut { links, .. } => {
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

    /// The node that it affects, if that is only one. For a network fault, it is the end that all links share.
    pub fn only_node(&self) -> Option<Node> {
        let Some(links) = self.links() else {
            let nodes = self.nodes()?;
            return nodes.first().copied().filter(|_| nodes.len() == 1);
        };
        let is_shared = |node: &Node| links.iter().all(|link| [link.from, link.to].contains(node));
        links
            .first()
            .and_then(|link| [link.from, link.to].into_iter().find(is_shared))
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
            ResolvedFault::Cut { links, .. } | ResolvedFault::Packets { links, .. } => Some(links),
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
    Cut {
        links: BTreeSet<Link>,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        hold: bool,
    },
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
