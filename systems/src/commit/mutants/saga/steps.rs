//! Mutants of steps and compensations.

crate::skeleton::rules::declare_mutants! { "saga":
    T21 core Easy "compensation-not-idempotent": "repeats a compensation when the request is duplicated",
        source: "Richardson, Microservices Patterns, §4.2",
        test: "transfers" under "packets" at "undo",
        finding: "money is created (conservation)",
        mutation: DoesAgain(|commit| !commit);
    T22 core Easy "compensates-unexecuted-step": "compensates a step that it never executed",
        source: "Seata, empty rollback",
        test: "transfers" under "none",
        finding: "money is lost (conservation)",
        mutation: TakesBackWhatItNeverDid(|told_what| told_what);
    T23 core Medium "late-forward-after-compensation": "executes a step that arrives after its compensation",
        source: "Seata, suspension",
        test: "commit" under "packets" at "late" with "vote-timeout-ms=10", "attempts=1",
        finding: "a transaction takes effect partially (atomicity), or although it failed (answers)",
        mutation: Bars(|| false);
    T24 core Easy "log-not-durable": "keeps the progress of sagas only in memory",
        source: "Garcia-Molina and Salem 1987, §3",
        test: "commit" under "kill" at "step",
        finding: "a transaction takes effect partially (atomicity)",
        mutation: SagaIsWritten(|| false);
    T25 more Easy "compensation-dropped-on-error": "continues without waiting for a compensation to be acknowledged",
        source: "Richardson, Microservices Patterns, §4.2",
        test: "commit" under "partition,kill" at "undo",
        finding: "a transaction takes effect partially (atomicity)",
        mutation: TellsAgain(|| false);
    T27 core Medium "compensates-with-old-value": "compensates by restoring the old balance, overwriting later updates",
        source: "Garcia-Molina and Salem 1987, §2; lost updates of sagas",
        test: "transfers" under "none",
        finding: "money is lost or created (conservation)",
        mutation: RestoresOldValue(|| true);
    T28 more Medium "compensation-in-forward-order": "compensates steps in forward order",
        source: "Garcia-Molina and Salem 1987, §2",
        test: "commit" under "none",
        finding: "compensations in the wrong order (C-I5)",
        mutation: NextToCompensate(|left, steps| steps.saturating_sub(left));
    T29 more Easy "pivot-rolled-back": "rolls back after the pivot when a participant does not respond",
        source: "Richardson, Microservices Patterns, §4.3",
        test: "commit" under "kill,partition" at "step" with "attempts=1",
        finding: "an acknowledged transaction does not take effect (answers)",
        mutation: MayTurnBack(|_| true);
}
