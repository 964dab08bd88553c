//! The rules of a saga's coordinator, and of compensation.

/// Is it on disk how far a saga is before anybody is asked to go on with it? Yes (Garcia-Molina and Salem 1987, §3).
pub fn saga_is_written() -> bool {
    true
}

/// Which step is compensated next, if so many are left? The last of them: "in reverse order" (Garcia-Molina and Salem 1987,
/// §2).
pub fn next_to_compensate(left: usize, steps: usize) -> usize {
    let _ = steps;
    left.saturating_sub(1)
}

/// May a saga turn back when a participant does not answer? Not past its pivot, from which on it can only go on (Richardson,
/// Microservices Patterns, 2018, §4.3).
pub fn may_turn_back(past_pivot: bool) -> bool {
    !past_pivot
}

/// Does a compensation put back what was there before? No: others may have changed it since then, and theirs has to stay
/// (Garcia-Molina and Salem 1987, §2).
pub fn restores_old_value() -> bool {
    false
}
