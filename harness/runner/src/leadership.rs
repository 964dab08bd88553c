//! What the runner knows of the cluster's leader.

use perjury_nemesis::Node;

use crate::faults::FaultSchedule;
use crate::step::ClusterView;

#[derive(Debug, Default)]
pub(crate) struct Leadership {
    view: ClusterView,
    /// The leader of the highest known term.
    leader: Option<(Node, u64)>,
}

impl Leadership {
    /// Whether a view has the leader of a later term than a known one.
    pub fn is_failover(&self, view: &ClusterView) -> bool {
        view.leader
            .zip(self.leader)
            .is_some_and(|((_, term), (_, known))| term > known)
    }

    /// Takes a view, and returns whether it is new.
    pub fn update(&mut self, view: &ClusterView, faults: &mut FaultSchedule) -> bool {
        if *view == self.view {
            return false;
        }
        match view.leader {
            Some((node, term)) if self.leader.is_none_or(|(_, known)| term >= known) => {
                self.leader = Some((node, term));
                faults.see_leader(Some(node).filter(|node| view.up.is_empty() || view.up.contains(node)));
            }
            Some(_) => {}
            None => faults.see_leader(None),
        }
        self.view = view.clone();
        true
    }

    /// Records that a node accepted a write in `term`: it is the leader unless a higher term is known. Leaderless systems report
    /// term 0.
    pub fn on_write(&mut self, node: Node, term: u64, faults: &mut FaultSchedule) {
        if term > 0 && self.leader.is_none_or(|(_, known)| term > known) {
            self.leader = Some((node, term));
            faults.see_leader(Some(node));
        }
    }
}
