//! Chooses the targets of faults at random.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use rand::RngExt;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

use crate::catalogue::FaultSort;
use crate::fault::{Fault, Node, Target};
use crate::faults;
use crate::file_options::FileOptions;
use crate::selection::NemesisError;

/// Which nodes a process, clock or packet fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TargetClass {
    /// One random node.
    One,
    /// Fewer than half of the nodes. The leader is explicitly included half of the time.
    Minority,
    /// More than half of the nodes, but not all if the cluster is large enough.
    Majority,
    /// The leader.
    Leader,
    /// All nodes.
    All,
}

impl TargetClass {
    /// All classes.
    pub const ALL: [TargetClass; 5] = [
        TargetClass::One,
        TargetClass::Minority,
        TargetClass::Majority,
        TargetClass::Leader,
        TargetClass::All,
    ];
}

impl fmt::Display for TargetClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            TargetClass::One => "one",
            TargetClass::Minority => "minority",
            TargetClass::Majority => "majority",
            TargetClass::Leader => "leader",
            TargetClass::All => "all",
        })
    }
}

impl FromStr for TargetClass {
    type Err = NemesisError;

    fn from_str(text: &str) -> Result<Self, NemesisError> {
        let text = text.trim();
        TargetClass::ALL
            .into_iter()
            .find(|class| class.to_string() == text)
            .ok_or_else(|| {
                NemesisError(format!(
                    "unknown target {text:?}; expected one of: one, minority, majority, leader, all"
                ))
            })
    }
}

/// Draws faults for a cluster.
pub(crate) struct FaultGenerator<'a> {
    pub(crate) rng: &'a mut ChaCha8Rng,
    pub(crate) nodes: u16,
    /// Empty: a mix that suits the fault.
    pub(crate) classes: &'a BTreeSet<TargetClass>,
    pub(crate) drift_limit_ppm: u32,
    pub(crate) file: Option<&'a FileOptions>,
    /// The nodes to choose targets from.
    pub(crate) pool: Vec<Node>,
}

/// How often each class is drawn when none was asked for. Stopping a majority or all leaves nothing to succeed,
/// so it is rarer than hitting the few that matter.
pub(crate) const STOPPED: &[(TargetClass, u32)] = &[
    (TargetClass::One, 30),
    (TargetClass::Leader, 35),
    (TargetClass::Minority, 20),
    (TargetClass::Majority, 8),
    (TargetClass::All, 7),
];
/// Clocks matter as they differ from each other, and so does how fast disks are.
pub(crate) const UNEQUAL: &[(TargetClass, u32)] = &[
    (TargetClass::One, 30),
    (TargetClass::Leader, 30),
    (TargetClass::Minority, 20),
    (TargetClass::Majority, 15),
    (TargetClass::All, 5),
];
/// Packets matter most where there are many of them.
pub(crate) const PACKET_TARGETS: &[(TargetClass, u32)] = &[
    (TargetClass::All, 45),
    (TargetClass::Leader, 25),
    (TargetClass::Minority, 15),
    (TargetClass::One, 15),
];

impl FaultGenerator<'_> {
    /// Chooses among `nodes`, or among the usual ones if that is empty.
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

    /// A fault of this sort. (A flapping partition is one of its cuts.)
    pub(crate) fn draw_fault(&mut self, sort: FaultSort) -> Fault {
        faults::generate(sort, self)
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
                // The larger ones are the interesting ones: with two of five down, every ack counts.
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

    /// The leader and as many others as make up `count`, itself included.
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
