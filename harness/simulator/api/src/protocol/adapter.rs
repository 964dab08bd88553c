//! Runs a [`Protocol`] as a [`Replica`], so that the simulator of the bundled systems runs it too.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

use perjury_simulator::run::USER_INVARIANT;
use perjury_simulator::{Invariants, Simulated};
use perjury_systems::api::{Command, Reconfigure};
use perjury_systems::invariants::InvariantViolation;
use perjury_systems::replica::{ConfigError, MutantCounts};
use perjury_systems::{Cluster, Durable, Event, Lsn, NodeId, Replica, Role, Status};

use crate::operation::{MembershipChange, Operation, RequestId};
use crate::protocol::{Context, Protocol};

pub(crate) struct Adapter<P> {
    node: P,
    cluster: Cluster,
    me: NodeId,
}

impl<P> fmt::Debug for Adapter<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.me)
    }
}

thread_local! {
    static IN_USER_CODE: Cell<bool> = const { Cell::new(false) };
    static PANIC_LOCATION: Cell<Option<String>> = const { Cell::new(None) };
}

/// Runs the user's code, and returns a panic's message with its location. The panic is not printed, because shrinking repeats it
/// hundreds of times.
fn catch<T>(code: impl FnOnce() -> T) -> Result<T, String> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| match IN_USER_CODE.get() {
            true => PANIC_LOCATION.set(info.location().map(|location| format!(" at {location}"))),
            false => previous(info),
        }));
    });
    IN_USER_CODE.set(true);
    let result = panic::catch_unwind(AssertUnwindSafe(code));
    IN_USER_CODE.set(false);
    result.map_err(|payload| {
        let message = payload.downcast_ref::<String>().map(String::as_str);
        let message = message.or_else(|| payload.downcast_ref::<&str>().copied());
        format!(
            "{}{}",
            message.unwrap_or("no message"),
            PANIC_LOCATION.take().unwrap_or_default()
        )
    })
}

/// The simulator catches the panic again, and ends the node.
fn guard<T>(code: impl FnOnce() -> T) -> T {
    catch(code).unwrap_or_else(|message| panic::resume_unwind(Box::new(message)))
}

impl<P: Protocol> Adapter<P> {
    fn enter(
        &mut self,
        inner: &mut perjury_systems::Context<Self>,
        code: impl FnOnce(&mut P, &mut Context<P>),
    ) {
        let Adapter { node, cluster, me } = self;
        guard(|| {
            code(
                node,
                &mut Context {
                    inner,
                    cluster,
                    me: *me,
                },
            )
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
        let node = guard(|| P::recover(records, &mut Context { inner, cluster, me }));
        Adapter {
            node,
            cluster: cluster.clone(),
            me,
        }
    }

    fn step(&mut self, event: Event<Self>, inner: &mut perjury_systems::Context<Self>) {
        self.enter(inner, |node, cx| match event {
            Event::Message { from, message } => node.on_message(from, message, cx),
            Event::Timer(timer) => node.on_timer(timer, cx),
            Event::Durable(_) => {}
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
                    // Nobody waits for the operator's other commands.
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
        self.enter(inner, |node, cx| node.on_reconnect(peer, cx));
    }

    fn led_term(&self) -> Option<u64> {
        self.node.leading_term()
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
            voters: self.node.voters().unwrap_or_else(|| self.cluster.nodes.clone()),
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

    fn check_all(&mut self, nodes: &BTreeMap<NodeId, &Adapter<P>>) -> Result<(), InvariantViolation> {
        let nodes: Vec<_> = nodes.iter().map(|(id, adapter)| (*id, &adapter.node)).collect();
        catch(|| P::check_invariants(&nodes))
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
