//! Mutants of transaction atomicity.

use crate::atomicity::Atomicity;

crate::skeleton::rules::planted_bugs! { "raft":
    R85 more Easy "txn-in-two-steps": "leaves the second half of a transaction's writes until the next command",
        source: "Papadimitriou, The Serializability of Concurrent Database Updates (1979)",
        test: "bank" under "none",
        finding: "reads that see money on its way; a read skew (G-single)",
        mistake: Atomicity(|| Atomicity::InHalves);
    R86 more Easy "txn-reads-old-state": "answers the reads of a transaction from a copy that is some transactions old",
        source: "Berenson et al., A Critique of ANSI SQL Isolation Levels (1995), A5B",
        test: "txn-append" under "none",
        finding: "a write skew (G2-item), lost updates",
        mistake: Atomicity(|| Atomicity::OldReads);
    R87 more Easy "txn-reads-first": "carries out all reads of a transaction before its writes",
        source: "Bailis et al., Highly Available Transactions (2013), read your writes",
        test: "txn-append" under "none",
        finding: "transactions that do not see their own writes (internal)",
        mistake: Atomicity(|| Atomicity::ReadsFirst);
    R88 more Easy "txn-adds-to-old-sum": "adds to what a number was some transactions ago",
        source: "Berenson et al., A Critique of ANSI SQL Isolation Levels (1995), P4",
        test: "bank" under "none",
        finding: "money that is lost or made (bank)",
        mistake: Atomicity(|| Atomicity::OldSums);
}
