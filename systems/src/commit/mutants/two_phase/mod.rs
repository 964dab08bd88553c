//! Mutants of two-phase commit.

mod coordinator;
mod participant;

crate::skeleton::rules::mutants!("2pc": coordinator, participant);
