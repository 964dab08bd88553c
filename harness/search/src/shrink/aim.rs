//! Makes a plan independent of which node happens to lead.

use std::collections::BTreeSet;
use std::path::Path;

use perjury_nemesis::{ExternalFault, Fault, Grudge, Node, ResolvedFault, Shape, Situation, Target};
use perjury_results::Evidence;
use perjury_system_file::SystemFile;

/// What a run has shown about the nodes that faults can be moved to.
#[derive(Clone, Copy, Debug)]
pub struct Cluster {
    pub nodes: u16,
    /// Whether a leader was reported or inferred at some time.
    pub has_leader: bool,
    /// Whether all nodes run the same programs.
    pub is_uniform: bool,
}

impl Cluster {
    pub fn of(evidence: &Evidence) -> Self {
        let test = &evidence.test;
        let failovers = evidence
            .verdict
            .as_ref()
            .and_then(|verdict| verdict.coverage.failovers);
        Cluster {
            nodes: test.nodes,
            has_leader: evidence.was_led()
                || evidence.faults.iter().any(|fault| fault.leader.is_some())
                || failovers.is_some_and(|seen| seen.leader_known),
            is_uniform: test.traitors.is_empty()
                && test.system_file.as_ref().is_none_or(|stored| {
                    SystemFile::parse_cluster(
                        &stored.file,
                        Path::new(&stored.folder),
                        &stored.text,
                        &test.settings,
                    )
                    .is_ok_and(|file| !file.has_roles)
                }),
        }
    }
}

/// Ties a fault that was meant for the leader to the nodes that it hit, unless the leader was among them.
pub fn pin_if_missed(fault: &mut Fault, hit: &ResolvedFault, leader: Option<Node>, nodes: u16) {
    let (otherwise, others) = match fault.target_mut() {
        Some(Target::Leader { otherwise }) => (*otherwise, BTreeSet::new()),
        Some(Target::LeaderAnd { otherwise, others }) => (*otherwise, others.clone()),
        _ => return,
    };
    let explains = |node: &Node| {
        let mut situation = Situation::external(nodes);
        situation.see_leader(Some(*node));
        situation.resolve(fault) == *hit
    };
    let mut candidates = leader.into_iter().chain([otherwise]).chain((1..=nodes).map(Node));
    let node = candidates.find(explains).unwrap_or(otherwise);
    if let Some(target) = fault.target_mut().filter(|_| Some(node) != leader) {
        *target = Target::Nodes(others.into_iter().chain([node]).collect());
    }
}

/// Moves a fault `by` nodes further. Returns false for one that may destroy data, which has to stay within its minority.
pub fn rotate(fault: &mut Fault, by: u16, nodes: u16) -> bool {
    let next = |node: &Node| Node((node.0 - 1 + by) % nodes + 1);
    let all = |set: &BTreeSet<Node>| set.iter().map(next).collect::<BTreeSet<_>>();
    match fault {
        Fault::Disk { .. } | Fault::Leave { .. } => return false,
        Fault::External { action, .. }
            if !matches!(
                action,
                ExternalFault::PowerFailure(_) | ExternalFault::LoseEntries(_)
            ) =>
        {
            return false;
        }
        Fault::Partition {
            shape: Shape::Groups(groups),
            ..
        } => *groups = groups.iter().map(all).collect(),
        Fault::Partition {
            shape: Shape::Grudge(Grudge(grudge)),
            ..
        } => {
            *grudge = grudge
                .iter()
                .map(|(node, others)| (next(node), all(others)))
                .collect();
        }
        _ => {
            if let Some(Target::Nodes(set) | Target::LeaderAnd { others: set, .. }) = fault.target_mut() {
                *set = all(set);
            }
        }
    }
    true
}

/// Makes a fault that included the leader follow it. Faults that destroy data keep their nodes, which are a safe minority.
pub fn aim_at_leader(fault: &mut Fault, leader: Node, nodes: u16) {
    let aimed = |hit: &BTreeSet<Node>| {
        let mut others = hit.clone();
        (hit.len() < usize::from(nodes) && others.remove(&leader)).then_some(match others.is_empty() {
            true => Target::Leader { otherwise: leader },
            false => Target::LeaderAnd {
                otherwise: leader,
                others,
            },
        })
    };
    match fault {
        Fault::Kill { target, .. }
        | Fault::External {
            target,
            action: ExternalFault::PowerFailure(_) | ExternalFault::LoseEntries(_),
        }
        | Fault::Pause { target }
        | Fault::Clock { target, .. }
        | Fault::Packets { target, .. }
        | Fault::Partition {
            shape: Shape::Alone(target) | Shape::Minority(target) | Shape::OneWay { target, .. },
            ..
        } => {
            if let Target::Nodes(hit) = target
                && let Some(aimed) = aimed(hit)
            {
                *target = aimed;
            }
        }
        Fault::Partition { shape, .. } => {
            if let Shape::Groups(groups) = shape
                && let [one, other] = groups.as_slice()
                && one.len() + other.len() == usize::from(nodes)
                && let Some(aimed) = aimed(if one.len() < other.len() { one } else { other })
            {
                *shape = Shape::Minority(aimed);
            }
        }
        Fault::Disk { .. } | Fault::Leave { .. } | Fault::External { .. } => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_that_missed_the_leader_keeps_the_node_that_it_hit() {
        let pause = |target| Fault::Pause { target };
        let aimed = pause(Target::Leader { otherwise: Node(1) });
        for (hit, leader, is_pinned) in [
            (1, None, true),
            (2, None, true),
            (1, Some(2), true),
            (2, Some(2), false),
        ] {
            let (mut fault, nodes) = (aimed.clone(), BTreeSet::from([Node(hit)]));
            let pinned = pause(Target::Nodes(nodes.clone()));
            pin_if_missed(&mut fault, &ResolvedFault::Pause { nodes }, leader.map(Node), 3);
            assert_eq!(&fault, if is_pinned { &pinned } else { &aimed });
        }
    }

    #[test]
    fn a_fault_follows_the_leader_only_if_it_hit_the_leader() {
        let aimed = |json: &str| {
            let mut fault = serde_json::from_str(json).expect("a fault");
            aim_at_leader(&mut fault, Node(2), 3);
            serde_json::to_string(&fault).expect("JSON").contains("leader")
        };
        assert!(aimed(r#"{"kind": "pause", "target": {"nodes": ["n2"]}}"#));
        assert!(aimed(
            r#"{"kind": "partition", "shape": {"groups": [["n1", "n3"], ["n2"]]}}"#
        ));
        assert!(!aimed(
            r#"{"kind": "partition", "shape": {"groups": [["n1", "n2"], ["n3"]]}}"#
        ));
        assert!(!aimed(
            r#"{"kind": "pause", "target": {"nodes": ["n1", "n2", "n3"]}}"#
        ));
    }
}
