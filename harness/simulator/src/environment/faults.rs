//! Injects and heals the faults that the runner requests.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use perjury_nemesis::faults::NEEDS_SYSTEM_FILE;
use perjury_nemesis::{ClockFault, Crash, DiskFault, Node, ResolvedFault};
use perjury_runner::FaultEffect;
use perjury_systems::replica::Replica;

use super::{Alarm, Environment};
use crate::world::{CrashSurvival, MILLISECOND, draw_below};

/// The range of the disk stall that precedes a kill.
const STALL: (u64, u64) = (200 * MILLISECOND, 600 * MILLISECOND);

/// The interval between checks for unsynced writes.
const POLL_INTERVAL: u64 = 50 * MILLISECOND;

/// A mid-step kill happens after this time even if the node takes no step.
const KILL_DEADLINE: u64 = 30 * MILLISECOND;

/// A fault that is not yet healed.
#[derive(Debug)]
pub(super) struct ActiveFault {
    pub(super) fault: ResolvedFault,
    /// For kills: the nodes still to be killed, with their deadlines.
    pub(super) pending: BTreeMap<Node, u64>,
    /// For kills: nodes to be started again.
    pub(super) down: BTreeSet<Node>,
    pub(super) lost: u64,
    pub(super) reported: bool,
    pub(super) healing: bool,
    /// For membership faults: the nodes whose removal was confirmed.
    pub(super) left: BTreeSet<Node>,
    /// For membership faults: the nodes that have yet to rejoin.
    pub(super) outside: VecDeque<Node>,
    /// For membership faults: whether a join has replaced a voter.
    pub(super) replaced: bool,
    /// The number of affected processes, logs or fsyncs.
    pub(super) hits: u64,
}

impl ActiveFault {
    fn new(fault: ResolvedFault) -> Self {
        ActiveFault {
            fault,
            pending: BTreeMap::new(),
            down: BTreeSet::new(),
            lost: 0,
            reported: false,
            healing: false,
            left: BTreeSet::new(),
            outside: VecDeque::new(),
            replaced: false,
            hits: 0,
        }
    }
}

impl<R: Replica> Environment<R> {
    pub(super) fn inject(&mut self, id: u32, fault: ResolvedFault) {
        let mut active = ActiveFault::new(fault.clone());
        let mut immediate_effect = Some(FaultEffect::default());
        match fault {
            ResolvedFault::Cut { links, .. } => {
                for link in links {
                    self.world.impair_link(id, link, None);
                }
            }
            ResolvedFault::Packets { links, packets } => {
                for link in links {
                    self.world.impair_link(id, link, Some(packets));
                }
            }
            ResolvedFault::Pause { nodes } => {
                for node in nodes {
                    active.hits += u64::from(self.world.pause(node));
                }
                immediate_effect = Some(FaultEffect::new(
                    active.hits > 0,
                    format!("paused {}", plural(active.hits, "process")),
                ));
            }
            ResolvedFault::Clock { nodes, skew } => {
                for node in nodes {
                    self.world.clear_clock_fault(node);
                    self.world.set_clock_fault(node, skew);
                }
            }
            ResolvedFault::Disk { nodes, defect } => {
                for node in nodes {
                    match defect {
                        DiskFault::Slow { fsync_ms } => self.world.slow_disk(node, fsync_ms * MILLISECOND),
                        DiskFault::Full => self.world.fill_disk(node, true),
                        DiskFault::FlippedBit => active.hits += u64::from(self.world.corrupt_disk(node)),
                    }
                }
            }
            ResolvedFault::Kill { nodes, crash } => {
                immediate_effect = None;
                self.begin_kill(id, &nodes, crash, &mut active);
            }
            ResolvedFault::Leave { .. } => immediate_effect = None,
            ResolvedFault::External { .. } => {
                return self.report_injected(id, Err(NEEDS_SYSTEM_FILE.to_owned()));
            }
        }
        let leaves = matches!(active.fault, ResolvedFault::Leave { .. });
        active.reported = immediate_effect.is_some();
        self.active.insert(id, active);
        if let Some(effect) = immediate_effect {
            self.report_injected(id, Ok(effect));
        } else if leaves {
            self.begin_leave(id);
        } else {
            self.report_killed(id);
        }
    }

