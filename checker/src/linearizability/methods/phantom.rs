//! Finds a read of a value that no operation can have written. This refutes every order without a search.

use crate::linearizability::cells::CellSpec;
use crate::linearizability::problem::Op;

/// The first operation to complete that definitely saw such a value. Keys with appends are not checked, because appends create
/// values that no operation names.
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
