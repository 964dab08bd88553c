//! Planted bugs: each puts one mistake in the place of one rule.

mod detection;
mod entries;
mod exchange;
mod members;

crate::skeleton::rules::mutants!("gossip": entries, exchange, detection, members);
