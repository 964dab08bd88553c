//! Human-readable descriptions of faults.
//!
//! These descriptions are the values of the nemesis's events in a history, so changing them changes recorded histories.

use std::collections::BTreeSet;

use crate::faults::enums::ResolvedFault;
use crate::faults::{membership, partition, process};
use crate::target::{Node, names};

/// Describes a fault briefly, such as `{n1,n2} | {n3,n4,n5}` or `kill n3 (leader)`. `nodes` is the size of the cluster.
pub fn describe(fault: &ResolvedFault, leader: Option<Node>, nodes: u16) -> String {
    let name = |set: &BTreeSet<Node>| names(set, leader, nodes);
    match fault {
        ResolvedFault::Cut { links, hold } => {
            partition::describe(links, leader, nodes) + if *hold { ", packets held" } else { "" }
        }
        ResolvedFault::Kill { nodes, crash } => process::describe_kill(&name(nodes), *crash),
        ResolvedFault::Pause { nodes } => process::describe_pause(&name(nodes)),
        ResolvedFault::Clock { nodes, skew } => skew.describe(&name(nodes)),
        ResolvedFault::Packets { links, packets } => packets.describe(links, leader, nodes),
        ResolvedFault::Disk { nodes, defect } => defect.describe(&name(nodes)),
        ResolvedFault::Leave { nodes } => membership::describe(&name(nodes)),
        ResolvedFault::External { nodes, action } => action.describe(&name(nodes)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shapes;
    use crate::situation::Situation;
    use crate::{ClockFault, Crash, DiskFault, Fault, Packets, Shape, Target};

    fn set(nodes: &[u16]) -> BTreeSet<Node> {
        nodes.iter().copied().map(Node).collect()
    }

    fn order(count: u16) -> Vec<Node> {
        (1..=count).map(Node).collect()
    }

    fn cut(shape: Shape) -> String {
        describe(&Situation::new(5).resolve(&Fault::partition(shape)), None, 5)
    }

    #[test]
    fn a_partition_is_described_by_its_shape() {
        let leader = Target::Leader { otherwise: Node(3) };
        let cases = [
            (Shape::Groups(shapes::halves(&order(5))), "{n1,n2} | {n3,n4,n5}"),
            (Shape::Alone(leader.clone()), "{n1,n2,n4,n5} | {n3}"),
            (
                Shape::Grudge(shapes::bridge(&order(5))),
                "{n1,n2} | {n4,n5}, bridge {n3}",
            ),
            (
                Shape::Grudge(shapes::majorities_ring(&order(5))),
                "n1 hears {n1,n2,n5}; n2 hears {n1,n2,n3}; n3 hears {n2,n3,n4}; n4 hears {n3,n4,n5}; \
                 n5 hears {n1,n4,n5}",
            ),
            (
                Shape::OneWay {
                    target: leader.clone(),
                    inbound: true,
                },
                "{n3} hears nothing from {n1,n2,n4,n5}",
            ),
            (
                Shape::OneWay {
                    target: leader,
                    inbound: false,
                },
                "{n1,n2,n4,n5} hear nothing from {n3}",
            ),
        ];
        for (shape, expected) in cases {
            assert_eq!(cut(shape), expected);
        }
    }

    #[test]
    fn other_faults_name_their_targets_and_the_leader() {
        let links = Situation::new(5).resolve(&Fault::Packets {
            target: Target::Nodes(set(&[2])),
            packets: Packets {
                delay_ms: 50,
                loss_percent: 10,
                ..Packets::default()
            },
        });
        let cases = [
            (
                ResolvedFault::Kill {
                    nodes: set(&[3]),
                    crash: Crash::Kill,
                },
                "kill n3 (leader)",
            ),
            (
                ResolvedFault::Pause { nodes: set(&[1, 3]) },
                "pause n1, n3 (leader)",
            ),
            (
                ResolvedFault::Kill {
                    nodes: set(&[1, 2, 3, 4, 5]),
                    crash: Crash::TornWrite,
                },
                "kill all nodes and tear the last write",
            ),
            (
                ResolvedFault::Clock {
                    nodes: set(&[1]),
                    skew: ClockFault::Drift { rate_ppm: -250_000 },
                },
                "clock of n1: runs -25.0 % off",
            ),
            (
                ResolvedFault::Disk {
                    nodes: set(&[2]),
                    defect: DiskFault::Slow { fsync_ms: 200 },
                },
                "disk of n2: fsyncs take 200 ms longer",
            ),
            (
                ResolvedFault::Disk {
                    nodes: set(&[3]),
                    defect: DiskFault::FlippedBit,
                },
                "disk of n3 (leader): killed, and a bit of the log flips",
            ),
            (links, "packets from and to n2: 50 ms delay, 10 % lost"),
        ];
        for (fault, expected) in cases {
            assert_eq!(describe(&fault, Some(Node(3)), 5), expected);
        }
    }
}
