//! Generates individual faults, with random targets and parameters.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use rand::RngExt;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

use crate::catalogue::FaultSort;
use crate::external::{ExternalFault, FaultName, FileOptions};
use crate::fault::{ClockFault, Crash, DiskFault, Fault, Node, Packets, Shape, Target};
use crate::selection::NemesisError;
use crate::shapes;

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
const STOPPED: &[(TargetClass, u32)] = &[
    (TargetClass::One, 30),
    (TargetClass::Leader, 35),
    (TargetClass::Minority, 20),
    (TargetClass::Majority, 8),
    (TargetClass::All, 7),
];
/// What was not fsynced is lost for good only if every copy is lost at once, so many nodes are hit together.
const CRASHED: &[(TargetClass, u32)] = &[
    (TargetClass::One, 10),
    (TargetClass::Leader, 20),
    (TargetClass::Minority, 25),
    (TargetClass::Majority, 25),
    (TargetClass::All, 20),
];
/// Clocks matter as they differ from each other, and so does how fast disks are.
const UNEQUAL: &[(TargetClass, u32)] = &[
    (TargetClass::One, 30),
    (TargetClass::Leader, 30),
    (TargetClass::Minority, 20),
    (TargetClass::Majority, 15),
    (TargetClass::All, 5),
];
/// Packets matter most where there are many of them.
const PACKET_TARGETS: &[(TargetClass, u32)] = &[
    (TargetClass::All, 45),
    (TargetClass::Leader, 25),
    (TargetClass::Minority, 15),
    (TargetClass::One, 15),
];
/// A node that does not hear, or is not heard.
const DEAF: &[(TargetClass, u32)] = &[
    (TargetClass::Leader, 50),
    (TargetClass::One, 30),
    (TargetClass::Minority, 20),
];

/// An administrative action concerns one node.
const SINGLE: &[(TargetClass, u32)] = &[(TargetClass::One, 60), (TargetClass::Leader, 40)];

