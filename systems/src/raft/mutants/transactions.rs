//! Mutants of transaction atomicity.

use crate::atomicity::Atomicity;

crate::skeleton::rules::declare_mutants! { "raft":
    R85 more Easy "txn-in-two-steps": "defers the second half of a transaction's writes until the next command",
        source: "Papadimitriou, The Serializability of Concurrent Database Updates (1979)",
        test: "bank" under "none",
        finding: "a read sees a partial transfer; read skew (G-single)",
        mutation: Atomicity(|| Atomicity::InHalves);
    R86 more Easy "txn-reads-old-state": "serves the reads of a transaction from a stale copy",
        source: "Berenson et al., A Critique of ANSI SQL Isolation Levels (1995), A5B",
        test: "txn-append" under "none",
        finding: "a write skew (G2-item), lost updates",
        mutation: Atomicity(|| Atomicity::OldReads);
    R87 more Easy "txn-reads-first": "executes all reads of a transaction before its writes",
        source: "Bailis et al., Highly Available Transactions (2013), read your writes",
        test: "txn-append" under "none",
        finding: "transactions that do not see their own writes (internal)",
        mutation: Atomicity(|| Atomicity::ReadsFirst);
    R88 more Easy "txn-adds-to-old-sum": "adds to a stale value of a number",
        source: "Berenson et al., A Critique of ANSI SQL Isolation Levels (1995), P4",
        test: "bank" under "none",
        finding: "money is lost or created (bank)",
        mutation: Atomicity(|| Atomicity::OldSums);
    R104 more Easy "txn-not-rolled-back": "keeps the earlier writes of a transaction that fails",
        source: "Adya, Weak Consistency (1999), G1a",
        test: "txn-append" under "none",
        finding: "a read of a failed transaction's write (G1a)",
        mutation: Atomicity(|| Atomicity::NoRollback);
}
