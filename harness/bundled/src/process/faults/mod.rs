//! Injects and heals faults, and reports their observed effects.

mod disks;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use perjury_nemesis::faults::NEEDS_SYSTEM_FILE;
use perjury_nemesis::{ClockFault, Crash, Link, Node, ResolvedFault, kinds, list_nodes};
use perjury_results::plural;
use perjury_runner::{FaultEffect, Input};

use super::ProcessEnvironment;
use super::link::{Hits, LinkFault};
use super::members::{ChangeProgress, MembershipChange, MembershipRepair};
use super::nodes::NodeNews;
use crate::http::client::RequestEnd;
use crate::node::NodeCommand;
use crate::node::config::CrashTail;

/// A node that has not exited this long after a crash command is killed.
const CRASH_LIMIT: Duration = Duration::from_millis(1500);

/// How long a restarted node may take to listen.
const RESTART_LIMIT: Duration = Duration::from_secs(20);

/// The active faults and their progress.
#[derive(Debug, Default)]
pub(super) struct ProcessFaults {
    active: BTreeMap<u32, ActiveFault>,
    done: Vec<Input>,
    /// Set during the recovery phase.
    repair: Option<MembershipRepair>,
}

/// A fault between its injection and the end of its healing.
#[derive(Debug)]
struct ActiveFault {
    fault: ResolvedFault,
    since: Instant,
    stage: FaultStage,
    lost_records: u64,
    torn_bytes: u64,
    /// The nodes that it was applied to.
    hit: BTreeSet<Node>,
    /// For disk faults: the nodes on which it had an observed effect.
    felt: BTreeSet<Node>,
    /// For flipped bits: the nodes that refused to start.
    refused: BTreeSet<Node>,
    change: Option<MembershipChange>,
    /// A heal was requested before the injection completed.
    heal: bool,
}

#[derive(Debug, PartialEq, Eq)]
enum FaultStage {
    /// Waiting until these are down; then it is injected.
    Killing {
        waiting: BTreeSet<Node>,
        deadline: Instant,
    },
    /// Waiting until these listen or refuse to start; then it is injected.
    Reading {
        waiting: BTreeSet<Node>,
        deadline: Instant,
    },
    /// Waiting until these are down; then they are started again.
    Stopping {
        waiting: BTreeSet<Node>,
        deadline: Instant,
    },
    /// Waiting until these listen; then it is healed.
    Restarting {
        waiting: BTreeSet<Node>,
        deadline: Instant,
    },
    /// Waiting for the cluster to change its members.
    Changing { healing: bool },
    /// The injection is complete.
    Injected,
}

impl ProcessFaults {
    /// Takes the injections and heals that ended since the last call.
    pub fn take_finished(&mut self) -> std::vec::Drain<'_, Input> {
        self.done.drain(..)
    }

    /// The next deadline for [`ProcessEnvironment::tick`].
    pub fn next(&self) -> Option<Instant> {
        let repair = self.repair.as_ref().filter(|_| self.active.is_empty());
        let active = self.active.values().filter_map(|active| match &active.stage {
            FaultStage::Killing { deadline, .. }
            | FaultStage::Reading { deadline, .. }
            | FaultStage::Stopping { deadline, .. }
            | FaultStage::Restarting { deadline, .. } => Some(*deadline),
            FaultStage::Changing { .. } => active.change.as_ref().map(MembershipChange::next),
            FaultStage::Injected => None,
        });
        active.chain(repair.map(MembershipRepair::next)).min()
    }

    /// Sets whether every node is required to serve requests.
    pub fn set_recovering(&mut self, recovers: bool, now: Instant) {
        self.repair = recovers.then(|| MembershipRepair::new(now));
    }

    /// Handles a node's response to a membership change.
    pub fn member_answered(&mut self, fault: u32, end: &RequestEnd, now: Instant) {
        if let Some(change) = self
            .active
            .get_mut(&fault)
            .and_then(|active| active.change.as_mut())
        {
            change.on_answered(end, now);
        }
    }

    fn report_injected(&mut self, id: u32, result: Result<FaultEffect, String>) {
        self.done.push(Input::Injected { id, result });
    }

    fn report_healed(&mut self, id: u32, result: Result<FaultEffect, String>) {
        self.active.remove(&id);
        self.done.push(Input::Healed { id, result });
    }
}

