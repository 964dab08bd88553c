//! Mutants of checkpoints and state transfer.

crate::skeleton::rules::declare_mutants! { "pbft":
    B27 more Easy "checkpoint-minority":
        "treats a checkpoint as stable when f + 1 replicas hold it",
        source: "Castro and Liskov 2002, §4.4",
        test: "register" under "traitors,partition" with "snapshot-every=4",
        finding: "a stable checkpoint that no quorum holds (B-I7)",
        mutation: StableQuorum(|_, faulty| faulty + 1);
    B31 more Easy "catches-up-from-f":
        "trusts f replicas about a checkpoint or a committed batch",
        source: "Castro and Liskov 2002, §4.4",
        test: "register" under "traitors,partition",
        finding: "different batches executed (B-I2), different states (B-I3)",
        mutation: WeakQuorum(|faulty| faulty);
    B32 more Easy "state-not-verified":
        "installs a fetched state without comparing its digest",
        source: "Castro and Liskov 2002, §4.4",
        test: "register" under "traitors,kill" with "snapshot-every=4",
        finding: "different states (B-I3)",
        mutation: AcceptsState(|_| true);
    B37 more Medium "claims-counted-per-entry":
        "counts each repetition of a claim in one message as another replica's",
        source: "Castro and Liskov 2002, §4.4",
        test: "register" under "traitors,partition",
        finding: "different batches executed (B-I2)",
        mutation: ClaimsOf(|entries| entries);
}
