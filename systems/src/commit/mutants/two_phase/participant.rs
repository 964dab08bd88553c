//! Mutants of the participant.

crate::skeleton::rules::declare_mutants! { "2pc":
    T04 core Medium "prepare-not-durable": "votes yes without persisting its prepared state",
        source: "BHG §7.4; prepared state that was kept in memory",
        test: "commit" under "kill,disk-crash" at "vote",
        finding: "a transaction takes effect partially (atomicity)",
        mutation: VoteIsWritten(|| false);
    T05 core Medium "participant-aborts-in-doubt": "aborts on a timeout after voting yes",
        source: "CUBRID #7919; MySQL before 5.7.7, bug 12161; lecture notes on 2PC",
        test: "commit" under "kill,partition" at "tell",
        finding: "a transaction takes effect partially (atomicity)",
        mutation: DecidesAlone(|_, _| Some(false));
    T06 more Easy "participant-commits-in-doubt": "commits on a timeout after voting yes",
        source: "the rule of 3PC where it does not belong; lecture notes on 3PC",
        test: "commit" under "kill,partition" at "vote",
        finding: "a transaction takes effect partially (atomicity)",
        mutation: DecidesAlone(|_, _| Some(true));
    T07 core Easy "locks-released-at-prepare": "releases its locks as soon as it has voted",
        source: "BHG §7.1, strict two-phase locking",
        test: "commit" under "none",
        finding: "an acknowledged transaction does not take effect (answers)",
        mutation: IsHeld(|_| false);
    T09 core Medium "late-prepare-accepted": "votes yes on a transaction that it knows to be aborted",
        source: "KIP-890, KAFKA-9144; TiKV #16620; Seata #4073",
        test: "commit" under "packets" at "late" with "presume=nothing", "termination=wait",
        finding: "rows stay locked forever, so reads of them fail",
        mutation: Refuses(|_| false);
    T11 more Easy "commit-not-idempotent": "applies a duplicated decision again",
        source: "hygiene",
        test: "commit" under "packets",
        finding: "an acknowledged transaction does not take effect (answers)",
        mutation: DoesAgain(|commit| commit);
    T12 core Medium "cooperative-termination-guesses":
        "aborts when all participants that respond are also in doubt",
        source: "BHG §7.4, cooperative termination",
        test: "commit" under "partition" at "tell",
        finding: "a transaction takes effect partially (atomicity)",
        mutation: DecidesAmongTheUncertain(|others| (others > 0).then_some(false));
}
