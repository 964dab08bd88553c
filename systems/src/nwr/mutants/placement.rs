//! Mutants of key placement.

use crate::ring::rules as ring;

crate::skeleton::rules::planted_bugs! { "nwr":
    H01 core Easy "ring-replicas-not-distinct": "takes the next N tokens instead of the next N nodes",
        source: "riak_core #913; Dynamo §4.3",
        test: "register" under "none",
        finding: "a key with the same replica twice (E1, H-I5)",
        mistake: Takes(|_, _| true);
    H02 core Medium "ring-tail-wrap-duplicates":
        "does not look for nodes that it has when the walk goes past the end",
        source: "riak_core #970",
        test: "register" under "none" with "virtual-nodes=2",
        finding: "a key with the same replica twice (E1, H-I5)",
        mistake: Takes(|taken, past| !taken || past);
    H03 core Medium "ring-collision-overwrites": "keeps one token where two collide",
        source: "pekko #3279; carbon #196",
        test: "register" under "membership" with "token-bits=8",
        finding: "a key whose replicas depend on the order of changes (H-I1)",
        mistake: KeepsBoth(|same| !same);
    H05 core Medium "ring-insertion-order-ties": "lets the token that came first win where two collide",
        source: "ringpop-node #317",
        test: "register" under "membership" with "token-bits=8",
        finding: "a key whose replicas depend on the order of changes (H-I1)",
        mistake: Tie(|one, other| one.1 < other.1);
    H06 core Easy "ring-modulo": "takes the hash modulo the number of tokens",
        source: "Karger et al., 1997",
        test: "register" under "membership",
        finding: "most keys move with a change of the ring (H-I1, H-I2)",
        mistake: Start(modulo);
    H07 more Easy "ring-index-based-vnodes": "derives tokens from a node's place in the list",
        source: "Karger et al., 1997",
        test: "register" under "membership",
        finding: "a key whose replicas depend on the order of changes (H-I1)",
        mistake: Token(|_, place, index, process| ring::token(place, 0, index, process));
    H08 core Easy "ring-per-process-hasher": "hashes with the process's own random key",
        source: "Rust RandomState",
        test: "register" under "none",
        finding: "nodes that place a key differently (H-I1)",
        mistake: Token(|node, _, index, process| {
            ring::token(node, 0, index, 0) ^ process.wrapping_mul(0x9e37_79b9_7f4a_7c15)
        });
    H10 more Easy "ring-boundary-mismatch": "a hash at a token belongs to the next one",
        source: "Dynamo §4.2",
        test: "register" under "none" with "token-bits=6",
        finding: "a key placed otherwise than by the other nodes (H-I6)",
        mistake: Owns(|token, hash| token > hash);
    H11 more Easy "ring-vnodes-ignored": "gives each node one token",
        source: "Dynamo §4.2",
        test: "register" under "none",
        finding: "uneven load; keys placed otherwise than configured (H-I1, H-I4)",
        mistake: VirtualNodes(|_| 1);
    H13 more Easy "ring-counter-clockwise": "walks the ring in the other direction",
        source: "Dynamo §4.3",
        test: "register" under "none",
        finding: "a key placed otherwise than by the other nodes (H-I1)",
        mistake: Next(|at, tokens| (at + tokens - 1) % tokens);
    H20 more Easy "ring-keys-in-heaps": "places a key by the first four bits of its hash",
        source: "a hash that is cut to the wrong end",
        test: "register" under "none",
        finding: "a key placed otherwise than by its hash (H-I1)",
        mistake: Place(|hash| hash & (0xf << 60));
    H21 more Easy "ring-owner-passed-over": "begins a key's replicas behind its owner",
        source: "Dynamo §4.3",
        test: "register" under "none",
        finding: "a key placed otherwise than by its hash (H-I1)",
        mistake: Start(|_, successor, tokens| (successor + 1) % tokens);
}

fn modulo(hash: u64, _: usize, tokens: usize) -> usize {
    usize::try_from(hash % tokens as u64).unwrap_or(0)
}
