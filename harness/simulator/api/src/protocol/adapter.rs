//! Runs a [`Protocol`] as a [`Replica`], so that the simulator of the bundled systems runs it too.
//!
//! With this adapter there is only one simulator, and mutants, snapshots and sessions stay out of the public API.

use std::fmt;

use perjury_simulator::run::USER_INVARIANT;
use perjury_simulator::{Invariants, Simulated};
use perjury_systems::api::{Command, Reconfigure};
use perjury_systems::invariants::InvariantViolation;
use perjury_systems::replica::{ConfigError, MutantCounts};
use perjury_systems::vec_map::VecMap;
use perjury_systems::{Cluster, Durable, Event, Lsn, NodeId, Replica, Role, Status};

use crate::operation::{MembershipChange, Operation, RequestId};
use crate::protocol::context::Syncs;
use crate::protocol::{Context, Protocol};
use crate::watchdog::{catch, guard};

pub(crate) struct Adapter<P> {
    /// `None` only while it is dropped.
    node: Option<P>,
    syncs: Syncs,
    led_term: Option<u64>,
    cluster: Cluster,
    me: NodeId,
}

impl<P> fmt::Debug for Adapter<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.me)
    }
}

/// A crash runs no destructors, so a panic in one is not a finding.
impl<P> Drop for Adapter<P> {
    fn drop(&mut self) {
        let _ = catch(self.me, "drop", || self.node = None);
    }
}

impl<P: Protocol> Adapter<P> {
    fn enter(
        &mut self,
        handler: &'static str,
        inner: &mut perjury_systems::Context<Self>,
        code: impl FnOnce(&mut P, &mut Context<P>),
    ) {
        let Adapter {
            node: Some(node),
            cluster,
            me,
            syncs,
            led_term,
        } = self
        else {
            return;
        };
        let cx = &mut Context {
            inner,
            cluster,
            me: *me,
            syncs,
        };
        guard(*me, handler, || {
            code(node, cx);
            while let Some(token) = cx.syncs.pop_completed() {
                node.on_sync(token, cx);
            }
            *led_term = node.leading_term();
        });
    }
}

impl<P: Protocol> Replica for Adapter<P> {
    type Message = P::Message;
    type Record = P::Record;
    type Timer = P::Timer;
    type Trace = P::Trace;

    const NAME: &'static str = "user-defined";
    const FIFO: bool = P::FIFO;
    const USER_DEFINED: bool = true;

    fn validate(_: &Cluster) -> Result<(), ConfigError> {
        Ok(())
    }

    fn recover(
        cluster: &Cluster,
        me: NodeId,
        durable: Durable<P::Record>,
        inner: &mut perjury_systems::Context<Self>,
    ) -> Self {
        let records = durable.records.into_iter().map(|(_, record)| record).collect();
        let mut syncs = Syncs::new(durable.end);
        let node = guard(me, "recover", || {
            P::recover(
                records,
                &mut Context {
                    inner,
                    cluster,
                    me,
                    syncs: &mut syncs,
                },
            )
        });
        let mut adapter = Adapter {
            node: Some(node),
            cluster: cluster.clone(),
            me,
            syncs,
            led_term: None,
        };
        adapter.enter("on_sync", inner, |_, _| {});
        adapter
    }

    fn requested_sync(&self) -> Option<Lsn> {
        P::EXPLICIT_SYNC.then(|| self.syncs.requested())
    }

    fn step(&mut self, event: Event<Self>, inner: &mut perjury_systems::Context<Self>) {
        let handler = match &event {
            Event::Message { .. } => "on_message",
            Event::Timer(_) => "on_timer",
            Event::Durable(_) => "on_sync",
            Event::Request { request, .. } if matches!(request.command, Command::Reconfigure(_)) => {
                "on_membership"
            }
            Event::Request { .. } => "on_request",
        };
        self.enter(handler, inner, |node, cx| match event {
            Event::Message { from, message } => node.on_message(from, message, cx),
            Event::Timer(timer) => node.on_timer(timer, cx),
            Event::Durable(lsn) => cx.syncs.durable = lsn,
            Event::Request { id, request } => {
                let id = RequestId::new(cx.me(), id);
                match request.command {
                    // The operator later adds the node that was to be replaced, which is harmless if it never left.
                    Command::Reconfigure(Reconfigure::Join(joins) | Reconfigure::Replace { joins, .. }) => {
                        node.on_membership(id, MembershipChange::Add(joins), cx);
                    }
                    Command::Reconfigure(Reconfigure::Leave(leaves)) => {
                        node.on_membership(id, MembershipChange::Remove(leaves), cx)
                    }
                    // The operator's other commands need no response.
                    command => {
                        if let Some(operation) = Operation::from_command(command) {
                            node.on_request(id, operation, cx);
                        }
                    }
                }
            }
        });
    }

    fn on_disconnected(&mut self, peer: NodeId, inner: &mut perjury_systems::Context<Self>) {
        self.enter("on_reconnect", inner, |node, cx| node.on_reconnect(peer, cx));
    }

    fn led_term(&self) -> Option<u64> {
        self.led_term
    }

    fn status(&self) -> Status {
        let term = self.led_term();
        Status {
            node: self.me,
            role: term.map_or(Role::Follower, |_| Role::Leader),
            term: term.unwrap_or(0),
            leader: term.map(|_| self.me),
            committed: 0,
            applied: 0,
            voters: guard(self.me, "voters", || self.node.as_ref()?.voters())
                .unwrap_or_else(|| self.cluster.nodes.clone()),
            learners: Vec::new(),
        }
    }

    fn mutant_counts(&self) -> MutantCounts {
        MutantCounts::default()
    }
}

impl<P: Protocol> Simulated for Adapter<P> {
    fn majority_serves(_: &Cluster) -> bool {
        false
    }

    fn survives_a_lost_disk(_: &Cluster) -> bool {
        false
    }

    fn invariants(_: &Cluster) -> Box<dyn Invariants<Self>> {
        Box::new(UserInvariants { last: NodeId(1) })
    }

    fn timer(_: &str) -> Option<P::Timer> {
        None
    }
}

#[derive(Debug)]
struct UserInvariants {
    /// The node of the last event.
    last: NodeId,
}

impl<P: Protocol> Invariants<Adapter<P>> for UserInvariants {
    fn observe(
        &mut self,
        node: NodeId,
        _: &Adapter<P>,
        _: &[P::Trace],
        _: Lsn,
    ) -> Result<(), InvariantViolation> {
        self.last = node;
        Ok(())
    }

    fn check_all(&mut self, nodes: &VecMap<NodeId, &Adapter<P>>) -> Result<(), InvariantViolation> {
        let nodes: Vec<_> = nodes
            .iter()
            .filter_map(|(id, adapter)| Some((*id, adapter.node.as_ref()?)))
            .collect();
        catch(self.last, "check_invariants", || P::check_invariants(&nodes))
            .and_then(|result| result)
            .map_err(|what| InvariantViolation {
                invariant: USER_INVARIANT.to_owned(),
                name: "check_invariants".to_owned(),
                node: self.last,
                what,
                subject: None,
            })
    }
}
