//! Mutants of reads.

crate::skeleton::rules::declare_mutants! { "raft":
    R63 core Easy "read-local-at-leader": "as leader, serves reads without confirming its leadership",
        source: "etcd #741; Hoverbear/raft-rs #107",
        test: "register" under "partition-leader" with "check-quorum=off",
        finding: "a stale read (R-I11)",
        mutation: MayReadLocally(|leader| leader);
    R64 core Easy "read-local-at-any-node": "serves reads from its local state on any node",
        source: "paper §8",
        test: "register" under "none",
        finding: "a stale read (R-I11)",
        mutation: MayReadLocally(|_| true);
    R103 more Medium "read-only-fast-path": "stops confirming its leadership after 50 reads without a write",
        source: "paper §8",
        test: "register" under "partition-leader" with "check-quorum=off",
        finding: "a stale read (R-I11)",
        mutation: SkipsConfirmation(|reads_since_write| reads_since_write > 50);
    R65 core Easy "readindex-before-term-commit":
        "uses its commit index as the read index before an entry of its term is committed",
        source: "etcd #12680; raft-rs #1634; RedisRaft #18",
        test: "register" under "partition-leader,kill" at "lead",
        finding: "a stale read (R-I11)",
        mutation: MayTakeReadIndex(|_| true);
    R66 core Medium "readindex-reuses-old-acks": "lets a response to an earlier heartbeat confirm a read",
        source: "etcd-io/raft #397",
        test: "register" under "partition-minority,packets" at "read" with "check-quorum=off",
        finding: "a stale read (R-I11)",
        mutation: ConfirmedRound(|_, latest| latest);
    R68 core Medium "readindex-no-apply-wait": "serves a read before its read index is applied",
        source: "thesis §6.4; TiKV #9208",
        test: "register" under "none" with "apply-delay-us=20000",
        finding: "a stale read (R-I11)",
        mutation: MayAnswerRead(|_, _| true);
    R69 core Medium "lease-ignores-drift": "uses the full election timeout as its lease",
        source: "TiKV #964 and #1127; YugabyteDB #16",
        test: "register" under "none" at "lease"
            with "reads=lease", "lease-drift-ppm=300000", "check-quorum=off", "election-timeout-ms=1000", "heartbeat-ms=100",
        finding: "a stale read (R-I11)",
        mutation: LeaseLength(|election_timeout, _| election_timeout);
    R106 more Medium "drift-setting-enables-lease":
        "without reads=lease, assumes a lease that never ends if the configured drift is low",
        source: "a setting that has an effect outside its mode",
        test: "register" under "partition-leader" with "reads=readindex", "lease-drift-ppm=20000", "check-quorum=off",
        finding: "a stale read (R-I11)",
        mutation: UsesLease(|holds, drift_ppm| holds.unwrap_or(drift_ppm < 50_000));
    R70 more Medium "lease-from-reply-time": "starts its lease when a response arrives, not when the heartbeat was sent",
        source: "thesis §6.4.1",
        test: "register" under "packets,partition-leader" at "lease" with "reads=lease", "check-quorum=off",
        finding: "a stale read (R-I11)",
        mutation: LeaseStart(|_, answered| answered);
    R71 core Medium "lease-counts-ticks": "measures its lease in heartbeats, which stop while it is paused",
        source: "etcd #20418",
        test: "register" under "pause" at "read" with "reads=lease",
        finding: "a stale read (R-I11)",
        mutation: LeaseElapsed(|_, by_ticks| by_ticks);
    R72 more Medium "lease-survives-transfer": "keeps its lease during a leadership transfer",
        source: "thesis §6.4.1; CockroachDB #133764",
        test: "register" under "membership,partition-leader" at "lease" with "reads=lease", "check-quorum=off",
        finding: "a stale read (R-I11)",
        mutation: LeaseHolds(|_| true);
}
