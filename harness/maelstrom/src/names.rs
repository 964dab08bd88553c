//! Nodes' names in messages.
//!
//! With `--node-count`, Maelstrom counts from `n0`, and programs rely on it: they make `n0` their leader, or index an array by
//! the number. Histories and plans count from `n1`. So programs know the last node as `n0`, and all other names are the same.

use perjury_nemesis::Node;

/// The names of a cluster's nodes.
#[derive(Clone, Copy, Debug)]
pub struct Names {
    pub nodes: u16,
    /// The number in the first name: 0 or 1.
    pub first: u16,
}

impl Names {
    /// The name at a position in `node_ids`.
    pub fn at(self, index: u16) -> String {
        format!("n{}", self.first + index)
    }

    /// The name that programs know a node by.
    pub fn of(self, node: Node) -> String {
        self.at((node.0 - self.first) % self.nodes)
    }

    /// A node's name in reports, with its name in messages if that differs.
    pub fn describe(self, node: Node) -> String {
        match self.of(node) {
            name if name == node.to_string() => name,
            name => format!("{node} ({name} in messages)"),
        }
    }

    /// The node that has this name in messages.
    pub fn find(self, name: &str) -> Option<Node> {
        let number: u16 = name.strip_prefix('n')?.parse().ok()?;
        (number.checked_sub(self.first)? < self.nodes).then_some(Node(if number == 0 {
            self.nodes
        } else {
            number
        }))
    }
}
