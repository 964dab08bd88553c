//! Mutants: each replaces exactly one rule with a realistic bug.
//!
//! Most of these bugs were found in ZooKeeper. Each description names its source and the settings that expose it,
//! because in a complete implementation one mechanism often masks a bug in another.

mod broadcast;
mod clients;
mod discovery;
mod election;
mod synchronisation;

crate::skeleton::rules::mutants!("zab": election, discovery, synchronisation, broadcast, clients);
