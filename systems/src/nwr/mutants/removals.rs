//! Mutants of deletes and tombstone purging.

use std::time::Duration;

crate::skeleton::rules::planted_bugs! { "nwr":
    Q20 core Medium "tombstone-gc-early": "forgets a removal before all replicas know of it",
        source: "Scylla #8970; riak_kv #1094",
        test: "delete" under "partition,pause" at "store" with "anti-entropy-ms=100",
        finding: "a removed value comes back (Q-I1)",
        mistake: KeepsTombstone(|_, age, _| age < Duration::from_millis(150));
    Q30 more Easy "write-below-forgotten-removal":
        "writes a version above what it has read, though a greater removal was forgotten",
        source: "this store, before it kept how far it had forgotten",
        test: "delete" under "partition,pause" at "store" with "gc-grace-ms=20", "anti-entropy-ms=100",
        finding: "an acknowledged write is hidden by the removal before it",
        mistake: Floor(|held, _| held);
    Q31 more Easy "takes-what-was-forgotten":
        "takes an old version from a late message or a hint after it has forgotten the removal",
        source: "Cassandra: zombies, where a replica is repaired after gc_grace_seconds",
        test: "delete" under "partition,pause" at "store" with "gc-grace-ms=20", "anti-entropy-ms=100",
        finding: "a removed value comes back (Q-I1)",
        mistake: MayTake(|_, _| true);
    Q32 more Medium "reads-across-forgetting":
        "answers a read from an old answer, though a later one may have forgotten the removal",
        source: "this store, before its readers asked again",
        test: "delete" under "partition,pause" at "store" with "gc-grace-ms=1", "anti-entropy-ms=100",
        finding: "a read returns what was removed before it began",
        mistake: AsksAnew(|_| false);
}
