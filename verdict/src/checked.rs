//! The results of checks, before any of them is excused.

use perjury_checker::Finding;
use perjury_workloads::{Anomaly, Gap};
use serde::{Deserialize, Serialize};

/// What one or more checks found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Checked {
    /// One finding per property.
    pub findings: Vec<Finding>,
    /// Every distinct violation in the invalid findings.
    pub anomalies: Vec<Anomaly>,
    /// Their descriptions, where a finding has several.
    pub details: Vec<Detail>,
    /// What the checks lacked for a valid verdict.
    pub gaps: Vec<Gap>,
}

/// The description of one anomaly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Detail {
    /// The anomaly.
    pub anomaly: Anomaly,
    /// One line about this anomaly alone.
    pub description: String,
    /// The signature that earlier versions gave the same failure, if it differs. Their baselines contain it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_signature: Option<String>,
}

impl Checked {
    /// Appends the results of other checks.
    pub fn extend(&mut self, more: Checked) {
        self.findings.extend(more.findings);
        self.anomalies.extend(more.anomalies);
        self.details.extend(more.details);
        self.gaps.extend(more.gaps);
    }
}
