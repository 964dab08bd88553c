//! Mutants of the participant.

crate::skeleton::rules::planted_bugs! { "2pc":
    T04 core Medium "prepare-not-durable": "votes yes on what it has only in memory",
        source: "BHG §7.4; prepared state that was kept in memory",
        test: "commit" under "kill,disk-crash" at "vote",
        finding: "a transaction is done in part (atomicity)",
        mistake: VoteIsWritten(|| false);
    T05 core Medium "participant-aborts-in-doubt": "rolls back what it voted yes on when it hears no more",
        source: "CUBRID #7919; MySQL before 5.7.7, bug 12161; lecture notes on 2PC",
        test: "commit" under "kill,partition" at "tell",
        finding: "a transaction is done in part (atomicity)",
        mistake: DecidesAlone(|_, _| Some(false));
    T06 more Easy "participant-commits-in-doubt": "commits what it voted yes on when it hears no more",
        source: "the rule of 3PC where it does not belong; lecture notes on 3PC",
        test: "commit" under "kill,partition" at "vote",
        finding: "a transaction is done in part (atomicity)",
        mistake: DecidesAlone(|_, _| Some(true));
    T07 core Easy "locks-released-at-prepare": "lets go of its rows as soon as it has voted",
        source: "BHG §7.1, strict two-phase locking",
        test: "commit" under "none",
        finding: "a transaction that was acknowledged is not done (answers)",
        mistake: IsHeld(|_| false);
    T09 core Medium "late-prepare-accepted": "votes yes on a transaction that it knows to be aborted",
        source: "KIP-890, KAFKA-9144; TiKV #16620; Seata #4073",
        test: "commit" under "packets" at "late" with "presume=nothing", "termination=wait",
        finding: "rows are held for ever: reads of them fail",
        mistake: Refuses(|_| false);
    T11 more Easy "commit-not-idempotent": "does again what it is told again",
        source: "hygiene",
        test: "commit" under "packets",
        finding: "a transaction that was acknowledged is not done (answers)",
        mistake: DoesAgain(|commit| commit);
    T12 core Medium "cooperative-termination-guesses":
        "aborts when every participant that answers voted yes and does not know the outcome",
        source: "BHG §7.4, cooperative termination",
        test: "commit" under "partition" at "tell",
        finding: "a transaction is done in part (atomicity)",
        mistake: DecidesAmongTheUncertain(|others| (others > 0).then_some(false));
}
