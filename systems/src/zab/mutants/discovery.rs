//! Mutants of epochs and the discovery phase.

crate::skeleton::rules::declare_mutants! { "zab":
    Z08 core Medium "observer-votes-counted": "counts observers in election, discovery and synchronisation",
        source: "ZOOKEEPER-764; ZOOKEEPER-2959",
        test: "register" under "partition" at "discovery" with "observers=2",
        finding: "a leader elected by observers (Z-I9), two leaders in one epoch (Z-I1)",
        mutation: HasASay(|_| true);
    Z09 more Easy "quorum-half-everywhere":
        "treats half of the voters as a quorum in election, discovery and synchronisation",
        source: "paper §III: any two quorums intersect",
        test: "register" under "partition-halves,partition" at "lead",
        finding: "a leader with half of the votes (Z-I9), two leaders in one epoch (Z-I1)",
        mutation: Quorum(|voters| (voters / 2).max(1));
    Z11 core Medium "epoch-reused": "reuses an epoch that was already accepted, and accepts it again",
        source: "ZOOKEEPER-1343",
        test: "register" under "kill,partition" at "discovery",
        finding: "two leaders in one epoch (Z-I1), two transactions with one ID (Z-I3)",
        mutation: IsNew(|epoch, accepted| epoch >= accepted);
    Z12 core Hard "accepted-epoch-not-durable": "keeps its accepted epoch only in memory",
        source: "ZOOKEEPER-1291; ZOOKEEPER-335; Medeiros 2012",
        test: "register" under "kill,partition" at "discovery",
        finding: "an epoch decreases (Z-I6), two leaders in one epoch (Z-I1)",
        mutation: WritesAccepted(|| false);
    Z13 more Hard "equal-epoch-counts-as-ack":
        "counts a server's acceptance of an epoch that it had already accepted",
        source: "ZooKeeper's Learner.registerWithLeader",
        test: "register" under "kill,partition-flapping" at "discovery",
        finding: "a server's acceptance counts twice (Z-I6), two leaders in one epoch (Z-I1)",
        mutation: AckCounts(|_| true);
    Z14 core Medium "leader-skips-ahead-check": "does not step down when a follower has a more recent history",
        source: "Leader.waitForEpochAck; paper §IV-A",
        test: "set" under "kill,partition" at "lead" with "election=oracle",
        finding: "an epoch lacks committed transactions (Z-I5); lost elements",
        mutation: MustAbort(|_, _| false);
    Z15 core Medium "serve-before-newleader-quorum":
        "commits its history and serves as soon as a quorum has accepted its epoch",
        source: "ZOOKEEPER-790; ZOOKEEPER-1192",
        test: "append" under "kill,partition" at "sync",
        finding: "a commit without a quorum (Z-I4); values are read and later lost",
        mutation: MayServe(|_| true);
}
