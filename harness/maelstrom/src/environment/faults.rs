//! Injects and heals faults.

use std::collections::BTreeSet;

use perjury_nemesis::{Crash, Link, ResolvedFault, list_nodes};
use perjury_runner::FaultEffect;

use super::MaelstromCluster;
use crate::network::Network;
use perjury_inject::net::LinkFault;

impl MaelstromCluster {
    pub(super) fn inject(&mut self, id: u32, fault: &ResolvedFault) -> Result<FaultEffect, String> {
        let impair = |network: &mut Network, links: &BTreeSet<Link>, how| {
            network.impair_links(id, links.clone(), how);
            Ok(FaultEffect::new(
                false,
                format!("links affected: {}", links.len()),
            ))
        };
        match fault {
            ResolvedFault::Kill {
                nodes,
                crash: Crash::Kill,
            } => {
                let killed = nodes.iter().filter(|node| self.nodes.kill(**node)).count();
                self.ready.retain(|node| !nodes.contains(node));
                Ok(FaultEffect::new(
                    killed > 0,
                    format!("killed {}", list_nodes(nodes)),
                ))
            }
            ResolvedFault::Pause { nodes } => {
                let paused = nodes
                    .iter()
                    .filter(|node| self.nodes.set_paused(**node, true))
                    .count();
                Ok(FaultEffect::new(
                    paused > 0,
                    format!("paused {}", list_nodes(nodes)),
                ))
            }
            ResolvedFault::Cut { links, .. } => impair(&mut self.network, links, LinkFault::Cut),
            ResolvedFault::Packets { links, packets } => {
                impair(&mut self.network, links, LinkFault::Packets(*packets))
            }
            _ => Err("this fault is not supported for Maelstrom nodes".to_owned()),
        }
    }

    pub(super) fn heal(&mut self, id: u32) -> Result<FaultEffect, String> {
        let Some(fault) = self.faults.remove(&id) else {
            return Ok(FaultEffect::default());
        };
        match fault {
            ResolvedFault::Kill { nodes, .. } => {
                for node in &nodes {
                    if !self.nodes.running_nodes().contains(node) {
                        self.held.insert(*node, Vec::new());
                        self.start_node(*node)?;
                    }
                }
                Ok(FaultEffect::new(
                    true,
                    format!("restarted {}", list_nodes(&nodes)),
                ))
            }
            ResolvedFault::Pause { nodes } => {
                let resumed = nodes
                    .iter()
                    .filter(|node| self.nodes.set_paused(**node, false))
                    .count();
                Ok(FaultEffect::new(
                    resumed > 0,
                    format!("paused {}", list_nodes(&nodes)),
                ))
            }
            _ => {
                let links = self.network.heal(id);
                if self.network.is_unused() {
                    // Nodes that never communicate tolerate any network fault, so it counts as having taken effect.
                    return Ok(FaultEffect::new(
                        true,
                        "the nodes sent no messages to each other".to_owned(),
                    ));
                }
                let hit: u64 = links.iter().map(|(_, hits)| hits).sum();
                let on = links.iter().filter(|(_, hits)| *hits > 0).count();
                Ok(FaultEffect {
                    took_effect: hit > 0,
                    points: Vec::new(),
                    evidence: format!(
                        "messages affected: {hit}; links affected: {on} of {}",
                        links.len()
                    ),
                    links,
                })
            }
        }
    }
}
