//! The timing of a system, as its environment reports it.

use perjury_nemesis::file_options::FileOptions;
use perjury_runner::Failover;

/// What planning needs to know about a system, besides its record.
#[derive(Clone, Debug, Default)]
pub struct Profile {
    /// The system's part in the default name of the test.
    pub short_name: String,
    /// For an external system: how long it takes to fail over.
    pub failover: Option<Failover>,
    /// The longest outage that it guarantees, in milliseconds; 0 if it has no such guarantee.
    pub max_outage_ms: u64,
    /// Whether an external system reports its leader.
    pub reports_leader: bool,
    /// The shortest recovery limit with which a correct cluster passes, in milliseconds.
    pub least_recovery_limit_ms: u64,
    /// The shortest recording for crash states in which some writes have to become durable.
    pub least_recording: std::time::Duration,
    /// The clock drift that the system tolerates, if it states one.
    pub drift_limit_ppm: Option<u32>,
    /// For an external system: the faults and roles in its file.
    pub file: Option<FileOptions>,
}
