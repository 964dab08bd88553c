//! Why a test has no verdict.

use std::fmt;

use perjury_checker::words::sanitize_lines;

/// A result with an [`Error`].
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a test could not be run. A consistency violation is not an error: it is in the [`Report`](crate::Report).
pub struct Error {
    kind: ErrorKind,
    message: String,
}

/// The cause of an [`Error`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The system file or an option is invalid, or a fault is not possible on this machine.
    Usage,
    /// The cluster did not start, the client panicked, or the run could not be stored.
    Harness,
}

impl Error {
    /// Its cause.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    pub(crate) fn usage(message: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Usage, &message)
    }

    pub(crate) fn harness(message: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Harness, &message)
    }

    // Not `From`, which would make the engine's type part of this API.
    pub(crate) fn of_engine(error: perjury_engine::Error) -> Self {
        match error {
            perjury_engine::Error::Usage(message) => Self::usage(message),
            other => Self::harness(other),
        }
    }

    fn new(kind: ErrorKind, message: &dyn fmt::Display) -> Self {
        Error {
            kind,
            message: sanitize_lines(&message.to_string()),
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

// A test that returns an error prints it with `Debug`, which would escape the line breaks.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {}
