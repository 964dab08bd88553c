//! Measures a ring's balance, and the share of keys that a change moves, against the ideal.

use super::{CorrectPlacement, Ring};

/// How evenly keys are distributed over the nodes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Balance {
    /// The largest share of one node, relative to an even share.
    pub most: f64,
    /// The smallest share of one node, relative to an even share.
    pub least: f64,
}

/// Measures how evenly `keys` keys are distributed over the ring's nodes. 1 is ideal.
pub fn balance(ring: &Ring, keys: u32) -> Balance {
    let mut owned = vec![0_u32; ring.nodes().len()];
    for number in 0..keys {
        let owner = ring.replicas(&format!("key-{number}"), 1, &CorrectPlacement);
        if let Some(place) = owner
            .first()
            .and_then(|owner| ring.nodes().binary_search(owner).ok())
        {
            owned[place] += 1;
        }
    }
    let ideal = f64::from(keys) / owned.len().max(1) as f64;
    let of = |count: Option<&u32>| f64::from(count.copied().unwrap_or(0)) / ideal;
    Balance {
        most: of(owned.iter().max()),
        least: of(owned.iter().min()),
    }
}

/// The fraction of `keys` keys whose owner differs between two rings.
pub fn moved_share(before: &Ring, after: &Ring, keys: u32) -> f64 {
    let moved = (0..keys).map(|number| format!("key-{number}")).filter(|key| {
        before.replicas(key, 1, &CorrectPlacement) != after.replicas(key, 1, &CorrectPlacement)
    });
    moved.count() as f64 / f64::from(keys)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::replica::NodeId;
    use crate::ring::RingParameters;

    fn nodes(count: u16) -> Vec<NodeId> {
        (1..=count).map(NodeId).collect()
    }

    #[test]
    fn placement_ignores_join_order_even_with_token_collisions() {
        let shape = RingParameters {
            virtual_nodes: 16,
            bits: 8,
        };
        let in_order = Ring::of(&nodes(7), shape);
        let mut shuffled = Ring::new(shape, 99);
        for node in [5, 7, 1, 3, 2, 6, 4, 8] {
            shuffled.add(NodeId(node), &CorrectPlacement);
        }
        shuffled.remove(NodeId(3));
        shuffled.become_of(&nodes(7), &CorrectPlacement);
        for number in 0..2_000 {
            let key = format!("key-{number}");
            assert_eq!(
                in_order.replicas(&key, 3, &CorrectPlacement),
                shuffled.replicas(&key, 3, &CorrectPlacement)
            );
        }
    }

    #[test]
    fn join_moves_replicas_only_to_the_new_node() {
        for count in [3, 5, 10] {
            let before = Ring::of(&nodes(count), RingParameters::default());
            let after = Ring::of(&nodes(count + 1), RingParameters::default());
            let joined = NodeId(count + 1);
            for number in 0..5_000 {
                let key = format!("key-{number}");
                let old: BTreeSet<NodeId> = before.replicas(&key, 3, &CorrectPlacement).into_iter().collect();
                let new = after.replicas(&key, 3, &CorrectPlacement);
                assert_eq!(new.iter().collect::<BTreeSet<_>>().len(), 3, "distinct nodes");
                let fresh: Vec<NodeId> = new.iter().copied().filter(|node| !old.contains(node)).collect();
                assert!(fresh.is_empty() || fresh == [joined], "{key}: {old:?} to {new:?}");
                let owner = before.replicas(&key, 1, &CorrectPlacement)[0];
                assert!(new[0] == owner || new[0] == joined, "{key}");
            }
        }
    }

    #[test]
    fn token_ranges_include_their_end_and_wrap_around() {
        let shape = RingParameters {
            virtual_nodes: 2,
            bits: 6,
        };
        let ring = Ring::of(&nodes(3), shape);
        let (mut at, mut past) = (0, 0);
        for number in 0..1_000 {
            let key = format!("key-{number}");
            let hash = ring.hash(&key);
            let owner = ring.replicas(&key, 1, &CorrectPlacement)[0];
            let expected = ring.tokens.iter().find(|token| token.at >= hash);
            at += u32::from(expected.is_some_and(|token| token.at == hash));
            past += u32::from(expected.is_none());
            assert_eq!(owner, expected.unwrap_or(&ring.tokens[0]).node);
        }
        assert!(at > 0 && past > 0, "{at} at a token, {past} past the last");
    }

    /// Each ring is one random sample, so only 90 % of them must be within the bounds.
    #[test]
    fn balance_and_key_movement_are_near_ideal_in_90_percent_of_rings() {
        const RINGS: u16 = 20;
        let shape = RingParameters {
            virtual_nodes: 128,
            bits: 64,
        };
        for count in [3, 5, 10] {
            let within = (0..RINGS).filter(|ring| {
                let first = ring * 20 + 1;
                let few: Vec<NodeId> = (first..first + count).map(NodeId).collect();
                let more: Vec<NodeId> = (first..=first + count).map(NodeId).collect();
                let (before, after) = (Ring::of(&few, shape), Ring::of(&more, shape));
                let Balance { most, least } = balance(&before, 10_000);
                let share = moved_share(&before, &after, 10_000) * f64::from(count + 1);
                most < 1.25 && least > 0.75 && (0.8..1.2).contains(&share)
            });
            let within = within.count();
            assert!(
                within * 10 >= usize::from(RINGS) * 9,
                "{count} nodes: {within} of {RINGS}"
            );
        }
    }
}
