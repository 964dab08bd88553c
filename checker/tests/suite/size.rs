//! The three sizes of the tests. Other crates include this file by its path.
#![allow(dead_code, reason = "most crates need only one of these")]

/// Returns the value for `PERJURY_TEST_SIZE`, which is `quick` by default.
pub fn sizes<T>(quick: T, ci: T, full: T) -> T {
    match std::env::var("PERJURY_TEST_SIZE").unwrap_or_default().as_str() {
        "" | "quick" => quick,
        "ci" => ci,
        "full" => full,
        other => panic!("unknown PERJURY_TEST_SIZE '{other}'; expected one of: quick, ci, full"),
    }
}

/// For a test whose size in CI is quick enough.
pub fn size<T>(small: T, full: T) -> T {
    if sizes(false, false, true) { full } else { small }
}
