//! The size of tests that are slow without optimisation. Other crates include this file by its path.

/// Returns `full` if the environment has `PERJURY_FULL_TESTS=1`, and `small` otherwise.
pub fn size<T>(small: T, full: T) -> T {
    match std::env::var("PERJURY_FULL_TESTS").as_deref() {
        Ok("1") => full,
        _ => small,
    }
}
