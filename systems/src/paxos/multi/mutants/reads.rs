//! Mutants of reads.

crate::skeleton::rules::declare_mutants! { "paxos":
    P35 more Medium "lease-drift-ignored": "uses its full lease without allowing for clock drift",
        source: "TiKV #964",
        test: "register" under "clock,partition-leader" at "lease" with "reads=lease", "lease-drift-ppm=200000",
        finding: "a new leader during another's lease (P-I7), a stale read (P-I11)",
        mutation: LeaseLength(|timeout, _| timeout);
    P36 more Medium "lease-read-before-recovery":
        "reads under its lease before it has recovered earlier leaders' slots",
        source: "Paxos Made Live §5.2",
        test: "register" under "partition-leader,kill" at "lead" with "reads=lease",
        finding: "a stale read (P-I11)",
        mutation: MayRead(|_| true);
    P41 more Easy "read-at-any-replica": "serves reads from its local state on any node",
        source: "lecture notes on Paxos; Paxos Made Live §5.2",
        test: "register" under "none",
        finding: "a stale read (P-I11)",
        mutation: MayReadAnywhere(|| true);
}
