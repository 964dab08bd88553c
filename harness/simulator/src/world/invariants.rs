//! The invariants that are checked after every step of every node.

use perjury_systems::invariants::InvariantViolation;
pub use perjury_systems::invariants::Invariants;
use perjury_systems::replica::{Lsn, NodeId, Replica};

/// No invariants.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoInvariants;

impl<R: Replica> Invariants<R> for NoInvariants {
    fn observe(&mut self, _: NodeId, _: &R, _: &[R::Trace], _: Lsn) -> Result<(), InvariantViolation> {
        Ok(())
    }
}