impl ProcessEnvironment {
    /// Begins to inject a fault. [`ProcessFaults::take_finished`] returns the result, now or later.
    pub(super) fn inject(&mut self, id: u32, fault: ResolvedFault, now: Instant) {
        let mut active = ActiveFault {
            fault: fault.clone(),
            since: now,
            stage: FaultStage::Injected,
            lost_records: 0,
            torn_bytes: 0,
            hit: BTreeSet::new(),
            felt: BTreeSet::new(),
            refused: BTreeSet::new(),
            change: None,
            heal: false,
        };
        let mut result = None;
        match fault {
            ResolvedFault::Cut { links, .. } => {
                result = Some(self.impair_links(id, &links, LinkFault::Cut, "cut"));
            }
            ResolvedFault::Packets { links, packets } => {
                result = Some(self.impair_links(id, &links, LinkFault::Packets(packets), "mistreated"));
            }
            ResolvedFault::Pause { nodes } => {
                active.hit = nodes
                    .into_iter()
                    .filter(|node| self.nodes.pause(*node, id))
                    .collect();
                result = Some(FaultEffect::new(
                    !active.hit.is_empty(),
                    format!("paused {}", list_nodes(&active.hit)),
                ));
            }
            ResolvedFault::Clock { nodes, skew } => {
                for node in &nodes {
                    self.watch.forget_clock(*node);
                }
                active.hit = nodes
                    .into_iter()
                    .filter(|node| self.nodes.set_clock_fault(*node, id, Some(skew)))
                    .collect();
                result = Some(FaultEffect::new(
                    false,
                    format!("skewed the clocks of {}", list_nodes(&active.hit)),
                ));
            }
            ResolvedFault::Disk { nodes, defect } => {
                result = self.break_disks(&mut active, id, nodes, defect)
            }
            ResolvedFault::Kill { nodes, crash } => self.begin_kill(&mut active, id, nodes, crash),
            ResolvedFault::External { .. } => {
                return self.faults.report_injected(id, Err(NEEDS_SYSTEM_FILE.to_owned()));
            }
            ResolvedFault::Leave { nodes } => {
                active.change = Some(MembershipChange::new(id, &nodes, true, now));
                active.hit = nodes;
                active.stage = FaultStage::Changing { healing: false };
            }
        }
        self.faults.active.insert(id, active);
        match result {
            Some(effect) => self.faults.report_injected(id, Ok(effect)),
            None => self.tick(now),
        }
    }

    fn begin_kill(&mut self, active: &mut ActiveFault, id: u32, nodes: BTreeSet<Node>, crash: Crash) {
        active.hit = nodes
            .into_iter()
            .filter(|node| self.nodes.mark_down(*node, id))
            .collect();
        for &node in &active.hit {
            match crash {
                Crash::Kill => self.nodes.kill(node),
                Crash::LoseUnsynced => self.nodes.crash(node, NodeCommand::Crash(CrashTail::Lost)),
                Crash::TornWrite => self.nodes.crash(node, NodeCommand::Crash(CrashTail::Torn)),
            }
        }
        active.stage = FaultStage::Killing {
            waiting: active.hit.clone(),
            deadline: active.since + CRASH_LIMIT,
        };
    }

    fn impair_links(&self, id: u32, links: &BTreeSet<Link>, how: LinkFault, word: &str) -> FaultEffect {
        for &link in links {
            self.links.impair_link(id, link, how);
        }
        FaultEffect::new(false, format!("{word} {}", plural(links.len() as u64, "link")))
    }

