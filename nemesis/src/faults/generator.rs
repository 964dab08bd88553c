//! Chooses the targets of faults at random.

use std::collections::BTreeSet;

use rand::RngExt;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

use super::catalogue::FaultSort;
use super::enums::Fault;
use super::file_options::FileOptions;
use crate::faults;
use crate::target::TargetClass;
use crate::target::{Node, Target};

/// Generates faults for a cluster.
pub(crate) struct FaultGenerator<'a> {
    pub(crate) rng: &'a mut ChaCha8Rng,
    pub(crate) nodes: u16,
    /// The classes of `--target`; empty for each fault's default mix.
    pub(crate) classes: &'a BTreeSet<TargetClass>,
    pub(crate) drift_limit_ppm: u32,
    pub(crate) file: Option<&'a FileOptions>,
    /// The nodes to choose targets from.
    pub(crate) pool: Vec<Node>,
}

/// The default weights for faults that stop nodes. No operation succeeds without a majority, so large targets are rare.
pub(crate) const STOPPED: &[(TargetClass, u32)] = &[
    (TargetClass::One, 30),
    (TargetClass::Leader, 35),
    (TargetClass::Minority, 20),
    (TargetClass::Majority, 8),
    (TargetClass::All, 7),
];
/// The weights for clock skew and slow disks, which matter most when nodes differ.
pub(crate) const UNEQUAL: &[(TargetClass, u32)] = &[
    (TargetClass::One, 30),
    (TargetClass::Leader, 30),
    (TargetClass::Minority, 20),
    (TargetClass::Majority, 15),
    (TargetClass::All, 5),
];
/// The weights for packet faults, which matter most on busy links.
pub(crate) const PACKET_TARGETS: &[(TargetClass, u32)] = &[
    (TargetClass::All, 45),
    (TargetClass::Leader, 25),
    (TargetClass::Minority, 15),
    (TargetClass::One, 15),
];

impl FaultGenerator<'_> {
    /// Chooses among `nodes`, or among the default pool if that is empty.
    pub(crate) fn among<T>(&mut self, nodes: &[Node], draw: impl FnOnce(&mut Self) -> T) -> T {
        let usual = self.pool.clone();
        if !nodes.is_empty() {
            self.pool = nodes.to_vec();
        }
        let drawn = draw(self);
        self.pool = usual;
        drawn
    }

    /// Whether the leader is known to be among the nodes to choose from.
    pub(crate) fn may_hit_leader(&self) -> bool {
        self.pool.len() == usize::from(self.nodes)
    }

    /// A fault of this sort. For a flapping partition, it is one of the cuts.
    pub(crate) fn draw_fault(&mut self, sort: FaultSort) -> Fault {
        let mut fault = faults::generate(sort, self);
        if self.shares_disk()
            && fault.uses_disk()
            && let Some(target) = fault.target_mut()
        {
            *target = Target::Nodes((1..=self.nodes).map(Node).collect());
        }
        fault
    }

    pub(crate) fn shares_disk(&self) -> bool {
        self.file.is_some_and(|file| file.shared_disk)
    }

    pub(crate) fn draw_target(&mut self, mix: &[(TargetClass, u32)]) -> Target {
        let asked: Vec<(TargetClass, u32)> = self.classes.iter().map(|class| (*class, 1)).collect();
        let mix = if asked.is_empty() { mix } else { &asked };
        let total: u32 = mix.iter().map(|(_, weight)| weight).sum();
        let mut ticket = self.rng.random_range(0..total.max(1));
        let mut drawn = TargetClass::One;
        for (class, weight) in mix {
            drawn = *class;
            match ticket.checked_sub(*weight) {
                Some(rest) => ticket = rest,
                None => break,
            }
        }
        if drawn == TargetClass::Leader && asked.is_empty() && !self.may_hit_leader() {
            drawn = TargetClass::One;
        }
        self.draw_target_of_class(drawn)
    }

    pub(crate) fn draw_target_of_class(&mut self, class: TargetClass) -> Target {
        let nodes = self.pool.len();
        let majority = nodes / 2 + 1;
        match class {
            TargetClass::One => Target::Nodes(BTreeSet::from([self.draw_node()])),
            TargetClass::Leader => Target::Leader {
                otherwise: self.draw_node(),
            },
            TargetClass::All => Target::Nodes(self.pool.iter().copied().collect()),
            TargetClass::Majority => {
                let count = self.rng.random_range(majority..=majority.max(nodes - 1));
                Target::Nodes(self.draw_nodes(count))
            }
            TargetClass::Minority => {
                let most = ((nodes - 1) / 2).max(1);
                // Prefer the largest minority: with two of five down, every ack counts.
                let count = if self.rng.random_bool(0.6) {
                    most
                } else {
                    self.rng.random_range(1..=most)
                };
                if self.rng.random_bool(0.5) && self.may_hit_leader() {
                    self.leader_and(count)
                } else {
                    Target::Nodes(self.draw_nodes(count))
                }
            }
        }
    }

    /// A target of `count` nodes that includes the leader.
    pub(crate) fn leader_and(&mut self, count: usize) -> Target {
        let mut order = self.draw_order();
        let otherwise = order.pop().unwrap_or(Node(1));
        match count {
            0 | 1 => Target::Leader { otherwise },
            _ => Target::LeaderAnd {
                otherwise,
                others: order.into_iter().take(count - 1).collect(),
            },
        }
    }

    pub(crate) fn draw_node(&mut self) -> Node {
        let number = self.rng.random_range(1..=self.pool.len() as u16);
        self.pool[usize::from(number) - 1]
    }

    fn draw_nodes(&mut self, count: usize) -> BTreeSet<Node> {
        self.draw_order().into_iter().take(count).collect()
    }

    pub(crate) fn draw_order(&mut self) -> Vec<Node> {
        let mut order = self.pool.clone();
        order.shuffle(self.rng);
        order
    }
}
