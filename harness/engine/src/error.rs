//! Errors that keep a test from producing a verdict.

use std::{fmt, io};

use perjury_results::StoreError;
use perjury_runner::exit;

/// Why a test or a command could not do its work.
#[derive(Debug)]
pub enum Error {
    /// The request is invalid, or cannot be met by this system or machine.
    Usage(String),
    /// The harness or the machine failed.
    Harness(String),
    /// A run ended, but could not be stored in full.
    Unkept {
        /// The exit code. A proven violation keeps its own.
        code: u8,
        /// What went wrong, and what the run proved.
        problem: String,
    },
}

/// A result with an [`Error`].
pub type Result<T, E = Error> = std::result::Result<T, E>;

impl Error {
    /// A usage error with this message.
    pub fn usage(problem: impl fmt::Display) -> Self {
        Error::Usage(problem.to_string())
    }

    /// A harness error with this message.
    pub fn harness(problem: impl fmt::Display) -> Self {
        Error::Harness(problem.to_string())
    }

    /// The exit code that reports it.
    pub fn exit_code(&self) -> u8 {
        match self {
            Error::Usage(_) => exit::USAGE,
            Error::Harness(_) => exit::HARNESS,
            Error::Unkept { code, .. } => *code,
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Error::Usage(problem) | Error::Harness(problem) | Error::Unkept { problem, .. }) = self;
        f.write_str(problem)
    }
}

impl std::error::Error for Error {}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Error::harness(error)
    }
}

impl From<StoreError> for Error {
    fn from(error: StoreError) -> Self {
        match error.is_refusal() {
            true => Error::usage(error),
            false => Error::harness(error),
        }
    }
}

/// Why a cluster did not start.
#[derive(Debug)]
pub struct StartError {
    /// What went wrong.
    pub message: String,
    /// Whether a deadline was missed, which an overloaded machine can explain.
    pub is_timeout: bool,
    /// Whether the user ended the start, which is no harness error.
    pub is_interrupted: bool,
}

impl StartError {
    /// A failure that more time would not have prevented.
    pub fn new(message: String) -> Self {
        StartError {
            message,
            is_timeout: false,
            is_interrupted: false,
        }
    }

    /// A missed deadline.
    pub fn timeout(message: String) -> Self {
        StartError {
            is_timeout: true,
            ..Self::new(message)
        }
    }

    /// An interrupt.
    pub fn interrupted() -> Self {
        StartError {
            is_interrupted: true,
            ..Self::new("interrupted".to_owned())
        }
    }

    /// The same error with another message.
    #[must_use]
    pub fn reword(self, reword: impl FnOnce(&str) -> String) -> Self {
        StartError {
            message: reword(&self.message),
            ..self
        }
    }
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for StartError {}
