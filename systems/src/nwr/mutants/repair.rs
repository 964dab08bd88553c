//! Mutants of replica repair.

crate::skeleton::rules::planted_bugs! { "nwr":
    Q01 core Medium "no-write-back": "an atomic read returns without storing what it found",
        source: "ABD",
        test: "register" under "partition" at "half" with "reads=abd",
        finding: "fewer than W replicas hold what was returned (E6), a new value and then an old one",
        mistake: WritesBack(|_| false);
    Q02 core Medium "write-back-not-awaited": "an atomic read returns while what it found is being stored",
        source: "Cassandra: read repair that does not block",
        test: "register" under "packets" at "half" with "reads=abd",
        finding: "fewer than W replicas hold what was returned (E6), a new value and then an old one",
        mistake: AwaitsWriteBack(|| false);
    Q18 core Medium "read-repair-new-timestamp": "brings replicas up to date under a fresh version",
        source: "ABD: what is written back keeps its tag",
        test: "register" under "packets" at "half",
        finding: "a value under two versions (Q-I2), a write that was overwritten by an older one",
        mistake: RepairTag(|_, fresh| fresh);
    Q15 more Medium "hints-volatile": "keeps what others missed in memory only",
        source: "Dynamo §4.6",
        test: "register" under "kill,partition" at "store"
            with "anti-entropy-ms=0", "read-repair=off", "hint-after-ms=20",
        finding: "replicas that stay different (Q-I5)",
        mistake: HintIsDurable(|| false);
    Q28 more Easy "anti-entropy-one-way-older": "takes the older version when two replicas compare",
        source: "Demers et al., 1987: push and pull",
        test: "register" under "packets" with "anti-entropy-ms=100",
        finding: "a replica's version fell (Q-I1)",
        mistake: TakesFromPeer(|theirs, mine| mine.is_some_and(|mine| theirs < mine));
    Q40 more Medium "replay-begins-late": "begins to replay its log one record too late",
        source: "an index that is off by one",
        test: "register" under "kill" at "store" with "snapshot-every=20", "anti-entropy-ms=0",
        finding: "a replica's version fell while it was down (Q-I1)",
        mistake: Replays(|record, snapshot| record > snapshot + 1);
    Q41 more Medium "torn-record-taken": "takes the last record of its log without looking at the checksum",
        source: "Pillai et al., All file systems are not created equal, OSDI 2014",
        test: "register" under "kill" at "store",
        finding: "a value that nobody wrote",
        mistake: ChecksRecords(|| false);
    Q45 more Easy "repairs-everybody": "after a read stores at every replica what it read, also where it was",
        source: "Dynamo §5",
        test: "register" under "none" with "read-repair=on",
        finding: "many more repairs than there should be",
        mistake: IsRepaired(|_| true);
    Q46 more Medium "repair-sends-stale-answer": "repairs a replica with the replica's own answer",
        source: "two variables mixed up; Dynamo §5",
        test: "register" under "partition,kill" with "read-repair=on",
        finding: "read repairs that repair nothing",
        mistake: RepairsWithResult(|| false);
}
