//! Limits the work of the models' own operators, which MiniJinja's fuel does not count.

use std::cell::Cell;

use minijinja::{Error, ErrorKind};

/// The elements that the operators of one expression may visit.
const MAX_VISITS: usize = 1_000_000;

thread_local! {
    /// A test such as `in` gets no state from MiniJinja.
    static VISITS: Cell<usize> = const { Cell::new(0) };
}

/// Evaluates one expression with a new budget.
pub(crate) fn limited<T>(evaluate: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
    VISITS.set(0);
    let result = evaluate();
    // A filter may have ignored the error.
    spend(0).and(result)
}

/// Counts visited elements, and fails once there were too many.
pub(crate) fn spend(elements: usize) -> Result<(), Error> {
    VISITS.set(VISITS.get().saturating_add(elements));
    match VISITS.get() > MAX_VISITS {
        true => Err(Error::new(
            ErrorKind::InvalidOperation,
            format!("its operators visit more than {MAX_VISITS} elements"),
        )),
        false => Ok(()),
    }
}
