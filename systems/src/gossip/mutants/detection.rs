//! Mutants of failure detection.

crate::skeleton::rules::declare_mutants! { "gossip":
    G13 core Easy "fail-on-own-suspicion": "declares a node dead on its own suspicion alone",
        source: "Redis, markNodeAsFailingIfNeeded",
        test: "view" under "partition,pause" with "detector=majority", "node-timeout-ms=200", "ping-ms=50",
        finding: "a node is declared dead without a majority (G-I4)",
        mutation: HasFailed(|suspected, _, _| suspected);
    G14 core Medium "fail-without-own-pfail": "declares a node dead on others' reports although it can reach the node",
        source: "Redis, markNodeAsFailingIfNeeded: if (!nodeTimedOut(node)) return",
        test: "view" under "partition,pause" with "detector=majority", "node-timeout-ms=200", "ping-ms=50",
        finding: "a node is declared dead by one that can reach it (G-I4)",
        mutation: HasFailed(|_, reports, quorum| reports >= quorum);
    G15 core Medium "failure-reports-never-expire": "counts failure reports regardless of their age",
        source: "Redis, CLUSTER_FAIL_REPORT_VALIDITY_MULT; valkey #1184",
        test: "view" under "partition,kill" with "detector=majority", "node-timeout-ms=100", "ping-ms=30",
        finding: "a node is declared dead without a current majority (G-I4)",
        mutation: IsValid(|_, _| true);
    G16 core Easy "reports-not-per-reporter": "counts repeated reports from the same node",
        source: "Redis, clusterNodeAddFailureReport",
        test: "view" under "partition,pause" with "detector=majority", "node-timeout-ms=200", "ping-ms=50",
        finding: "a node is declared dead without a majority (G-I4)",
        mutation: CountsAgain(|_| true);
    G17 core Easy "majority-of-reachable": "computes the majority over reachable members only",
        source: "Redis Cluster specification: a majority of masters",
        test: "view" under "partition" with "detector=majority", "node-timeout-ms=200", "ping-ms=50",
        finding: "the minority side of a partition declares the majority dead (G-I4)",
        mutation: Quorum(|_, reachable| reachable / 2 + 1);
    G18 more Medium "fail-not-broadcast": "does not broadcast that a node has failed",
        source: "Redis, clusterSendFail",
        test: "view" under "kill" with "detector=majority", "node-timeout-ms=100", "ping-ms=30",
        finding: "members learn of a failure late (C-FD)",
        mutation: BroadcastsFailure(|| false);
    G23 core Easy "restart-keeps-old-generation": "restarts with incarnation 0",
        source: "CASSANDRA-10969; Scylla #5164",
        test: "view" under "kill,pause" with "detector=swim", "node-timeout-ms=100", "ping-ms=30",
        finding: "a restarted node is still considered dead (G-I6, C-FD)",
        mutation: RestartIncarnation(|_, _| 0);
    G42 more Easy "incarnation-from-uptime": "takes its incarnation from the monotonic clock after a restart",
        source: "clock_gettime(2): the starting point of CLOCK_MONOTONIC is unspecified",
        test: "view" under "kill" with "detector=swim",
        finding: "an incarnation decreases (G-I6)",
        mutation: RestartIncarnation(|_, now| now.as_secs() as u32);
    G24 core Medium "no-refutation": "does not raise its incarnation when it is suspected",
        source: "memberlist #345; SWIM §4.2",
        test: "view" under "pause" with "detector=swim", "node-timeout-ms=100", "ping-ms=30",
        finding: "a running node is still considered dead (C-FD)",
        mutation: Refutes(|_, _| false);
    G26 more Medium "suspects-not-prioritised": "reports a suspect only if it is in the random sample",
        source: "Redis #2285",
        test: "view" under "kill" with "detector=majority", "section=2", "node-timeout-ms=100", "ping-ms=30",
        finding: "a large cluster does not detect a failure in time (C-FD)",
        mutation: NamesSuspects(|| false);
}
