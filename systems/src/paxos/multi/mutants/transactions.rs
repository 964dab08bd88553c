//! Mutants of transaction atomicity.

use crate::atomicity::Atomicity;

crate::skeleton::rules::declare_mutants! { "paxos":
    P42 more Easy "txn-keeps-last-write": "applies only the last of a transaction's writes to a key",
        source: "common knowledge: writes are merged as if each overwrote the previous one",
        test: "txn-append" under "none",
        finding: "acknowledged elements are missing (G-single, realtime; internal)",
        mutation: Atomicity(|| Atomicity::LastWrites);
    P43 more Easy "txn-reads-last": "executes all reads of a transaction after its writes",
        source: "Elle: future reads",
        test: "txn-append" under "none",
        finding: "a transaction reads its own later writes (future-read)",
        mutation: Atomicity(|| Atomicity::ReadsLast);
    P44 more Easy "txn-reads-at-two-moments": "serves every second read of a transaction from an older state",
        source: "Berenson et al., A Critique of ANSI SQL Isolation Levels (1995), A5A",
        test: "txn-register" under "none",
        finding: "a read skew (G-single)",
        mutation: Atomicity(|| Atomicity::HalfOldReads);
    P45 more Easy "txn-writes-backwards": "applies the writes of a transaction in reverse order",
        source: "Adya, Weak Consistency (1999), G1b",
        test: "txn-register" under "none",
        finding: "a read of a transaction's intermediate write (G1b, internal)",
        mutation: Atomicity(|| Atomicity::WritesBackwards);
    P48 more Medium "txn-rolled-back-in-order": "undoes the writes of a failed transaction oldest first",
        source: "Mohan et al., ARIES (1992), the undo pass",
        test: "txn-register" under "none",
        finding: "a read of a failed transaction's write (G1a)",
        mutation: Atomicity(|| Atomicity::RollsBackInOrder);
}
