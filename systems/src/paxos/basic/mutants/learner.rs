//! Mutants of the learner.

crate::skeleton::rules::planted_bugs! { "basic-paxos":
    P15 core Easy "learner-minority":
        "takes a value for chosen that half of the acceptors have accepted, rounded down",
        source: "Paxos Made Simple §2.2; MultiPaxos-SMR specification",
        test: "once" under "none",
        finding: "learned and not chosen (P-I6)",
        mistake: LearnerNeeds(|_, acceptors| acceptors / 2);
    P16 core Hard "learner-counts-across-ballots":
        "counts the acceptors of a value in whatever ballot they accepted it",
        source: "Paxos Made Simple §2.2",
        test: "once" under "packets,kill" at "accept",
        finding: "learned and not chosen (P-I6)",
        mistake: CountTogether(|_, _| true);
}
