//! The workloads by name: what `--workload` takes and `list workloads` shows.

use std::fmt;

use perjury_checker::quorum::Promise;

use crate::options::Options;
use crate::workload::Workload;
use crate::{
    append, bank, cas, commit, counter, delete, long_fork, maelstrom, once, orders, probe, register, set,
    transactions, transfers, view,
};

/// A workload that has a name.
#[derive(Clone, Copy)]
pub struct NamedWorkload {
    /// The name on the command line.
    pub name: &'static str,
    /// A description in one sentence.
    pub about: &'static str,
    /// The models that judge it, as `check --model` takes them.
    pub models: &'static [&'static str],
    pub(crate) make: fn(&Options) -> Box<dyn Workload>,
}

impl NamedWorkload {
    /// A workload of this name.
    pub fn make(&self, options: &Options) -> Box<dyn Workload> {
        (self.make)(options)
    }
}

impl fmt::Debug for NamedWorkload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Entry").field(&self.name).finish()
    }
}

/// Every workload, as `list workloads` shows them.
pub const CATALOGUE: &[NamedWorkload] = &[
    NamedWorkload {
        name: "register",
        about: "reads and writes of a few keys; no value is written twice",
        models: &["register"],
        make: |options| Box::new(register::RegisterWorkload::new(options)),
    },
    NamedWorkload {
        name: "cas",
        about: "reads, writes and compare-and-sets that fight over a few keys; no value is written twice",
        models: &["cas-register"],
        make: |options| Box::new(cas::CasWorkload::new(options)),
    },
    NamedWorkload {
        name: "append",
        about: "appends a unique element to a key's list, reads the whole list: what is lost, doubled or reordered shows; \
                unknown outcomes are retried in the same session",
        models: &["append-list"],
        make: |options| Box::new(append::AppendWorkload::new(options)),
    },
    NamedWorkload {
        name: "counter",
        about: "increments that must not be applied twice, though unknown outcomes are retried in the same session",
        models: &["counter"],
        make: |options| Box::new(counter::CounterWorkload::new(options)),
    },
    NamedWorkload {
        name: "delete",
        about: "reads, writes and removals of a few keys: what was removed must not come back",
        models: &["key-value"],
        make: |options| Box::new(delete::DeleteWorkload::new(options)),
    },
    NamedWorkload {
        name: "once",
        about: "compare-and-sets from nil and reads of registers that are written once",
        models: &["cas-register"],
        make: |options| Box::new(once::OnceWorkload::new(options)),
    },
    NamedWorkload {
        name: "probe",
        about: "reads and writes at every node, steadily: each client stays at its node, as one that a partition holds there",
        models: &["register"],
        make: |options| Box::new(probe::ProbeWorkload::new(options)),
    },
    NamedWorkload {
        name: "probe-once",
        about: "the same for registers that are written once",
        models: &["cas-register"],
        make: |options| Box::new(probe::ProbeWorkload::once(options)),
    },
    NamedWorkload {
        name: "probe-add",
        about: "the same for stores that cannot overwrite: one addition to each key",
        models: &[],
        make: |options| Box::new(probe::ProbeWorkload::adding(options)),
    },
    NamedWorkload {
        name: "view",
        about: "reads, writes, removals and members' lists at every node: once nothing is written any more all nodes agree, nothing \
                acknowledged is missing, nothing removed comes back, and failures are detected",
        models: &["key-value"],
        make: |options| Box::new(view::ViewWorkload::new(options)),
    },
    NamedWorkload {
        name: "set",
        about: "adds unique elements, reads all at the end: nothing acknowledged is lost, nothing comes back twice",
        models: &["set"],
        make: |options| Box::new(set::SetWorkload::new(options)),
    },
    NamedWorkload {
        name: "txn-append",
        about: "transactions that append unique elements to several lists and read them whole: they must be strictly \
                serializable, also when unknown outcomes are retried in the same session",
        models: &["list-append"],
        make: |options| Box::new(transactions::TransactionsWorkload::append(options)),
    },
    NamedWorkload {
        name: "txn-register",
        about: "transactions that write and read several registers; no value is written twice",
        models: &["rw-register"],
        make: |options| Box::new(transactions::TransactionsWorkload::register(options)),
    },
    NamedWorkload {
        name: "bank",
        about: "transfers among accounts, and reads of all: what they hold together never changes",
        models: &["bank"],
        make: |options| Box::new(bank::Bank::new(options)),
    },
    NamedWorkload {
        name: "long-fork",
        about: "keys that are written once and read in groups: no two reads see two writes in different orders",
        models: &["long-fork", "rw-register"],
        make: |options| Box::new(long_fork::LongFork::new(options)),
    },
    NamedWorkload {
        name: "commit",
        about: "transactions that append to rows of several participants, some of which have to refuse: each takes effect \
                everywhere or nowhere",
        models: &[],
        make: |options| Box::new(commit::CommitWorkload::new(options)),
    },
    NamedWorkload {
        name: "orders",
        about: "orders that one participant takes or refuses, and of which others hear: each has its effect once, in the same \
                order",
        models: &[],
        make: |options| Box::new(orders::OrdersWorkload::new(options)),
    },
    NamedWorkload {
        name: "transfers",
        about: "transfers between accounts of several participants: the sum stays what was paid in, and no account is overdrawn",
        models: &[],
        make: |options| Box::new(transfers::TransfersWorkload::new(options)),
    },
];

/// A workload by its name.
///
/// # Errors
/// If none has this name; the error lists those that there are.
pub fn build(name: &str, options: &Options) -> Result<Box<dyn Workload>, UnknownWorkload> {
    match CATALOGUE
        .iter()
        .chain(maelstrom::CATALOGUE)
        .find(|entry| entry.name == name)
    {
        Some(entry) => Ok(entry.make(options)),
        None => Err(UnknownWorkload(name.to_owned())),
    }
}

/// Whether a workload can judge a system that promises so much of its registers.
pub fn can_judge(name: &str, promise: Promise) -> bool {
    promise != Promise::Sequential || matches!(name, "register" | "probe")
}

/// No workload has this name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownWorkload(pub String);

impl fmt::Display for UnknownWorkload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = CATALOGUE.iter().map(|entry| entry.name).collect();
        write!(
            f,
            "no workload is called {:?}; there are: {}",
            self.0,
            names.join(", ")
        )
    }
}

impl std::error::Error for UnknownWorkload {}
