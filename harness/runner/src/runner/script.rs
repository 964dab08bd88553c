//! Scripted operations, which replace the workload's random ones.

use std::collections::VecDeque;

use perjury_nemesis::Node;
use perjury_workloads::Call;
use serde::{Deserialize, Serialize};

use crate::clients::Purpose;
use crate::options::OptionsError;
use crate::runner::Runner;
use crate::step::Action;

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

impl Runner {
    /// Runs only these operations; the workload generates none, and only checks the history. The main phase begins
    /// immediately, without waiting for the cluster to become available.
    ///
    /// # Errors
    /// If an operation names a client or node that does not exist.
    pub fn with_operations(mut self, operations: &[ScriptedOperation]) -> Result<Self, OptionsError> {
        for (place, operation) in (1..).zip(operations) {
            let ScriptedOperation { client, node, .. } = operation;
            if *client >= self.options.concurrency {
                return Err(OptionsError(format!(
                    "operation {place} of the script uses client {client}, but the concurrency is {} (clients are numbered from 0)",
                    self.options.concurrency
                )));
            }
            if node.0 == 0 || node.0 > self.options.nodes {
                return Err(OptionsError(format!(
                    "operation {place} of the script is sent to unknown node {node}; expected n1 to n{}",
                    self.options.nodes
                )));
            }
        }
        let mut operations = operations.to_vec();
        // A stable sort: operations that are due at the same time keep their order.
        operations.sort_by_key(|operation| operation.at_ns);
        self.scripted = Some(operations.into());
        Ok(self)
    }

    /// Begins the scripted operations that are due.
    pub(crate) fn follow_script(&mut self, out: &mut Vec<Action>) {
        while let Some(place) = self
            .take_ready()
            .filter(|(_, at_ns)| *at_ns <= self.now_ns)
            .map(|(place, _)| place)
        {
            let Some(operation) = self.scripted.as_mut().and_then(|script| script.remove(place)) else {
                return;
            };
            self.idle.retain(|idle| *idle != operation.client);
            // The result is unused: this keeps the client's RNG in step with the run that the script was taken from.
            self.clients[operation.client].choose(self.now_ns, &operation.call.f);
            self.invoke_at(
                operation.client,
                operation.call,
                operation.node,
                Purpose::Workload,
                out,
            );
        }
    }

    /// The index and due time of the first scripted operation whose client is idle.
    fn take_ready(&self) -> Option<(usize, u64)> {
        let script: &VecDeque<ScriptedOperation> = self.scripted.as_ref()?;
        let mut busy = vec![false; self.clients.len()];
        for (place, operation) in script.iter().enumerate() {
            let client = operation.client;
            if !busy[client] && self.clients[client].open.is_none() {
                return Some((place, operation.at_ns));
            }
            busy[client] = true;
        }
        None
    }

    /// When the next scripted operation with an idle client is due.
    pub(crate) fn script_due_ns(&self) -> Option<u64> {
        self.take_ready().map(|(_, at_ns)| at_ns)
    }
}