    fn begin_kill(&mut self, id: u32, nodes: &BTreeSet<Node>, crash: Crash, active: &mut ActiveFault) {
        let now = self.world.now();
        for node in nodes.iter().copied() {
            active.down.insert(node);
            if !self.world.is_up(node) {
                continue;
            }
            match crash {
                Crash::Kill if draw_below(&mut self.rng, 2) == 0 => {
                    active.lost += self.world.kill(node, CrashSurvival::Prefix).unwrap_or(0);
                    active.hits += 1;
                }
                Crash::Kill => {
                    self.world.kill_during_next_step(node);
                    let at = now + self.network_profile.scale_time(KILL_DEADLINE);
                    active.pending.insert(node, at);
                    self.world.set_alarm(at, Alarm::Crash { fault: id, node });
                }
                Crash::LoseUnsynced | Crash::TornWrite => {
                    let (least, most) = (
                        self.network_profile.scale_time(STALL.0),
                        self.network_profile.scale_time(STALL.1),
                    );
                    self.world.stall_disk(node, now + most);
                    active.pending.insert(node, now + most);
                    let first = now
                        + self.network_profile.scale_time(POLL_INTERVAL)
                        + draw_below(&mut self.rng, least);
                    self.world.set_alarm(first, Alarm::Crash { fault: id, node });
                }
            }
        }
    }

    /// Executes a pending kill, or postpones it until there are unsynced writes to lose.
    pub(super) fn crash(&mut self, fault: u32, node: Node) {
        let now = self.world.now();
        let Some(active) = self.active.get(&fault) else {
            return;
        };
        let Some(latest) = active.pending.get(&node) else {
            return;
        };
        let ResolvedFault::Kill { crash, .. } = &active.fault else {
            return;
        };
        let keep = match crash {
            // A torn record counts as lost.
            Crash::Kill | Crash::TornWrite => CrashSurvival::Prefix,
            Crash::LoseUnsynced => CrashSurvival::Nothing,
        };
        if *crash != Crash::Kill && now < *latest && self.world.count_unsynced(node) == 0 {
            self.world.set_alarm(
                (now + self.network_profile.scale_time(POLL_INTERVAL)).min(*latest),
                Alarm::Crash { fault, node },
            );
            return;
        }
        let lost = self.world.kill(node, keep);
        self.killed_for(fault, node, lost);
    }

    /// A node was killed in the middle of a step.
    pub(super) fn on_killed(&mut self, node: Node, lost: u64) {
        let waits = self
            .active
            .iter()
            .find(|(_, active)| active.pending.contains_key(&node));
        if let Some(fault) = waits.map(|(id, _)| *id) {
            self.killed_for(fault, node, Some(lost));
        }
    }

    fn killed_for(&mut self, fault: u32, node: Node, lost: Option<u64>) {
        if let Some(active) = self.active.get_mut(&fault) {
            active.pending.remove(&node);
            active.hits += u64::from(lost.is_some());
            active.lost += lost.unwrap_or(0);
        }
        self.report_killed(fault);
    }

    fn report_killed(&mut self, fault: u32) {
        let Some(active) = self.active.get_mut(&fault) else {
            return;
        };
        if !active.pending.is_empty() || active.reported {
            return;
        }
        active.reported = true;
        let effect = kill_effect(active);
        self.report_injected(fault, Ok(effect));
        if self.active.get(&fault).is_some_and(|active| active.healing) {
            self.start_again(fault);
        }
    }

    pub(super) fn heal(&mut self, id: u32) {
        let Some(active) = self.active.get_mut(&id) else {
            self.report_healed(id, Ok(FaultEffect::default()));
            return;
        };
        active.healing = true;
        let effect = match active.fault.clone() {
            ResolvedFault::Cut { links, .. } | ResolvedFault::Packets { links, .. } => {
                let mut hit = FaultEffect::default();
                let mut sum = 0;
                for link in links {
                    let count = self.world.count_hits(id, link);
                    self.world.restore_link(id, link);
                    if count > 0 {
                        hit.links.push((link, count));
                        sum += count;
                    }
                }
                hit.took_effect = sum > 0;
                hit.evidence = format!(
                    "hit {} on {}",
                    plural(sum, "packet"),
                    plural(hit.links.len() as u64, "link")
                );
                hit
            }
            ResolvedFault::Pause { nodes } => {
                let mut waited = 0;
                for node in nodes {
                    waited += self.world.count_held(node);
                    self.world.resume(node);
                }
                FaultEffect::new(
                    active.hits > 0,
                    format!("{waited} events waited for paused processes"),
                )
            }
            ResolvedFault::Clock { nodes, skew } => {
                let mut steps = 0;
                for node in &nodes {
                    steps += self.world.clear_clock_fault(*node);
                }
                let how = match skew {
                    ClockFault::Jump { .. } => "jumped",
                    ClockFault::Drift { .. } => "drifted",
                    ClockFault::Strobe { .. } => "flipped",
                };
                FaultEffect::new(steps > 0, format!("{steps} steps ran with clocks that had {how}"))
            }
            ResolvedFault::Disk { nodes, defect } => return self.heal_disks(id, nodes, defect),
            ResolvedFault::Kill { .. } => {
                if active.pending.is_empty() {
                    self.start_again(id);
                } else {
                    let now = self.world.now();
                    for node in active.pending.clone().into_keys() {
                        if let Some(active) = self.active.get_mut(&id) {
                            active.pending.insert(node, now);
                        }
                        self.crash(id, node);
                    }
                }
                return;
            }
            ResolvedFault::Leave { .. } => return self.begin_join(id),
            ResolvedFault::External { .. } => FaultEffect::default(),
        };
        self.active.remove(&id);
        self.report_healed(id, Ok(effect));
    }

