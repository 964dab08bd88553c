//! Mutants of reads.

crate::skeleton::rules::planted_bugs! { "paxos":
    P35 more Medium "lease-drift-ignored": "takes the whole time of its lease, though clocks drift",
        source: "TiKV #964",
        test: "register" under "clock,partition-leader" at "lease" with "reads=lease", "lease-drift-ppm=200000",
        finding: "a leader beside a lease (P-I7), a stale read (P-I11)",
        mistake: LeaseLength(|timeout, _| timeout);
    P36 more Medium "lease-read-before-recovery":
        "reads by its lease before it has recovered what earlier leaders may have got chosen",
        source: "Paxos Made Live §5.2",
        test: "register" under "partition-leader,kill" at "lead" with "reads=lease",
        finding: "a stale read (P-I11)",
        mistake: MayRead(|_| true);
    P41 more Easy "read-at-any-replica": "answers reads from whatever it has executed",
        source: "lecture notes on Paxos; Paxos Made Live §5.2",
        test: "register" under "none",
        finding: "a stale read (P-I11)",
        mistake: MayReadAnywhere(|| true);
}
