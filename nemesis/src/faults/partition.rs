//! Network partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use rand::RngExt;
use serde::{Deserialize, Serialize};

use super::catalogue::{FaultSort, NamedNemesis};
use super::enums::Fault;
use super::generator::FaultGenerator;
use crate::shapes::{self, Grudge};
use crate::target::{Link, Node, Target, TargetClass, check_nodes, check_target};

/// The shape of a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Shape {
    /// These groups cannot reach each other. A node that is in no group can reach all nodes.
    Groups(Vec<BTreeSet<Node>>),
    /// The target is isolated.
    Alone(Target),
    /// The target's nodes are partitioned from the rest, for example a leader with a minority.
    Minority(Target),
    /// An explicit grudge (majorities ring, bridge, one-way).
    Grudge(Grudge),
    /// The target receives no packets, or none of its packets arrive.
    OneWay {
        /// The target.
        target: Target,
        /// Whether packets to it (true) or from it (false) are dropped.
        inbound: bool,
    },
}

pub(crate) const NEMESES: &[NamedNemesis] = &[
    NamedNemesis {
        name: "partition",
        about: "network partitions, in a mix of all the shapes below",
        parts: &[
            FaultSort::PartitionHalves,
            FaultSort::PartitionOne,
            FaultSort::PartitionLeader,
            FaultSort::PartitionMinority,
            FaultSort::PartitionMajoritiesRing,
            FaultSort::PartitionBridge,
            FaultSort::PartitionOneWay,
            FaultSort::PartitionFlapping,
        ],
    },
    NamedNemesis {
        name: "partition-halves",
        about: "split the cluster into two halves: {a,b} | {c,d,e}",
        parts: &[FaultSort::PartitionHalves],
    },
    NamedNemesis {
        name: "partition-one",
        about: "isolate one random node: {a} | {b,c,d,e}",
        parts: &[FaultSort::PartitionOne],
    },
    NamedNemesis {
        name: "partition-leader",
        about: "isolate the leader",
        parts: &[FaultSort::PartitionLeader],
    },
    NamedNemesis {
        name: "partition-minority",
        about: "partition the leader into a minority",
        parts: &[FaultSort::PartitionMinority],
    },
    NamedNemesis {
        name: "partition-majorities-ring",
        about: "each node sees a majority, but no two see the same one",
        parts: &[FaultSort::PartitionMajoritiesRing],
    },
    NamedNemesis {
        name: "partition-bridge",
        about: "split the cluster in two, with one node that can reach both sides",
        parts: &[FaultSort::PartitionBridge],
    },
    NamedNemesis {
        name: "partition-one-way",
        about: "drop either the incoming or the outgoing packets of a node",
        parts: &[FaultSort::PartitionOneWay],
    },
    NamedNemesis {
        name: "partition-flapping",
        about: "partition and heal in quick succession",
        parts: &[FaultSort::PartitionFlapping],
    },
];

/// Cuts either the inbound or the outbound links of a node.
const DEAF: &[(TargetClass, u32)] = &[
    (TargetClass::Leader, 50),
    (TargetClass::One, 30),
    (TargetClass::Minority, 20),
];

pub(super) fn generate(sort: FaultSort, generator: &mut FaultGenerator) -> Fault {
    Fault::partition(draw_shape(generator, sort))
}

fn draw_shape(generator: &mut FaultGenerator, sort: FaultSort) -> Shape {
    let mut order = generator.draw_order();
    order.extend(
        (1..=generator.nodes)
            .map(Node)
            .filter(|node| !generator.pool.contains(node)),
    );
    match sort {
        FaultSort::PartitionHalves => Shape::Groups(shapes::halves(&order)),
        FaultSort::PartitionOne => Shape::Groups(shapes::isolate_first(&order)),
        FaultSort::PartitionLeader => Shape::Alone(Target::Leader { otherwise: order[0] }),
        FaultSort::PartitionMinority => {
            Shape::Minority(generator.leader_and(usize::from(generator.nodes - 1) / 2))
        }
        FaultSort::PartitionMajoritiesRing => Shape::Grudge(shapes::majorities_ring(&order)),
        FaultSort::PartitionBridge => Shape::Grudge(shapes::bridge(&order)),
        FaultSort::PartitionOneWay => Shape::OneWay {
            target: generator.draw_target(DEAF),
            inbound: generator.rng.random_bool(0.5),
        },
        _ => match generator.rng.random_range(0..3) {
            0 => Shape::Groups(shapes::halves(&order)),
            1 => Shape::Groups(shapes::isolate_first(&order)),
            _ => Shape::Alone(Target::Leader { otherwise: order[0] }),
        },
    }
}