    /// Begins to heal a fault. [`ProcessFaults::take_finished`] returns the result, now or later.
    pub(super) fn heal(&mut self, id: u32, now: Instant) {
        let Some(active) = self.faults.active.get_mut(&id) else {
            self.faults.report_healed(id, Err("unknown fault".to_owned()));
            return;
        };
        if active.stage != FaultStage::Injected {
            active.heal = true;
            return;
        }
        let (since, hit) = (active.since, active.hit.clone());
        match active.fault.clone() {
            ResolvedFault::Cut { links, .. } | ResolvedFault::Packets { links, .. } => {
                let hits: Vec<(Link, Hits)> = links
                    .into_iter()
                    .map(|link| (link, self.links.heal(id, link)))
                    .collect();
                self.faults.report_healed(id, Ok(packets_effect(&hits)));
            }
            ResolvedFault::Pause { nodes } => {
                let stuck: BTreeSet<Node> = nodes
                    .into_iter()
                    .filter(|node| !self.nodes.resume(*node, id))
                    .collect();
                if stuck.is_empty() {
                    let result = FaultEffect::new(!hit.is_empty(), self.report_silence(&hit, since, now));
                    self.faults.report_healed(id, Ok(result));
                } else {
                    self.faults
                        .report_healed(id, Err(format!("cannot resume {}", list_nodes(&stuck))));
                }
            }
            ResolvedFault::Clock { nodes, skew } => {
                for &node in &nodes {
                    // A node that is down will restart without this skew.
                    self.nodes.set_clock_fault(node, id, None);
                }
                let result = self.clock_effect(&hit, skew);
                self.faults.report_healed(id, Ok(result));
            }
            ResolvedFault::Kill { nodes, .. } => self.restart(id, nodes, now),
            ResolvedFault::External { .. } => self.faults.report_healed(id, Ok(FaultEffect::default())),
            ResolvedFault::Disk { nodes, defect } => self.heal_disks(id, nodes, defect, now),
            ResolvedFault::Leave { nodes } => {
                if let Some(active) = self.faults.active.get_mut(&id) {
                    active.change = Some(MembershipChange::new(id, &nodes, false, now));
                    active.stage = FaultStage::Changing { healing: true };
                }
                self.tick(now);
            }
        }
    }

    fn restart(&mut self, id: u32, nodes: BTreeSet<Node>, now: Instant) {
        let mut waiting = BTreeSet::new();
        for node in nodes {
            if !self.nodes.unmark_down(node, id) {
                // Another fault keeps it down, and will restart it when healed.
                continue;
            }
            if let Err(error) = self.start_node(node) {
                self.faults
                    .report_healed(id, Err(format!("cannot restart {node}: {error}")));
                return;
            }
            if self.nodes.http_address(node).is_none() {
                waiting.insert(node);
            }
        }
        if let Some(active) = self.faults.active.get_mut(&id) {
            active.stage = FaultStage::Restarting {
                waiting,
                deadline: now + RESTART_LIMIT,
            };
        }
        self.tick(now);
    }

    /// Describes how long the paused nodes did not respond.
    fn report_silence(&self, hit: &BTreeSet<Node>, since: Instant, now: Instant) -> String {
        let silent = |node: &Node| {
            let last = self
                .watch
                .last_answer(*node)
                .map_or(since, |answered| answered.max(since));
            format!("{node} was silent for {:.1} s", (now - last).as_secs_f64())
        };
        if hit.is_empty() {
            return "no running node to pause".to_owned();
        }
        hit.iter().map(silent).collect::<Vec<_>>().join(", ")
    }

