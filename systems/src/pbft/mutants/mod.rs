//! Mutants: each replaces exactly one rule with a realistic bug.

mod checkpoints;
mod clients;
mod ordering;
mod views;

crate::skeleton::rules::mutants!("pbft": ordering, clients, checkpoints, views);
