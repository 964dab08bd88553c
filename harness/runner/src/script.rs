//! Scripted operations, which replace the workload's random ones.

use std::collections::VecDeque;

use perjury_nemesis::Node;
use perjury_workloads::Call;
use serde::{Deserialize, Serialize};

use crate::clients::Client;
use crate::options::{Options, OptionsError};

/// An operation with its time, its client, and the node that it is sent to first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScriptedOperation {
    /// The time in nanoseconds since the start. The operation waits if its client is still busy.
    pub at_ns: u64,
    /// The client, counted from 0.
    pub client: usize,
    /// The node that it is sent to first.
    pub node: Node,
    /// The call.
    pub call: Call,
}

/// The remaining operations, in the order of their times.
pub(crate) struct Script(VecDeque<ScriptedOperation>);

impl Script {
    pub(crate) fn new(operations: &[ScriptedOperation], options: &Options) -> Result<Self, OptionsError> {
        for (place, operation) in (1..).zip(operations) {
            let ScriptedOperation { client, node, .. } = operation;
            if *client >= options.concurrency {
                return Err(OptionsError(format!(
                    "operation {place} of the script uses client {client}, but the concurrency is {} (clients are numbered from 0)",
                    options.concurrency
                )));
            }
            if node.0 == 0 || node.0 > options.nodes {
                return Err(OptionsError(format!(
                    "operation {place} of the script is sent to unknown node {node}; expected n1 to n{}",
                    options.nodes
                )));
            }
        }
        let mut operations = operations.to_vec();
        // A stable sort: operations that are due at the same time keep their order.
        operations.sort_by_key(|operation| operation.at_ns);
        Ok(Script(operations.into()))
    }

    /// The index of the first operation whose client is idle.
    fn first_ready(&self, clients: &[Client]) -> Option<usize> {
        self.0
            .iter()
            .position(|operation| clients[operation.client].open.is_none())
    }

    /// When that operation is due.
    pub(crate) fn due_ns(&self, clients: &[Client]) -> Option<u64> {
        Some(self.0[self.first_ready(clients)?].at_ns)
    }

    /// Removes that operation, if it is due.
    pub(crate) fn take_due(&mut self, clients: &[Client], now_ns: u64) -> Option<ScriptedOperation> {
        let index = self
            .first_ready(clients)
            .filter(|index| self.0[*index].at_ns <= now_ns)?;
        self.0.remove(index)
    }
}
