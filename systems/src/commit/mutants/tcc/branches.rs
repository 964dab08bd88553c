//! Mutants of the phases of a branch.

crate::skeleton::rules::planted_bugs! { "tcc":
    T31 core Easy "empty-cancel-releases": "lets go of money that it never froze, when it is told to cancel",
        source: "Seata, empty rollback",
        test: "transfers" under "packets" with "silence-percent=10",
        finding: "money from nowhere (conservation)",
        mistake: TakesBackWhatItNeverDid(|told_what| told_what);
    T32 core Medium "try-after-cancel": "freezes money for a transaction that it was told to cancel before",
        source: "Seata #3997, suspension",
        test: "transfers" under "packets" at "late" with "vote-timeout-ms=10",
        finding: "a transaction is never over (C-I4)",
        mistake: Bars(|| false);
    T33 core Easy "confirm-not-idempotent": "confirms again what it is told again to confirm",
        source: "Seata, idempotence",
        test: "transfers" under "packets" at "tell",
        finding: "money from nowhere (conservation)",
        mistake: DoesAgain(|commit| commit);
    T34 more Easy "cancel-not-idempotent": "cancels again what it is told again to cancel",
        source: "Seata, idempotence",
        test: "transfers" under "packets" at "tell",
        finding: "money from nowhere (conservation)",
        mistake: DoesAgain(|commit| !commit);
    T35 core Easy "confirm-with-missing-try": "confirms once everybody has answered, whatever they answered",
        source: "the rule of TCC: all tries, or no confirmation",
        test: "transfers" under "none",
        finding: "money is lost or from nowhere (conservation)",
        mistake: Verdict(|yes, no, participants| (yes + no == participants).then_some(yes > 0));
    T36 core Easy "try-checks-without-freezing": "looks whether there is enough money, and freezes none",
        source: "Helland 2007, tentative operations; Seata",
        test: "transfers" under "none",
        finding: "an account is overdrawn (no overdraft)",
        mistake: Freezes(|| false);
    T37 core Medium "fence-not-atomic-with-business":
        "writes down in two records what becomes of the money, and that it is done",
        source: "Seata #6374, #3997",
        test: "transfers" under "kill,disk-crash" at "settle",
        finding: "money from nowhere (conservation)",
        mistake: FenceIsAtomic(|| false);
    T38 more Easy "phase2-not-retried": "tells only once whether to confirm or to cancel",
        source: "Seata #3558",
        test: "transfers" under "kill,packets" at "tell",
        finding: "money is lost or from nowhere (conservation)",
        mistake: TellsAgain(|| false);
}