    fn heal_disks(&mut self, id: u32, nodes: BTreeSet<Node>, defect: DiskFault) {
        let mut slow = 0;
        let mut down = BTreeSet::new();
        for node in nodes {
            match defect {
                DiskFault::Slow { .. } => slow += self.world.restore_disk_speed(node),
                DiskFault::Full => self.world.fill_disk(node, false),
                DiskFault::FlippedBit => self.world.restore_disk(node),
            }
            if defect.stops_node() && !self.world.is_up(node) && !self.world.is_dead(node) {
                down.insert(node);
            }
        }
        let Some(active) = self.active.get_mut(&id) else {
            return;
        };
        match defect {
            DiskFault::Slow { .. } => active.hits = slow,
            DiskFault::Full => active.hits = down.len() as u64,
            // Counted at injection.
            DiskFault::FlippedBit => {}
        }
        active.down = down;
        self.start_again(id);
    }

    fn start_again(&mut self, id: u32) {
        let Some(active) = self.active.get_mut(&id) else {
            return;
        };
        active.down.retain(|node| !self.world.is_up(*node));
        for node in active.down.clone() {
            self.world.start(node, 0);
        }
        self.report_started(id);
    }

    /// Handles a node that restarted or died permanently.
    pub(super) fn on_restarted(&mut self, node: Node) {
        let mut waiting = Vec::new();
        for (id, active) in &mut self.active {
            let stopped = matches!(
                active.fault,
                ResolvedFault::Kill { .. } | ResolvedFault::Disk { .. }
            );
            if stopped && active.healing && active.down.remove(&node) {
                waiting.push(*id);
            }
        }
        for id in waiting {
            self.report_started(id);
        }
    }

    fn report_started(&mut self, id: u32) {
        if let Some(active) = self.active.get(&id)
            && active.down.is_empty()
            && active.pending.is_empty()
        {
            let effect = match active.fault {
                ResolvedFault::Disk { defect, .. } => disk_effect(active.hits, defect),
                _ => kill_effect(active),
            };
            self.active.remove(&id);
            self.report_healed(id, Ok(effect));
        }
    }
}

/// `1 process`, `3 processes`.
pub(super) fn plural(number: u64, one: &str) -> String {
    match (number, one.ends_with('s')) {
        (1, _) => format!("1 {one}"),
        (_, true) => format!("{number} {one}es"),
        (_, false) => format!("{number} {one}s"),
    }
}

fn disk_effect(hits: u64, defect: DiskFault) -> FaultEffect {
    let evidence = match defect {
        DiskFault::Slow { .. } => format!("{} took longer", plural(hits, "fsync")),
        DiskFault::Full => format!("{} stopped because the disk was full", plural(hits, "node")),
        DiskFault::FlippedBit => format!("a bit flipped in {}", plural(hits, "log")),
    };
    FaultEffect::new(hits > 0, evidence)
}

fn kill_effect(active: &ActiveFault) -> FaultEffect {
    let has_to_lose = matches!(
        active.fault,
        ResolvedFault::Kill {
            crash: Crash::LoseUnsynced | Crash::TornWrite,
            ..
        }
    );
    let took_effect = active.hits > 0 && (!has_to_lose || active.lost > 0);
    FaultEffect::new(
        took_effect,
        format!(
            "killed {}, which lost {}",
            plural(active.hits, "process"),
            plural(active.lost, "write")
        ),
    )
}
