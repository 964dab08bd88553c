//! Mutants of the broadcast phase.

use super::super::rules::broadcast::next;
use super::super::types::Zxid;
use crate::skeleton::rules::Gate;

crate::skeleton::rules::declare_mutants! { "zab":
    Z32 core Medium "ack-before-fsync": "acknowledges transactions before they are durable",
        source: "paper, step f.3.1",
        test: "set" under "kill,disk-crash" at "acknowledge",
        finding: "a commit without a quorum (Z-I4); lost elements",
        mutation: AckGate(|| Gate::Open);
    Z33 core Easy "commit-on-half": "commits with the acknowledgements of half of the voters",
        source: "paper, step l.3.2",
        test: "set" under "partition" at "acknowledge",
        finding: "a commit without a quorum (Z-I4); lost elements",
        mutation: CommitQuorum(|voters| (voters / 2).max(1));
    Z34 core Medium "observer-acks-counted": "sends proposals to observers and counts their acknowledgements",
        source: "ZOOKEEPER-2959",
        test: "set" under "partition" at "lead" with "observers=2",
        finding: "a commit without a quorum (Z-I4)",
        mutation: Participates(|_| true);
    Z35 more Medium "stale-proposal-accepted": "accepts messages from an earlier session",
        source: "paper §III-A; ZOOKEEPER-4712",
        test: "register" under "partition-flapping,pause" at "lead",
        finding: "a node's transactions differ from the committed ones (Z-I2, Z-I8)",
        mutation: Accepts(|_, _| true);
    Z42 core Medium "non-idempotent-txn-log": "logs the operation instead of its result",
        source: "Hunt et al., ATC 2010, §4.1; ZOOKEEPER-3144; ZOOKEEPER-3249",
        test: "counter" under "kill" at "snapshot" with "snapshot-every=5", "piece-keys=1", "snapshot-pause-us=20000",
        finding: "the state differs from a replay of the log (Z-I10); operations take effect twice",
        mutation: LogsOperation(|| true);
    Z44 more Easy "counter-overflow-into-epoch": "lets the counter overflow into the epoch",
        source: "ZOOKEEPER-1277",
        test: "register" under "none" with "counter-limit=20",
        finding: "a transaction in an epoch that no node accepted (Z-I3, Z-I6)",
        mutation: Next(|last, epoch, limit| next(last, epoch, limit).or(Some(Zxid::new(last.epoch + 1, 0))));
    Z45 more Easy "leader-serves-without-quorum": "as leader, never checks whether a quorum still responds",
        source: "ZooKeeper's Leader.lead",
        test: "register" under "partition-leader",
        finding: "clients of an isolated leader wait until they time out (availability)",
        mutation: MustGiveUp(|_| false);
    Z48 more Easy "txn-proposed-in-part": "proposes only the first of the changes that a transaction made",
        source: "Hunt et al., ATC 2010, §4.1",
        test: "bank" under "none",
        finding: "money is lost or created (bank)",
        mutation: Proposes(|changes| changes.min(1));
    Z49 more Easy "prepares-on-committed-state":
        "prepares transactions against the committed state, ignoring outstanding proposals",
        source: "Hunt et al., ATC 2010, §4.1",
        test: "txn-append" under "none",
        finding: "lost updates; the state differs from a replay of the log (Z-I10)",
        mutation: PreparesAhead(|| false);
    Z50 more Medium "log-dropped-before-snapshot-durable": "deletes its log before the snapshot that covers it is durable",
        source: "Pillai et al., All file systems are not created equal, OSDI 2014",
        test: "append" under "kill,disk-crash" at "snapshot" with "snapshot-every=5", "snapshot-keep=0",
        finding: "a committed transaction is lost (Z-I4)",
        mutation: ReleaseAfter(|_| crate::replica::Lsn(0));
}
