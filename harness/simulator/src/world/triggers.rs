//! Faults that fire at an event instead of at a fixed time.

use std::fmt;

use perjury_nemesis::{Link, Node};
use perjury_systems::replica::{LogWrite, Output, Replica};
use serde::{Deserialize, Serialize};

use super::{MILLISECOND, PlannedEvent, Topic, World, WorldNotice, links_around};
use crate::datum::variant_name;
use crate::script::ScriptedFaultKind;

/// The first ID of triggered faults, above those of planned faults.
const TRIGGER_FAULTS: u32 = 1 << 31;

/// A fault that fires when a node does something: `kill n2 before its 3rd vote`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Trigger {
    /// The node to watch, or `None` for any node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<Node>,
    /// The action that fires the trigger.
    pub on: TriggerOn,
    /// The number of matching actions to skip after the trigger is armed.
    #[serde(default)]
    pub skip: u32,
    /// When the trigger is armed, in milliseconds since the main phase began. It fires once.
    #[serde(default)]
    pub after_ms: u64,
    /// The fault that follows.
    pub strike: TriggeredFault,
    /// For a partition: the nodes that stay connected to the affected node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub beside: Vec<Node>,
    /// The time until the fault is healed, in milliseconds.
    pub heal_ms: u64,
}

/// The action of a node that fires a trigger.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TriggerOn {
    /// It writes a record to its log.
    Append,
    /// It writes a snapshot.
    Snapshot,
    /// It sends a message, after everything that the message depends on is durable.
    Send,
    /// It sends a message of this name, such as `VoteReply` of Raft.
    Message(String),
    /// It responds to a client.
    Reply,
    /// It records a step of this name, such as `Voted`, `BecameLeader` or `Committed` of Raft.
    Step(String),
}

impl TriggerOn {
    fn is(&self, action: NodeAction) -> bool {
        match (self, action) {
            (TriggerOn::Append, NodeAction::Append)
            | (TriggerOn::Snapshot, NodeAction::Snapshot)
            | (TriggerOn::Reply, NodeAction::Reply) => true,
            (TriggerOn::Send, NodeAction::Send(_)) => true,
            (TriggerOn::Message(name), NodeAction::Send(sent)) => name == sent,
            (TriggerOn::Step(name), NodeAction::Step(recorded)) => name == recorded,
            _ => false,
        }
    }
}

/// The fault that a trigger injects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TriggeredFault {
    /// Kill the node just before the action. Its unsynced writes are lost.
    KillBefore,
    /// Kill it right after the action. A random prefix of its unsynced writes survives.
    KillAfter,
    /// Kill it right after, and corrupt a durable record in the middle of its log. Healing restores the record. If
    /// another node's log is already corrupt, this is only a kill.
    Rot,
    /// Kill it right after, and wipe its disk permanently. At most one node per run is wiped; after that, this is only
    /// a kill.
    Wipe,
    /// Fail its next fsync, which stops it. A random prefix of its unsynced writes survives.
    FailSync,
    /// Fill its disk. Until this is healed, its next write stops it, and so does the first write after a restart.
    FillDisk,
    /// Pause it right after.
    Pause,
    /// Partition it from all other nodes, except those in `beside`, just before the action. Its next message is lost.
    CutOff,
    /// Partition the current leader in the same way, or the node itself if there is no leader.
    CutOffLeader,
    /// Cut only its links with the current leader, so that it campaigns while the others still follow.
    CutFromLeader,
    /// Partition the leader from all nodes, and restart all other nodes before the message reaches them. Their unsynced
    /// writes are lost.
    RestartPeers,
}

impl TriggeredFault {
    pub(super) fn cuts_links(self) -> bool {
        use TriggeredFault::{CutFromLeader, CutOff, CutOffLeader, RestartPeers};
        matches!(self, CutOff | CutOffLeader | CutFromLeader | RestartPeers)
    }
}

impl fmt::Display for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whose = match self.node {
            Some(node) => node.to_string(),
            None => "any node".to_owned(),
        };
        let does = match &self.on {
            TriggerOn::Append => "writes to its log".to_owned(),
            TriggerOn::Snapshot => "writes a snapshot".to_owned(),
            TriggerOn::Send => "sends a message".to_owned(),
            TriggerOn::Message(name) => format!("sends a `{name}`"),
            TriggerOn::Reply => "responds to a client".to_owned(),
            TriggerOn::Step(name) => format!("does `{name}`"),
        };
        let strike = match self.strike {
            TriggeredFault::KillBefore => "kill it just before",
            TriggeredFault::KillAfter => "kill it right after",
            TriggeredFault::Rot => "kill it right after and corrupt its log",
            TriggeredFault::Wipe => "kill it right after and wipe its disk",
            TriggeredFault::FailSync => "fail its next fsync",
            TriggeredFault::FillDisk => "fill its disk",
            TriggeredFault::Pause => "pause it right after",
            TriggeredFault::CutOff => "isolate it just before",
            TriggeredFault::CutOffLeader => "isolate the leader",
            TriggeredFault::CutFromLeader => "cut its links with the leader",
            TriggeredFault::RestartPeers => "restart the other followers and isolate the leader",
        };
        let beside: Vec<String> = self.beside.iter().map(Node::to_string).collect();
        let beside = match self.strike {
            TriggeredFault::CutOff | TriggeredFault::CutOffLeader if !beside.is_empty() => {
                format!(" together with {}", beside.join(", "))
            }
            _ => String::new(),
        };
        write!(
            f,
            "after {} ms, when {whose} {does} (occurrence {}): {strike}{beside}, for {} ms",
            self.after_ms,
            self.skip + 1,
            self.heal_ms
        )
    }
}

