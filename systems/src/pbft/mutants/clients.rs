//! Mutants of requests and replies.

crate::skeleton::rules::declare_mutants! { "pbft":
    B26 more Easy "client-accepts-one-reply":
        "accepts the first reply instead of waiting for f + 1 matching ones",
        source: "Castro and Liskov 2002, §4.2",
        test: "register" under "traitors",
        finding: "linearizability",
        mutation: RepliesNeeded(|_| 1);
    B29 more Medium "request-not-authenticated":
        "accepts requests from the primary without checking their MACs",
        source: "Castro and Liskov 2002, §4.3",
        test: "append" under "traitors",
        finding: "linearizability",
        mutation: AcceptsRequests(|_| true);
    B30 more Easy "executed-twice":
        "executes a request again when a new primary re-proposes it",
        source: "Castro and Liskov 2002, §4.3",
        test: "counter" under "traitors,partition" at "view",
        finding: "a request executed twice (B-I4)",
        mutation: Executes(|_| true);
    B36 more Medium "batch-checked-before-execution":
        "looks for duplicates only before a batch, so that a request runs twice if the batch repeats it",
        source: "Castro and Liskov 2002, §4.3",
        test: "counter" under "traitors",
        finding: "a request executed twice (B-I4)",
        mutation: OverlooksRepeat(|in_same_batch| in_same_batch);
}
