//! Mutants of epochs and the discovery phase.

crate::skeleton::rules::planted_bugs! { "zab":
    Z08 core Medium "observer-votes-counted": "counts observers' votes, agreements and adopted histories",
        source: "ZOOKEEPER-764; ZOOKEEPER-2959",
        test: "register" under "partition" at "discovery" with "observers=2",
        finding: "a leader elected by observers (Z-I9), two leaders of one epoch (Z-I1)",
        mistake: HasASay(|_| true);
    Z09 more Easy "quorum-half-everywhere":
        "takes half of the voters for a quorum in election, discovery and synchronisation",
        source: "paper §III: any two quorums intersect",
        test: "register" under "partition-halves,partition" at "lead",
        finding: "a leader with half of the votes (Z-I9), two leaders of one epoch (Z-I1)",
        mistake: Quorum(|voters| (voters / 2).max(1));
    Z11 core Medium "epoch-reused": "leads under an epoch that was agreed to before, and agrees to it again",
        source: "ZOOKEEPER-1343",
        test: "register" under "kill,partition" at "discovery",
        finding: "two leaders of one epoch (Z-I1), two transactions with one identifier (Z-I3)",
        mistake: IsNew(|epoch, accepted| epoch >= accepted);
    Z12 core Hard "accepted-epoch-not-durable": "keeps the epoch that it agreed to in memory only",
        source: "ZOOKEEPER-1291; ZOOKEEPER-335; Medeiros 2012",
        test: "register" under "kill,partition" at "discovery",
        finding: "an epoch that falls (Z-I6), two leaders of one epoch (Z-I1)",
        mistake: WritesAccepted(|| false);
    Z13 more Hard "equal-epoch-counts-as-ack":
        "counts the agreement to an epoch that the server had agreed to before",
        source: "ZooKeeper's Learner.registerWithLeader",
        test: "register" under "kill,partition-flapping" at "discovery",
        finding: "a server's agreement that counts twice (Z-I6), two leaders of one epoch (Z-I1)",
        mistake: AckCounts(|_| true);
    Z14 core Medium "leader-skips-ahead-check": "does not give up when a follower has more",
        source: "Leader.waitForEpochAck; paper §IV-A",
        test: "set" under "kill,partition" at "lead" with "election=oracle",
        finding: "an epoch without what was committed (Z-I5); lost elements",
        mistake: MustAbort(|_, _| false);
    Z15 core Medium "serve-before-newleader-quorum":
        "commits its history and serves when a quorum has agreed to its epoch",
        source: "ZOOKEEPER-790; ZOOKEEPER-1192",
        test: "append" under "kill,partition" at "sync",
        finding: "a commit that no quorum has (Z-I4); reads of what is gone later",
        mistake: MayServe(|_| true);
}
