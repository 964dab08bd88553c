//! Drives a workload with [`Steps`](perjury_workloads::Steps), of which one is in flight at a time.

use perjury_checker::history::access::is_ok;
use perjury_nemesis::Node;
use perjury_workloads::Call;

use super::Runner;
use crate::clients::Purpose;
use crate::options::MS;
use crate::step::Action;
use crate::timers::Timer;

/// One error is usually a conflict. After this many in a row, the next step waits, and goes to another node.
const ERRORS: usize = 3;
const ERROR_PAUSE_NS: u64 = 100 * MS;

impl Runner {
    fn keeps_failing(&self) -> bool {
        let last = self.recorder.history().operations.last_chunk::<ERRORS>();
        last.is_some_and(|last| !last.iter().any(is_ok))
    }

    /// Sends the next step, unless it has to wait. Returns whether it did.
    pub(crate) fn take_next_step(&mut self, out: &mut Vec<Action>) -> bool {
        if self.clients.busy() > 0 {
            return false;
        }
        let last = self
            .recorder
            .history()
            .operations
            .last()
            .filter(|_| self.keeps_failing());
        if let Some(due_ns) = last
            .map(|last| last.invoked.time + ERROR_PAUSE_NS)
            .filter(|due_ns| self.now_ns < *due_ns)
        {
            self.timers.set(due_ns, Timer::Final);
            return false;
        }
        let Some(steps) = self.workload.steps() else {
            return false;
        };
        let call = steps.next_step(&mut self.clients[0].workload_rng);
        self.send_step(call, out);
        true
    }

    /// Ends the open transactions, whose locks could block maintenance or a heal. Returns whether that is over.
    pub(crate) fn close_steps(&mut self, out: &mut Vec<Action>) -> bool {
        let Some(call) = self.workload.steps().map(|steps| steps.closing_step()) else {
            return true;
        };
        if self.clients.busy() == 0
            && self
                .recorder
                .history()
                .operations
                .last()
                .is_some_and(|last| last.f != call.f)
        {
            self.send_step(call, out);
        }
        self.clients.busy() == 0
    }

    /// Steps stay at the node that has their transactions.
    fn send_step(&mut self, call: Call, out: &mut Vec<Action>) {
        let last = self.recorder.history().operations.last();
        let mut node = last
            .and_then(|last| last.node.as_ref()?.parse().ok())
            .unwrap_or(Node(1));
        if self.keeps_failing() || self.workload.steps().is_some_and(|steps| steps.may_move(&call)) {
            node = Node(node.0 % self.options.nodes + 1);
        }
        self.clients.idle.retain(|client| *client != 0);
        self.invoke_at(0, call, node, Purpose::Workload, out);
    }
}
