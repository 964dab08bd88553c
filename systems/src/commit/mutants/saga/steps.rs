//! Mutants of steps and compensations.

crate::skeleton::rules::planted_bugs! { "saga":
    T21 core Easy "compensation-not-idempotent": "compensates again what it is told again to compensate",
        source: "Richardson, Microservices Patterns, §4.2",
        test: "transfers" under "packets" at "undo",
        finding: "money from nowhere (conservation)",
        mistake: DoesAgain(|commit| !commit);
    T22 core Easy "compensates-unexecuted-step": "compensates a step that it never did",
        source: "Seata, empty rollback",
        test: "transfers" under "none",
        finding: "money is lost (conservation)",
        mistake: TakesBackWhatItNeverDid(|told_what| told_what);
    T23 core Medium "late-forward-after-compensation": "does a step that it was told to compensate before",
        source: "Seata, suspension",
        test: "commit" under "packets" at "late" with "vote-timeout-ms=10", "attempts=1",
        finding: "a transaction is done in part (atomicity), or though it failed (answers)",
        mistake: Bars(|| false);
    T24 core Easy "log-not-durable": "keeps in memory how far sagas are",
        source: "Garcia-Molina and Salem 1987, §3",
        test: "commit" under "kill" at "step",
        finding: "a transaction is done in part (atomicity)",
        mistake: SagaIsWritten(|| false);
    T25 more Easy "compensation-dropped-on-error": "goes on when a compensation is not acknowledged",
        source: "Richardson, Microservices Patterns, §4.2",
        test: "commit" under "partition,kill" at "undo",
        finding: "a transaction is done in part (atomicity)",
        mistake: TellsAgain(|| false);
    T27 core Medium "compensates-with-old-value": "puts back what an account held before, whatever others did since then",
        source: "Garcia-Molina and Salem 1987, §2; lost updates of sagas",
        test: "transfers" under "none",
        finding: "money is lost or from nowhere (conservation)",
        mistake: RestoresOldValue(|| true);
    T28 more Medium "compensation-in-forward-order": "compensates first what was done first",
        source: "Garcia-Molina and Salem 1987, §2",
        test: "commit" under "none",
        finding: "compensations in the wrong order (C-I5)",
        mistake: NextToCompensate(|left, steps| steps.saturating_sub(left));
    T29 more Easy "pivot-rolled-back": "turns back past the pivot, when a participant does not answer",
        source: "Richardson, Microservices Patterns, §4.3",
        test: "commit" under "kill,partition" at "step" with "attempts=1",
        finding: "a transaction that was acknowledged is not done (answers)",
        mistake: MayTurnBack(|_| true);
}
