//! The table of workloads. A row declares everything that the rest of Perjury needs to know about one.

use std::fmt;

use crate::guarantees::Guarantees;
use crate::named::{Messaging, NamedWorkload, Needs};
use crate::options::Options;
use crate::workload::Workload;
use crate::{
    append, bank, cas, commit, counter, delete, kafka, lock, long_fork, maelstrom, once, orders, probe,
    queue, register, scan, set, table, transactions, transfers, view,
};

/// Every workload but Maelstrom's, in the order of `list workloads`.
pub const CATALOGUE: &[NamedWorkload] = &[
    NamedWorkload {
        name: "register",
        about: "reads and writes of a few keys, with unique values",
        models: &["register"],
        needs: Needs::Operations(&["read", "write"]),
        guarantees: Guarantees::REGISTERS,
        messaging: None,
        make: |options| Box::new(register::RegisterWorkload::new(options)),
    },
    NamedWorkload {
        name: "cas",
        about: "reads, writes and compare-and-sets that contend for a few keys, with unique values",
        models: &["cas-register"],
        needs: Needs::Operations(&["read", "write", "cas"]),
        guarantees: Guarantees::LINEARIZABILITY,
        messaging: None,
        make: |options| Box::new(cas::CasWorkload::new(options)),
    },
    NamedWorkload {
        name: "append",
        about: "appends unique elements to lists and reads them; detects lost, duplicated and reordered elements",
        models: &["append-list"],
        needs: Needs::Operations(&["members", "append"]),
        guarantees: Guarantees::LISTS,
        messaging: None,
        make: |options| Box::new(append::AppendWorkload::new(options)),
    },
    NamedWorkload {
        name: "counter",
        about: "increments and reads; detects increments that are lost or applied twice",
        models: &["counter"],
        needs: Needs::Operations(&["read", "increment"]),
        guarantees: Guarantees::UPDATES,
        messaging: None,
        make: |options| Box::new(counter::CounterWorkload::new(options)),
    },
    NamedWorkload {
        name: "delete",
        about: "reads, writes and deletes of a few keys; detects deleted values that reappear",
        models: &["key-value"],
        needs: Needs::Operations(&["read", "write", "delete"]),
        guarantees: Guarantees::DELETES,
        messaging: None,
        make: |options| Box::new(delete::DeleteWorkload::new(options)),
    },
    NamedWorkload {
        name: "once",
        about: "compare-and-sets from nil and reads, on write-once registers",
        models: &["cas-register"],
        needs: Needs::Bundled,
        guarantees: Guarantees::LINEARIZABILITY,
        messaging: None,
        make: |options| Box::new(once::OnceWorkload::new(options)),
    },
    NamedWorkload {
        name: "probe",
        about: "steady reads and writes, with each client pinned to one node; used by `perjury probe`",
        models: &["register"],
        needs: Needs::Operations(&["read", "write"]),
        guarantees: Guarantees::REGISTERS,
        messaging: None,
        make: |options| Box::new(probe::ProbeWorkload::new(options)),
    },
    NamedWorkload {
        name: "probe-once",
        about: "the probe workload for write-once registers",
        models: &["cas-register"],
        needs: Needs::Bundled,
        guarantees: Guarantees::LINEARIZABILITY,
        messaging: None,
        make: |options| Box::new(probe::ProbeWorkload::once(options)),
    },
    NamedWorkload {
        name: "probe-add",
        about: "the probe workload for stores that cannot overwrite: one addition to each key",
        models: &[],
        needs: Needs::Bundled,
        guarantees: Guarantees::LINEARIZABILITY,
        messaging: None,
        make: |options| Box::new(probe::ProbeWorkload::adding(options)),
    },
    NamedWorkload {
        name: "view",
        about: "reads, writes, deletes and membership queries at every node; checks convergence and failure detection",
        models: &["key-value"],
        needs: Needs::Bundled,
        guarantees: Guarantees::LINEARIZABILITY,
        messaging: None,
        make: |options| Box::new(view::ViewWorkload::new(options)),
    },
    NamedWorkload {
        name: "set",
        about: "adds unique elements and reads them all at the end; detects lost and duplicated elements",
        models: &["set"],
        needs: Needs::Operations(&["members", "add"]),
        guarantees: Guarantees::UPDATES,
        messaging: None,
        make: |options| Box::new(set::SetWorkload::new(options)),
    },
    NamedWorkload {
        name: "txn-append",
        about: "transactions that append unique elements to several lists and read them; checks an isolation level",
        models: &["list-append"],
        needs: Needs::Operations(&["txn"]),
        guarantees: Guarantees::LIST_TRANSACTIONS,
        messaging: None,
        make: |options| Box::new(transactions::TransactionsWorkload::append(options)),
    },
    NamedWorkload {
        name: "txn-register",
        about: "transactions that read and write several registers, with unique values; checks an isolation level",
        models: &["rw-register"],
        needs: Needs::Operations(&["txn"]),
        guarantees: Guarantees::TRANSACTIONS,
        messaging: None,
        make: |options| Box::new(transactions::TransactionsWorkload::register(options)),
    },
    NamedWorkload {
        name: "bank",
        about: "transfers between accounts and reads of all of them; the total must not change",
        models: &["bank"],
        needs: Needs::Operations(&["txn"]),
        guarantees: Guarantees::BANK,
        messaging: None,
        make: |options| Box::new(bank::Bank::new(options)),
    },
    NamedWorkload {
        name: "long-fork",
        about: "keys that are written once and read in groups; no two reads may see two writes in opposite orders",
        models: &["long-fork", "rw-register"],
        needs: Needs::Operations(&["txn"]),
        guarantees: Guarantees::LONG_FORK,
        messaging: None,
        make: |options| Box::new(long_fork::LongFork::new(options)),
    },
    NamedWorkload {
        name: scan::SCAN,
        about: "range reads among writes and deletes; detects missing and resurrected keys",
        models: &["scan", "atomic-scan"],
        needs: Needs::Operations(&["read", "write", "delete", scan::SCAN]),
        guarantees: Guarantees::LINEARIZABILITY,
        messaging: None,
        make: |options| {
            Box::new(scan::ScanWorkload::new(
                scan::Claim::of_single_scans(options),
                [].into(),
                [].into(),
                options,
            ))
        },
    },
    NamedWorkload {
        name: scan::TXN_SCAN,
        about: "transactions with range reads, writes and deletes; also detects phantoms and half-seen batches",
        models: &["scan"],
        needs: Needs::Operations(&["txn"]),
        guarantees: Guarantees::LIST_TRANSACTIONS,
        messaging: None,
        make: |options| {
            Box::new(scan::ScanWorkload::new(
                scan::Claim::Isolation(options.isolation),
                [].into(),
                [].into(),
                options,
            ))
        },
    },
    NamedWorkload {
        name: table::NAME,
        about: "several open transactions and cursors, one step at a time; each read has one right result",
        models: &[],
        needs: Needs::Operations(&[table::NAME]),
        guarantees: Guarantees::LIST_TRANSACTIONS,
        messaging: None,
        make: |options| {
            Box::new(table::TableWorkload::new(
                table::Config::default(),
                Vec::new(),
                options,
            ))
        },
    },
    NamedWorkload {
        name: "queue",
        about: "enqueues unique messages, dequeues them and drains the queue; detects lost and unexpected messages",
        models: &["total-queue"],
        needs: Needs::Operations(&["enqueue", "dequeue"]),
        guarantees: Guarantees::MESSAGING,
        messaging: Some(Messaging {
            probe: "dequeue",
            reads_consume: true,
            delivers_late: true,
        }),
        make: |options| Box::new(queue::QueueWorkload::new(options)),
    },
    NamedWorkload {
        name: "kafka-txn",
        about: "the sends and polls of kafka in transactions; also detects aborted reads, cycles and torn transactions",
        models: &["kafka"],
        needs: Needs::Operations(&["log_txn", "poll"]),
        guarantees: Guarantees::MESSAGING,
        messaging: Some(Messaging {
            probe: "poll",
            reads_consume: false,
            delivers_late: true,
        }),
        make: |options| Box::new(kafka::LogTransactions::new(options)),
    },
    NamedWorkload {
        name: "watch",
        about: "writes unique values while watchers follow the changes; detects missed, repeated and reordered events",
        models: &["watch"],
        needs: Needs::Operations(&["write", "watch"]),
        guarantees: Guarantees::MESSAGING,
        messaging: Some(Messaging {
            probe: "write",
            reads_consume: false,
            delivers_late: true,
        }),
        make: |options| Box::new(kafka::LogWorkload::watch(options)),
    },
    NamedWorkload {
        name: "lock",
        about: "acquires and releases a few locks; checks mutual exclusion, or fencing tokens",
        models: &["lock", "fencing"],
        needs: Needs::Operations(&["acquire", "release"]),
        guarantees: Guarantees::MESSAGING,
        messaging: Some(Messaging {
            probe: "acquire",
            reads_consume: false,
            delivers_late: false,
        }),
        make: |options| Box::new(lock::LockWorkload::new(options)),
    },
    NamedWorkload {
        name: "commit",
        about: "transactions across participants, some of which must vote no; each takes effect everywhere or nowhere",
        models: &[],
        needs: Needs::Bundled,
        guarantees: Guarantees::LINEARIZABILITY,
        messaging: None,
        make: |options| Box::new(commit::CommitWorkload::new(options)),
    },
    NamedWorkload {
        name: "orders",
        about: "orders that one participant accepts or rejects and publishes to the others; each takes effect once, in order",
        models: &[],
        needs: Needs::Bundled,
        guarantees: Guarantees::LINEARIZABILITY,
        messaging: None,
        make: |options| Box::new(orders::OrdersWorkload::new(options)),
    },
    NamedWorkload {
        name: "transfers",
        about: "transfers between accounts of several participants; the total must match the deposits, with no overdraft",
        models: &[],
        needs: Needs::Bundled,
        guarantees: Guarantees::LINEARIZABILITY,
        messaging: None,
        make: |options| Box::new(transfers::TransfersWorkload::new(options)),
    },
];

