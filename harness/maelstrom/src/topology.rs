//! The topologies of the workload `broadcast`.

use std::collections::BTreeMap;
use std::str::FromStr;

use perjury_nemesis::Node;

/// The shape of the graph of neighbours.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Topology {
    /// A square grid, in which each node is linked to those beside, above and below it.
    #[default]
    Grid,
    /// A chain.
    Line,
    /// Every node is linked to every other.
    Total,
    /// A tree with N children per node.
    Tree(usize),
}

impl FromStr for Topology {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Ok(match text {
            "grid" => Topology::Grid,
            "line" => Topology::Line,
            "total" => Topology::Total,
            "tree" | "tree2" => Topology::Tree(2),
            "tree3" => Topology::Tree(3),
            "tree4" => Topology::Tree(4),
            _ => {
                return Err(format!(
                    "unknown topology '{text}'; expected one of: grid, line, total, tree, tree2, tree3, tree4"
                ));
            }
        })
    }
}

impl Topology {
    /// The neighbours of each node in a cluster of this size.
    pub fn neighbours(self, nodes: u16) -> BTreeMap<Node, Vec<Node>> {
        let count = usize::from(nodes);
        let row = (1..=count).find(|side| side * side >= count).unwrap_or(1);
        let linked = |one: usize, other: usize| {
            let (low, high) = (one.min(other), one.max(other));
            match self {
                _ if one == other => false,
                Topology::Total => true,
                Topology::Line => high - low == 1,
                Topology::Grid => high - low == row || (high - low == 1 && high % row != 0),
                Topology::Tree(children) => (high - 1) / children == low,
            }
        };
        let node = |position: usize| Node(position as u16 + 1);
        (0..count)
            .map(|one| {
                let others = (0..count).filter(|other| linked(one, *other));
                (node(one), others.map(node).collect())
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn neighbours(topology: Topology, nodes: u16, node: u16) -> Vec<u16> {
        topology.neighbours(nodes)[&Node(node)]
            .iter()
            .map(|node| node.0)
            .collect()
    }

    #[test]
    fn topologies_have_the_expected_neighbours() {
        assert_eq!(neighbours(Topology::Line, 5, 1), [2]);
        assert_eq!(neighbours(Topology::Line, 5, 3), [2, 4]);
        assert_eq!(neighbours(Topology::Total, 4, 2), [1, 3, 4]);
        // 1 2 3
        // 4 5 6
        // 7 8 9
        assert_eq!(neighbours(Topology::Grid, 9, 5), [2, 4, 6, 8]);
        assert_eq!(neighbours(Topology::Grid, 9, 3), [2, 6]);
        assert_eq!(neighbours(Topology::Tree(3), 25, 2), [1, 5, 6, 7]);
        assert_eq!(neighbours(Topology::Tree(2), 1, 1), [0; 0]);
    }

    #[test]
    fn topologies_are_connected_and_symmetric() {
        let shapes = ["grid", "line", "total", "tree2", "tree3", "tree4"];
        for shape in shapes.map(|name| name.parse::<Topology>().expect("a shape")) {
            for nodes in 1..=15 {
                let neighbours = shape.neighbours(nodes);
                let mut reached = vec![Node(1)];
                let mut next = 0;
                while let Some(node) = reached.get(next).copied() {
                    next += 1;
                    for other in &neighbours[&node] {
                        assert!(neighbours[other].contains(&node), "{shape:?} of {nodes}");
                        if !reached.contains(other) {
                            reached.push(*other);
                        }
                    }
                }
                assert_eq!(reached.len(), usize::from(nodes), "{shape:?} of {nodes}");
            }
        }
    }
}
