//! Mutants of the learner.

crate::skeleton::rules::planted_bugs! { "paxos":
    P27 core Easy "execute-past-holes": "executes what is chosen without waiting for the slots before it",
        source: "PMMC §2",
        test: "append" under "packets",
        finding: "executed out of order, different states (P-I6)",
        mistake: MayExecute(|_, _| true);
    P31 core Medium "commit-notice-trusts-local-value":
        "takes whatever it has accepted in a slot for what is chosen there",
        source: "KAFKA-14704; Paxos Made Simple §2.2",
        test: "append" under "partition-leader,packets" at "accept",
        finding: "learned and not chosen (P-I6)",
        mistake: OwnVoteIsChosen(|_, _| true);
    P32 core Easy "two-slots-executed-twice": "executes a command again that is chosen in two slots",
        source: "PMMC §2.1",
        test: "counter" under "partition-leader,kill",
        finding: "a request takes effect twice (P-I10)",
        mistake: WasApplied(|_, _| false);
}
