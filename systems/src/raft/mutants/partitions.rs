//! Mutants of a node that is partitioned from the majority.

crate::skeleton::rules::declare_mutants! { "raft":
    K01 core Easy "minority-accepts-writes": "acknowledges writes locally while it knows no leader",
        source: "Gilbert and Lynch, 2002",
        test: "register" under "partition",
        finding: "acknowledged writes are lost after the partition",
        mutation: WritesAlone(|| true);
    K03 more Easy "error-as-empty": "responds to a read with \"not found\" while it knows no leader",
        source: "Gilbert and Lynch, 2002",
        test: "register" under "partition",
        finding: "a read of nil after an acknowledged write",
        mutation: ReadsAsEmpty(|| true);
    K05 more Easy "no-readmission-after-heal": "stays read-only after it rejected a write for lack of a leader",
        source: "paper §2: available while a majority can communicate",
        test: "register" under "partition",
        finding: "nodes accept no writes after the partition",
        mutation: StaysReadOnly(|| true);
}
