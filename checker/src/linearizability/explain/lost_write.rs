//! Recognizes a lost write by the final reads, which a minimal counterexample leaves out.

use std::collections::BTreeSet;

use super::diagnosis::Diagnosis;
use crate::anomaly::AnomalyKind;
use crate::history::final_phase::FinalPhase;
use crate::history::{Function, History, Operation, Outcome, Value};
use crate::verdict::Witness;
use crate::words;

/// Rewords the diagnosis if a key has one write and several final reads, none of which saw it. The kind stays, since lists
/// of known failures have it for the same bug on other keys.
pub(crate) fn reword(history: &History, witness: &mut Witness, diagnosis: &mut Diagnosis) {
    let phase = FinalPhase::of(history, []);
    if !phase.is_recorded || diagnosis.kind != AnomalyKind::StaleRead {
        return;
    }
    let of_key = history.operations.iter().filter(|one| one.key == witness.key);
    let (mut reads, writes): (Vec<&Operation>, Vec<_>) = of_key.partition(|one| one.f == Function::Read);
    let [write] = writes[..] else { return };
    reads.retain(|read| read.completion.outcome == Outcome::Ok);
    reads.retain(|read| read.invoked.index > phase.after.index.max(write.returned()));
    let was_read = reads.iter().any(|read| read.completion.value != Value::Nil);
    if was_read || reads.len() < 2 || write.f != Function::Write || write.completion.outcome != Outcome::Ok {
        return;
    }
    let nodes: BTreeSet<_> = reads.iter().map(|read| &read.completion.node).collect();
    let old = words::capitalize(&diagnosis.sentence);
    "an acknowledged write was lost".clone_into(&mut diagnosis.what);
    diagnosis.sentence = format!(
        "{} was acknowledged and never overwritten, but {} at {} found no value: a lost write.",
        words::name_operation(write),
        words::count(reads.len(), "final read"),
        words::count(nodes.len(), "node"),
    );
    for line in witness.story.iter_mut().filter(|line| **line == old) {
        *line = words::capitalize(&diagnosis.sentence);
    }
}
