//! Mutants of three-phase commit.

mod termination;

crate::skeleton::rules::mutants!("3pc": termination);
