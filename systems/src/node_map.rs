//! A small map keyed by node, for lookups that happen in every step.

use std::fmt;

use crate::replica::NodeId;

/// A map keyed by node, in node order. Clusters are small, so a linear scan of a vector is faster than a tree lookup.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct NodeMap<T>(Vec<(NodeId, T)>);

impl<T> Default for NodeMap<T> {
    fn default() -> Self {
        NodeMap(Vec::new())
    }
}

impl<T: fmt::Debug> fmt::Debug for NodeMap<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<T> NodeMap<T> {
    /// The index of a node, or its insertion point.
    fn find_index(&self, node: NodeId) -> Result<usize, usize> {
        // Fast path: IDs start at 1, so the index is ID - 1, or ID - 2 if one node is missing.
        let likely = usize::from(node.0).wrapping_sub(1);
        for index in [likely, likely.wrapping_sub(1)] {
            if self.0.get(index).is_some_and(|(other, _)| *other == node) {
                return Ok(index);
            }
        }
        for (index, (other, _)) in self.0.iter().enumerate() {
            if *other >= node {
                return if *other == node { Ok(index) } else { Err(index) };
            }
        }
        Err(self.0.len())
    }

    /// The value for a node.
    pub fn get(&self, node: NodeId) -> Option<&T> {
        let index = self.find_index(node).ok()?;
        Some(&self.0[index].1)
    }

    /// A mutable reference to the value for a node.
    pub fn get_mut(&mut self, node: NodeId) -> Option<&mut T> {
        let index = self.find_index(node).ok()?;
        Some(&mut self.0[index].1)
    }

    /// The value for a node, after inserting `value` if there was none.
    pub fn get_or_insert_with(&mut self, node: NodeId, value: impl FnOnce() -> T) -> &mut T {
        let index = self.find_index(node).unwrap_or_else(|index| {
            self.0.insert(index, (node, value()));
            index
        });
        &mut self.0[index].1
    }

    /// Sets the value for a node and returns the previous one.
    pub fn insert(&mut self, node: NodeId, value: T) -> Option<T> {
        match self.find_index(node) {
            Ok(index) => Some(std::mem::replace(&mut self.0[index].1, value)),
            Err(index) => {
                self.0.insert(index, (node, value));
                None
            }
        }
    }

    /// Removes a node and returns its value.
    pub fn remove(&mut self, node: NodeId) -> Option<T> {
        let index = self.find_index(node).ok()?;
        Some(self.0.remove(index).1)
    }

    /// Keeps only the nodes for which `keeps` returns true.
    pub fn retain(&mut self, mut keeps: impl FnMut(NodeId) -> bool) {
        self.0.retain(|(node, _)| keeps(*node));
    }

    /// The first node after `node`, or the first of all for `None`.
    pub fn next_after(&self, node: Option<NodeId>) -> Option<NodeId> {
        let mut nodes = self.0.iter().map(|(other, _)| *other);
        nodes.find(|other| node.is_none_or(|node| *other > node))
    }

    /// How many nodes there are.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether the map is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The nodes and their values, in order.
    pub fn iter(&self) -> impl Iterator<Item = (NodeId, &T)> {
        self.0.iter().map(|(node, value)| (*node, value))
    }

    /// The values, in the order of their nodes.
    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.0.iter().map(|(_, value)| value)
    }

    /// Mutable references to the values, in node order.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.0.iter_mut().map(|(_, value)| value)
    }
}

impl<T> FromIterator<(NodeId, T)> for NodeMap<T> {
    fn from_iter<I: IntoIterator<Item = (NodeId, T)>>(nodes: I) -> Self {
        let mut map = NodeMap::default();
        for (node, value) in nodes {
            map.insert(node, value);
        }
        map
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn behaves_like_a_btree_map() {
        let mut map = NodeMap::default();
        let mut tree = BTreeMap::new();
        let mut random = 7_u64;
        for turn in 0..2_000 {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let node = NodeId((random >> 33) as u16 % 9);
            match random >> 62 {
                0 => assert_eq!(map.insert(node, turn), tree.insert(node, turn)),
                1 => assert_eq!(map.remove(node), tree.remove(&node)),
                2 => assert_eq!(
                    map.get_or_insert_with(node, || turn),
                    tree.entry(node).or_insert(turn)
                ),
                _ => assert_eq!(map.get(node), tree.get(&node)),
            }
            let next = tree.range(NodeId(node.0 + 1)..).next().map(|(next, _)| *next);
            assert_eq!(map.next_after(Some(node)), next);
            assert_eq!(map.len(), tree.len());
            assert!(map.iter().eq(tree.iter().map(|(node, value)| (*node, value))));
        }
        assert_eq!(map.next_after(None), tree.keys().next().copied());
    }
}
