//! An independent implementation of placement: sort all tokens, and take the first distinct nodes from the key's
//! position. A test compares it with a table.

use crate::digest::digest;
use crate::replica::NodeId;
use crate::ring::RingParameters;

/// The sorted tokens of a set of members.
#[derive(Clone, Debug)]
pub(super) struct ReferenceRing {
    tokens: Vec<(u64, NodeId)>,
    bits: u32,
}

impl ReferenceRing {
    pub(super) fn new(members: &[NodeId], shape: RingParameters) -> Self {
        let mut tokens = Vec::new();
        for node in members {
            for index in 0..shape.virtual_nodes {
                let token = digest(&(0x6e6f_6465_u32, node.0, index));
                tokens.push((low_bits(token, shape.bits), *node));
            }
        }
        tokens.sort_unstable();
        ReferenceRing {
            tokens,
            bits: shape.bits,
        }
    }

    /// The replicas of a key, its owner first.
    pub(super) fn replicas_of(&self, key: &str, n: usize) -> Vec<NodeId> {
        let hash = low_bits(digest(&key), self.bits);
        let (before, after) = self
            .tokens
            .split_at(self.tokens.partition_point(|(token, _)| *token < hash));
        let mut replicas = Vec::new();
        for (_, node) in after.iter().chain(before) {
            if replicas.len() < n && !replicas.contains(node) {
                replicas.push(*node);
            }
        }
        replicas
    }
}

fn low_bits(number: u64, bits: u32) -> u64 {
    if bits >= 64 { number } else { number % (1 << bits) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::Ring;

    #[test]
    fn reference_placement_matches_known_values() {
        let members: Vec<NodeId> = (1..=5).map(NodeId).collect();
        let places = ReferenceRing::new(&members, RingParameters::default());
        let of = |key| {
            places
                .replicas_of(key, 3)
                .iter()
                .map(|node| node.0)
                .collect::<Vec<u16>>()
        };
        let table = [
            ("k0", [4, 5, 3]),
            ("k1", [5, 4, 1]),
            ("k2", [1, 3, 4]),
            ("a", [1, 3, 4]),
        ];
        let found: Vec<_> = table.iter().map(|(key, _)| (*key, of(key))).collect();
        let wanted: Vec<_> = table.iter().map(|(key, nodes)| (*key, nodes.to_vec())).collect();
        assert_eq!(found, wanted);
    }

    #[test]
    fn ring_matches_the_reference_placement() {
        for (bits, virtual_nodes) in [(64, 32), (6, 2), (10, 4)] {
            let shape = RingParameters { virtual_nodes, bits };
            let members = [7, 2, 5, 4].map(NodeId);
            let (places, ring) = (ReferenceRing::new(&members, shape), Ring::of(&members, shape));
            for number in 0..300 {
                let key = format!("key-{number}");
                let by_ring = ring.replicas(&key, 3, &crate::ring::CorrectPlacement);
                assert_eq!(places.replicas_of(&key, 3), by_ring, "{key}, {shape:?}");
            }
        }
    }
}
