//! Mutants: each replaces exactly one rule with a realistic bug.
//!
//! Most of these bugs were found in real systems. Each description names its source and the settings that expose it,
//! because in a complete implementation one mechanism often masks a bug in another.

mod durability;
mod elections;
mod membership;
mod partitions;
mod reads;
mod replication;
mod snapshots;
mod state;
mod transactions;

crate::skeleton::rules::mutants!("raft": elections, replication, durability, snapshots, reads, state, transactions, membership, partitions);
