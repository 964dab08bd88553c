//! Mutants of the coordinator.

use crate::skeleton::rules::Gate;

crate::skeleton::rules::declare_mutants! { "2pc":
    T01 core Easy "commit-without-all-votes": "commits once a majority voted yes",
        source: "lecture notes on 2PC; BHG §7.2, AC3",
        test: "commit" under "none" at "many",
        finding: "a transaction takes effect partially (atomicity), or although a participant voted no (validity)",
        mutation: Verdict(|yes, no, participants| {
            if 2 * yes > participants {
                Some(true)
            } else {
                (2 * no >= participants).then_some(false)
            }
        });
    T02 core Easy "vote-timeout-means-yes": "treats a vote timeout as a yes",
        source: "lecture notes on 2PC; BHG §7.4",
        test: "commit" under "packets" with "silence-percent=10",
        finding: "a transaction takes effect partially (atomicity)",
        mutation: SilenceAgrees(|| true);
    T03 core Medium "decision-not-logged-first": "announces its decision before it is durable",
        source: "Bernstein and Newcomer, Principles of Transaction Processing; a coordinator that never wrote its decision record",
        test: "commit" under "kill,disk-crash" at "decide",
        finding: "a transaction takes effect partially (atomicity)",
        mutation: DecisionGate(|| Gate::Open);
    T08 core Medium "forget-before-all-acks": "forgets its decision after the first acknowledgement",
        source: "Mohan, Lindsay and Obermarck 1986, §3",
        test: "commit" under "partition" at "tell",
        finding: "a transaction takes effect partially (atomicity)",
        mutation: MayForget(|done, _| done >= 1);
    T10 core Medium "txid-reused": "reuses the ID of an aborted attempt for the retry",
        source: "KIP-890, which bumps the epoch",
        test: "commit" under "packets" at "late",
        finding: "a transaction takes effect partially (atomicity)",
        mutation: NameOfRetry(|last, _| last);
    T14 core Medium "timeout-races-commit":
        "aborts on a vote timeout, then commits when the last vote arrives",
        source: "Seata #3619, #5404",
        test: "commit" under "packets" at "late" with "vote-timeout-ms=10",
        finding: "an acknowledged transaction does not take effect (answers)",
        mutation: TimeoutDecides(|timeouts| timeouts >= 2);
}