pub(crate) fn validate(shape: &Shape, nodes: u16) -> Result<(), String> {
    match shape {
        Shape::Groups(groups) => {
            let mut seen = BTreeSet::new();
            for group in groups {
                check_nodes(group, nodes)?;
                if let Some(twice) = group.iter().find(|node| !seen.insert(**node)) {
                    return Err(format!(
                        "{twice} is in two groups; put it in one, or in none to keep it connected to all nodes"
                    ));
                }
            }
            match groups.iter().filter(|group| !group.is_empty()).count() {
                0 | 1 => Err("a partition needs two groups that are not empty".to_owned()),
                _ => Ok(()),
            }
        }
        Shape::Alone(target) | Shape::Minority(target) | Shape::OneWay { target, .. } => {
            check_target(target, nodes)
        }
        Shape::Grudge(grudge) => {
            for (node, from) in &grudge.0 {
                check_nodes([node], nodes)?;
                check_nodes(from, nodes)?;
            }
            if crate::shapes::links(grudge).is_empty() {
                return Err("the grudge cuts no links; add a node to it".to_owned());
            }
            Ok(())
        }
    }
}

pub(crate) fn describe(cut: &BTreeSet<Link>, leader: Option<Node>, nodes: u16) -> String {
    let mut text = describe_shape(cut, nodes);
    if let Some(leader) = leader
        && cut.iter().any(|link| link.from == leader || link.to == leader)
    {
        let _ = write!(text, ", leader {leader}");
    }
    text
}

fn describe_shape(cut: &BTreeSet<Link>, nodes: u16) -> String {
    let everyone: BTreeSet<Node> = (1..=nodes).map(Node).collect();
    let symmetric = cut.iter().all(|link| {
        cut.contains(&Link {
            from: link.to,
            to: link.from,
        })
    });
    if !symmetric {
        return describe_one_way(cut, &everyone).unwrap_or_else(|| describe_reachability(cut, &everyone));
    }
    // A bridge reaches all nodes, which are disconnected without it.
    let touched: BTreeSet<Node> = cut.iter().flat_map(|link| [link.from, link.to]).collect();
    let bridges: BTreeSet<Node> = everyone.difference(&touched).copied().collect();
    let sides = connected_components(cut, &touched);
    let complete = sides.iter().enumerate().all(|(position, side)| {
        sides[position + 1..]
            .iter()
            .flatten()
            .all(|b| side.iter().all(|a| cut.contains(&Link { from: *a, to: *b })))
    });
    if sides.len() < 2 || !complete {
        return describe_reachability(cut, &everyone);
    }
    let mut text = sides.iter().map(describe_group).collect::<Vec<_>>().join(" | ");
    if !bridges.is_empty() {
        let _ = write!(text, ", bridge {}", describe_group(&bridges));
    }
    text
}

/// The connected components of these nodes over the links that are not cut.
fn connected_components(cut: &BTreeSet<Link>, nodes: &BTreeSet<Node>) -> Vec<BTreeSet<Node>> {
    let mut left = nodes.clone();
    let mut components = Vec::new();
    while let Some(first) = left.pop_first() {
        let mut component = BTreeSet::from([first]);
        let mut queue = vec![first];
        while let Some(node) = queue.pop() {
            let reached: Vec<Node> = left
                .iter()
                .filter(|other| {
                    !cut.contains(&Link {
                        from: node,
                        to: **other,
                    })
                })
                .copied()
                .collect();
            for other in reached {
                left.remove(&other);
                component.insert(other);
                queue.push(other);
            }
        }
        components.push(component);
    }
    components
}

fn describe_one_way(cut: &BTreeSet<Link>, everyone: &BTreeSet<Node>) -> Option<String> {
    let to: BTreeSet<Node> = cut.iter().map(|link| link.to).collect();
    let from: BTreeSet<Node> = cut.iter().map(|link| link.from).collect();
    if !to.is_disjoint(&from) || cut.len() != to.len() * from.len() || to.len() + from.len() != everyone.len()
    {
        return None;
    }
    let verb = if to.len() == 1 { "hears" } else { "hear" };
    Some(format!(
        "{} {verb} nothing from {}",
        describe_group(&to),
        describe_group(&from)
    ))
}

fn describe_reachability(cut: &BTreeSet<Link>, everyone: &BTreeSet<Node>) -> String {
    let mut heard: BTreeMap<Node, BTreeSet<Node>> = BTreeMap::new();
    for to in everyone {
        let from = everyone.iter().filter(|from| {
            !cut.contains(&Link {
                from: **from,
                to: *to,
            })
        });
        heard.insert(*to, from.copied().collect());
    }
    if cut.len() * 2 < everyone.len() * everyone.len() / 2 {
        return format!("cut {}", describe_arrows(cut));
    }
    let parts = heard
        .iter()
        .map(|(node, from)| format!("{node} hears {}", describe_group(from)));
    parts.collect::<Vec<_>>().join("; ")
}

pub(super) fn describe_arrows(links: &BTreeSet<Link>) -> String {
    links
        .iter()
        .map(|link| format!("{}→{}", link.from, link.to))
        .collect::<Vec<_>>()
        .join(", ")
}

fn describe_group(set: &BTreeSet<Node>) -> String {
    format!(
        "{{{}}}",
        set.iter().map(Node::to_string).collect::<Vec<_>>().join(",")
    )
}
