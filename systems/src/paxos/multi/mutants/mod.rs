//! Mutants of Multi-Paxos, named `paxos/…`. Each replaces exactly one rule with a realistic bug.

mod acceptor;
mod leader;
mod learner;
mod reads;
mod transactions;

crate::skeleton::rules::mutants!("paxos": leader, acceptor, learner, reads, transactions);
