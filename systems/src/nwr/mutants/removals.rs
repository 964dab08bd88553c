//! Mutants of deletes and tombstone purging.

use std::time::Duration;

crate::skeleton::rules::declare_mutants! { "nwr":
    Q20 core Medium "tombstone-gc-early": "purges a tombstone before all replicas have it",
        source: "Scylla #8970; riak_kv #1094",
        test: "delete" under "partition,pause" at "store" with "anti-entropy-ms=100",
        finding: "a deleted value reappears (Q-I1)",
        mutation: KeepsTombstone(|_, age, _| age < Duration::from_millis(150));
    Q30 more Easy "write-below-forgotten-removal":
        "ignores purged tombstones when it chooses a new version",
        source: "an earlier version of this store, without the floor of purged tombstones",
        test: "delete" under "partition,pause" at "store" with "gc-grace-ms=20", "anti-entropy-ms=100",
        finding: "an earlier delete hides an acknowledged write",
        mutation: Floor(|held, _| held);
    Q31 more Easy "takes-what-was-forgotten":
        "accepts an old version from a late message or hint after purging its tombstone",
        source: "Cassandra: zombies, where a replica is repaired after gc_grace_seconds",
        test: "delete" under "partition,pause" at "store" with "gc-grace-ms=20", "anti-entropy-ms=100",
        finding: "a deleted value reappears (Q-I1)",
        mutation: MayTake(|_, _| true);
    Q32 more Medium "reads-across-forgetting":
        "returns an old response although a later responder may have purged its tombstone",
        source: "an earlier version of this store, whose readers did not retry",
        test: "delete" under "partition,pause" at "store" with "gc-grace-ms=1", "anti-entropy-ms=100",
        finding: "a read returns a value that was deleted before it began",
        mutation: AsksAnew(|_| false);
}
