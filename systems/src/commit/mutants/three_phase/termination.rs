//! Mutants of the termination protocol.

use super::super::super::types::BranchStage;

crate::skeleton::rules::planted_bugs! { "3pc":
    T15 core Easy "timeout-commits-in-wait": "commits what it voted yes on when it hears no more, before it knows that all did",
        source: "lecture notes on 3PC, read literally; Skeen 1981",
        test: "commit" under "kill,partition" at "vote",
        finding: "a transaction is done in part (atomicity)",
        mistake: DecidesAlone(|stage, _| (stage == BranchStage::Prepared).then_some(true));
    T16 more Medium "timeout-aborts-in-precommit":
        "aborts when it hears no more, though it knows that all voted yes",
        source: "Skeen 1981",
        test: "commit" under "kill,partition" at "tell",
        finding: "a transaction is done in part (atomicity)",
        mistake: DecidesAlone(|stage, _| (stage == BranchStage::PreCommitted).then_some(false));
    T17 core Medium "docommit-before-precommit-acks":
        "commits before the participants know that all voted yes",
        source: "Skeen 1981: no committable state next to one that may abort",
        test: "commit" under "kill,partition" at "decide",
        finding: "a transaction is done in part (atomicity)",
        mistake: AwaitsPreCommits(|| false);
    T18 more Medium "recovering-site-decides": "decides by itself after a restart, by how far it was",
        source: "Skeen 1981",
        test: "commit" under "kill" at "vote",
        finding: "a transaction is done in part (atomicity)",
        mistake: DecidesAlone(|stage, restarted| restarted.then_some(stage == BranchStage::PreCommitted));
    T20 more Medium "quorum-sum-not-exceeding":
        "is content with so few participants to abort that as many others may commit",
        source: "Skeen 1982",
        test: "commit" under "partition-halves" at "split",
        finding: "a transaction is done in part (atomicity)",
        mistake: AbortQuorum(|participants, to_commit| (participants - to_commit).max(1));
}