/// A node's next action, in the form that triggers match.
#[derive(Clone, Copy, Debug)]
enum NodeAction {
    Append,
    Snapshot,
    Reply,
    /// The message's name.
    Send(&'static str),
    /// The step's name.
    Step(&'static str),
}

impl NodeAction {
    fn from_output<R: Replica>(output: &Output<R>) -> Option<Self> {
        Some(match output {
            Output::Write { what, .. } => match what {
                LogWrite::Record(_) => NodeAction::Append,
                LogWrite::Snapshot(_) => NodeAction::Snapshot,
            },
            Output::Reply { .. } => NodeAction::Reply,
            Output::Send { message, .. } => NodeAction::Send(variant_name(message)),
            Output::Trace(trace) => NodeAction::Step(variant_name(trace)),
            Output::Release(_) => return None,
        })
    }
}

/// A trigger and its state during a run.
#[derive(Clone, Debug)]
struct ArmedTrigger {
    trigger: Trigger,
    armed_at: u64,
    seen: u32,
    struck: bool,
    /// The affected node, until the fault is healed.
    struck_node: Option<Node>,
    /// The leader when it fired, unless that was the node itself.
    leader: Option<Node>,
}

impl ArmedTrigger {
    fn new(trigger: Trigger, armed_at: u64) -> Self {
        ArmedTrigger {
            trigger,
            armed_at,
            seen: 0,
            struck: false,
            struck_node: None,
            leader: None,
        }
    }

    /// Counts a matching action. Returns whether the trigger fires.
    fn fires_now(&mut self, now: u64, node: Node, action: NodeAction) -> bool {
        if self.struck || now < self.armed_at || self.trigger.node.is_some_and(|whose| whose != node) {
            return false;
        }
        let matches = self.trigger.on.is(action);
        self.seen += u32::from(matches);
        self.struck = matches && self.seen > self.trigger.skip;
        self.struck
    }
}

/// The triggers of a run.
#[derive(Debug, Default)]
pub(crate) struct Triggers {
    armed: Vec<ArmedTrigger>,
    /// The triggers that are not yet active, latest first, and the active ones, by index.
    sleeping: Vec<usize>,
    watching: Vec<usize>,
    /// The distinct actions of all triggers activated so far.
    watched: Vec<TriggerOn>,
}

impl Triggers {
    /// Arms triggers; their times count from now.
    pub(crate) fn arm(&mut self, now: u64, triggers: &[Trigger]) {
        let first = self.armed.len();
        self.armed.extend(
            triggers
                .iter()
                .map(|one| ArmedTrigger::new(one.clone(), now + one.after_ms * MILLISECOND)),
        );
        self.sleeping.extend(first..self.armed.len());
        // Latest first, so that `pop` returns the earliest.
        let armed_at = |index: &usize| std::cmp::Reverse((self.armed[*index].armed_at, *index));
        self.sleeping.sort_by_key(armed_at);
    }

    /// Activates the triggers that are due. Returns whether any trigger is active.
    pub(super) fn wake_due(&mut self, now: u64) -> bool {
        let before = self.watching.len();
        while let Some(index) = self.sleeping.pop_if(|index| self.armed[*index].armed_at <= now) {
            self.watching.push(index);
        }
        if self.watching.len() != before {
            self.watching.sort_unstable();
            for index in &self.watching {
                let on = &self.armed[*index].trigger.on;
                if !self.watched.contains(on) {
                    self.watched.push(on.clone());
                }
            }
        }
        !self.watching.is_empty()
    }

    /// Deactivates and returns the first trigger that this action fires.
    fn take_firing(&mut self, now: u64, node: Node, action: NodeAction) -> Option<usize> {
        // Fast path: most actions match no trigger.
        if !self.watched.iter().any(|on| on.is(action)) {
            return None;
        }
        let triggers = &mut self.armed;
        let first = self
            .watching
            .iter()
            .position(|index| triggers[*index].fires_now(now, node, action))?;
        Some(self.watching.remove(first))
    }
}

impl<R: Replica, A> World<R, A> {
    /// Disarms all triggers and heals their faults.
    pub(super) fn disarm_triggers(&mut self) {
        self.triggers.sleeping.clear();
        self.triggers.watching.clear();
        for trigger in 0..self.triggers.armed.len() {
            if let Some(node) = self.triggers.armed[trigger].struck_node {
                self.heal_trigger(trigger, node);
            }
        }
    }

    pub(super) fn fire_trigger(&mut self, node: Node, output: &Output<R>) -> Option<(usize, TriggeredFault)> {
        let now = self.now;
        let action = NodeAction::from_output(output)?;
        let struck = self.triggers.take_firing(now, node, action)?;
        let Trigger { strike, heal_ms, .. } = self.triggers.armed[struck].trigger;
        let node = match strike {
            TriggeredFault::CutOffLeader => self.leader().map_or(node, |(leader, _)| leader),
            _ => node,
        };
        self.triggers.armed[struck].struck_node = Some(node);
        let leader = self
            .leader()
            .map(|(leader, _)| leader)
            .filter(|leader| *leader != node);
        self.triggers.armed[struck].leader = leader;
        if strike == TriggeredFault::RestartPeers {
            self.restart_all_but(&[Some(node), leader]);
        }
        self.describe(usize::from(node.0) - 1, Topic::Fault, |world| {
            format!(
                "is hit by a triggered fault: {}",
                world.triggers.armed[struck].trigger
            )
        });
        self.notes.push(WorldNotice::Struck {
            trigger: struck,
            node,
        });
        let at = now + heal_ms * MILLISECOND;
        self.agenda.plan(
            at,
            PlannedEvent::HealTrigger {
                trigger: struck,
                node: node.0 - 1,
            },
        );
        Some((struck, strike))
    }

    fn restart_all_but(&mut self, spared: &[Option<Node>]) {
        for node in self.nodes() {
            if self.is_up(node) && !self.machine(node).paused && !spared.contains(&Some(node)) {
                for (delay, what) in [
                    (1, ScriptedFaultKind::Crash { keeps: 0 }),
                    (2, ScriptedFaultKind::Start),
                ] {
                    self.agenda.plan(
                        self.now + delay,
                        PlannedEvent::MachineFault {
                            node: node.0 - 1,
                            what,
                        },
                    );
                }
            }
        }
    }

    /// The links that a trigger cuts when it fires on this node.
    fn links_cut_by(&self, trigger: usize, node: Node) -> Vec<Link> {
        let armed = &self.triggers.armed[trigger];
        match (armed.trigger.strike, armed.leader) {
            (TriggeredFault::CutFromLeader, leader) => return links_around(node, leader.into_iter()),
            (TriggeredFault::RestartPeers, Some(leader)) => return links_around(leader, self.nodes()),
            (TriggeredFault::RestartPeers, None) => return Vec::new(),
            _ => {}
        }
        let beside = &self.triggers.armed[trigger].trigger.beside;
        let inside = |one: &Node| *one == node || beside.contains(one);
        let side: Vec<Node> = self.nodes().filter(inside).collect();
        let outside = |link: &Link| !(inside(&link.from) && inside(&link.to));
        side.into_iter()
            .flat_map(|one| links_around(one, self.nodes()))
            .filter(outside)
            .collect()
    }

    pub(super) fn cut_off(&mut self, trigger: usize) {
        let Some(node) = self.triggers.armed[trigger].struck_node else {
            return;
        };
        for link in self.links_cut_by(trigger, node) {
            self.impair_link(TRIGGER_FAULTS + trigger as u32, link, None);
        }
    }

    pub(super) fn heal_trigger(&mut self, trigger: usize, node: Node) {
        if self.triggers.armed[trigger].struck_node.take().is_none() {
            return;
        }
        match self.triggers.armed[trigger].trigger.strike {
            TriggeredFault::KillBefore | TriggeredFault::KillAfter | TriggeredFault::Wipe => {
                self.start(node, 0)
            }
            TriggeredFault::FailSync | TriggeredFault::FillDisk => {
                let disk = &mut self.machine_mut(node).disk;
                (disk.fails_sync, disk.full) = (false, false);
                self.start(node, 0);
            }
            TriggeredFault::Rot => {
                self.restore_disk(node);
                self.start(node, 0);
            }
            TriggeredFault::Pause => self.resume(node),
            TriggeredFault::CutOff
            | TriggeredFault::CutOffLeader
            | TriggeredFault::CutFromLeader
            | TriggeredFault::RestartPeers => {
                for link in self.links_cut_by(trigger, node) {
                    self.restore_link(TRIGGER_FAULTS + trigger as u32, link);
                }
            }
        }
    }
}
