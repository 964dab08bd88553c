//! Mutants of membership.

crate::skeleton::rules::declare_mutants! { "gossip":
    G20 more Easy "meet-not-gossiped": "learns of new members only by a direct MEET",
        source: "Redis Cluster specification, nodes handshake",
        test: "view" under "membership",
        finding: "membership lists never converge (C-CONV)",
        mutation: TakesAdmission(|theirs, mine, by_meet| Some(theirs) > mine && (by_meet || theirs.forgotten));
    G21 more Medium "trusts-unknown-sender": "accepts gossip from nodes that are not members",
        source: "Redis, clusterProcessGossipSection",
        test: "view" under "membership,partition",
        finding: "gossip is accepted from outside the cluster (G-I9)",
        mutation: Trusts(|_| true);
    G22 core Medium "forgotten-node-returns": "keeps no blacklist, so gossip brings a forgotten node back",
        source: "Scylla #14991; Redis, CLUSTER FORGET",
        test: "view" under "membership,partition",
        finding: "a forgotten node rejoins without a MEET (G-I9)",
        mutation: TakesAdmission(|theirs, mine, _| Some(theirs) > mine.filter(|mine| !mine.forgotten));
    G27 more Medium "epoch-collision-unresolved": "keeps its own claim when the epochs are equal",
        source: "Redis #1799, #3776",
        test: "view" under "kill" with "node-timeout-ms=100", "ping-ms=30",
        finding: "two permanent owners (C-CONV)",
        mutation: TakesClaim(|theirs, mine| theirs.epoch > mine.epoch);
}
