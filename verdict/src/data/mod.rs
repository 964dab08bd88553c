//! Checks of the nodes' data: `integrity` and `replica_state`.

use serde::{Deserialize, Serialize};

use crate::checked::Checked;

/// The property that replicas end up with the same data.
pub const REPLICA_STATE: &str = "replica state";

/// The checks that were made, with their responses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataChecks {
    /// Their results.
    pub checked: Checked,
}

impl DataChecks {
    /// The findings about the nodes' data.
    pub fn check(&self) -> Checked {
        self.checked.clone()
    }
}
