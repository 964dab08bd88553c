//! System-independent descriptions of a node's steps, which the report plots.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::api::Tag;
use crate::ids::NodeId;

/// A failure detector's opinion of a member, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Health {
    /// There is no evidence of failure.
    #[default]
    Alive,
    /// It did not respond in time.
    Suspected,
    /// It is considered dead.
    Failed,
}

/// A change in a node's knowledge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Observation {
    /// The node holds this version of a key.
    Holds(Arc<str>, Tag),
    /// The node started, and suspects no member.
    Started,
    /// The node changed its opinion of another node's health.
    Believes(NodeId, Health),
}
