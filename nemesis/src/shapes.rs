//! Partition shapes, built from a random order of the nodes.
//!
//! ```text
//! halves      {a,b} | {c,d,e}        one       {a} | {b,c,d,e}
//! bridge      {a,b} | {d,e}, c can reach both sides
//! ring        each node sees a majority, but no two see the same one
//! ```

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::target::{Link, Node};

/// For each node, the nodes whose packets it drops. This is Jepsen's term.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Grudge(pub BTreeMap<Node, BTreeSet<Node>>);

/// Splits the nodes into two halves, the smaller first. Needs two nodes.
pub fn halves(order: &[Node]) -> Vec<BTreeSet<Node>> {
    let (small, large) = order.split_at(order.len() / 2);
    vec![small.iter().copied().collect(), large.iter().copied().collect()]
}

/// Isolates the first node from the rest. Needs two nodes.
pub fn isolate_first(order: &[Node]) -> Vec<BTreeSet<Node>> {
    let (alone, rest) = order.split_at(1.min(order.len()));
    vec![alone.iter().copied().collect(), rest.iter().copied().collect()]
}

/// Partitions the nodes into two sides, with one node in the middle that can reach both. Needs three nodes.
pub fn bridge(order: &[Node]) -> Grudge {
    let middle = order.len() / 2;
    let (left, right) = (&order[..middle], order.get(middle + 1..).unwrap_or(&[]));
    let mut grudge = Grudge::default();
    for (side, other) in [(left, right), (right, left)] {
        for node in side {
            grudge.0.insert(*node, other.iter().copied().collect());
        }
    }
    grudge
}

/// A majorities ring: the nodes form a circle, and each receives packets only from the bare majority around it, so no two
/// nodes see the same majority. If that majority has an even size (with three or seven nodes), it cannot be symmetric, and
/// some links are cut in one direction only. Needs three nodes.
pub fn majorities_ring(order: &[Node]) -> Grudge {
    let count = order.len();
    let majority = count / 2 + 1;
    let mut grudge = Grudge::default();
    for start in 0..count {
        let heard: BTreeSet<Node> = (start..start + majority)
            .map(|position| order[position % count])
            .collect();
        let middle = order[(start + majority / 2) % count];
        grudge.0.insert(
            middle,
            order
                .iter()
                .filter(|node| !heard.contains(node))
                .copied()
                .collect(),
        );
    }
    grudge
}

/// The directed links on which a grudge drops packets.
pub fn links(grudge: &Grudge) -> BTreeSet<Link> {
    let mut links = BTreeSet::new();
    for (to, from) in &grudge.0 {
        links.extend(
            from.iter()
                .filter(|from| *from != to)
                .map(|from| Link { from: *from, to: *to }),
        );
    }
    links
}

/// The links between nodes of different groups, in both directions.
pub fn links_between(groups: &[BTreeSet<Node>]) -> BTreeSet<Link> {
    let mut links = BTreeSet::new();
    for (position, left) in groups.iter().enumerate() {
        for right in &groups[position + 1..] {
            for a in left {
                for b in right {
                    links.insert(Link { from: *a, to: *b });
                    links.insert(Link { from: *b, to: *a });
                }
            }
        }
    }
    links
}

#[cfg(test)]
mod tests {
    use super::*;

    fn order(count: u16) -> Vec<Node> {
        (1..=count).map(Node).collect()
    }

    /// The nodes that each node receives from after these links are cut, itself included.
    fn heard(count: u16, cut: &BTreeSet<Link>, to: Node) -> BTreeSet<Node> {
        order(count)
            .into_iter()
            .filter(|from| !cut.contains(&Link { from: *from, to }))
            .collect()
    }

    #[test]
    fn two_groups_cannot_talk_in_either_direction() {
        for count in 2..=9 {
            for groups in [halves(&order(count)), isolate_first(&order(count))] {
                assert_eq!(
                    groups.iter().map(BTreeSet::len).sum::<usize>(),
                    usize::from(count)
                );
                assert!(groups[0].len() <= groups[1].len() && !groups[0].is_empty());
                let cut = links_between(&groups);
                assert_eq!(cut.len(), 2 * groups[0].len() * groups[1].len());
            }
        }
    }

    #[test]
    fn majorities_ring_gives_each_node_a_distinct_majority() {
        for count in 3..=9 {
            let cut = links(&majorities_ring(&order(count)));
            let mut seen = BTreeSet::new();
            for node in order(count) {
                let heard = heard(count, &cut, node);
                assert!(heard.contains(&node), "{count} nodes: {node} hears itself");
                assert_eq!(
                    heard.len(),
                    usize::from(count / 2 + 1),
                    "{count} nodes: {node} hears a majority"
                );
                assert!(
                    seen.insert(heard),
                    "{count} nodes: {node} hears what another hears"
                );
            }
        }
    }

    #[test]
    fn a_majorities_ring_of_five_is_symmetric() {
        let cut = links(&majorities_ring(&order(5)));
        assert!(cut.iter().all(|link| cut.contains(&Link {
            from: link.to,
            to: link.from
        })));
    }

    #[test]
    fn a_bridge_leaves_one_node_that_talks_to_both_sides() {
        for count in 3..=9 {
            let cut = links(&bridge(&order(count)));
            let free: Vec<Node> = order(count)
                .into_iter()
                .filter(|node| cut.iter().all(|l| l.from != *node && l.to != *node))
                .collect();
            assert_eq!(free, [Node(count / 2 + 1)], "{count} nodes");
            let (left, right) = (usize::from(count / 2), usize::from(count - count / 2 - 1));
            assert_eq!(cut.len(), 2 * left * right, "{count} nodes");
        }
    }
}
