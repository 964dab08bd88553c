//! Mutants of versioning and merging.

use std::time::Duration;

crate::skeleton::rules::declare_mutants! { "gossip":
    G01 core Easy "merge-takes-sender": "accepts a received version although its own is newer",
        source: "Demers et al., 1987, §1.1",
        test: "view" under "packets",
        finding: "a node's version decreases (G-I1)",
        mutation: Takes(|_, _| true);
    G02 more Easy "version-not-bumped": "gives a new value the version of the value that it replaces",
        source: "memberlist 2595b7e: changed metadata under the same incarnation",
        test: "view" under "none",
        finding: "a version with two values (G-I2)",
        mutation: Counter(|clock, held| held.unwrap_or(clock + 1));
    G03 core Easy "tie-without-tiebreak": "keeps its own version when the counters are equal",
        source: "Cassandra (Jepsen): equal timestamps",
        test: "view" under "partition",
        finding: "nodes never converge (G-I3, C-CONV)",
        mutation: Takes(|theirs, mine| mine.is_none_or(|mine| theirs.counter > mine.counter));
    G04 core Easy "no-tombstones": "deletes a key without leaving a tombstone",
        source: "Demers et al., 1987, §2",
        test: "view" under "none",
        finding: "a deleted value reappears (C-CONV)",
        mutation: RemembersRemovals(|| false);
    G05 core Medium "tombstone-expires-early": "purges a tombstone before all nodes may have received it",
        source: "Demers et al., 1987, §2.1; Scylla #8970",
        test: "view" under "partition" with "anti-entropy-ms=50",
        finding: "a deleted value reappears (C-CONV)",
        mutation: KeepsRemoval(|age, _| age < Duration::from_millis(150));
    G12 more Easy "unchecked-corruption": "accepts entries without verifying their checksum",
        source: "Amazon S3, outage of 20 July 2008",
        test: "view" under "none" with "bit-flips-ppm=10000",
        finding: "a value that no client wrote (G-I2)",
        mutation: Accepts(|_| true);
    G40 more Medium "replay-begins-late": "skips the first record when it replays its log",
        source: "an off-by-one error",
        test: "register" under "kill" with "snapshot-every=20",
        finding: "a version decreases across a restart (G-I1)",
        mutation: Replays(|record, snapshot| record > snapshot + 1);
    G41 more Medium "snapshot-omits-learnt-entries": "omits other nodes' writes from its snapshots",
        source: "replicated state treated as a cache",
        test: "register" under "kill" with "snapshot-every=20",
        finding: "a version decreases across a restart (G-I1)",
        mutation: SnapshotHolds(|written_here| written_here);
    K02 more Easy "minority-accepts-conditional-writes": "decides a compare-and-set from its local state",
        source: "Gilbert and Lynch, 2002",
        test: "view" under "partition",
        finding: "two clients both set a key from nil",
        mutation: ComparesLocally(|| true);
}
