//! System-independent descriptions of a node's steps, which the report plots.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::api::Tag;
use crate::replica::NodeId;

/// A failure detector's opinion of a member, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Health {
    /// Nothing speaks against it.
    #[default]
    Alive,
    /// It did not answer in time.
    Suspected,
    /// It is taken for dead.
    Failed,
}

/// A change of what a node knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Observation {
    /// The node holds this version of a key.
    Holds(Arc<str>, Tag),
    /// The node started, and doubts nobody.
    Started,
    /// The node believes this of another one.
    Believes(NodeId, Health),
}
