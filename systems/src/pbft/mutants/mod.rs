//! Planted bugs: each replaces exactly one rule by a realistic mistake.

mod checkpoints;
mod clients;
mod ordering;
mod views;

crate::rules::mutants!("pbft": ordering, clients, checkpoints, views);