    /// The effect of a clock fault, from the observed offsets.
    fn clock_effect(&self, hit: &BTreeSet<Node>, skew: ClockFault) -> FaultEffect {
        let ahead: Vec<(Node, i64)> = hit
            .iter()
            .map(|node| (*node, self.watch.wall_ahead_ms(*node)))
            .collect();
        // A small drift may not show in milliseconds, so it counts once the node was sent the command.
        let subtle = matches!(skew, ClockFault::Drift { rate_ppm } if rate_ppm.abs() < 10_000);
        let took_effect = ahead.iter().any(|(_, ahead)| ahead.abs() > 1) || (subtle && !hit.is_empty());
        let words = ahead
            .iter()
            .map(|(node, ahead)| format!("{node}'s clock was off by up to {ahead} ms"));
        FaultEffect::new(took_effect, words.collect::<Vec<_>>().join(", "))
    }

    /// Advances the faults that wait for this report from a node.
    pub(super) fn fault_heard(&mut self, node: Node, news: &NodeNews) {
        for active in self.faults.active.values_mut() {
            if let (FaultStage::Reading { waiting, .. }, NodeNews::Exited { asked: true, .. }) =
                (&active.stage, news)
                && waiting.contains(&node)
            {
                active.refused.insert(node);
            }
            match (&mut active.stage, news) {
                (
                    FaultStage::Killing { .. },
                    NodeNews::Crashing {
                        lost_records,
                        torn_bytes,
                    },
                ) if active.hit.contains(&node) => {
                    active.lost_records += lost_records;
                    active.torn_bytes += torn_bytes;
                }
                // A node that exits during startup counts as restarted; its crash is reported separately.
                (
                    FaultStage::Killing { waiting, .. } | FaultStage::Stopping { waiting, .. },
                    NodeNews::Exited { .. },
                )
                | (
                    FaultStage::Reading { waiting, .. } | FaultStage::Restarting { waiting, .. },
                    NodeNews::Ready | NodeNews::Exited { .. },
                ) => {
                    waiting.remove(&node);
                }
                (FaultStage::Injected, NodeNews::Slowed | NodeNews::Exited { asked: true, .. })
                    if active.hit.contains(&node) && active.fault.kind() == kinds::DISK =>
                {
                    active.felt.insert(node);
                }
                _ => {}
            }
        }
    }

    /// Runs the status polls, fault steps and membership repairs that are due.
    pub(super) fn tick(&mut self, now: Instant) {
        self.watch.poll_if_due(now, &self.nodes, &mut self.connections);
        let ids: Vec<u32> = self.faults.active.keys().copied().collect();
        for id in ids {
            self.tick_fault(id, now);
            let can_heal = |active: &&mut ActiveFault| active.heal && active.stage == FaultStage::Injected;
            if let Some(active) = self.faults.active.get_mut(&id).filter(can_heal) {
                active.heal = false;
                self.heal(id, now);
            }
        }
        if let Some(repair) = self.faults.repair.as_mut()
            && self.faults.active.is_empty()
        {
            repair.go_on(now, &self.nodes, &self.watch, &mut self.connections);
        }
    }

