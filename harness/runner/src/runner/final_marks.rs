//! Records in the history which reads were final.

use perjury_checker::EventKind;
use perjury_checker::history::final_phase::Mark;

use crate::runner::Runner;
use crate::step::{Action, Phase};

impl Runner {
    /// Called before the first final read.
    pub(crate) fn begin_final_reads(&mut self, out: &mut Vec<Action>) {
        self.record_mark(Mark::Begin, out);
    }

    /// Called when a test ends in any phase, before open operations are given up.
    pub(crate) fn end_final_reads(&mut self, out: &mut Vec<Action>) {
        let is_stopped = self.seen.interrupted || !self.seen.harness_errors.is_empty();
        // Reads that keep failing until the deadline do not devalue those of the other nodes.
        if self.seen.has_final_reads || self.phase == Phase::Final && !is_stopped {
            self.record_mark(Mark::End, out);
        } else if self.recorder.operations() > 0 {
            self.record_mark(Mark::CutShort, out);
        }
    }

    /// Only external systems have replicas to wait for. In a simulation, a mark would also change the trace hash.
    fn record_mark(&mut self, mark: Mark, out: &mut Vec<Action>) {
        if self.options.external.is_some() {
            self.recorder
                .record_nemesis(self.now_ns, EventKind::Info, mark.name(), "", None, out);
        }
    }
}
