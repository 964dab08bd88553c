//! Mutants of durability.

use super::super::rules::durability::{Gate, Removal};
use crate::replica::Lsn;
use crate::wal::Decoder;

crate::skeleton::rules::declare_mutants! { "raft":
    R44 core Medium "append-ack-before-fsync": "acknowledges entries before they are durable",
        source: "Jepsen: NATS 2.12.1; paper figure 2",
        test: "set" under "kill,disk-crash" at "acknowledge",
        finding: "a commit without a durable majority (R-I6); acknowledged elements are lost",
        mutation: AppendAckGate(|| Gate::Open);
    R45 core Medium "leader-counts-unsynced-self": "as leader, counts its own entries before they are durable",
        source: "etcd #14370; thesis §10.2.1",
        test: "set" under "kill,disk-crash,partition-one" at "acknowledge",
        finding: "a commit beyond the leader's durable log (R-I8, R-I6); acknowledged elements are lost",
        mutation: LeaderHolds(|_, last| last);
    R46 more Hard "hardstate-fsync-skipped": "sends a vote before it is durable",
        source: "raft-rs #372; paper figure 2",
        test: "append" under "kill,disk-crash,partition-flapping" at "vote" with "prevote=off",
        finding: "a vote counted twice (R-I7), two leaders in one term (R-I1)",
        mutation: VoteGate(|| Gate::Open);
    R47 core Hard "truncate-front-to-back": "truncates a conflicting suffix entry by entry, oldest first",
        source: "braft #119",
        test: "append" under "partition-minority,kill,disk-crash" at "truncate" with "prevote=off",
        finding: "a hole in the log on recovery (R-I3): the node refuses to start",
        mutation: Removing(|| Removal::FrontToBack);
    R48 more Medium "log-dropped-before-snapshot-durable": "drops the log before the snapshot is durable",
        source: "RedisRaft #43; etcd #11888",
        test: "set" under "kill,disk-crash" at "snapshot" with "snapshot-every=20", "snapshot-keep=0",
        finding: "a hole in the log on recovery (R-I3); acknowledged elements are lost",
        mutation: ReleaseAfter(|_| Lsn(0));
    R49 core Medium "corruption-treated-as-end-of-log":
        "truncates its log at a corrupt record and continues as a voter",
        source: "Jepsen: NATS 2.12.1; NuRaft #185; Protocol-Aware Recovery, FAST 2018",
        test: "set" under "disk-flipped-bit,partition" at "rot",
        finding: "acknowledged elements are lost (R-I6)",
        mutation: LogDecoder(|| Decoder::TruncatesAtDamage);
    R91 more Medium "restart-brings-back-removed-entries": "restores truncated entries when it restarts",
        source: "paper figure 2, AppendEntries 3",
        test: "append" under "partition-leader,kill" at "truncate",
        finding: "logs disagree on the predecessor of an entry (R-I3)",
        mutation: ReplaysRemovals(|| false);
    R92 more Medium "torn-record-taken": "does not verify the checksum of its last log record",
        source: "Pillai et al., All file systems are not created equal, OSDI 2014",
        test: "append" under "kill" at "append",
        finding: "one entry with two payloads (R-I3)",
        mutation: LogDecoder(|| Decoder::IgnoresChecksum);
    R99 more Easy "torn-header-is-fatal": "does not start if its log ends within the header of a record",
        source: "Pillai et al., All file systems are not created equal, OSDI 2014",
        test: "append" under "kill,disk-crash",
        finding: "a node does not start after a crash",
        mutation: LogDecoder(|| Decoder::NeedsWholeHeader);
    R100 more Medium "stale-record-replayed": "replays an old record that a crash exposed at the end of its log",
        source: "Pillai et al., All file systems are not created equal, OSDI 2014",
        test: "append" under "kill,disk-crash",
        finding: "a term, a vote or an entry is rolled back (R-I7, R-I3)",
        mutation: LogDecoder(|| Decoder::IgnoresPositions);
    R101 more Medium "restart-forgets-lease": "votes immediately after a restart, while the leader's lease lasts",
        source: "thesis §6.4.1",
        test: "register" under "none" at "restart" with "reads=lease", "check-quorum=off",
        finding: "a stale read (R-I11)",
        mutation: BacksLeaseAfterRestart(|_| false);
}
