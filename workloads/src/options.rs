//! The shape of a workload.

use std::time::Duration;

use perjury_checker::quorum::Promise;
use perjury_checker::transactions::IsolationLevel;

/// How a workload is to be shaped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// Keys in use at a time; none for the workload's own choice, few enough for high contention.
    pub keys: Option<usize>,
    /// For `register`, `cas`, `delete` and `once`: draw values from 1 to this, instead of never writing a value twice.
    pub values: Option<u32>,
    /// Operations on a key before a fresh one takes its place; none for the workload's own choice.
    pub ops_per_key: Option<u64>,
    /// For transactions and `kafka`: writes to a key before a fresh one replaces it, however often it is read.
    pub writes_per_key: Option<u64>,
    /// For transactions: how many steps one has at most; none for the workload's own choice.
    pub txn_length: Option<u32>,
    /// For transactions: how many steps, or where they are of one kind how many transactions, of a hundred are reads.
    pub reads: Option<u32>,
    /// The system's promise about registers: that is what is judged.
    pub promise: Promise,
    /// For `view`, `probe` and Maelstrom's workloads: how long the nodes may take to agree once nothing is written any more, in milliseconds.
    pub agrees_within_ms: u64,
    /// For transactions: the isolation level that is checked.
    pub isolation: IsolationLevel,
    /// For an external system: how long its replicas may take to converge after the last write.
    pub convergence: Option<Duration>,
}
