//! The invariants of epochs (paper §IV).
//!
//! - Z-I1: at most one leader is established per epoch.
//! - Z-I6: a node's epochs never decrease, even across restarts; accepted epoch ≥ current epoch ≥ epoch of its last
//!   transaction; and a server's acceptance of an epoch counts for only one leader.
//! - Z-I7: a node that acknowledged NEWLEADER has durably stored the epoch and its history.

use super::NodeStep;
use crate::invariants::InvariantViolation;
use crate::replica::NodeId;
use crate::vec_map::VecMap;
use crate::zab::types::{Epoch, Epochs, Trace, Zxid};

pub(super) const NAME: (&str, &str) = ("Z-I6", "epochs");
pub(super) const ADOPTION: (&str, &str) = ("Z-I7", "adopted history");
const ESTABLISHED: (&str, &str) = ("Z-I1", "one leader per epoch");

/// The checks that need only the node's own past.
pub(super) fn check(step: &NodeStep<'_>) -> Result<(), String> {
    let Epochs { accepted, current } = step.zab.epochs();
    let last = step.zab.log().last().epoch;
    if accepted < current || accepted < last {
        return Err(format!(
            "it has accepted epoch {accepted}, adopted {current}, and has a transaction of epoch {last}"
        ));
    }
    // In the middle of a synchronisation its log is ahead of the epoch that it has adopted.
    if step.zab.is_in_broadcast() && current < last {
        return Err(format!(
            "it follows broadcasts of epoch {last} but has adopted epoch {current}"
        ));
    }
    if let Some(before) = step.earlier()
        && (accepted < before.epochs.accepted || current < before.epochs.current)
    {
        return Err(format!(
            "its epochs decreased from {:?} to {:?}",
            before.epochs,
            step.zab.epochs()
        ));
    }
    if let Some(before) = step.before().filter(|before| !before.running) {
        let durable = before.durable_epochs;
        if accepted < durable.accepted || current < durable.current {
            return Err(format!(
                "it restarted with {:?} after {durable:?} was durable",
                step.zab.epochs()
            ));
        }
    }
    Ok(())
}

#[derive(Clone, Debug, Default)]
pub(super) struct EpochLeaders {
    established: VecMap<Epoch, NodeId>,
    counted: VecMap<(Epoch, NodeId), NodeId>,
    /// The zxid and hash of the last transaction in each leader's initial history.
    initial: VecMap<(Epoch, NodeId), (Zxid, Option<u64>)>,
}

impl EpochLeaders {
    /// The checks that need only traces.
    pub(super) fn check(&mut self, node: NodeId, trace: &Trace) -> Result<(), InvariantViolation> {
        match trace {
            Trace::Established { epoch } => match self.established.insert(*epoch, node) {
                Some(earlier) => {
                    let what = format!("{earlier} and {node} were both established in epoch {epoch}");
                    Err(InvariantViolation::new(ESTABLISHED, node, what))
                }
                None => Ok(()),
            },
            Trace::EpochAckCounted { epoch, from } => match self.counted.insert((*epoch, *from), node) {
                Some(earlier) if earlier != node => {
                    let what = format!(
                        "{from}'s acceptance of epoch {epoch} was counted by both {earlier} and {node}"
                    );
                    Err(InvariantViolation::new(NAME, node, what))
                }
                _ => Ok(()),
            },
            _ => Ok(()),
        }
    }

    /// Checks that each node whose NEWLEADER acknowledgement is counted has the epoch and history on disk.
    pub(super) fn check_adoptions(&mut self, step: &NodeStep<'_>) -> Result<(), String> {
        for trace in step.traces {
            match trace {
                Trace::Discovered { epoch, last } => {
                    let digest = step.zab.log().get(*last).map(|txn| txn.digest());
                    self.initial.insert((*epoch, step.node), (*last, digest));
                }
                Trace::NewLeaderAckCounted { epoch, from } => self.check_adopted(step, *epoch, *from)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn check_adopted(&self, step: &NodeStep<'_>, epoch: Epoch, from: NodeId) -> Result<(), String> {
        let Some((last, digest)) = self.initial.get(&(epoch, step.node)) else {
            return Ok(());
        };
        if from == step.node {
            return match step.zab.log().durable() >= *last {
                true => Ok(()),
                false => Err(format!("it counted itself in epoch {epoch} too early")),
            };
        }
        let Some(view) = step.views.get(from) else {
            return Ok(());
        };
        // It has gone on to a later epoch: its acknowledgement came late.
        if view.epochs.accepted > epoch {
            return Ok(());
        }
        if view.durable_epochs.current < epoch {
            return Err(format!(
                "{from} acknowledged the history of epoch {epoch}, but its durable epoch is {}",
                view.durable_epochs.current
            ));
        }
        let holds = match digest {
            Some(digest) => view.log.holds_durably(*last, *digest),
            None => view.log.durable() >= *last,
        };
        if !holds {
            return Err(format!(
                "{from} acknowledged the history of epoch {epoch} before {last} was durable"
            ));
        }
        Ok(())
    }
}
