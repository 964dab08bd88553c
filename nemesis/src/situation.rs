//! Resolves the targets of faults from the state of the cluster at the time of injection.

use std::collections::{BTreeMap, BTreeSet};

use crate::faults::enums::{Fault, ResolvedFault};
use crate::faults::partition::Shape;
use crate::shapes;
use crate::target::{Link, Node, Target};

/// The active faults and the current leader.
///
/// Resolution keeps overlapping faults well defined. A node that is already stopped (killed, paused, removed, crashed, or
/// down because of its disk) is not stopped again, a skewed clock is not skewed again, and a slow disk is not slowed again.
/// A fault with no targets left [is empty](ResolvedFault::is_empty) and is not injected.
#[derive(Clone, Debug)]
pub struct Situation {
    nodes: u16,
    leader: Option<Node>,
    active: BTreeMap<u32, ResolvedFault>,
    dead: BTreeSet<Node>,
    least_members: u16,
}

impl Situation {
    /// A healthy cluster of nodes 1 to `nodes`, without a leader.
    pub fn new(nodes: u16) -> Self {
        Situation {
            nodes,
            leader: None,
            active: BTreeMap::new(),
            dead: BTreeSet::new(),
            least_members: 3,
        }
    }

    /// The same for an external cluster, which may shrink to two members.
    pub fn external(nodes: u16) -> Self {
        Situation {
            least_members: 2,
            ..Situation::new(nodes)
        }
    }

    /// All nodes, in order.
    pub fn nodes(&self) -> impl Iterator<Item = Node> + use<> {
        (1..=self.nodes).map(Node)
    }

    /// The leader, if known.
    pub fn leader(&self) -> Option<Node> {
        self.leader
    }

    /// Records the current leader.
    pub fn see_leader(&mut self, leader: Option<Node>) {
        self.leader = leader;
    }

    /// Records that a node crashed unexpectedly. It stays down.
    pub fn see_death(&mut self, node: Node) {
        self.dead.insert(node);
    }

    /// The nodes that crashed unexpectedly.
    pub fn dead_nodes(&self) -> &BTreeSet<Node> {
        &self.dead
    }

    /// Records that a fault was injected.
    pub fn inject(&mut self, id: u32, fault: ResolvedFault) {
        self.active.insert(id, fault);
    }

    /// Records that a fault was healed.
    pub fn heal(&mut self, id: u32) {
        self.active.remove(&id);
    }

    /// The active faults, by id.
    pub fn active(&self) -> &BTreeMap<u32, ResolvedFault> {
        &self.active
    }

    /// How many nodes may be removed at once, so that a majority and the least number of members remain.
    pub fn spare_members(&self) -> usize {
        usize::from(
            self.nodes
                .saturating_sub((self.nodes / 2 + 1).max(self.least_members)),
        )
    }

    /// Resolves the fault's targets against the current state.
    pub fn resolve(&self, fault: &Fault) -> ResolvedFault {
        match fault {
            Fault::Partition { shape, hold } => ResolvedFault::Cut {
                links: self.cut_links(shape),
                hold: *hold,
            },
            Fault::Kill { target, crash } => ResolvedFault::Kill {
                nodes: self.pick_nodes(target, &self.stopped_nodes()),
                crash: *crash,
            },
            Fault::Pause { target } => ResolvedFault::Pause {
                nodes: self.pick_nodes(target, &self.stopped_nodes()),
            },
            Fault::Clock { target, skew } => {
                let mut taken = self.stopped_nodes();
                taken.extend(self.affected_nodes(|active| matches!(active, ResolvedFault::Clock { .. })));
                ResolvedFault::Clock {
                    nodes: self.pick_nodes(target, &taken),
                    skew: *skew,
                }
            }
            Fault::Disk { target, defect } => {
                let mut taken = self.stopped_nodes();
                taken.extend(self.affected_nodes(|active| matches!(active, ResolvedFault::Disk { .. })));
                ResolvedFault::Disk {
                    nodes: self.pick_nodes(target, &taken),
                    defect: *defect,
                }
            }
            Fault::Packets { target, packets } => ResolvedFault::Packets {
                links: self.links_touching(&self.pick_nodes(target, &BTreeSet::new())),
                packets: *packets,
            },
            Fault::External { target, action } => {
                // An upgrade is never skipped: a node that is down gets the release when it is restarted.
                let mut taken = BTreeSet::new();
                if !fault.is_permanent() {
                    taken = self.stopped_nodes();
                    taken.extend(self.affected_nodes(|active| active.kind() == action.kind()));
                }
                ResolvedFault::External {
                    nodes: self.pick_nodes(target, &taken),
                    action: *action,
                }
            }
            Fault::Leave { target } => {
                let gone = self
                    .affected_nodes(|active| matches!(active, ResolvedFault::Leave { .. }))
                    .len();
                let spare = self.spare_members().saturating_sub(gone);
                let nodes = self
                    .pick_nodes(target, &self.stopped_nodes())
                    .into_iter()
                    .take(spare)
                    .collect();
                ResolvedFault::Leave { nodes }
            }
        }
    }

