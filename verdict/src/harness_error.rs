//! Failures of the harness or its machine, which say nothing about the system under test.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Why the harness could not complete a test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HarnessError {
    /// What failed.
    pub kind: HarnessErrorKind,
    /// The same for the user, with details and a remedy.
    pub message: String,
}

impl HarnessError {
    /// An error of this kind.
    pub fn new(kind: HarnessErrorKind, message: impl Into<String>) -> Self {
        let message = message.into();
        HarnessError { kind, message }
    }
}

impl fmt::Display for HarnessError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

/// The kind of a [`HarnessError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HarnessErrorKind {
    /// The cluster could not be set up.
    StartFailed,
    /// A node, a setup command or a driver was not ready in time.
    StartTimeout,
    /// The cluster started with data from an earlier run.
    OldData,
    /// A fault could not be healed.
    HealFailed,
    /// A fault was not healed in time.
    HealTimeout,
    /// A driver exited or broke its protocol.
    DriverFailed,
    /// A driver stopped responding.
    DriverTimeout,
    /// A node's supervisor or tracer failed.
    SupervisorFailed,
    /// The connection to a remote host was lost.
    HostLost,
    /// A disk of the control node is full.
    DiskFull,
    /// A simulated disk gave an error that no fault asked for, or could not apply a power failure.
    DiskFailed,
    /// A response, a log, the clients' memory or the number of open files reached its limit.
    OverLimit,
    /// The run's files could not be written or read.
    Storage,
    /// Any other error, or a kind that a later version wrote.
    #[serde(other)]
    Other,
}

impl HarnessErrorKind {
    /// Whether a deadline was missed, which an overloaded machine can explain.
    pub fn is_timeout(self) -> bool {
        matches!(self, Self::StartTimeout | Self::HealTimeout | Self::DriverTimeout)
    }
}