impl FaultGenerator<'_> {
    /// Chooses among `nodes`, or among the usual ones if that is empty.
    fn among<T>(&mut self, nodes: &[Node], draw: impl FnOnce(&mut Self) -> T) -> T {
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

    fn draw_defined(&mut self, name: FaultName) -> Fault {
        let mut defined = self.file.iter().flat_map(|file| &file.defined);
        let fault = defined
            .find(|fault| fault.name == name)
            .expect("the nemesis was parsed with this file");
        let target = self.among(&fault.nodes, |this| match fault.class {
            Some(class) => this.draw_target_of_class(class),
            None => this.draw_target(SINGLE),
        });
        let stopped = fault.stopped;
        Fault::External {
            target,
            action: ExternalFault::Defined { name, stopped },
        }
    }

    /// A fault of this sort. (A flapping partition is one of its cuts.)
    pub(crate) fn draw_fault(&mut self, part: FaultSort) -> Fault {
        match part {
            FaultSort::Kill => Fault::Kill {
                target: self.draw_target(STOPPED),
                crash: Crash::Kill,
            },
            FaultSort::DiskLoseUnsynced => Fault::Kill {
                target: self.draw_target(CRASHED),
                crash: Crash::LoseUnsynced,
            },
            FaultSort::DiskTornWrite => Fault::Kill {
                target: self.draw_target(CRASHED),
                crash: Crash::TornWrite,
            },
            FaultSort::DiskSlow => Fault::Disk {
                target: self.draw_target(UNEQUAL),
                defect: DiskFault::Slow {
                    fsync_ms: [10, 50, 200, 500][self.rng.random_range(0..4)],
                },
            },
            FaultSort::DiskFull | FaultSort::DiskFlippedBit => Fault::Disk {
                target: self.draw_target(STOPPED),
                defect: match part {
                    FaultSort::DiskFull => DiskFault::Full,
                    _ => DiskFault::FlippedBit,
                },
            },
            FaultSort::Pause => Fault::Pause {
                target: self.draw_target(STOPPED),
            },
            FaultSort::ClockJump | FaultSort::ClockDrift | FaultSort::ClockStrobe => Fault::Clock {
                target: self.draw_target(UNEQUAL),
                skew: self.draw_clock_fault(part),
            },
            FaultSort::PacketsDelay
            | FaultSort::PacketsLoss
            | FaultSort::PacketsDuplicate
            | FaultSort::PacketsReorder => Fault::Packets {
                target: self.draw_target(PACKET_TARGETS),
                packets: self.draw_packets(part),
            },
            FaultSort::Membership => {
                let members = self.file.map_or(&[][..], |file| &file.members);
                let target = self.among(members, |this| {
                    let otherwise = this.draw_node();
                    if this.rng.random_bool(0.5) && this.may_hit_leader() {
                        Target::Leader { otherwise }
                    } else {
                        Target::Nodes(BTreeSet::from([otherwise]))
                    }
                });
                Fault::Leave { target }
            }
            FaultSort::Defined(name) => self.draw_defined(name),
            FaultSort::Corrupt(damage) => {
                let victims = self.file.map_or(&[][..], |file| &file.victims);
                Fault::External {
                    target: Target::Nodes([self.among(victims, Self::draw_node)].into()),
                    action: ExternalFault::Corrupt {
                        damage,
                        seed: self.rng.random(),
                    },
                }
            }
            FaultSort::LostResponse => Fault::External {
                target: self.among(self.file.map_or(&[], |file| &file.serving), |this| {
                    this.draw_target(PACKET_TARGETS)
                }),
                action: ExternalFault::LoseResponses {
                    percent: [5, 10, 25][self.rng.random_range(0..3)],
                },
            },
            _ => Fault::Partition {
                shape: self.draw_shape(part),
            },
        }
    }

    fn draw_shape(&mut self, part: FaultSort) -> Shape {
        let mut order = self.draw_order();
        order.extend(
            (1..=self.nodes)
                .map(Node)
                .filter(|node| !self.pool.contains(node)),
        );
        match part {
            FaultSort::PartitionHalves => Shape::Groups(shapes::halves(&order)),
            FaultSort::PartitionOne => Shape::Groups(shapes::isolate_first(&order)),
            FaultSort::PartitionLeader => Shape::Alone(Target::Leader { otherwise: order[0] }),
            FaultSort::PartitionMinority => Shape::Minority(self.leader_and(usize::from(self.nodes - 1) / 2)),
            FaultSort::PartitionMajoritiesRing => Shape::Grudge(shapes::majorities_ring(&order)),
            FaultSort::PartitionBridge => Shape::Grudge(shapes::bridge(&order)),
            FaultSort::PartitionOneWay => Shape::OneWay {
                target: self.draw_target(DEAF),
                inbound: self.rng.random_bool(0.5),
            },
            _ => match self.rng.random_range(0..3) {
                0 => Shape::Groups(shapes::halves(&order)),
                1 => Shape::Groups(shapes::isolate_first(&order)),
                _ => Shape::Alone(Target::Leader { otherwise: order[0] }),
            },
        }
    }

    /// Jumps and strobes reach from what a lease forgives to what no one does.
    fn draw_clock_fault(&mut self, part: FaultSort) -> ClockFault {
        let sign = if self.rng.random_bool(0.5) { 1 } else { -1 };
        match part {
            FaultSort::ClockDrift => {
                // Mostly as fast or slow as the system claims to bear: that is where a missing margin shows.
                let share = [1, 1, 2, 10][self.rng.random_range(0..4)];
                ClockFault::Drift {
                    rate_ppm: sign * i64::from((self.drift_limit_ppm / share).max(1)),
                }
            }
            FaultSort::ClockStrobe => ClockFault::Strobe {
                offset_ms: sign * self.draw_magnitude(100, 5),
                every_ms: [10, 25, 50, 100, 250][self.rng.random_range(0..5)],
            },
            _ => ClockFault::Jump {
                offset_ms: sign * self.draw_magnitude(100, 10),
            },
        }
    }

    /// `least`, doubled a random number of times below `doublings`, and a bit.
    fn draw_magnitude(&mut self, least: i64, doublings: u32) -> i64 {
        let base = least << self.rng.random_range(0..doublings);
        base + self.rng.random_range(0..base)
    }

    fn draw_packets(&mut self, part: FaultSort) -> Packets {
        let mut packets = Packets::default();
        let mut pick = |choices: &[u64]| choices[self.rng.random_range(0..choices.len())];
        match part {
            FaultSort::PacketsDelay => packets.delay_ms = pick(&[20, 50, 100, 200]),
            FaultSort::PacketsLoss => packets.loss_percent = pick(&[5, 10, 20, 35]) as u8,
            FaultSort::PacketsDuplicate => packets.duplicate_percent = pick(&[10, 25, 50]) as u8,
            _ => packets.reorder_percent = pick(&[10, 25, 50]) as u8,
        }
        packets
    }

    fn draw_target(&mut self, mix: &[(TargetClass, u32)]) -> Target {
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

    fn draw_target_of_class(&mut self, class: TargetClass) -> Target {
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
    fn leader_and(&mut self, count: usize) -> Target {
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

    fn draw_node(&mut self) -> Node {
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
