//! Messages that a node sends to itself, so that a protocol need not treat its own vote specially.

use std::collections::VecDeque;

use crate::replica::{Context, Lsn, NodeId, Replica};

/// Sends messages to any node. Those to this node wait for the disk like the others, but skip the network.
#[derive(Clone, Debug)]
pub(crate) struct Loopback<M> {
    me: NodeId,
    /// Each with the position that must be durable first.
    waiting: VecDeque<(Lsn, M)>,
}

impl<M> Loopback<M> {
    pub(crate) fn new(me: NodeId) -> Self {
        let waiting = VecDeque::new();
        Loopback { me, waiting }
    }

    /// As [`Context::send`].
    pub(crate) fn send(&mut self, to: NodeId, message: M, cx: &mut Context<impl Replica<Message = M>>) {
        if to == self.me {
            self.waiting.push_back((cx.written(), message));
        } else {
            cx.send(to, message);
        }
    }

    /// As [`Context::send_now`].
    pub(crate) fn send_now(&mut self, to: NodeId, message: M, cx: &mut Context<impl Replica<Message = M>>) {
        if to == self.me {
            self.waiting.push_back((Lsn(0), message));
        } else {
            cx.send_now(to, message);
        }
    }

    /// The next message that this node may receive. A replica drains these at the end of every step.
    pub(crate) fn pop_ready(&mut self, cx: &Context<impl Replica>) -> Option<M> {
        let place = self
            .waiting
            .iter()
            .position(|(after, _)| *after <= cx.durable())?;
        self.waiting.remove(place).map(|(_, message)| message)
    }
}
