//! Mutants of snapshots.

crate::skeleton::rules::declare_mutants! { "raft":
    R52 core Medium "snapshot-omits-sessions": "omits client sessions from snapshots",
        source: "thesis §6.3; RedisRaft RR-185",
        test: "counter" under "partition-one,kill" with "snapshot-every=10", "snapshot-keep=0",
        finding: "a snapshot differs from the state (R-I12); increments are applied twice",
        mutation: KeepsSessions(|_| false);
    R53 more Medium "snapshot-omits-config": "writes the initial configuration into every snapshot",
        source: "openraft 447dc11c; etcd e515a67",
        test: "register" under "membership,partition-one" at "members" with "snapshot-every=20", "snapshot-keep=0",
        finding: "a configuration that is not the committed one (R-I10)",
        mutation: SnapshotHoldsConfig(|_| false);
    R54 core Medium "install-older-snapshot": "installs a snapshot that is behind its commit index",
        source: "etcd #1763; openraft eed681d5",
        test: "append" under "packets,partition-one" at "snapshot" with "snapshot-every=20", "snapshot-keep=0",
        finding: "commit and applied index decrease (R-I8); stale reads",
        mutation: InstallsSnapshot(|_, _| true);
    R55 core Hard "install-discards-matching-suffix": "drops the whole log when it installs a snapshot",
        source: "paper figure 13, rule 6; etcd #1763",
        test: "set" under "packets,kill" at "snapshot" with "snapshot-every=5", "snapshot-keep=0",
        finding: "a majority loses acknowledged entries (R-I6); elements are lost",
        mutation: KeepsSuffix(|_| false);
    R57 more Medium "snapshot-last-term-lost": "labels snapshots with term 0",
        source: "JDRaftKeeper #4; hashicorp/raft #84",
        test: "register" under "partition-one,kill" with "snapshot-every=20", "snapshot-keep=0",
        finding: "a snapshot of an uncommitted entry (R-I5), a follower that rejects every append",
        mutation: SnapshotLabelTerm(|_| 0);
    R58 core Medium "snapshot-labelled-with-commit-index":
        "labels a snapshot with the commit index instead of the applied index",
        source: "openraft 89bb48f8",
        test: "set" under "kill,partition-one" with "snapshot-every=10", "snapshot-keep=0", "apply-delay-us=5000",
        finding: "a snapshot differs from the state at its index (R-I12); elements are lost",
        mutation: SnapshotLabel(|_, commit| commit);
    R61 more Medium "term-from-snapshot": "sets its term to a snapshot's last term",
        source: "WRaft #118",
        test: "register" under "partition-one,partition-leader" with "snapshot-every=20", "snapshot-keep=0",
        finding: "a term decreases (R-I7)",
        mutation: TermAfterInstall(|_, last_included_term| last_included_term);
    R90 more Medium "install-keeps-conflicting-suffix":
        "keeps the entries after a snapshot although its log conflicts with the snapshot's last entry",
        source: "paper figure 13, rules 6 and 7",
        test: "append" under "partition-leader,partition-one" at "snapshot" with "snapshot-every=5", "snapshot-keep=0",
        finding: "logs disagree on the predecessor of an entry (R-I3)",
        mutation: KeepsSuffix(|_| true);
}