    /// Moves a fault that has no target left to the first of `spares` that it can hit, and returns whether it did.
    pub fn retarget(&self, fault: &mut Fault, spares: &[Node]) -> bool {
        let aim = |node: &Node| {
            let mut aimed = fault.clone();
            *aimed.target_mut()? = Target::Nodes([*node].into());
            (!self.resolve(&aimed).is_empty()).then_some(aimed)
        };
        if self.resolve(fault).is_empty()
            && let Some(aimed) = spares.iter().find_map(aim)
        {
            *fault = aimed;
            return true;
        }
        false
    }

    /// The nodes that are killed, paused, out of the cluster, stopped by their disks, or dead.
    fn stopped_nodes(&self) -> BTreeSet<Node> {
        let mut nodes = self.affected_nodes(|active| active.properties().stops_node);
        nodes.extend(&self.dead);
        nodes
    }

    fn affected_nodes(&self, which: impl Fn(&ResolvedFault) -> bool) -> BTreeSet<Node> {
        self.active
            .values()
            .filter(|active| which(active))
            .filter_map(ResolvedFault::nodes)
            .flatten()
            .copied()
            .collect()
    }

    /// The nodes of a target, without those that are taken. The leader counts as none if it is taken.
    fn pick_nodes(&self, target: &Target, taken: &BTreeSet<Node>) -> BTreeSet<Node> {
        let leads = |otherwise: &Node| {
            self.leader
                .filter(|leader| !taken.contains(leader))
                .unwrap_or(*otherwise)
        };
        let meant: BTreeSet<Node> = match target {
            Target::Nodes(nodes) => nodes.clone(),
            Target::Leader { otherwise } => BTreeSet::from([leads(otherwise)]),
            Target::Affected { otherwise } => {
                let affected = self.active.values().find_map(ResolvedFault::only_node);
                BTreeSet::from([affected.unwrap_or_else(|| leads(otherwise))])
            }
            Target::Follower { node, otherwise } if self.leader == Some(*node) => {
                BTreeSet::from([*otherwise])
            }
            Target::Follower { node, .. } => BTreeSet::from([*node]),
            Target::LeaderAnd { otherwise, others } => {
                let mut nodes = others.clone();
                nodes.insert(leads(otherwise));
                nodes
            }
        };
        meant
            .into_iter()
            .filter(|node| node.0 <= self.nodes && !taken.contains(node))
            .collect()
    }

    /// The links that a shape cuts.
    fn cut_links(&self, shape: &Shape) -> BTreeSet<Link> {
        let against_the_rest = |target: &Target| {
            let side = self.pick_nodes(target, &BTreeSet::new());
            let rest = self.nodes().filter(|node| !side.contains(node)).collect();
            shapes::links_between(&[side, rest])
        };
        match shape {
            Shape::Groups(groups) => shapes::links_between(groups),
            Shape::Alone(target) | Shape::Minority(target) => against_the_rest(target),
            Shape::Grudge(grudge) => shapes::links(grudge),
            Shape::OneWay { target, inbound } => {
                let nodes = self.pick_nodes(target, &BTreeSet::new());
                let mut links = against_the_rest(target);
                links.retain(|link| nodes.contains(if *inbound { &link.to } else { &link.from }));
                links
            }
        }
    }

