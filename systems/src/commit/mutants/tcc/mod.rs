//! Mutants of try, confirm, cancel.

mod branches;

crate::skeleton::rules::mutants!("tcc": branches);
