//! Mutants of the learner.

crate::skeleton::rules::declare_mutants! { "basic-paxos":
    P15 core Easy "learner-minority":
        "treats a value as chosen once half of the acceptors, rounded down, accepted it",
        source: "Paxos Made Simple §2.2; MultiPaxos-SMR specification",
        test: "once" under "none",
        finding: "a learned value was not chosen (P-I6)",
        mutation: LearnerNeeds(|_, acceptors| acceptors / 2);
    P16 core Hard "learner-counts-across-ballots":
        "counts votes for a value across different ballots",
        source: "Paxos Made Simple §2.2",
        test: "once" under "packets,kill" at "accept",
        finding: "a learned value was not chosen (P-I6)",
        mutation: CountTogether(|_, _| true);
}
