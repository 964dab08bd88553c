//! Planted bugs: each replaces exactly one rule by a realistic mistake.

mod checkpoints;
mod clients;
mod ordering;
mod views;

crate::skeleton::rules::mutants!("pbft": ordering, clients, checkpoints, views);