    /// All links from and to these nodes.
    fn links_touching(&self, nodes: &BTreeSet<Node>) -> BTreeSet<Link> {
        let mut links = BTreeSet::new();
        for node in nodes {
            for other in self.nodes().filter(|other| other != node) {
                links.insert(Link {
                    from: *node,
                    to: other,
                });
                links.insert(Link {
                    from: other,
                    to: *node,
                });
            }
        }
        links
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::clock::ClockFault;
    use crate::faults::disk::DiskFault;
    use crate::faults::packets::Packets;
    use crate::faults::process::Crash;

    fn set(nodes: &[u16]) -> BTreeSet<Node> {
        nodes.iter().copied().map(Node).collect()
    }

    fn kill(nodes: &[u16]) -> Fault {
        Fault::Kill {
            target: Target::Nodes(set(nodes)),
            crash: Crash::Kill,
        }
    }

    fn led_by(leader: Option<u16>) -> Situation {
        let mut situation = Situation::new(5);
        situation.see_leader(leader.map(Node));
        situation
    }

    fn hit(situation: &Situation, fault: &Fault) -> BTreeSet<Node> {
        situation.resolve(fault).nodes().cloned().unwrap_or_default()
    }

    #[test]
    fn the_leader_is_resolved_at_injection() {
        let fault = Fault::Pause {
            target: Target::Leader { otherwise: Node(2) },
        };
        assert_eq!(hit(&led_by(Some(4)), &fault), set(&[4]));
        assert_eq!(hit(&led_by(None), &fault), set(&[2]));
        let fault = Fault::Pause {
            target: Target::LeaderAnd {
                otherwise: Node(2),
                others: set(&[3, 4]),
            },
        };
        assert_eq!(hit(&led_by(Some(4)), &fault), set(&[3, 4]));
        assert_eq!(hit(&led_by(Some(1)), &fault), set(&[1, 3, 4]));
        assert_eq!(hit(&led_by(None), &fault), set(&[2, 3, 4]));
    }

    #[test]
    fn a_stopped_node_is_not_stopped_twice() {
        let mut situation = led_by(Some(1));
        situation.inject(1, ResolvedFault::Pause { nodes: set(&[1]) });
        situation.inject(2, ResolvedFault::Leave { nodes: set(&[2]) });
        situation.see_death(Node(3));
        assert_eq!(hit(&situation, &kill(&[1, 2, 3, 4])), set(&[4]));
        assert!(situation.resolve(&kill(&[1, 2])).is_empty());
        let leader = Fault::Kill {
            target: Target::Leader { otherwise: Node(5) },
            crash: Crash::TornWrite,
        };
        assert_eq!(
            hit(&situation, &leader),
            set(&[5]),
            "a paused leader leads nobody"
        );
        situation.heal(1);
        assert_eq!(hit(&situation, &kill(&[1, 2])), set(&[1]));
    }

    #[test]
    fn a_skewed_clock_is_not_skewed_again() {
        let mut situation = led_by(None);
        let skew = ClockFault::Jump { offset_ms: 5 };
        situation.inject(
            1,
            ResolvedFault::Clock {
                nodes: set(&[1]),
                skew,
            },
        );
        assert_eq!(
            hit(
                &situation,
                &Fault::Clock {
                    target: Target::Nodes(set(&[1, 2])),
                    skew
                }
            ),
            set(&[2])
        );
    }

    #[test]
    fn a_disk_has_one_fault_at_a_time_and_a_full_one_stops_its_node() {
        let disk = |nodes: &[u16], defect| Fault::Disk {
            target: Target::Nodes(set(nodes)),
            defect,
        };
        let slow = DiskFault::Slow { fsync_ms: 50 };
        let mut situation = led_by(None);
        situation.inject(1, situation.resolve(&disk(&[1], slow)));
        situation.inject(2, situation.resolve(&disk(&[2], DiskFault::Full)));
        situation.inject(3, ResolvedFault::Pause { nodes: set(&[3]) });
        for defect in [slow, DiskFault::Full, DiskFault::FlippedBit] {
            assert_eq!(hit(&situation, &disk(&[1, 2, 3, 4], defect)), set(&[4]));
        }
        assert_eq!(
            hit(&situation, &kill(&[1, 2, 3])),
            set(&[1]),
            "a node with a slow disk runs"
        );
    }

    #[test]
    fn members_never_fall_below_three_nor_below_a_majority() {
        for (nodes, spare) in [(1, 0), (2, 0), (3, 0), (4, 1), (5, 2), (7, 3), (9, 4)] {
            let mut situation = Situation::new(nodes);
            assert_eq!(situation.spare_members(), spare, "{nodes} nodes");
            let everyone = Fault::Leave {
                target: Target::Nodes((1..=nodes).map(Node).collect()),
            };
            assert_eq!(hit(&situation, &everyone).len(), spare, "{nodes} nodes");
            situation.inject(1, situation.resolve(&everyone));
            assert!(situation.resolve(&everyone).is_empty());
        }
    }

    #[test]
    fn one_way_cuts_one_direction_only() {
        for inbound in [true, false] {
            let shape = Shape::OneWay {
                target: Target::Leader { otherwise: Node(1) },
                inbound,
            };
            let resolved = led_by(Some(3)).resolve(&Fault::partition(shape));
            let links = resolved.links().cloned().unwrap_or_default();
            assert_eq!(links.len(), 4);
            assert!(
                links
                    .iter()
                    .all(|link| (if inbound { link.to } else { link.from }) == Node(3))
            );
        }
    }

    #[test]
    fn packet_faults_touch_every_link_of_their_targets() {
        let fault = Fault::Packets {
            target: Target::Nodes(set(&[1, 2])),
            packets: Packets::default(),
        };
        assert_eq!(led_by(None).resolve(&fault).links().map(BTreeSet::len), Some(14));
    }
}