    fn tick_fault(&mut self, id: u32, now: Instant) {
        let Some(active) = self.faults.active.get_mut(&id) else {
            return;
        };
        match &mut active.stage {
            FaultStage::Killing { waiting, deadline } | FaultStage::Stopping { waiting, deadline }
                if !waiting.is_empty() =>
            {
                if now >= *deadline {
                    // A node that another fault has paused cannot execute the crash command, but it can be killed.
                    *deadline = now + CRASH_LIMIT;
                    for node in waiting.clone() {
                        self.nodes.kill(node);
                    }
                }
            }
            FaultStage::Killing { .. } if matches!(active.fault, ResolvedFault::Disk { .. }) => {
                self.damage_logs(id, now)
            }
            FaultStage::Killing { .. } => {
                let result = stopped_effect(active);
                active.stage = FaultStage::Injected;
                self.faults.report_injected(id, Ok(result));
            }
            FaultStage::Stopping { .. } => {
                let nodes = active.hit.clone();
                self.restart(id, nodes, now);
            }
            FaultStage::Reading { waiting, deadline } => {
                if waiting.is_empty() {
                    let result = stopped_effect(active);
                    active.stage = FaultStage::Injected;
                    self.faults.report_injected(id, Ok(result));
                } else if now >= *deadline {
                    let late = list_nodes(waiting);
                    let limit = RESTART_LIMIT.as_secs();
                    active.stage = FaultStage::Injected;
                    self.faults.report_injected(
                        id,
                        Err(format!(
                            "{late} neither started nor reported a damaged log within {limit} s"
                        )),
                    );
                }
            }
            FaultStage::Restarting { waiting, deadline } => {
                if waiting.is_empty() {
                    let result = stopped_effect(active);
                    self.faults.report_healed(id, Ok(result));
                } else if now >= *deadline {
                    let late = list_nodes(waiting);
                    let limit = RESTART_LIMIT.as_secs();
                    self.faults.report_healed(
                        id,
                        Err(format!(
                            "{late} started again but does not listen after {limit} s"
                        )),
                    );
                }
            }
            FaultStage::Changing { healing } => {
                let healing = *healing;
                let Some(change) = &mut active.change else { return };
                let progress = change.go_on(now, &self.nodes, &self.watch, &mut self.connections);
                let result = match progress {
                    ChangeProgress::Waiting => return,
                    ChangeProgress::Done(evidence) => Ok(FaultEffect::new(true, evidence)),
                    ChangeProgress::Failed(why) => Err(why),
                };
                active.change = None;
                active.stage = FaultStage::Injected;
                if healing {
                    self.faults.report_healed(id, result);
                } else {
                    self.faults.report_injected(id, result);
                }
            }
            FaultStage::Injected => {}
        }
    }
}

fn packets_effect(hits: &[(Link, Hits)]) -> FaultEffect {
    let links: Vec<(Link, u64)> = hits
        .iter()
        .map(|(link, hits)| (*link, hits.total()))
        .filter(|(_, total)| *total > 0)
        .collect();
    let sum = |part: fn(&Hits) -> u64| hits.iter().map(|(_, hits)| part(hits)).sum::<u64>();
    let parts = [
        ("dropped", sum(|hits| hits.dropped)),
        ("delayed", sum(|hits| hits.delayed)),
        ("doubled", sum(|hits| hits.duplicated)),
        ("overtook", sum(|hits| hits.reordered)),
    ];
    let words: Vec<String> = parts
        .iter()
        .filter(|(_, count)| *count > 0)
        .map(|(word, count)| format!("{word} {count}"))
        .collect();
    let evidence = if words.is_empty() {
        format!("no packet passed on {}", plural(hits.len() as u64, "link"))
    } else {
        format!(
            "{} packets on {} of {}",
            words.join(", "),
            links.len(),
            plural(hits.len() as u64, "link")
        )
    };
    FaultEffect {
        took_effect: !links.is_empty(),
        points: Vec::new(),
        links,
        evidence,
    }
}

/// The effect of a fault that kills nodes or breaks their disks.
fn stopped_effect(active: &ActiveFault) -> FaultEffect {
    let crash = match &active.fault {
        ResolvedFault::Kill { crash, .. } => crash,
        ResolvedFault::Disk { defect, .. } => return disks::effect_of(active, *defect),
        _ => return FaultEffect::default(),
    };
    let who = list_nodes(&active.hit);
    let (lost, torn) = (active.lost_records, active.torn_bytes);
    match crash {
        Crash::Kill => FaultEffect::new(!active.hit.is_empty(), format!("killed {who}")),
        Crash::LoseUnsynced => FaultEffect::new(lost > 0, format!("killed {who}: lost {lost} records")),
        Crash::TornWrite => FaultEffect::new(
            torn > 0,
            format!("killed {who}: lost {lost} records, of which {torn} bytes were left"),
        ),
    }
}
