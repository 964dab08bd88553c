//! What planning needs to know about a system file.

use super::custom::FaultName;
use super::name::Names;
use crate::target::{Node, TargetClass};

/// A custom fault, as planning sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DefinedFault {
    /// Its name.
    pub name: FaultName,
    /// Whether the node is down meanwhile.
    pub stopped: bool,
    /// Its own class of targets, which overrides `--target`.
    pub class: Option<TargetClass>,
    /// The nodes to choose from; empty for those of any other fault.
    pub nodes: Vec<Node>,
}

/// What a system file adds to the options of a plan.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileOptions {
    /// The faults that it defines.
    pub defined: Vec<DefinedFault>,
    /// The nodes of the role that `--target` names; empty for all nodes.
    pub role: Vec<Node>,
    /// The nodes whose files may be corrupted.
    pub victims: Vec<Node>,
    /// The nodes whose responses may be dropped; empty for those of any other fault.
    pub serving: Vec<Node>,
    /// The nodes whose requests to a store may fail.
    pub callers: Vec<Node>,
    /// The nodes that have a data directory; empty for those of any other fault.
    pub with_data: Vec<Node>,
    /// The nodes of each role, if a plan has to reach them all.
    pub roles: Vec<Vec<Node>>,
    /// The nodes that may leave the cluster.
    pub members: Vec<Node>,
    /// The nodes that have several releases, each with their number.
    pub releases: Vec<(Node, u16)>,
    /// The patterns of `--failpoints`.
    pub failpoints: Names,
    /// Whether all nodes use one disk, so that its faults hit them all.
    pub shared_disk: bool,
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::faults::upgrade::Upgrade;
    use crate::paced::{Pace, paced_plan};
    use crate::{ExternalFault, Fault, Target};
    use crate::{Nemesis, Options, Plan, plan, stream};

    /// Both kinds of plans for each of some seeds. n1 to n3 have three releases; n2 and n5 are the victims.
    fn plans(nemesis: &str, role: &[u16]) -> Vec<Plan> {
        let wipe = DefinedFault {
            name: FaultName::new("wipe").unwrap(),
            stopped: true,
            class: Some(TargetClass::One),
            nodes: vec![Node(2), Node(5)],
        };
        let compact = DefinedFault {
            name: FaultName::new("compact").unwrap(),
            stopped: false,
            class: None,
            nodes: Vec::new(),
        };
        let file = FileOptions {
            victims: wipe.nodes.clone(),
            defined: vec![wipe, compact],
            role: role.iter().copied().map(Node).collect(),
            serving: vec![Node(4), Node(5)],
            with_data: vec![Node(4), Node(5)],
            releases: (1..=3).map(|node| (Node(node), 3)).collect(),
            ..FileOptions::default()
        };
        let nemesis = Nemesis::parse(nemesis, Some(&file)).unwrap();
        let options = Options {
            file: Some(file),
            ..Options::new(5, 60_000)
        };
        let both = |seed| {
            [
                plan(&nemesis, &options, &mut stream(seed, "")).unwrap(),
                paced_plan(&nemesis, &options, Pace::default(), &mut stream(seed, ""))
                    .unwrap()
                    .plan,
            ]
        };
        (0..30)
            .flat_map(both)
            .filter(|plan| !plan.steps.is_empty())
            .collect()
    }

    #[test]
    fn all_has_every_kind_and_damages_only_the_victims() {
        for plan in plans("all", &[]) {
            assert_eq!(
                Plan::parse(&serde_json::to_string(&plan).unwrap(), 5).as_ref(),
                Ok(&plan)
            );
            let kinds = plan.kinds();
            assert!(
                ["wipe", "compact", "corruption", "upgrade"]
                    .iter()
                    .all(|kind| kinds.contains(kind)),
                "{kinds:?}"
            );
            for (_, fault) in plan
                .faults()
                .filter(|(_, fault)| ["wipe", "corruption"].contains(&fault.kind()))
            {
                let is_victim = |node: u16| matches!(fault, Fault::External { target, .. } if *target == Target::Nodes([Node(node)].into()));
                assert!(is_victim(2) || is_victim(5), "{fault:?}");
            }
        }
    }

    #[test]
    fn an_upgrade_gives_every_node_each_release_once_and_in_order() {
        for plan in [plans("upgrade", &[]), plans("upgrade,kill,compact", &[])].concat() {
            let steps: Vec<(u16, String)> = plan
                .faults()
                .filter_map(|(_, fault)| match fault {
                    Fault::External {
                        target,
                        action: ExternalFault::Upgrade(Upgrade { release }),
                    } => Some((*release, format!("{target:?}"))),
                    _ => None,
                })
                .collect();
            assert_eq!(
                steps.iter().map(|(release, _)| *release).collect::<Vec<_>>(),
                [2, 2, 2, 3, 3, 3]
            );
            assert_eq!(steps.iter().collect::<BTreeSet<_>>().len(), 6);
        }
    }

    #[test]
    fn a_role_confines_the_targets() {
        for plan in [
            plans("kill,pause,compact,lost-response", &[4, 5]),
            plans("lost-response,file-error,file-delay", &[]),
        ]
        .concat()
        {
            for (_, fault) in plan.faults() {
                let (Fault::Kill { target, .. } | Fault::Pause { target } | Fault::External { target, .. }) =
                    fault
                else {
                    panic!("{fault:?}")
                };
                assert!(
                    matches!(target, Target::Nodes(nodes) if nodes.iter().all(|node| node.0 >= 4)),
                    "{fault:?}"
                );
            }
        }
    }
}
