//! Mutants of replica repair.

crate::skeleton::rules::declare_mutants! { "nwr":
    Q01 core Medium "no-write-back": "an atomic read returns without writing its result back",
        source: "ABD",
        test: "register" under "partition" at "half" with "reads=abd",
        finding: "fewer than W replicas have the returned value (E6), a new value and then an old one",
        mutation: WritesBack(|_| false);
    Q02 core Medium "write-back-not-awaited": "an atomic read returns before its write-back completes",
        source: "Cassandra: read repair that does not block",
        test: "register" under "packets" at "half" with "reads=abd",
        finding: "fewer than W replicas have the returned value (E6), a new value and then an old one",
        mutation: AwaitsWriteBack(|| false);
    Q18 core Medium "read-repair-new-timestamp": "repairs replicas with a fresh version number",
        source: "ABD: a write-back keeps its tag",
        test: "register" under "packets" at "half",
        finding: "one value with two versions (Q-I2), a write overwritten by an older one",
        mutation: RepairTag(|_, fresh| fresh);
    Q15 more Medium "hints-volatile": "keeps hints only in memory",
        source: "Dynamo §4.6",
        test: "register" under "kill,partition" at "store"
            with "anti-entropy-ms=0", "read-repair=off", "hint-after-ms=20",
        finding: "replicas never converge (Q-I5)",
        mutation: HintIsDurable(|| false);
    Q28 more Easy "anti-entropy-one-way-older": "takes the older version during anti-entropy",
        source: "Demers et al., 1987: push and pull",
        test: "register" under "packets" with "anti-entropy-ms=100",
        finding: "a replica's version decreases (Q-I1)",
        mutation: TakesFromPeer(|theirs, mine| mine.is_some_and(|mine| theirs < mine));
    Q40 more Medium "replay-begins-late": "skips the first record when it replays its log",
        source: "an off-by-one error",
        test: "register" under "kill" at "store" with "snapshot-every=20", "anti-entropy-ms=0",
        finding: "a replica's version decreases across a restart (Q-I1)",
        mutation: Replays(|record, snapshot| record > snapshot + 1);
    Q41 more Medium "torn-record-taken": "does not verify the checksum of its last log record",
        source: "Pillai et al., All file systems are not created equal, OSDI 2014",
        test: "register" under "kill" at "store",
        finding: "a value that no client wrote",
        mutation: LogDecoder(|| crate::wal::Decoder::IgnoresChecksum);
    Q45 more Easy "repairs-everybody": "sends read repairs to all replicas, including those that are up to date",
        source: "Dynamo §5",
        test: "register" under "none" with "read-repair=on",
        finding: "far more repairs than needed",
        mutation: IsRepaired(|_| true);
    Q46 more Medium "repair-sends-stale-answer": "repairs a replica with the replica's own response",
        source: "two variables mixed up; Dynamo §5",
        test: "register" under "partition,kill" with "read-repair=on",
        finding: "read repairs that repair nothing",
        mutation: RepairsWithResult(|| false);
}
