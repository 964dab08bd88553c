//! Mutants of the phases of a branch.

crate::skeleton::rules::declare_mutants! { "tcc":
    T31 core Easy "empty-cancel-releases": "on cancel, releases money that it never reserved",
        source: "Seata, empty rollback",
        test: "transfers" under "packets" with "silence-percent=10",
        finding: "money is created (conservation)",
        mutation: TakesBackWhatItNeverDid(|told_what| told_what);
    T32 core Medium "try-after-cancel": "reserves money for a transaction that was already cancelled",
        source: "Seata #3997, suspension",
        test: "transfers" under "packets" at "late" with "vote-timeout-ms=10",
        finding: "a transaction never finishes (C-I4)",
        mutation: Bars(|| false);
    T33 core Easy "confirm-not-idempotent": "repeats a confirm when the request is duplicated",
        source: "Seata, idempotence",
        test: "transfers" under "packets" at "tell",
        finding: "money is created (conservation)",
        mutation: DoesAgain(|commit| commit);
    T34 more Easy "cancel-not-idempotent": "repeats a cancel when the request is duplicated",
        source: "Seata, idempotence",
        test: "transfers" under "packets" at "tell",
        finding: "money is created (conservation)",
        mutation: DoesAgain(|commit| !commit);
    T35 core Easy "confirm-with-missing-try": "confirms once all participants have responded, even if some refused",
        source: "the rule of TCC: all tries, or no confirmation",
        test: "transfers" under "none",
        finding: "money is lost or created (conservation)",
        mutation: Verdict(|yes, no, participants| (yes + no == participants).then_some(yes > 0));
    T36 core Easy "try-checks-without-freezing": "checks the balance but reserves no money",
        source: "Helland 2007, tentative operations; Seata",
        test: "transfers" under "none",
        finding: "an account is overdrawn (no overdraft)",
        mutation: Freezes(|| false);
    T37 core Medium "fence-not-atomic-with-business":
        "writes the balance change and the completion marker in separate records",
        source: "Seata #6374, #3997",
        test: "transfers" under "kill,disk-crash" at "settle",
        finding: "money is created (conservation)",
        mutation: FenceIsAtomic(|| false);
    T38 more Easy "phase2-not-retried": "never retries a confirm or cancel",
        source: "Seata #3558",
        test: "transfers" under "kill,packets" at "tell",
        finding: "money is lost or created (conservation)",
        mutation: TellsAgain(|| false);
}
