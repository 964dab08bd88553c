//! Mutants of the outbox.

mod events;

crate::skeleton::rules::mutants!("outbox": events);
