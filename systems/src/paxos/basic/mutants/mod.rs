//! Mutants: each replaces exactly one rule with a realistic bug.
//!
//! Mutants of a single instance are named `basic-paxos/…` and are defined here. Mutants of the log are named `paxos/…`.

mod acceptor;
mod learner;
mod proposer;

crate::skeleton::rules::mutants!("basic-paxos": proposer, acceptor, learner);
