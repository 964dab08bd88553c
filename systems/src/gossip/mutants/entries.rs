//! Mutants of versioning and merging.

use std::time::Duration;

crate::skeleton::rules::planted_bugs! { "gossip":
    G01 core Easy "merge-takes-sender": "takes what it is told, though it holds something newer",
        source: "Demers et al., 1987, §1.1",
        test: "view" under "packets",
        finding: "a node's version fell (G-I1)",
        mistake: Takes(|_, _| true);
    G02 more Easy "version-not-bumped": "gives a new value the version of the one that it takes the place of",
        source: "memberlist 2595b7e: changed metadata under the same incarnation",
        test: "view" under "none",
        finding: "a version with two values (G-I2)",
        mistake: Counter(|clock, held| held.unwrap_or(clock + 1));
    G03 core Easy "tie-without-tiebreak": "keeps its own of two versions with the same counter",
        source: "Cassandra (Jepsen): equal timestamps",
        test: "view" under "partition",
        finding: "nodes that never agree (G-I3, C-CONV)",
        mistake: Takes(|theirs, mine| mine.is_none_or(|mine| theirs.counter > mine.counter));
    G04 core Easy "no-tombstones": "removes what it holds of a key, and remembers nothing",
        source: "Demers et al., 1987, §2",
        test: "view" under "none",
        finding: "a removed value comes back (C-CONV)",
        mistake: RemembersRemovals(|| false);
    G05 core Medium "tombstone-expires-early": "forgets a removal while a node may not have heard of it",
        source: "Demers et al., 1987, §2.1; Scylla #8970",
        test: "view" under "partition" with "anti-entropy-ms=50",
        finding: "a removed value comes back (C-CONV)",
        mistake: KeepsRemoval(|age, _| age < Duration::from_millis(150));
    G12 more Easy "unchecked-corruption": "takes entries without verifying their checksum",
        source: "Amazon S3, outage of 20 July 2008",
        test: "view" under "none" with "bit-flips-ppm=10000",
        finding: "a value that nobody wrote (G-I2)",
        mistake: Accepts(|_| true);
    G40 more Medium "replay-begins-late": "begins to replay its log one record too late",
        source: "an index that is off by one",
        test: "register" under "kill" with "snapshot-every=20",
        finding: "a version fell while its node was down (G-I1)",
        mistake: Replays(|record, snapshot| record > snapshot + 1);
    G41 more Medium "snapshot-omits-learnt-entries": "leaves what others wrote out of its snapshots",
        source: "replicated state taken for a cache",
        test: "register" under "kill" with "snapshot-every=20",
        finding: "a version fell while its node was down (G-I1)",
        mistake: SnapshotHolds(|written_here| written_here);
    K02 more Easy "minority-accepts-conditional-writes": "answers a compare-and-set from its own state",
        source: "Gilbert and Lynch, 2002",
        test: "view" under "partition",
        finding: "two clients that both set a key from nil",
        mistake: ComparesLocally(|| true);
}
