//! Mutants of the synchronisation phase.

use super::super::rules::synchronisation::{NewLeaderTiming, SyncPoint, how};
use super::super::types::SyncMode;
use crate::skeleton::rules::Gate;

crate::skeleton::rules::declare_mutants! { "zab":
    Z16 more Medium "current-epoch-set-at-uptodate":
        "adopts the epoch at UPTODATE, after it has acknowledged the history",
        source: "ZOOKEEPER-1282",
        test: "register" under "kill,partition" at "sync",
        finding: "an acknowledgement without the epoch (Z-I7)",
        mutation: AdoptsAt(|moment| moment == SyncPoint::UpToDate);
    Z17 core Hard "current-epoch-before-history": "adopts the epoch before it has the epoch's history",
        source: "ZOOKEEPER-4643",
        test: "set" under "kill,partition" at "sync" with "snapshot-every=0",
        finding: "an epoch lacks committed transactions (Z-I5), a commit is lost (Z-I4); lost elements",
        mutation: AdoptsAt(|moment| moment == SyncPoint::Begun);
    Z19 core Hard "newleader-ack-before-persist": "acknowledges the history before it is durable",
        source: "ZOOKEEPER-3911; ZOOKEEPER-4646; ZOOKEEPER-3023; ZOOKEEPER-4785",
        test: "set" under "kill,disk-crash" at "sync",
        finding: "an acknowledgement without the history (Z-I7); lost elements",
        mutation: NewLeaderGate(|| Gate::Open);
    Z20 core Medium "newleader-sent-too-early": "sends NEWLEADER before the history",
        source: "ZOOKEEPER-3104",
        test: "set" under "kill,partition" at "sync",
        finding: "an acknowledgement without the history (Z-I7)",
        mutation: NewLeaderPlace(|| NewLeaderTiming::BeforeHistory);
    Z21 core Medium "memory-db-retained-across-election":
        "treats its whole log as applied when it loses its leader",
        source: "ZOOKEEPER-2845",
        test: "set" under "partition-leader,partition" at "lead",
        finding: "transactions that are never applied (Z-I10); lost elements",
        mutation: Loaded(|_, last| last);
    Z22 core Medium "diff-without-trunc": "does not truncate a learner's transactions that are missing from the leader's log",
        source: "ZOOKEEPER-1154",
        test: "register" under "partition-leader" at "truncate",
        finding: "a node's transactions differ from the committed ones (Z-I2, Z-I8)",
        mutation: HowTo(|behind| match how(behind) {
            SyncMode::Trunc(_) => SyncMode::Diff,
            right => right,
        });
    Z23 core Medium "trunc-one-too-many": "truncates one transaction too many",
        source: "ZOOKEEPER-1156",
        test: "set" under "partition-leader" at "truncate",
        finding: "a gap in a log (Z-I8), a commit is lost (Z-I4)",
        mutation: Kept(|_, before| before);
    Z25 more Medium "trunc-crosses-epoch":
        "sends TRUNC across an epoch boundary",
        source: "LearnerHandler.queueCommittedProposals",
        test: "register" under "partition-leader,partition-flapping" at "lead",
        finding: "a node's transactions differ from the committed ones (Z-I2, Z-I8)",
        mutation: HowTo(|behind| match (how(behind), behind.common) {
            (SyncMode::Snap, Some(common)) if common >= behind.their_base => SyncMode::Trunc(common),
            (right, _) => right,
        });
    Z26 core Medium "partial-snap-then-diff":
        "keeps a partial state transfer",
        source: "ZOOKEEPER-3642; ZOOKEEPER-2872; ZOOKEEPER-5094",
        test: "set" under "partition-flapping,kill" at "snapshot"
            with "snapshot-every=5", "snapshot-keep=0", "piece-keys=1",
        finding: "the state differs from a replay of the log (Z-I10); lost elements",
        mutation: HalfAStateStays(|half| half);
    Z28 core Hard "committedlog-hole":
        "omits the transactions that it received during synchronisation when it synchronises others",
        source: "ZOOKEEPER-4925",
        test: "set" under "kill,partition" at "sync" with "snapshot-every=0",
        finding: "a gap in a log (Z-I8); lost elements",
        mutation: IsListed(|during_sync| !during_sync);
    Z29 core Medium "sync-applies-outstanding-as-committed":
        "commits its whole log at UPTODATE",
        source: "ZOOKEEPER-4394; ZOOKEEPER-962",
        test: "register" under "kill,partition" at "lead",
        finding: "a commit without a quorum (Z-I2)",
        mutation: CommittedAfterSync(|_, last| last);
    Z30 core Easy "learner-misses-window-commits":
        "sends a learner no proposals before UPTODATE",
        source: "ZOOKEEPER-1551",
        test: "register" under "kill,partition-one",
        finding: "a gap in a log (Z-I8)",
        mutation: HearsProposals(|up_to_date| up_to_date);
}
