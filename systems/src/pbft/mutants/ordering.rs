//! Mutants of the three phases.

crate::skeleton::rules::declare_mutants! { "pbft":
    B23 more Medium "second-preprepare-accepted":
        "accepts a second proposal for a sequence number in the same view",
        source: "Castro and Liskov 2002, §4.3",
        test: "register" under "traitors,packets",
        finding: "two batches prepared for one sequence number and view (B-I1)",
        mutation: AcceptsProposal(|_| true);
    B38 more Medium "preprepare-from-backup":
        "takes a proposal from any replica for the primary's",
        source: "Castro and Liskov 2002, §4.3",
        test: "register" under "traitors,partition",
        finding: "two batches prepared for one sequence number and view (B-I1)",
        mutation: MayPropose(|_| true);
    B24 more Easy "quorum-2f":
        "executes a batch after 2f commits instead of 2f + 1",
        source: "Castro and Liskov 2002, §4.3",
        test: "register" under "traitors,partition" at "execute",
        finding: "an executed batch that no quorum prepared (B-I6)",
        mutation: CommitQuorum(|quorum| quorum - 1);
    B28 more Medium "prepared-with-2f":
        "treats a batch as prepared after 2f replicas accepted it instead of 2f + 1",
        source: "Castro and Liskov 2002, §4.3",
        test: "register" under "traitors,partition",
        finding: "two batches prepared for one sequence number and view (B-I1)",
        mutation: PrepareQuorum(|quorum| quorum - 1);
}
