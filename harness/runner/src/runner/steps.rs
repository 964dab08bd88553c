//! Drives a workload with [`Steps`](perjury_workloads::Steps), of which one is in flight at a time.

use perjury_nemesis::{Crash, Fault, Node, Target};
use perjury_workloads::Call;

use super::Runner;
use crate::clients::Purpose;
use crate::options::MS;
use crate::step::Action;
use crate::timers::Timer;

const ERROR_PAUSE_NS: u64 = 100 * MS;

impl Runner {
    /// Advances the restart that a step asked for. Returns whether it is still under way.
    fn restart_nodes(&mut self, out: &mut Vec<Action>) -> bool {
        if self.workload.steps().is_some_and(|steps| steps.take_restart()) {
            let kill = Fault::Kill {
                target: Target::Nodes((1..=self.options.nodes).map(Node).collect()),
                crash: Crash::Kill,
            };
            self.step_kill =
                Some(self.with_faults(out, |faults, out| faults.inject_unplanned(&kill, None, out)));
        }
        if self.step_kill.is_some_and(|id| !self.faults.is_injecting(id))
            && self.with_faults(out, |faults, out| faults.heal_all(out))
        {
            self.step_kill = None;
        }
        self.step_kill.is_some()
    }

    /// Sends the next step, unless it has to wait. Returns whether it did.
    pub(crate) fn take_next_step(&mut self, out: &mut Vec<Action>) -> bool {
        if self.clients.busy() > 0 || self.restart_nodes(out) {
            return false;
        }
        let is_waiting = self.workload.steps().is_some_and(|steps| steps.is_waiting());
        let last = self.recorder.history().operations.last().filter(|_| is_waiting);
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
        if self
            .workload
            .steps()
            .is_some_and(|steps| steps.is_waiting() || steps.may_move(&call))
        {
            node = Node(node.0 % self.options.nodes + 1);
        }
        self.clients.idle.retain(|client| *client != 0);
        self.invoke_at(0, call, node, Purpose::Workload, out);
    }
}
