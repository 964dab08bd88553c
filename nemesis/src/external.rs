//! Faults that only a system file makes possible, and what planning needs to know about that file.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Deref;
use std::sync::{Mutex, PoisonError};

use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::draw::TargetClass;
use crate::fault::{Fault, Node, Target, kinds};

/// Why another environment cannot inject such a fault.
pub const NEEDS_SYSTEM_FILE: &str = "this fault needs a system file";

/// A fault of an external system's node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum ExternalFault {
    /// A fault that the system file defines.
    Defined {
        /// The `NAME` of `[fault.NAME]`.
        name: FaultName,
        /// Whether the node is down meanwhile.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        stopped: bool,
    },
    /// The node is killed and one of its files is damaged; healing restarts it.
    Corrupt {
        /// What happens to the file.
        damage: Damage,
        /// Chooses the file and the position in it.
        #[serde(default)]
        seed: u32,
    },
    /// The node's responses to clients are dropped.
    LoseResponses {
        /// The share of the responses.
        percent: u8,
    },
    /// The node is stopped, and restarted with another release. This is never undone.
    Upgrade {
        /// The position in `releases`, from 1.
        release: u16,
    },
}

impl ExternalFault {
    /// The kind under which coverage counts it. Each defined fault is a kind of its own.
    pub fn kind(self) -> &'static str {
        match self {
            ExternalFault::Defined { name, .. } => name.0,
            ExternalFault::Corrupt { .. } => kinds::CORRUPTION,
            ExternalFault::LoseResponses { .. } => kinds::LOST_RESPONSE,
            ExternalFault::Upgrade { .. } => kinds::UPGRADE,
        }
    }

    /// Whether the node is down at some time during the fault.
    pub fn stops_node(self) -> bool {
        match self {
            ExternalFault::Defined { stopped, .. } => stopped,
            ExternalFault::Corrupt { .. } | ExternalFault::Upgrade { .. } => true,
            ExternalFault::LoseResponses { .. } => false,
        }
    }

    /// A short description, given that of its nodes.
    pub(crate) fn describe(self, nodes: &str) -> String {
        match self {
            ExternalFault::Defined { name, stopped: false } => format!("{name} on {nodes}"),
            ExternalFault::Defined { name, stopped: true } => format!("kill {nodes} and run {name}"),
            ExternalFault::Corrupt { damage, .. } => {
                let damage = match damage {
                    Damage::FlipBit => "flip a bit in a file",
                    Damage::Truncate => "truncate a file",
                    Damage::CopyChunk => "copy one chunk of a file over another",
                    Damage::StaleChunk => "restore an old chunk of a file",
                    Damage::Delete => "delete a file",
                };
                format!("kill {nodes} and {damage}")
            }
            ExternalFault::LoseResponses { percent } => {
                format!("drop {percent} % of the responses of {nodes}")
            }
            ExternalFault::Upgrade { release } => format!("upgrade {nodes} to release {release}"),
        }
    }
}

/// A way to corrupt a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Damage {
    /// One bit is inverted.
    FlipBit,
    /// The end is cut off.
    Truncate,
    /// One chunk is overwritten with another, as by a misdirected write.
    CopyChunk,
    /// One chunk gets the content that it had when the fault began, as after a lost write.
    StaleChunk,
    /// The file is deleted.
    Delete,
}

/// The name of a defined fault. It is interned, so that it can serve as a kind like those in [`kinds`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct FaultName(pub(crate) &'static str);

impl FaultName {
    /// Validates a name.
    ///
    /// # Errors
    /// If it is not a short lower-case word, or a built-in fault has it.
    pub fn new(name: &str) -> Result<Self, String> {
        static NAMES: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
        let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '_';
        if name.len() > 20
            || !name.starts_with(|c: char| c.is_ascii_lowercase())
            || !name.chars().all(is_allowed)
        {
            return Err(format!(
                "invalid fault name {name:?}; expected up to 20 lower-case letters, digits, '-' and '_', beginning with a letter"
            ));
        }
        if crate::CATALOGUE.iter().any(|entry| entry.name == name)
            || [kinds::CORRUPTION, "heal"].contains(&name)
        {
            return Err(format!("the fault name {name:?} is reserved; choose another"));
        }
        let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
        let interned = names
            .get(name)
            .copied()
            .unwrap_or_else(|| String::leak(name.to_owned()));
        names.insert(interned);
        Ok(FaultName(interned))
    }
}

impl Deref for FaultName {
    type Target = str;

    fn deref(&self) -> &str {
        self.0
    }
}

impl fmt::Display for FaultName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

impl<'de> Deserialize<'de> for FaultName {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        FaultName::new(&String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}

/// A defined fault, as planning sees it.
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
    /// The nodes that may leave the cluster.
    pub members: Vec<Node>,
    /// The nodes that have several releases, each with their number.
    pub releases: Vec<(Node, u16)>,
}

impl FileOptions {
    /// The steps of a rolling upgrade. All nodes get a release before any gets the next.
    pub(crate) fn upgrades(&self, rng: &mut ChaCha8Rng) -> Vec<Fault> {
        let mut order = self.releases.clone();
        order.shuffle(rng);
        let last = order.iter().map(|(_, releases)| *releases).max().unwrap_or(0);
        let step = |release: u16| {
            let nodes = order.iter().filter(move |(_, releases)| release <= *releases);
            nodes.map(move |(node, _)| Fault::External {
                target: Target::Nodes([*node].into()),
                action: ExternalFault::Upgrade { release },
            })
        };
        (2..=last).flat_map(step).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::paced::{Pace, paced_plan};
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
            members: Vec::new(),
            releases: (1..=3).map(|node| (Node(node), 3)).collect(),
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
                ["wipe", "compact", kinds::CORRUPTION, kinds::UPGRADE]
                    .iter()
                    .all(|kind| kinds.contains(kind)),
                "{kinds:?}"
            );
            for (_, fault) in plan
                .faults()
                .filter(|(_, fault)| ["wipe", kinds::CORRUPTION].contains(&fault.kind()))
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
                        action: ExternalFault::Upgrade { release },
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
            plans("lost-response", &[]),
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
