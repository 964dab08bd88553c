//! Records in the history which reads were final.

use crate::clients::Purpose;
use crate::runner::Runner;
use crate::step::Action;

impl Runner {
    /// Called before the first final read.
    pub(crate) fn begin_final_reads(&mut self, _out: &mut Vec<Action>) {}

    /// Called when a test ends in its final phase, before open operations are given up.
    pub(crate) fn end_final_reads(&mut self, out: &mut Vec<Action>) {
        if self.interrupted || !self.harness_errors.is_empty() {
            self.abandon_repeats(out);
        }
    }

    /// Records the reads that were still to be repeated as unanswered, so that no checker takes the previous ones for the last.
    fn abandon_repeats(&mut self, out: &mut Vec<Action>) {
        let mut actions = Vec::new();
        for (node, call) in self.final_reads.take_repeats() {
            self.end_all("unanswered", &mut actions);
            if let Some(client) = self.idle.pop_front() {
                self.invoke_at(client, call, node, Purpose::FinalRead, &mut actions);
            }
        }
        out.extend(
            actions
                .into_iter()
                .filter(|action| !matches!(action, Action::Send(_))),
        );
    }
}
