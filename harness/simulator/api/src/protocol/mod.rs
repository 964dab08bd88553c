//! The trait that a user's protocol implements.

mod adapter;
pub(crate) mod context;

use std::cell::Cell;
use std::fmt::Debug;

use perjury_systems::NodeId;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::operation::{MembershipChange, Operation, RequestId, Response};
pub(crate) use adapter::Adapter;
pub use context::Context;

thread_local! {
    /// The factor by which the durations of this thread's run are stretched.
    pub(crate) static SLOWNESS: Cell<u32> = const { Cell::new(1) };
}

/// One node of a replicated key-value store, as a state machine without I/O.
///
/// Each call is atomic, and must depend only on the node's state, its arguments and the [`Context`]. A panic is reported as a
/// violation.
pub trait Protocol: Sized + 'static {
    /// A message between nodes. Traces show it as serde does, and faults are aimed at the variants of an enum.
    type Message: Serialize + DeserializeOwned + Clone + Debug + Send + 'static;
    /// A record of the node's write-ahead log.
    type Record: Serialize + DeserializeOwned + Clone + Debug + Send + 'static;
    /// The name of a timer.
    type Timer: Copy + Ord + Debug + Send + 'static;
    /// An event for [`Context::trace`], or `()`.
    type Trace: Serialize + DeserializeOwned + Clone + Debug + Send + 'static;

    /// Whether the protocol needs connections like TCP's, which deliver in order until they break. Otherwise messages can be
    /// lost, reordered and duplicated.
    const FIFO: bool = false;

    /// Whether records become durable only through [`Context::sync`], while messages and responses leave at once. Only then can a
    /// hunt find a missing fsync.
    const EXPLICIT_SYNC: bool = false;

    /// Starts the node from its durable records, of which there are none at first.
    fn recover(records: Vec<Self::Record>, cx: &mut Context<Self>) -> Self;

    /// Handles a client's request. Respond with [`Context::reply`], now or later. Clients do not retry a request that timed out.
    fn on_request(&mut self, id: RequestId, operation: Operation, cx: &mut Context<Self>);

    /// Handles a message from another node.
    fn on_message(&mut self, from: NodeId, message: Self::Message, cx: &mut Context<Self>);

    /// Handles a timer. It fires once.
    fn on_timer(&mut self, timer: Self::Timer, cx: &mut Context<Self>);

    /// The records before a call of [`Context::sync`] are durable.
    fn on_sync(&mut self, token: u64, cx: &mut Context<Self>) {
        let _ = (token, cx);
    }

    /// The connection with `peer` broke, and messages in both directions may have been lost. Later messages use a new one.
    fn on_reconnect(&mut self, peer: NodeId, cx: &mut Context<Self>) {
        let _ = (peer, cx);
    }

    /// The term, ballot or epoch that this node believes it leads, counted from 1. Faults can then be aimed at the leader.
    fn leading_term(&self) -> Option<u64> {
        None
    }

    /// Checks all running nodes after every event. Their state includes changes that are not durable yet.
    ///
    /// # Errors
    /// A description of the violation. Shrinking tells invariants apart by the words of its first line, without numbers.
    fn check_invariants(nodes: &[(NodeId, &Self)]) -> Result<(), String> {
        let _ = nodes;
        Ok(())
    }

    /// The voting members as this node knows them, or `None` for all nodes.
    fn voters(&self) -> Option<Vec<NodeId>> {
        None
    }

    /// Handles an operator's request, if [`Simulation::membership`](crate::Simulation::membership) is on. Reply with
    /// [`Response::ok`] once the change is in effect, also if it already was. Otherwise the operator tries again.
    fn on_membership(&mut self, id: RequestId, change: MembershipChange, cx: &mut Context<Self>) {
        let _ = change;
        cx.reply(id, Response::failed("membership changes are not supported"));
    }
}
