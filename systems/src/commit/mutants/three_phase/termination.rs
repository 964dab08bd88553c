//! Mutants of the termination protocol.

use super::super::super::types::BranchStage;

crate::skeleton::rules::declare_mutants! { "3pc":
    T15 core Easy "timeout-commits-in-wait": "commits on a timeout after voting yes, without a pre-commit",
        source: "lecture notes on 3PC, read literally; Skeen 1981",
        test: "commit" under "kill,partition" at "vote",
        finding: "a transaction takes effect partially (atomicity)",
        mutation: DecidesAlone(|stage, _| (stage == BranchStage::Prepared).then_some(true));
    T16 more Medium "timeout-aborts-in-precommit":
        "aborts on a timeout although it has pre-committed",
        source: "Skeen 1981",
        test: "commit" under "kill,partition" at "tell",
        finding: "a transaction takes effect partially (atomicity)",
        mutation: DecidesAlone(|stage, _| (stage == BranchStage::PreCommitted).then_some(false));
    T17 core Medium "docommit-before-precommit-acks":
        "commits before the participants have acknowledged the pre-commit",
        source: "Skeen 1981: no committable state next to one that may abort",
        test: "commit" under "kill,partition" at "decide",
        finding: "a transaction takes effect partially (atomicity)",
        mutation: AwaitsPreCommits(|| false);
    T18 more Medium "recovering-site-decides": "decides alone after a restart, based on its own state",
        source: "Skeen 1981",
        test: "commit" under "kill" at "vote",
        finding: "a transaction takes effect partially (atomicity)",
        mutation: DecidesAlone(|stage, restarted| restarted.then_some(stage == BranchStage::PreCommitted));
    T20 more Medium "quorum-sum-not-exceeding":
        "uses an abort quorum that does not intersect the commit quorum",
        source: "Skeen 1982",
        test: "commit" under "partition-halves" at "split",
        finding: "a transaction takes effect partially (atomicity)",
        mutation: AbortQuorum(|participants, to_commit| (participants - to_commit).max(1));
}
