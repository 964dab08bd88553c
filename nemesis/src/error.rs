//! The error of parsing and planning a nemesis.

use std::fmt;

/// An invalid or unsupported nemesis.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NemesisError(pub String);

impl fmt::Display for NemesisError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for NemesisError {}
