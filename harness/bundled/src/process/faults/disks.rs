//! Injects and heals disk faults.

use std::collections::BTreeSet;
use std::time::Instant;

use perjury_nemesis::{Crash, DiskFault, Node, list_nodes};
use perjury_runner::FaultEffect;

use super::{ActiveFault, CRASH_LIMIT, FaultStage, RESTART_LIMIT, stopped_effect};
use crate::node::DiskCondition;
use crate::process::ProcessEnvironment;

impl ProcessEnvironment {
    /// Injects a disk fault. Returns its effect, or `None` if the injection completes later.
    pub(super) fn break_disks(
        &mut self,
        active: &mut ActiveFault,
        id: u32,
        nodes: BTreeSet<Node>,
        defect: DiskFault,
    ) -> Option<FaultEffect> {
        let (slow_ms, word) = match defect {
            DiskFault::Slow { fsync_ms } => (fsync_ms, "slowed down"),
            DiskFault::Full => (0, "filled"),
            DiskFault::FlippedBit => {
                self.begin_kill(active, id, nodes, Crash::Kill);
                return None;
            }
        };
        let full = defect == DiskFault::Full;
        for &node in &nodes {
            self.nodes.set_disk_fault(node, DiskCondition { slow_ms, full });
        }
        let told = format!("{word} the disks of {}", list_nodes(&nodes));
        active.hit = nodes;
        Some(FaultEffect::new(false, told))
    }

    /// Flips a bit in the logs of nodes that have been killed, and starts them.
    pub(super) fn damage_logs(&mut self, id: u32, now: Instant) {
        let Some(active) = self.faults.active.get_mut(&id) else {
            return;
        };
        let hit = active.hit.clone();
        active.stage = FaultStage::Reading {
            waiting: hit.clone(),
            deadline: now + RESTART_LIMIT,
        };
        let mut felt = BTreeSet::new();
        for node in hit {
            let damaged = self.nodes.flip_bit(node).map(|flipped| {
                if flipped {
                    felt.insert(node);
                }
            });
            if let Err(error) = damaged.and_then(|()| self.start_node(node)) {
                if let Some(active) = self.faults.active.get_mut(&id) {
                    active.stage = FaultStage::Injected;
                }
                let problem = format!("cannot corrupt the log of {node}: {error}");
                self.faults.report_injected(id, Err(problem));
                return;
            }
        }
        if let Some(active) = self.faults.active.get_mut(&id) {
            active.felt = felt;
        }
    }

    /// Heals a disk fault, and restarts the nodes that it stopped.
    pub(super) fn heal_disks(&mut self, id: u32, nodes: BTreeSet<Node>, defect: DiskFault, now: Instant) {
        for &node in &nodes {
            match defect {
                DiskFault::Slow { .. } | DiskFault::Full => {
                    self.nodes.set_disk_fault(node, DiskCondition::default())
                }
                DiskFault::FlippedBit => {
                    if let Err(error) = self.nodes.flip_back(node) {
                        let problem = format!("cannot repair the log of {node}: {error}");
                        self.faults.report_healed(id, Err(problem));
                        return;
                    }
                }
            }
        }
        let Some(active) = self.faults.active.get_mut(&id) else {
            return;
        };
        match defect {
            DiskFault::Slow { .. } => {
                let result = stopped_effect(active);
                self.faults.report_healed(id, Ok(result));
            }
            DiskFault::Full => {
                // A node that is still running may be about to exit on a failed write, so kill and restart it too.
                let waiting: BTreeSet<Node> = self
                    .nodes
                    .running_nodes()
                    .into_iter()
                    .filter(|up| nodes.contains(up))
                    .collect();
                active.stage = FaultStage::Stopping {
                    waiting: waiting.clone(),
                    deadline: now + CRASH_LIMIT,
                };
                for node in waiting {
                    self.nodes.kill(node);
                }
                self.tick(now);
            }
            DiskFault::FlippedBit => self.restart(id, nodes, now),
        }
    }
}

/// The effect of a disk fault.
pub(super) fn effect_of(active: &ActiveFault, defect: DiskFault) -> FaultEffect {
    let who = list_nodes(&active.felt);
    let evidence = match defect {
        DiskFault::Slow { fsync_ms } => format!("fsyncs of {who} took about {fsync_ms} ms longer"),
        DiskFault::Full => format!("{who} stopped because the disk was full"),
        DiskFault::FlippedBit if active.felt.is_empty() => {
            format!("{} had no record to corrupt", list_nodes(&active.hit))
        }
        DiskFault::FlippedBit => format!(
            "a bit flipped in the log of {who}; {} refused to start from it",
            list_nodes(&active.refused)
        ),
    };
    FaultEffect::new(!active.felt.is_empty(), evidence)
}
