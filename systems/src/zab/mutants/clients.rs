//! Mutants of the guarantees to clients.

crate::skeleton::rules::declare_mutants! { "zab":
    Z36 core Medium "sync-without-quorum": "responds to a sync without confirming its leadership",
        source: "ZOOKEEPER-1675",
        test: "register" under "partition-minority,partition-leader,pause" at "read" with "reads=sync",
        finding: "a read misses a committed write (Z-I13); stale reads",
        mutation: SyncWaits(|| false);
    Z38 core Easy "session-goes-back-in-time": "serves a local read to a client that has seen a newer state",
        source: "ZooKeeper's single system image; etcd #15271",
        test: "register" under "partition-one,kill" with "reads=local",
        finding: "a read of an older state than the client has seen (Z-I11)",
        mutation: IsRecentEnough(|_, _| true);
    Z39 core Easy "session-reorder": "lets a read overtake an earlier write of the same session",
        source: "ZOOKEEPER-1863; ZOOKEEPER-108",
        test: "register" under "partition-one" with "reads=local",
        finding: "a read that overtook a write of its session (Z-I11)",
        mutation: WaitsForOwnWrite(|_| false);
    Z40 more Easy "reply-before-local-apply": "responds to a write when it is committed, before applying it",
        source: "Hunt et al., ATC 2010, §2.3",
        test: "register" under "none" with "apply-delay-us=3000",
        finding: "a response precedes the state change (Z-I11)",
        mutation: MayAnswer(|_| true);
    Z41 more Medium "forwarded-retry-applied-twice":
        "does not deduplicate forwarded requests",
        source: "ZooKeeper sessions; Raft thesis §6.3",
        test: "counter" under "kill,partition",
        finding: "a request that took effect twice (Z-I11)",
        mutation: RemembersSessions(|forwarded| !forwarded);
}