/// The workloads and operations that a system file has to declare. Released files may use these names for their own.
pub const DECLARED: [&str; 4] = [scan::SCAN, scan::DELETE_RANGE, scan::TXN_SCAN, table::NAME];

/// The rows of both tables.
pub fn all() -> impl Iterator<Item = &'static NamedWorkload> {
    CATALOGUE.iter().chain(maelstrom::CATALOGUE)
}

/// The row of a workload, in either table.
pub fn find(name: &str) -> Option<&'static NamedWorkload> {
    all().find(|row| row.name == name)
}

/// The guarantees that a workload can check. One that is in no table checks linearizability.
pub fn guarantees_of(name: &str) -> Guarantees {
    find(name).map_or(Guarantees::LINEARIZABILITY, |row| row.guarantees)
}

/// Builds a workload by its name.
///
/// # Errors
/// If no workload has this name.
pub fn build(name: &str, options: &Options) -> Result<Box<dyn Workload>, UnknownWorkload> {
    let row = find(name).ok_or_else(|| UnknownWorkload(name.to_owned()))?;
    Ok(row.make(options))
}

/// No workload has this name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownWorkload(pub String);

impl fmt::Display for UnknownWorkload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = all()
            .filter(|row| !matches!(row.needs, Needs::MaelstromNode | Needs::MaelstromOperations))
            .map(|row| row.name)
            .collect();
        write!(
            f,
            "unknown workload {:?}; expected one of: {}",
            self.0,
            names.join(", ")
        )
    }
}

impl std::error::Error for UnknownWorkload {}
