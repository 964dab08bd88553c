//! The guarantees to clients (Hunt et al., ZooKeeper, ATC 2010, §2.3 and §4.4).
//!
//! - Z-I11: a session's requests take effect once, in the order sent. A server responds to a write after applying it,
//!   and serves a local read only if its state includes everything that the client has seen or sent before.
//! - Z-I13: a read after a sync sees everything that was committed when it was requested. This is stronger than
//!   ZooKeeper's guarantee.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use crate::api::Session;
use crate::invariants::InvariantViolation;
use crate::replica::{NodeId, RequestId};
use crate::zab::types::{Trace, Zxid};

const NAME: (&str, &str) = ("Z-I11", "session order");
pub(super) const BARRIER: (&str, &str) = ("Z-I13", "sync is a barrier");

#[derive(Clone, Debug, Default)]
pub(super) struct SessionOrder {
    effects: FxHashMap<Session, Zxid>,
    last: FxHashMap<u64, (Zxid, u64)>,
    /// Writes that are not answered yet.
    open: BTreeMap<(NodeId, RequestId), Option<Session>>,
}

impl SessionOrder {
    pub(super) fn on_stopped(&mut self, node: NodeId) {
        self.open.retain(|(at, _), _| *at != node);
    }

    pub(super) fn check(&mut self, node: NodeId, trace: &Trace) -> Result<(), InvariantViolation> {
        let checked = match trace {
            Trace::Recovered { .. } => {
                self.on_stopped(node);
                Ok(())
            }
            Trace::Applied {
                zxid,
                effect: Some(session),
                ..
            } => self.check_effect(*zxid, *session),
            Trace::Submitted { id, session } => {
                self.open.insert((node, *id), *session);
                Ok(())
            }
            Trace::Settled { id, zxid, applied } => {
                self.open.remove(&(node, *id));
                match zxid {
                    Some(zxid) if zxid > applied => {
                        Err(format!("it acknowledged {zxid} but had applied only {applied}"))
                    }
                    _ => Ok(()),
                }
            }
            Trace::ReadServed {
                id,
                applied,
                local: Some((session, seen)),
            } => self.read(node, *id, *applied, *session, *seen),
            _ => Ok(()),
        };
        checked.map_err(|what| InvariantViolation::new(NAME, node, what))
    }

    fn check_effect(&mut self, zxid: Zxid, session: Session) -> Result<(), String> {
        let Session { client, sequence } = session;
        let first = *self.effects.entry(session).or_insert(zxid);
        if first != zxid {
            return Err(format!(
                "request {sequence} of client {client} took effect at {first} and at {zxid}"
            ));
        }
        let (at, last) = *self.last.entry(client).or_insert((zxid, sequence));
        if zxid > at {
            if sequence < last {
                return Err(format!(
                    "request {sequence} of client {client} took effect at {zxid}, after request {last}"
                ));
            }
            self.last.insert(client, (zxid, sequence));
        }
        Ok(())
    }

    fn read(
        &self,
        node: NodeId,
        id: RequestId,
        applied: Zxid,
        session: Option<Session>,
        seen: Zxid,
    ) -> Result<(), String> {
        if applied < seen {
            return Err(format!(
                "it read its state as of {applied} for a client that had seen {seen}"
            ));
        }
        let of_client = |other: &Option<Session>| matches!((other, session), (Some(other), Some(session)) if other.client == session.client);
        let mut earlier = self.open.range((node, RequestId(0))..(node, id));
        match earlier.find(|(_, other)| of_client(other)) {
            Some(_) => Err("a read overtook an earlier write of its session".to_owned()),
            None => Ok(()),
        }
    }
}

/// The last committed transaction at the invocation of each read.
#[derive(Clone, Debug, Default)]
pub(super) struct Barriers {
    asked: BTreeMap<(NodeId, RequestId), Zxid>,
}

impl Barriers {
    pub(super) fn on_stopped(&mut self, node: NodeId) {
        self.asked.retain(|(at, _), _| *at != node);
    }

    /// `committed` is the cluster's last committed transaction.
    pub(super) fn check(&mut self, node: NodeId, traces: &[Trace], committed: Zxid) -> Result<(), String> {
        for trace in traces {
            match trace {
                Trace::ReadInvoked { id } => {
                    self.asked.insert((node, *id), committed);
                }
                Trace::ReadServed {
                    id,
                    applied,
                    local: None,
                } => {
                    if let Some(committed) = self.asked.remove(&(node, *id))
                        && *applied < committed
                    {
                        return Err(format!(
                            "a read was served as of {applied}, but {committed} was committed before it began"
                        ));
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}
