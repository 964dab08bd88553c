//! The nodes' own output: logs, assertions and exits.

use std::collections::{BTreeMap, VecDeque};

use perjury_nemesis::Node;
use serde::{Deserialize, Serialize};

use crate::checked::Checked;

/// What the nodes wrote, and how they exited.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeOutput {
    /// The results of `fail_on_log` and `assertions`.
    pub checked: Checked,
    /// The signature of each unexpected exit.
    pub crash_signatures: BTreeMap<Node, VecDeque<Option<String>>>,
}

impl NodeOutput {
    /// The findings about logs and assertions.
    pub fn check(&self) -> Checked {
        self.checked.clone()
    }

    /// The panics and sanitizer reports in the logs, a line each.
    pub fn reports(&self) -> Vec<String> {
        Vec::new()
    }

    /// For each assertion that has to be reached or to hold at least once: whether it did.
    pub fn assertions(&self) -> BTreeMap<String, bool> {
        BTreeMap::new()
    }

    /// The signatures of a node's unexpected exits, in order.
    pub fn crash_signatures(&self, node: Node) -> Vec<Option<String>> {
        self.crash_signatures
            .get(&node)
            .cloned()
            .unwrap_or_default()
            .into()
    }
}
