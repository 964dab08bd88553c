//! Mutants of key placement.

use crate::ring::rules as ring;

crate::skeleton::rules::declare_mutants! { "nwr":
    H01 core Easy "ring-replicas-not-distinct": "takes the next N tokens instead of the next N nodes",
        source: "riak_core #913; Dynamo §4.3",
        test: "register" under "none",
        finding: "a key has the same replica twice (E1, H-I5)",
        mutation: Takes(|_, _| true);
    H02 core Medium "ring-tail-wrap-duplicates":
        "stops skipping duplicate nodes when the walk wraps around",
        source: "riak_core #970",
        test: "register" under "none" with "virtual-nodes=2",
        finding: "a key has the same replica twice (E1, H-I5)",
        mutation: Takes(|taken, past| !taken || past);
    H03 core Medium "ring-collision-overwrites": "keeps only one of two colliding tokens",
        source: "pekko #3279; carbon #196",
        test: "register" under "membership" with "token-bits=8",
        finding: "a key's replicas depend on the order of membership changes (H-I1)",
        mutation: KeepsBoth(|same| !same);
    H05 core Medium "ring-insertion-order-ties": "lets the earlier of two colliding tokens win",
        source: "ringpop-node #317",
        test: "register" under "membership" with "token-bits=8",
        finding: "a key's replicas depend on the order of membership changes (H-I1)",
        mutation: Tie(|one, other| one.1 < other.1);
    H06 core Easy "ring-modulo": "takes the hash modulo the number of tokens",
        source: "Karger et al., 1997",
        test: "register" under "membership",
        finding: "most keys move with a change of the ring (H-I1, H-I2)",
        mutation: Start(modulo);
    H07 more Easy "ring-index-based-vnodes": "derives tokens from a node's index in the member list",
        source: "Karger et al., 1997",
        test: "register" under "membership",
        finding: "a key's replicas depend on the order of membership changes (H-I1)",
        mutation: Token(|_, place, index, process| ring::token(place, 0, index, process));
    H08 core Easy "ring-per-process-hasher": "hashes with a per-process random key",
        source: "Rust RandomState",
        test: "register" under "none",
        finding: "nodes disagree on a key's placement (H-I1)",
        mutation: Token(|node, _, index, process| {
            ring::token(node, 0, index, 0) ^ process.wrapping_mul(0x9e37_79b9_7f4a_7c15)
        });
    H10 more Easy "ring-boundary-mismatch": "assigns a hash that equals a token to the next token",
        source: "Dynamo §4.2",
        test: "register" under "none" with "token-bits=6",
        finding: "nodes disagree on a key's placement (H-I6)",
        mutation: Owns(|token, hash| token > hash);
    H11 more Easy "ring-vnodes-ignored": "gives each node one token",
        source: "Dynamo §4.2",
        test: "register" under "none",
        finding: "uneven load; placement differs from the configuration (H-I1, H-I4)",
        mutation: VirtualNodes(|_| 1);
    H13 more Easy "ring-counter-clockwise": "walks the ring counter-clockwise",
        source: "Dynamo §4.3",
        test: "register" under "none",
        finding: "nodes disagree on a key's placement (H-I1)",
        mutation: Next(|at, tokens| (at + tokens - 1) % tokens);
    H20 more Easy "ring-keys-in-heaps": "places a key by the first four bits of its hash",
        source: "a hash truncated at the wrong end",
        test: "register" under "none",
        finding: "a key's placement does not match its hash (H-I1)",
        mutation: Place(|hash| hash & (0xf << 60));
    H21 more Easy "ring-owner-passed-over": "skips the key's owner when it selects replicas",
        source: "Dynamo §4.3",
        test: "register" under "none",
        finding: "a key's placement does not match its hash (H-I1)",
        mutation: Start(|_, successor, tokens| (successor + 1) % tokens);
}

fn modulo(hash: u64, _: usize, tokens: usize) -> usize {
    usize::try_from(hash % tokens as u64).unwrap_or(0)
}
