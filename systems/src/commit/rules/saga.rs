//! The rules of a saga's coordinator, and of compensation.

/// Whether a saga's progress is persisted before its next step is requested. It is (Garcia-Molina and Salem 1987, §3).
pub fn saga_is_written() -> bool {
    true
}

/// The next step to compensate when `left` remain: the last of them, "in reverse order" (Garcia-Molina and Salem 1987, §2).
pub fn next_to_compensate(left: usize, steps: usize) -> usize {
    let _ = steps;
    left.saturating_sub(1)
}

/// Whether a saga may roll back when a participant does not respond: only before its pivot (Richardson, Microservices
/// Patterns, 2018, §4.3).
pub fn may_turn_back(past_pivot: bool) -> bool {
    !past_pivot
}

/// Whether a compensation restores the old value. It does not, because that would undo later changes by others
/// (Garcia-Molina and Salem 1987, §2).
pub fn restores_old_value() -> bool {
    false
}
