//! Nodes, links, and the targets of faults.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::error::NemesisError;

/// The largest cluster, unless an environment allows more.
pub const MAX_NODES: u16 = 15;

/// A node of the cluster, numbered from 1. It is displayed and serialized as `n1`; JSON input may also use the bare number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Node(pub u16);

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

impl FromStr for Node {
    type Err = String;

    /// Parses `n1` or `1`.
    ///
    /// # Errors
    /// If the text has neither form.
    fn from_str(text: &str) -> Result<Self, String> {
        let number = text.strip_prefix('n').unwrap_or(text);
        match number.parse() {
            Ok(number) if number > 0 => Ok(Node(number)),
            _ => Err(format!("{text:?} is not a node: nodes are named n1, n2, …")),
        }
    }
}

impl Serialize for Node {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(self)
        } else {
            serializer.serialize_u16(self.0)
        }
    }
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Name;
        impl serde::de::Visitor<'_> for Name {
            type Value = Node;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a node such as \"n1\"")
            }
            fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Node, E> {
                text.parse().map_err(E::custom)
            }
            fn visit_u64<E: serde::de::Error>(self, number: u64) -> Result<Node, E> {
                match u16::try_from(number) {
                    Ok(number) if number > 0 => Ok(Node(number)),
                    _ => Err(E::custom(format!(
                        "{number} is not a node: nodes are numbered from 1"
                    ))),
                }
            }
        }
        if deserializer.is_human_readable() {
            deserializer.deserialize_any(Name)
        } else {
            u16::deserialize(deserializer).map(Node)
        }
    }
}

/// A directed link between two nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Link {
    /// The sender.
    pub from: Node,
    /// The receiver.
    pub to: Node,
}

/// The target of a fault. The leader is resolved when the fault is injected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// Exactly these nodes.
    Nodes(BTreeSet<Node>),
    /// The leader at the time of injection.
    Leader {
        /// The fallback if there is no leader.
        otherwise: Node,
    },
    /// The leader and some other nodes.
    LeaderAnd {
        /// The fallback if there is no leader.
        otherwise: Node,
        /// The other nodes. The set may include the leader.
        others: BTreeSet<Node>,
    },
    /// A node that is not the leader at the time of injection.
    Follower {
        /// The first choice.
        node: Node,
        /// The fallback if that is the leader.
        otherwise: Node,
    },
    /// The node of the first active fault that affects only one. Without such a fault, it is the leader.
    Affected {
        /// The fallback if there is no leader either.
        otherwise: Node,
    },
}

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

pub(crate) fn check_target(target: &Target, nodes: u16) -> Result<(), String> {
    match target {
        Target::Nodes(targets) if targets.is_empty() => {
            Err("the target is empty; name at least one node".to_owned())
        }
        Target::Nodes(targets) => check_nodes(targets, nodes),
        Target::Leader { otherwise } | Target::Affected { otherwise } => check_nodes([otherwise], nodes),
        Target::Follower { node, otherwise } => check_nodes([node, otherwise], nodes),
        Target::LeaderAnd { otherwise, others } => {
            check_nodes([otherwise], nodes)?;
            check_nodes(others, nodes)
        }
    }
}

pub(crate) fn check_nodes<'a>(targets: impl IntoIterator<Item = &'a Node>, nodes: u16) -> Result<(), String> {
    match targets.into_iter().find(|node| node.0 == 0 || node.0 > nodes) {
        Some(node) => Err(format!("unknown node {node}; expected n1 to n{nodes}")),
        None => Ok(()),
    }
}

/// Formats nodes as `n1, n3`, or `nobody` if there are none.
pub fn list_nodes(nodes: &BTreeSet<Node>) -> String {
    let names: Vec<String> = nodes.iter().map(Node::to_string).collect();
    if names.is_empty() {
        "nobody".to_owned()
    } else {
        names.join(", ")
    }
}

pub(crate) fn names(set: &BTreeSet<Node>, leader: Option<Node>, nodes: u16) -> String {
    if set.len() == usize::from(nodes) && nodes > 1 {
        return "all nodes".to_owned();
    }
    let named = set.iter().map(|node| match leader {
        Some(leader) if leader == *node => format!("{node} (leader)"),
        _ => node.to_string(),
    });
    named.collect::<Vec<_>>().join(", ")
}
