//! Mutants of the leader.

use super::super::rules::leader::Preempted;

crate::skeleton::rules::declare_mutants! { "paxos":
    P24 core Medium "gap-filled-without-phase1-value":
        "as a new leader, fills every gap in its log with a no-op, ignoring reported votes",
        source: "PMMC §3.2; Paxos Made Simple §3",
        test: "append" under "kill,packets" at "accept",
        finding: "an unsafe proposal (P-I5), two values are chosen (P-I1)",
        mutation: FillsWithNoop(|_, accepted_here| !accepted_here);
    P25 core Medium "prepare-from-last-accepted": "prepares only the slots after the last one that it has accepted",
        source: "PMMC §3; Paxos Made Live §4",
        test: "append" under "kill,packets" at "accept",
        finding: "an unsafe proposal (P-I5), two values are chosen (P-I1)",
        mutation: PrepareFrom(|lowest_unchosen, highest_accepted| lowest_unchosen.max(highest_accepted + 1));
    P29 core Medium "skips-phase1-after-preemption":
        "raises its ballot when preempted and continues without new promises",
        source: "PMMC §3",
        test: "register" under "partition-leader,pause" at "lead",
        finding: "an unsafe proposal (P-I5), two values are chosen (P-I1)",
        mutation: AfterPreemption(|| Preempted::RaisesBallot);
    P30 core Medium "accepted-replies-not-matched-to-ballot": "counts a vote of an earlier ballot of its own",
        source: "Paxos Made Simple §2.2; PMMC §3",
        test: "register" under "partition-leader,packets" at "accept",
        finding: "a value is chosen without a quorum (P-I6)",
        mutation: CountsAccepted(|_, _| true);
    P12m more Medium "promises-of-any-ballot": "counts a promise for an earlier ballot of its own",
        source: "Paxos Made Simple §2.2, phase 2a",
        test: "register" under "partition-leader,packets" at "lead",
        finding: "an unsafe proposal (P-I5), two values are chosen (P-I1)",
        mutation: CountsPromise(|_, _| true);
    P33 core Medium "commit-before-reader-invalidation":
        "commits on a majority although a replica with a lease may still read the old state",
        source: "Ceph monitor #7736",
        test: "register" under "packets,partition-one-way" at "read" with "reads=replicas",
        finding: "a stale read (P-I11)",
        mutation: MayChoose(|_| true);
    P39 more Hard "reconfig-immediate": "lets a membership change take effect at the next slot",
        source: "Paxos Made Simple §3; PMMC §4.4; Scylla #5251",
        test: "register" under "membership,partition" at "members" with "alpha=8",
        finding: "quorums that do not intersect (P-I1, P-I6)",
        mutation: EffectiveAt(|slot, _| slot + 1);
}
