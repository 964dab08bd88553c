//! Mutants of quorum counting.

use super::super::rules::quorums::{AckGate, PartialWriteAnswer};

crate::skeleton::rules::declare_mutants! { "nwr":
    Q05 core Easy "ack-on-send": "counts a replica as soon as the write was sent to it",
        source: "MongoDB 2.4 (Jepsen): an error counted as a success",
        test: "register" under "partition,packets",
        finding: "an acknowledged write that was not durable (Q-I3)",
        mutation: CountsWhenSent(|| true);
    Q06 core Medium "ack-before-durable": "a replica acknowledges a write before it is durable",
        source: "NATS 2.12.1 (Jepsen)",
        test: "register" under "kill" at "store",
        finding: "an acknowledged write that was not durable (Q-I3), a stale read",
        mutation: AckGate(|| AckGate::AtOnce);
    Q07 core Medium "duplicate-replica-counted": "counts duplicate responses from a replica",
        source: "Paxos acceptors counted twice (P08)",
        test: "register" under "packets,pause",
        finding: "fewer than W or R distinct replicas (Q-I4, E2)",
        mutation: CountsAgain(|_| true);
    Q08 core Medium "errors-count-as-replies": "counts errors and timeouts as \"not found\" responses",
        source: "riak_kv #679: a local error treated as not found",
        test: "register" under "partition,kill",
        finding: "fewer than R replicas responded (E2), a stale read",
        mutation: CountsAsAnswer(|_| true);
    Q13 core Easy "sloppy-counts-hints": "counts a fallback node in a strict quorum",
        source: "Dynamo §4.6; Riak (Jepsen)",
        test: "register" under "partition" with "w=3", "r=1", "hint-after-ms=20",
        finding: "fewer than W of the key's replicas (E2), a stale read",
        mutation: CountsStandIn(|_| true);
    Q16 core Easy "partial-write-reported-fail": "reports a write that missed its quorum as definitely failed",
        source: "Scylla 4.2 (Jepsen): aborted reads",
        test: "register" under "partition" at "store",
        finding: "a failed write is read",
        mutation: ShortOfQuorum(|_| PartialWriteAnswer::Refused);
    Q17 more Easy "partial-write-reported-ok": "reports a write that missed its quorum as successful",
        source: "MongoDB 2.4 (Jepsen)",
        test: "register" under "partition" at "store",
        finding: "fewer than W replicas (E2), a stale read",
        mutation: ShortOfQuorum(|_| PartialWriteAnswer::Done);
    Q29 more Easy "quorum-sum-geq": "treats W + R = N as a strict quorum",
        source: "Gifford §2: more than N",
        test: "register" under "packets" with "w=1",
        finding: "a stale read",
        mutation: Intersect(|w, r, n| w + r >= n);
    Q24 core Easy "serve-before-transfer": "reads from a key's new replicas before they have the data",
        source: "riak_kv #1754; Scylla 4.2 (Jepsen)",
        test: "register" under "membership" at "view",
        finding: "a stale read after a change of the ring (Q-I4)",
        mutation: ReadsFromNew(|changing| changing);
    Q25 core Medium "mixed-epoch-quorum": "counts replicas of the old and the new ring in one quorum",
        source: "Scylla #5251",
        test: "register" under "membership,partition" at "view",
        finding: "fewer than W replicas of one ring (E2)",
        mutation: IsMet(|met| met.anybody >= met.need);
    H14 core Easy "ring-join-without-transfer": "ends a change of the ring before the data has moved",
        source: "riak_kv #1754; Scylla 4.2 (Jepsen)",
        test: "register" under "membership" at "view",
        finding: "a stale read after a change of the ring (H-I7)",
        mutation: MayFinishChange(|_| true);
    H15 core Medium "ring-stale-view-accepted": "serves requests of any epoch",
        source: "riak_kv #1754",
        test: "register" under "membership,partition" at "view",
        finding: "a request of another epoch was served (H-I8)",
        mutation: AcceptsEpoch(|_, _| true);
    H16 more Easy "ring-remove-drops-data": "does not fetch the keys that it takes over from a leaving member",
        source: "Dynamo §4.9",
        test: "register" under "membership,partition" at "view"
            with "anti-entropy-ms=0", "read-repair=off", "handoff=off",
        finding: "a stale read after a change of the ring (H-I7)",
        mutation: MustPull(|joins| joins);
    Q47 more Medium "transfer-sends-one-page": "ends a data transfer after its first page",
        source: "a missing pagination loop",
        test: "register" under "membership"
            with "page-keys=1", "anti-entropy-ms=0", "read-repair=off", "handoff=off",
        finding: "a stale read after a change of the ring (H-I7)",
        mutation: IsLastPage(|_| true);
    Q42 more Medium "wish-ignored": "ignores the quorum size that the client requests",
        source: "Riak: r and w of a request",
        test: "register" under "partition",
        finding: "fewer replicas responded than the client requested (Q-I4), a stale read",
        mutation: Needed(|_, usual| usual);
    Q43 more Medium "wish-lowers-only": "honours the client's quorum size only if it is smaller than the default",
        source: "Riak: r and w of a request",
        test: "register" under "partition",
        finding: "fewer replicas responded than the client requested (Q-I4), a stale read",
        mutation: Needed(|wished, usual| wished.map_or(usual, |wished| wished.min(usual)));
    Q44 more Hard "renewed-again": "lets a view that it requested long ago clear its data after it has recovered",
        source: "a request that is executed twice",
        test: "register" under "packets" at "wipe",
        finding: "a replica loses acknowledged writes (Q-I1), a stale read",
        mutation: IsRenewed(|named, _| named);
}
