//! The kinds of violations, by which runs are grouped and compared.

use serde::{Deserialize, Serialize};

/// What an invalid finding shows. Two runs failed in the same way if their anomalies are equal.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Anomaly {
    /// The property of the finding.
    pub property: String,
    /// The kind.
    pub kind: AnomalyKind,
    /// What separates anomalies of one kind, such as two panics. It is free of times, addresses and node names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signature: Option<String>,
}

/// The kind of an [`Anomaly`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AnomalyKind {
    /// A line of a node's log matches `fail_on_log`.
    LogMatch,
    /// An assertion in a node failed.
    FailedAssertion,
    /// The system file's own checker found a violation.
    OwnCheck,
    /// A violation that only its property describes, or a kind that a later version wrote.
    #[serde(other)]
    Other,
}
