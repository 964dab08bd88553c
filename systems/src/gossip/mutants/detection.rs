//! Mutants of failure detection.

crate::skeleton::rules::planted_bugs! { "gossip":
    G13 core Easy "fail-on-own-suspicion": "declares a node dead as soon as it does not answer here",
        source: "Redis, markNodeAsFailingIfNeeded",
        test: "view" under "partition,pause" with "detector=majority", "node-timeout-ms=200", "ping-ms=50",
        finding: "a node declared dead without a majority (G-I4)",
        mistake: HasFailed(|suspected, _, _| suspected);
    G14 core Medium "fail-without-own-pfail": "declares a node dead that others suspect, though it answers here",
        source: "Redis, markNodeAsFailingIfNeeded: if (!nodeTimedOut(node)) return",
        test: "view" under "partition,pause" with "detector=majority", "node-timeout-ms=200", "ping-ms=50",
        finding: "a node declared dead by one that hears it (G-I4)",
        mistake: HasFailed(|_, reports, quorum| reports >= quorum);
    G15 core Medium "failure-reports-never-expire": "counts reports however old they are",
        source: "Redis, CLUSTER_FAIL_REPORT_VALIDITY_MULT; valkey #1184",
        test: "view" under "partition,kill" with "detector=majority", "node-timeout-ms=100", "ping-ms=30",
        finding: "a node declared dead without a majority at that time (G-I4)",
        mistake: IsValid(|_, _| true);
    G16 core Easy "reports-not-per-reporter": "adds up what one node reports again and again",
        source: "Redis, clusterNodeAddFailureReport",
        test: "view" under "partition,pause" with "detector=majority", "node-timeout-ms=200", "ping-ms=50",
        finding: "a node declared dead without a majority (G-I4)",
        mistake: CountsAgain(|_| true);
    G17 core Easy "majority-of-reachable": "takes more than half of those that answer for a majority",
        source: "Redis Cluster specification: a majority of masters",
        test: "view" under "partition" with "detector=majority", "node-timeout-ms=200", "ping-ms=50",
        finding: "the smaller side of a partition declares the larger one dead (G-I4)",
        mistake: Quorum(|_, reachable| reachable / 2 + 1);
    G18 more Medium "fail-not-broadcast": "keeps it to itself that a node has failed",
        source: "Redis, clusterSendFail",
        test: "view" under "kill" with "detector=majority", "node-timeout-ms=100", "ping-ms=30",
        finding: "members that learn of a failure late (C-FD)",
        mistake: BroadcastsFailure(|| false);
    G23 core Easy "restart-keeps-old-generation": "starts again with incarnation 0",
        source: "CASSANDRA-10969; Scylla #5164",
        test: "view" under "kill,pause" with "detector=swim", "node-timeout-ms=100", "ping-ms=30",
        finding: "a restarted node that stays dead (G-I6, C-FD)",
        mistake: RestartIncarnation(|_| 0);
    G24 core Medium "no-refutation": "does not raise its incarnation when it is suspected",
        source: "memberlist #345; SWIM §4.2",
        test: "view" under "pause" with "detector=swim", "node-timeout-ms=100", "ping-ms=30",
        finding: "a running node that stays dead (C-FD)",
        mistake: Refutes(|_, _| false);
    G26 more Medium "suspects-not-prioritised": "reports on a suspect only if it happens to draw it",
        source: "Redis #2285",
        test: "view" under "kill" with "detector=majority", "section=2", "node-timeout-ms=100", "ping-ms=30",
        finding: "a failure that a large cluster does not find in time (C-FD)",
        mistake: NamesSuspects(|| false);
}
