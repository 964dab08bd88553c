//! Mutants of transactional messages.

mod halves;

crate::skeleton::rules::mutants!("mq": halves);
