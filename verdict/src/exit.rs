//! The exit codes of every command that produces a verdict.

/// Every property is valid, and coverage is sufficient.
pub const VALID: u8 = 0;
/// A violation: in the history, a node that crashed unexpectedly, or a cluster that did not recover. It takes precedence
/// over all other codes.
pub const VIOLATION: u8 = 1;
/// A check's verdict is unknown, or coverage was insufficient.
pub const UNKNOWN: u8 = 2;
/// A usage error.
pub const USAGE: u8 = 254;
/// The harness failed, or the cluster could not be set up.
pub const HARNESS: u8 = 255;
/// The run was interrupted before a violation was found.
pub const INTERRUPTED: u8 = 130;

/// The combined exit code of several runs. In order of precedence: violation, harness error, usage error, interruption,
/// unknown, valid.
pub fn worst(codes: impl IntoIterator<Item = u8>) -> u8 {
    const BY_WEIGHT: [u8; 6] = [VIOLATION, HARNESS, USAGE, INTERRUPTED, UNKNOWN, VALID];
    let weight = |code: &u8| BY_WEIGHT.iter().position(|one| one == code);
    codes.into_iter().min_by_key(weight).unwrap_or(VALID)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn violation_is_the_worst_code_and_valid_the_best() {
        assert_eq!(
            worst([VALID, UNKNOWN, HARNESS, VIOLATION, INTERRUPTED]),
            VIOLATION
        );
        assert_eq!(worst([UNKNOWN, VALID]), UNKNOWN);
        assert_eq!(worst([UNKNOWN, HARNESS]), HARNESS);
        assert_eq!(worst([VALID, VALID]), VALID);
        assert_eq!(worst([]), VALID);
    }
}
