//! What a search of crash states has covered.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The file in a run's folder that has its [`Shapes`].
pub const SHAPES_FILE: &str = "crash-shapes.json";

/// The sequences of file operations that were seen, each with the number of images that were tried in it.
pub type Shapes = BTreeMap<String, u64>;

/// What a hunt has learned from the crash states of its earlier runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlierCrashes {
    /// Shapes with fewer images are preferred.
    pub shapes: Shapes,
    /// The kinds of failure that it already has. The search goes on after an image with only these.
    pub kinds: BTreeSet<String>,
}

impl EarlierCrashes {
    /// Whether nothing is known.
    pub fn is_empty(&self) -> bool {
        self.shapes.is_empty() && self.kinds.is_empty()
    }
}
