//! Covering arrays: few rows that contain every pair of values of two factors.

use std::cmp::Reverse;
use std::collections::BTreeSet;

/// The index of each factor's value.
pub(super) type Row = Vec<usize>;

/// A factor and one of its values.
type Choice = (usize, usize);

/// Builds legal rows greedily. `sizes` has each factor's number of values. A pair is left out if it is illegal in each of the
/// `templates`.
pub(super) fn cover_pairs(sizes: &[usize], templates: &[Row], is_legal: &dyn Fn(&Row) -> bool) -> Vec<Row> {
    let choices = sizes
        .iter()
        .enumerate()
        .flat_map(|(factor, size)| (0..*size).map(move |value| (factor, value)));
    let mut missing: BTreeSet<_> = pairs(&Vec::from_iter(choices)).collect();
    let mut rows = Vec::new();
    while let Some((one, other)) = missing.pop_first() {
        let mut starts = templates.iter().map(|row| with(&with(row, one), other));
        let Some(mut row) = starts.find(is_legal) else {
            continue;
        };
        let mut chosen = vec![one, other];
        for factor in (0..sizes.len()).filter(|factor| ![one.0, other.0].contains(factor)) {
            // The rotation breaks ties differently in each row.
            let mut values = Vec::from_iter(
                (0..sizes[factor]).map(|value| (factor, (value + rows.len()) % sizes[factor])),
            );
            values.sort_by_cached_key(|new| {
                Reverse(
                    chosen
                        .iter()
                        .filter(|old| missing.contains(&(*new.min(old), *new.max(old))))
                        .count(),
                )
            });
            row = values
                .into_iter()
                .map(|value| with(&row, value))
                .find(is_legal)
                .unwrap_or(row);
            chosen.push((factor, row[factor]));
        }
        for pair in pairs(&chosen) {
            missing.remove(&pair);
        }
        rows.push(row);
    }
    rows
}

fn with(row: &Row, (factor, value): Choice) -> Row {
    let mut row = row.clone();
    row[factor] = value;
    row
}

fn pairs(choices: &[Choice]) -> impl Iterator<Item = (Choice, Choice)> {
    choices.iter().flat_map(move |one| {
        choices
            .iter()
            .filter(|other| one.0 < other.0)
            .map(|other| (*one, *other))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn covering_array_is_small_and_has_every_legal_pair() {
        let is_legal = |row: &Row| row[1] + row[2] < 6;
        let rows = cover_pairs(&[4; 6], &[vec![0; 6]], &is_legal);
        let mut covered = BTreeSet::new();
        for row in &rows {
            assert!(is_legal(row));
            covered.extend(pairs(&Vec::from_iter(row.iter().copied().enumerate())));
        }
        assert_eq!(covered.len(), 15 * 16 - 1);
        assert!(rows.len() < 40, "{}", rows.len());
    }
}
