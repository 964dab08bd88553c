//! Points, and the decisions at them.

use serde::{Deserialize, Serialize};

/// What a request does. This is an estimate, and only a weight for choosing points.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Access {
    /// Changes nothing.
    Read,
    /// Changes data that a later request usually commits.
    Write,
    /// Makes changes visible, like `COMMIT`, `EXEC` or a conditional `PUT`.
    Commit,
}

/// The instant before or after a request takes effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Point {
    /// Such as `before INSERT payments`.
    pub name: String,
    /// Whether the store has executed the request. The caller does not know that yet.
    pub is_after: bool,
    /// What the request does.
    pub access: Access,
    /// Whether the real service can return an error here.
    pub can_fail: bool,
}

/// What happens at a point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Passes the request or response on.
    Continue,
    /// Returns an error. Without [`Point::can_fail`], this is `Reset`.
    Fail,
    /// Ends the caller's connection cleanly.
    Close,
    /// Resets it. Some clients retry after only one of the two.
    Reset,
}

/// Called on the thread of each connection.
pub trait Hooks: Send + Sync {
    /// Decides at a point. Blocking here holds the connection.
    fn at(&self, point: &Point) -> Decision;
    /// Reports traffic such as "TLS". The rest of that connection passes unchanged.
    fn unreadable(&self, what: &'static str);
}
