//! Mutants of transaction atomicity.

use crate::atomicity::Atomicity;

crate::skeleton::rules::planted_bugs! { "paxos":
    P42 more Easy "txn-keeps-last-write": "of several writes of a transaction to one key carries out only the last",
        source: "common knowledge: writes are merged as if each replaced the one before",
        test: "txn-append" under "none",
        finding: "acknowledged elements that are missing (G-single, realtime; internal)",
        mistake: Atomicity(|| Atomicity::LastWrites);
    P43 more Easy "txn-reads-last": "carries out all reads of a transaction after its writes",
        source: "Elle: future reads",
        test: "txn-append" under "none",
        finding: "transactions that read what they write only later (future-read)",
        mistake: Atomicity(|| Atomicity::ReadsLast);
    P44 more Easy "txn-reads-at-two-moments": "answers every second read of a transaction from an older state",
        source: "Berenson et al., A Critique of ANSI SQL Isolation Levels (1995), A5A",
        test: "txn-register" under "none",
        finding: "a read skew (G-single)",
        mistake: Atomicity(|| Atomicity::HalfOldReads);
    P45 more Easy "txn-writes-backwards": "carries out the writes of a transaction from the last to the first",
        source: "Adya, Weak Consistency (1999), G1b",
        test: "txn-register" under "none",
        finding: "what a transaction had replaced itself (G1b, internal)",
        mistake: Atomicity(|| Atomicity::WritesBackwards);
}
