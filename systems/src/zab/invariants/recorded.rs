//! The invariants that need only traces, for runs whose node state cannot be inspected. Each node's traces must be in
//! order; the interleaving of nodes does not matter.

use rustc_hash::FxHashMap;

use super::{committed_log, epochs, sessions, states};
use crate::invariants::{CheckTrace, InvariantViolation};
use crate::replica::NodeId;
use crate::vec_map::VecMap;
use crate::zab::types::{Epochs, Trace, Zxid};

/// Checks the invariants that need only traces.
#[derive(Clone, Debug, Default)]
pub struct TraceChecker {
    epochs: epochs::EpochLeaders,
    states: states::States,
    sessions: sessions::SessionOrder,
    proposed: committed_log::CommittedLog,
    applied: FxHashMap<Zxid, u64>,
    /// Each node's epochs. They are reset on recovery, because a crash may lose unsynced writes.
    known: VecMap<NodeId, Epochs>,
}

impl CheckTrace<Trace> for TraceChecker {
    fn observe(&mut self, node: NodeId, trace: &Trace) -> Result<(), InvariantViolation> {
        let invariant_violation = |name: (&'static str, &'static str)| {
            move |what: String| InvariantViolation::new(name, node, what)
        };
        self.epochs.check(node, trace)?;
        self.sessions.check(node, trace)?;
        self.states
            .check_trace(node, trace)
            .map_err(invariant_violation(states::NAME))?;
        match trace {
            Trace::Proposed { zxid, digest } => self
                .proposed
                .check_proposal(node, *zxid, *digest)
                .map_err(invariant_violation(committed_log::PRIMARY_ORDER)),
            Trace::Applied { zxid, digest, .. } => {
                let known = self.applied.entry(*zxid).or_insert(*digest);
                if known == digest {
                    return Ok(());
                }
                let what = format!("two different transactions were applied as {zxid}");
                Err(invariant_violation(committed_log::NAME)(what))
            }
            Trace::Recovered { epochs, .. } => {
                self.known.insert(node, *epochs);
                Ok(())
            }
            Trace::EpochAccepted { epoch } => {
                let known = self.known.entry(node).or_default();
                let earlier = std::mem::replace(&mut known.accepted, *epoch);
                if *epoch >= earlier {
                    return Ok(());
                }
                let what = format!("it accepted epoch {epoch} after epoch {earlier}");
                Err(invariant_violation(epochs::NAME)(what))
            }
            _ => Ok(()),
        }
    }

    fn finish(&mut self) -> Result<(), InvariantViolation> {
        Ok(())
    }
}
