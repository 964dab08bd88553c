//! The workloads of Maelstrom's workshops, by the names that it has for them.
//!
//! Sets and counters of nodes that gossip only converge. So they are left alone for a while before the final reads, and
//! only these have to be complete; earlier ones must not show what was never added.

mod counter;
pub(crate) mod echo;
mod grow_only;
pub mod kafka;
mod lin_kv;
mod txn;
mod unique_ids;

use perjury_checker::transactions::TransactionModel;
use perjury_checker::{Function, History, Moment, Outcome};

use crate::catalogue::NamedWorkload;

/// Maelstrom's workloads.
pub const CATALOGUE: &[NamedWorkload] = &[
    NamedWorkload {
        name: "echo",
        about: "Maelstrom's: a node answers what it was sent",
        models: &["echo"],
        make: |_| Box::new(echo::Echo::default()),
    },
    NamedWorkload {
        name: "unique-ids",
        about: "Maelstrom's: nodes give out ids, and none twice",
        models: &["unique-ids"],
        make: |_| Box::new(unique_ids::UniqueIds),
    },
    NamedWorkload {
        name: "broadcast",
        about: "Maelstrom's: what one node is told, every node knows in the end",
        models: &["broadcast"],
        make: |options| Box::new(grow_only::GrowOnly::new("broadcast", options)),
    },
    NamedWorkload {
        name: "g-set",
        about: "Maelstrom's: a set that only grows, and is the same at every node in the end",
        models: &["g-set"],
        make: |options| Box::new(grow_only::GrowOnly::new("g-set", options)),
    },
    NamedWorkload {
        name: "g-counter",
        about: "Maelstrom's: a counter that only grows, and is right at every node in the end",
        models: &["g-counter"],
        make: |options| Box::new(counter::Counter::grow_only(options)),
    },
    NamedWorkload {
        name: "pn-counter",
        about: "Maelstrom's: the same for a counter that also falls",
        models: &["pn-counter"],
        make: |options| Box::new(counter::Counter::both_ways(options)),
    },
    NamedWorkload {
        name: "lin-kv",
        about: "Maelstrom's: linearizable reads, writes and compare-and-sets of a few keys",
        models: &["cas-register"],
        make: |options| Box::new(lin_kv::LinKv::new(options)),
    },
    NamedWorkload {
        name: "kafka",
        about: "Maelstrom's: logs in which each message has one offset, and no consumer skips any",
        models: &["kafka"],
        make: |options| Box::new(kafka::Kafka::new(options)),
    },
    NamedWorkload {
        name: "txn-list-append",
        about: "Maelstrom's: transactions that read and append to lists",
        models: &["list-append"],
        make: |options| Box::new(txn::Txn::new(TransactionModel::ListAppend, options)),
    },
    NamedWorkload {
        name: "txn-rw-register",
        about: "Maelstrom's: transactions that read and write registers",
        models: &["rw-register"],
        make: |options| Box::new(txn::Txn::new(TransactionModel::RwRegister, options)),
    },
];

/// The history without those reads that came after the last change, but too early for everybody to know of it: while
/// something was broken, or just after.
fn without_unsettled_reads(history: &History, settle_ms: u64) -> History {
    let Some(last) = last_change(history) else {
        return history.clone();
    };
    let healed = history.faults.iter().map(|event| event.time).max().unwrap_or(0);
    let rested = last.time.max(healed) + settle_ms * 1_000_000;
    let mut settled = history.clone();
    settled.operations.retain(|operation| {
        operation.f != Function::Read
            || operation.invoked.index < last.index
            || operation.invoked.time >= rested
    });
    settled
}

/// When the last change was acknowledged.
fn last_change(history: &History) -> Option<Moment> {
    let acknowledged = history
        .operations
        .iter()
        .filter(|operation| operation.f != Function::Read && operation.completion.outcome == Outcome::Ok);
    acknowledged.filter_map(|operation| operation.completion.at).max()
}
