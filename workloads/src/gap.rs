//! Coverage gaps: the reasons why a run without a violation is not valid.

use serde::{Deserialize, Serialize};

/// The property of a finding that is unknown because of a mistake in a user's model.
pub const WRONG_MODEL: &str = "model";

/// Something that a valid verdict needs evidence of, and that the run did not show.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// What is missing.
    pub kind: GapKind,
    /// The message for the user, with details and a remedy.
    pub message: String,
}

impl Gap {
    /// A gap of this kind.
    pub fn new(kind: GapKind, message: impl Into<String>) -> Self {
        let message = message.into();
        Gap { kind, message }
    }
}

impl GapKind {
    /// Whether the run saw something wrong, rather than too little.
    pub fn is_suspicious(self) -> bool {
        matches!(
            self,
            Self::FailedKeyTrial
                | Self::LastingErrors
                | Self::StrayValue
                | Self::MostlyFailing
                | Self::WrongModel
        )
    }
}

/// The kind of a [`Gap`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GapKind {
    /// Too few operations of one function succeeded.
    TooFewOperations,
    /// Too few operations succeeded while faults of one kind were active.
    TooFewOperationsDuringFault,
    /// The clients never tried something that the workload depends on, such as contending updates.
    NotTried,
    /// Responses could not be interpreted.
    UnreadableResponses,
    /// The time limit left no room for a requested fault.
    FaultNotPlanned,
    /// No fault of a requested kind was injected.
    FaultNotInjected,
    /// No fault of a requested kind is known to have taken effect.
    FaultWithoutEffect,
    /// A fault may not have been undone completely.
    FaultNotUndone,
    /// A rolling upgrade did not reach every node.
    IncompleteUpgrade,
    /// The faults did not make the cluster fail over.
    NoFailover,
    /// A failover took far longer than the system file says.
    LateFailover,
    /// Faults had to hit the leader, but none could be inferred.
    NoLeader,
    /// The run does not show whether a node or the cluster recovers.
    RecoveryNotShown,
    /// An outage exceeded `max_outage`, but the clients may have caused that.
    OutageNotProven,
    /// The driver stopped responding, so the system's availability is not known.
    DriverTimeout,
    /// The store failed the trial of fresh keys, and is not known to have fixed keys.
    FailedKeyTrial,
    /// A node kept failing a request that another node served.
    LastingErrors,
    /// A read that is not in the history returned a value that nobody had written, or lacked one.
    StrayValue,
    /// Most operations failed while no fault was active.
    MostlyFailing,
    /// The run does not show that operations are idempotent.
    NoResends,
    /// The cluster may have started with data from an earlier run.
    OldData,
    /// The run ended before its final reads.
    CutShort,
    /// An assertion that has to be reached was not.
    AssertionNotReached,
    /// A check of the nodes' data found a violation, and could not decide about the rest.
    DataNotChecked,
    /// A simulated disk interfered with a command or a driver, which may explain a failure.
    DiskConflict,
    /// Crash states were requested, but none could be checked, or a failure on one could not be confirmed.
    CrashStatesNotChecked,
    /// A restart on a crash state ended before it had written to the system and restarted it again.
    IncompleteRestart,
    /// A model has an error, disagrees with the system without concurrency, or does not get separate objects.
    WrongModel,
    /// A kind that a later version wrote.
    #[serde(other)]
    Other,
}
