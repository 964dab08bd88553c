//! Mutants of the learner.

crate::skeleton::rules::declare_mutants! { "paxos":
    P27 core Easy "execute-past-holes": "executes a chosen slot without waiting for earlier slots",
        source: "PMMC §2",
        test: "append" under "packets",
        finding: "out-of-order execution, different states (P-I6)",
        mutation: MayExecute(|_, _| true);
    P31 core Medium "commit-notice-trusts-local-value":
        "treats its own vote in a slot as the chosen value",
        source: "KAFKA-14704; Paxos Made Simple §2.2",
        test: "append" under "partition-leader,packets" at "accept",
        finding: "a learned value was not chosen (P-I6)",
        mutation: OwnVoteIsChosen(|_, _| true);
    P32 core Easy "two-slots-executed-twice": "executes a command twice if it is chosen in two slots",
        source: "PMMC §2.1",
        test: "counter" under "partition-leader,kill",
        finding: "a request takes effect twice (P-I10)",
        mutation: WasApplied(|_, _| false);
}
