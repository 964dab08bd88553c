//! Nodes' names in messages.
//!
//! Maelstrom counts from `n0`, and programs rely on it: they make `n0` their leader, or index an array by the number. Histories
//! and plans count from `n1`. So the last node is `n0` to the programs, and all others have one name only.

use perjury_nemesis::Node;

/// The name that programs know a node by, in a cluster of so many.
pub fn wire_name(node: Node, nodes: u16) -> String {
    format!("n{}", node.0 % nodes)
}

/// The node that programs mean by a name.
pub fn find_node(name: &str, nodes: u16) -> Option<Node> {
    match name.strip_prefix('n')?.parse().ok()? {
        0 => Some(Node(nodes)),
        number => (number < nodes).then_some(Node(number)),
    }
}
