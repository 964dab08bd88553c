//! Delayed, lost, duplicated and reordered packets.

use std::collections::BTreeSet;

use rand::RngExt;
use serde::{Deserialize, Serialize};

use super::catalogue::{FaultSort, NamedNemesis};
use super::enums::Fault;
use super::generator::{FaultGenerator, PACKET_TARGETS};
use super::partition::describe_arrows;
use crate::target::{Link, Node, names};

/// The parameters of a packet fault. A field that is zero, or omitted in JSON, has no effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Packets {
    /// The mean extra delay. Each packet's delay comes from a heavy-tailed distribution.
    pub delay_ms: u64,
    /// The percentage of packets that are lost.
    pub loss_percent: u8,
    /// The percentage of packets that are duplicated.
    pub duplicate_percent: u8,
    /// The percentage of packets that are overtaken by later ones.
    pub reorder_percent: u8,
}

pub(crate) const NEMESES: &[NamedNemesis] = &[
    NamedNemesis {
        name: "packets",
        about: "delay, drop, duplicate and reorder packets between nodes",
        parts: &[
            FaultSort::PacketsDelay,
            FaultSort::PacketsLoss,
            FaultSort::PacketsDuplicate,
            FaultSort::PacketsReorder,
        ],
    },
    NamedNemesis {
        name: "packets-delay",
        about: "delay packets, with a heavy tail",
        parts: &[FaultSort::PacketsDelay],
    },
    NamedNemesis {
        name: "packets-loss",
        about: "drop packets",
        parts: &[FaultSort::PacketsLoss],
    },
    NamedNemesis {
        name: "packets-duplicate",
        about: "duplicate packets",
        parts: &[FaultSort::PacketsDuplicate],
    },
    NamedNemesis {
        name: "packets-reorder",
        about: "reorder packets",
        parts: &[FaultSort::PacketsReorder],
    },
];

impl Packets {
    pub(crate) fn validate(self) -> Result<(), String> {
        let percents = [self.loss_percent, self.duplicate_percent, self.reorder_percent];
        match percents.into_iter().find(|percent| *percent > 100) {
            Some(percent) => Err(format!("a percentage is {percent}; it must be at most 100")),
            None if percents == [0; 3] && self.delay_ms == 0 => {
                Err("the packet fault has no effect; set a delay or a percentage above 0".to_owned())
            }
            None => Ok(()),
        }
    }

    pub(crate) fn describe(self, links: &BTreeSet<Link>, leader: Option<Node>, nodes: u16) -> String {
        format!(
            "packets {}: {}",
            isolated_nodes(links, leader, nodes),
            describe_packets(&self)
        )
    }
}

pub(super) fn generate(sort: FaultSort, generator: &mut FaultGenerator) -> Fault {
    Fault::Packets {
        target: generator.draw_target(PACKET_TARGETS),
        packets: draw_packets(generator, sort),
    }
}

fn draw_packets(generator: &mut FaultGenerator, sort: FaultSort) -> Packets {
    let mut packets = Packets::default();
    let mut pick = |choices: &[u64]| choices[generator.rng.random_range(0..choices.len())];
    match sort {
        FaultSort::PacketsDelay => packets.delay_ms = pick(&[20, 50, 100, 200]),
        FaultSort::PacketsLoss => packets.loss_percent = pick(&[5, 10, 20, 35]) as u8,
        FaultSort::PacketsDuplicate => packets.duplicate_percent = pick(&[10, 25, 50]) as u8,
        _ => packets.reorder_percent = pick(&[10, 25, 50]) as u8,
    }
    packets
}

fn describe_packets(packets: &Packets) -> String {
    let mut parts = Vec::new();
    if packets.delay_ms > 0 {
        parts.push(format!("{} ms delay", packets.delay_ms));
    }
    for (percent, what) in [
        (packets.loss_percent, "lost"),
        (packets.duplicate_percent, "doubled"),
        (packets.reorder_percent, "reordered"),
    ] {
        if percent > 0 {
            parts.push(format!("{percent} % {what}"));
        }
    }
    if parts.is_empty() {
        "untouched".to_owned()
    } else {
        parts.join(", ")
    }
}

/// The nodes all of whose links are named.
fn isolated_nodes(links: &BTreeSet<Link>, leader: Option<Node>, nodes: u16) -> String {
    let all = |node: &Node| {
        (1..=nodes).map(Node).filter(|other| other != node).all(|other| {
            links.contains(&Link {
                from: *node,
                to: other,
            }) && links.contains(&Link {
                from: other,
                to: *node,
            })
        })
    };
    let whole: BTreeSet<Node> = (1..=nodes).map(Node).filter(all).collect();
    if whole.len() == usize::from(nodes) {
        "on all links".to_owned()
    } else if whole.is_empty() {
        format!("on {}", describe_arrows(links))
    } else {
        format!("from and to {}", names(&whole, leader, nodes))
    }
}
