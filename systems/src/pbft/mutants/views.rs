//! Mutants of view changes.

crate::skeleton::rules::declare_mutants! { "pbft":
    B33 more Easy "reports-last-view-only":
        "in a view change, reports only the batches that it prepared in the previous view",
        source: "Castro and Liskov 2002, §4.5",
        test: "register" under "traitors,partition" at "view",
        finding: "a committed batch replaced in a later view (B-I5)",
        mutation: ReportsPrepared(|prepared_in, new_view| prepared_in + 1 == new_view);
    B34 more Medium "prepared-not-durable":
        "forgets its prepared batches when it restarts",
        source: "Castro and Liskov 2002, §4.5",
        test: "register" under "traitors,kill" at "execute",
        finding: "a committed batch replaced in a later view (B-I5)",
        mutation: RecoversPrepared(|| false);
    B35 more Medium "new-view-not-verified":
        "does not verify the view-change messages that a new primary forwards",
        source: "Castro and Liskov 2002, §4.5",
        test: "register" under "traitors,partition" at "view",
        finding: "a committed batch replaced in a later view (B-I5)",
        mutation: AcceptsCertificate(|_| true);
}
