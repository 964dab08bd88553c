//! Mutants of view changes.

crate::skeleton::rules::planted_bugs! { "pbft":
    B33 more Easy "reports-last-view-only":
        "reports in a view change only what it prepared in the view just before",
        source: "Castro and Liskov 2002, §4.5",
        test: "register" under "traitors,partition" at "view",
        finding: "a committed batch replaced in a later view (B-I5)",
        mistake: ReportsPrepared(|prepared_in, new_view| prepared_in + 1 == new_view);
    B34 more Medium "prepared-not-durable":
        "forgets in a restart what it has prepared",
        source: "Castro and Liskov 2002, §4.5",
        test: "register" under "traitors,kill" at "execute",
        finding: "a committed batch replaced in a later view (B-I5)",
        mistake: RecoversPrepared(|| false);
    B35 more Medium "new-view-not-verified":
        "believes the view-change messages that a new primary passes on",
        source: "Castro and Liskov 2002, §4.5",
        test: "register" under "traitors,partition" at "view",
        finding: "a committed batch replaced in a later view (B-I5)",
        mistake: AcceptsCertificate(|_| true);
}
