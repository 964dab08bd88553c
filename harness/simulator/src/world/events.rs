//! Scheduled events, their results, and notifications for the environment.

use perjury_nemesis::Node;
use perjury_systems::api::{Request, Response};
use perjury_systems::replica::Lsn;

use crate::script::ScriptedFaultKind;

/// A future event.
#[derive(Debug)]
pub(super) enum PlannedEvent<A> {
    Deliver {
        from: u16,
        to: u16,
        /// The receiver's incarnation at send time, because a restart breaks connections.
        life: u32,
        /// The message's number among those of its name on its link, if the run is recorded.
        nth: u32,
        /// The message's slot in the slab.
        slot: u32,
    },
    PollTimers {
        node: u16,
    },
    /// A node notices a broken connection.
    Disconnected {
        node: u16,
        peer: u16,
    },
    Synced {
        node: u16,
        incarnation: u32,
        lsn: Lsn,
    },
    Ask {
        node: u16,
        ticket: u64,
        /// Boxed to keep events small: requests are larger and rarer than messages.
        request: Box<Request>,
    },
    Boot {
        node: u16,
        incarnation: u32,
    },
    Clog,
    HealTrigger {
        trigger: usize,
        node: u16,
    },
    /// The script allows a timer to fire.
    Permit {
        timer: usize,
        node: u16,
    },
    /// A scripted fault of a machine.
    MachineFault {
        node: u16,
        what: ScriptedFaultKind,
    },
    Alarm(A),
}

impl<A> PlannedEvent<A> {
    /// The index of the node whose pause would defer this event.
    pub(super) fn concerns(&self) -> Option<u16> {
        match self {
            PlannedEvent::Deliver { to: node, .. }
            | PlannedEvent::PollTimers { node }
            | PlannedEvent::Disconnected { node, .. }
            | PlannedEvent::Synced { node, .. }
            | PlannedEvent::Ask { node, .. }
            | PlannedEvent::Boot { node, .. } => Some(*node),
            PlannedEvent::Clog
            | PlannedEvent::HealTrigger { .. }
            | PlannedEvent::Permit { .. }
            | PlannedEvent::MachineFault { .. }
            | PlannedEvent::Alarm(_) => None,
        }
    }
}

/// A note for the environment about an event.
#[derive(Debug)]
pub(crate) enum WorldNotice {
    /// A node answered a request.
    Reply { ticket: u64, response: Response },
    /// A request's connection was reset because its node stopped.
    Reset { ticket: u64 },
    /// A request reached a node that was down.
    Refused { ticket: u64 },
    /// A node was killed and lost `lost` writes.
    Killed { node: Node, lost: u64 },
    /// A node is up.
    Booted { node: Node },
    /// A node crashed on its own.
    Died { node: Node, reason: String },
    /// A trigger fired.
    Struck { trigger: usize, node: Node },
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum EventResult<A> {
    /// A node took a step.
    Stepped(Node),
    /// An alarm of the environment.
    Alarm(A),
    /// The environment has nothing to handle.
    Nothing,
}
