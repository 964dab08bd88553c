//! Mutants of the acceptor.

use crate::paxos::Ballot;

crate::skeleton::rules::declare_mutants! { "paxos":
    P28 core Medium "promise-per-slot": "applies its promise only to slots in which it has already accepted a value",
        source: "Paxos Made Simple §3; lecture notes on Paxos",
        test: "register" under "partition-leader,pause" at "lead",
        finding: "a vote below a promise (P-I4)",
        mutation: PromiseForNewSlot(|_| Ballot::NONE);
    P06m more Easy "accept-ignores-promise": "accepts in any ballot",
        source: "Paxos Made Simple §2.2, P1a",
        test: "register" under "partition-leader,pause" at "lead",
        finding: "a vote below a promise (P-I4)",
        mutation: MayAccept(|_, _| true);
    P37 core Medium "trimmed-slot-reported-empty":
        "does not report trimmed slots to a candidate",
        source: "Scylla #6149; Paxos Made Simple §2.2",
        test: "append" under "partition-one,kill" at "snapshot" with "snapshot-every=10", "snapshot-keep=0",
        finding: "reports no vote for a slot that is chosen (P-I8)",
        mutation: ReportedTrim(|_| 0);
    P34 core Medium "lease-not-enforced-by-acceptors": "promises to others while the leader has a lease",
        source: "Paxos Made Live §5.2",
        test: "register" under "partition,packets" at "lease" with "reads=lease",
        finding: "a new leader during another's lease (P-I7), a stale read (P-I11)",
        mutation: LeaseRefuses(|_| false);
    P47 more Medium "restart-forgets-lease": "promises immediately after a restart, while the leader's lease lasts",
        source: "Paxos Made Live §5.2",
        test: "register" under "none" at "restart" with "reads=lease",
        finding: "a new leader during another's lease (P-I7), a stale read (P-I11)",
        mutation: BacksLeaseAfterRestart(|_| false);
    P40 core Medium "amnesiac-acceptor-votes": "promises and votes again after its disk was lost",
        source: "Paxos Made Live §5.1; Kafka #302",
        test: "set" under "partition,packets" at "wipe",
        finding: "an unsafe proposal (P-I5), two values are chosen (P-I1)",
        mutation: MayUseVote(|_| true);
    P46 more Medium "log-dropped-before-snapshot-durable": "deletes its log before the snapshot that covers it is durable",
        source: "Pillai et al., All file systems are not created equal, OSDI 2014",
        test: "append" under "kill,disk-crash" at "snapshot" with "snapshot-every=5", "snapshot-keep=0",
        finding: "an acceptor restarts without its votes (P-I4)",
        mutation: ReleaseAfter(|_| crate::replica::Lsn(0));
}
