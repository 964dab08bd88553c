//! Mutants: each replaces exactly one rule with a realistic bug.

mod detection;
mod entries;
mod exchange;
mod members;

crate::skeleton::rules::mutants!("gossip": entries, exchange, detection, members);
