//! Delta debugging (Zeller and Hildebrandt, Simplifying and Isolating Failure-Inducing Input, TSE 2002).

use std::ops::Range;

/// Removes ranges of `len` items, from half of them down to single ones, until none can be removed. `remove` tries a
/// range and, on success, returns the new length. Returns the final length.
pub(crate) fn ddmin(mut len: usize, remove: &mut dyn FnMut(Range<usize>) -> Option<usize>) -> usize {
    let mut size = len.div_ceil(2);
    while size > 0 {
        let before = len;
        let mut from = 0;
        while from < len {
            match remove(from..(from + size).min(len)) {
                // Requiring progress guarantees termination.
                Some(left) if left < len => len = left,
                _ => from += size,
            }
        }
        // Repeat single removals after a success, which may have made other items unnecessary.
        if len == before || size > 1 {
            size /= 2;
        }
        size = size.min(len.div_ceil(2));
    }
    len
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Minimises `0..len` under a predicate. Returns the remaining items and the number of tries.
    fn minimise(len: usize, holds: impl Fn(&[usize]) -> bool) -> (Vec<usize>, usize) {
        let mut items: Vec<usize> = (0..len).collect();
        let mut tries = 0;
        ddmin(len, &mut |range| {
            tries += 1;
            let mut fewer = items.clone();
            fewer.drain(range);
            holds(&fewer).then(|| {
                items = fewer;
                items.len()
            })
        });
        (items, tries)
    }

    #[test]
    fn keeps_exactly_the_required_items() {
        for needed in [vec![], vec![0], vec![99], vec![3, 50, 51, 97], (20..30).collect()] {
            let (items, tries) = minimise(100, |items| needed.iter().all(|one| items.contains(one)));
            assert_eq!(items, needed);
            assert!(tries < 200, "{tries} tries for {} things", needed.len());
        }
    }

    #[test]
    fn removes_an_item_once_its_dependent_is_gone() {
        // 7 is needed only until 80 is removed.
        let (items, _) = minimise(100, |items| {
            items.contains(&90) && (!items.contains(&80) || items.contains(&7))
        });
        assert_eq!(items, [90]);
    }

    #[test]
    fn keeps_one_side_of_a_disjunction() {
        let (items, _) = minimise(64, |items| items.contains(&5) || items.contains(&60));
        assert_eq!(items.len(), 1);
    }
}
