//! Mutants of sagas.

mod steps;

crate::skeleton::rules::mutants!("saga": steps);
