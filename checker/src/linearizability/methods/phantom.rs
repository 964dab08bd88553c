//! A value that was seen although no operation could have written it refutes every order, so no search is needed.

use crate::linearizability::cells::CellSpec;
use crate::linearizability::problem::Op;

/// The first operation to complete that surely saw such a value. Appends make values that no operation names: none is found there.
pub(crate) fn find(ops: &[Op], spec: &CellSpec) -> Option<usize> {
    if !spec.pieces.is_empty() {
        return None;
    }
    let mut written = vec![false; spec.values.len()];
    for value in ops
        .iter()
        .filter_map(|op| spec.effect_of(op).installed_value())
        .chain([spec.initial])
    {
        written[value as usize] = true;
    }
    let saw_unwritten = |op: &Op| {
        op.required
            && spec
                .effect_of(op)
                .observed_value()
                .is_some_and(|value| !written[value as usize])
    };
    (0..ops.len())
        .filter(|&index| saw_unwritten(&ops[index]))
        .min_by_key(|&index| ops[index].returned)
}
