//! The meaning of queries and writes.

use std::collections::BTreeMap;

use super::step::{Action, Row, Step};

pub(super) type Rows = BTreeMap<i64, Row>;
/// `None` deletes a row.
pub(super) type Changes = BTreeMap<i64, Option<Row>>;

pub(super) fn with_changes(rows: &Rows, changes: &Changes) -> Rows {
    let mut rows = rows.clone();
    for (key, row) in changes {
        match row {
            Some(row) => rows.insert(*key, *row),
            None => rows.remove(key),
        };
    }
    rows
}

/// The rows that a step matches, in its order.
pub(super) fn select(rows: &Rows, step: &Step) -> Vec<Row> {
    let mut found = Vec::from_iter(rows.values().copied().filter(|row| step.matches(row)));
    if step.by_group {
        found.sort_by_cached_key(|row| row[1]);
    }
    if step.descending {
        found.reverse();
    }
    found.truncate(
        step.limit
            .filter(|_| step.f == Action::Select)
            .unwrap_or(usize::MAX),
    );
    found
}

pub(super) fn changes_of(rows: &Rows, step: &Step) -> Changes {
    let change = |[key, group, _]: Row| {
        (
            key,
            (step.f == Action::Update).then(|| [key, step.group.unwrap_or(group), step.value]),
        )
    };
    match step.f {
        Action::Insert => step.rows.iter().map(|row| (row[0], Some(*row))).collect(),
        _ => select(rows, step).into_iter().map(change).collect(),
    }
}

/// Whether a step has the same result and effect in two states.
pub(super) fn is_same_in(step: &Step, one: &Rows, other: &Rows) -> bool {
    match step.f {
        Action::Select => select(one, step) == select(other, step),
        Action::Count => select(one, step).len() == select(other, step).len(),
        // An engine may merge the columns that an update leaves alone.
        _ => changes_of(one, step).keys().eq(changes_of(other, step).keys()),
    }
}
