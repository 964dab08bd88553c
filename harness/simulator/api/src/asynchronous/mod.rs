//! Nodes that are written for Tokio.
//!
//! An `AsyncProtocol` becomes a `Protocol` with a paused runtime per node. The tests of this feature are in `examples/libraries`.

mod context;
#[cfg(all(
    target_os = "linux",
    target_env = "gnu",
    target_pointer_width = "64",
    not(target_feature = "crt-static")
))]
mod interpose;
mod node;
mod runtime;
mod sources;

use std::fmt::Debug;

use perjury_systems::NodeId;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::operation::{MembershipChange, Operation, Response};
pub use context::AsyncContext;
pub use node::Tokio;

/// One node of a replicated key-value store, as async code. Run it as `Simulation::<Tokio<YourNode>>::new()`.
///
/// Each node has a single-threaded runtime in simulated time. It may use Tokio's tasks, timers and channels, and reaches the network
/// and the disk through its [`AsyncContext`]. Each request and message is handled in a task of its own. A panic in any task is a
/// violation, even if it is caught.
pub trait AsyncProtocol: Sized + Send + Sync + 'static {
    /// A message between nodes. Traces show it as serde does, and faults are aimed at the variants of an enum.
    type Message: Serialize + DeserializeOwned + Clone + Debug + Send + 'static;
    /// The reply to a message, or `()`.
    type Reply: Serialize + DeserializeOwned + Clone + Debug + Send + 'static;
    /// A record of the node's write-ahead log.
    type Record: Serialize + DeserializeOwned + Clone + Debug + Send + 'static;
    /// An event for [`AsyncContext::trace`], or `()`.
    type Trace: Serialize + DeserializeOwned + Clone + Debug + Send + 'static;

    /// Starts the node from its durable records. Until it returns, clients are redirected and other nodes' messages are lost.
    fn recover(records: Vec<Self::Record>, cx: AsyncContext<Self>) -> impl Future<Output = Self> + Send;

    /// Handles a client's request. Return `None` if the outcome is unknown.
    fn on_request(&self, operation: Operation) -> impl Future<Output = Option<Response>> + Send;

    /// Handles a message from another node, and returns the reply for [`AsyncContext::call`], if any.
    fn on_message(
        &self,
        from: NodeId,
        message: Self::Message,
    ) -> impl Future<Output = Option<Self::Reply>> + Send;

    /// See [`Protocol::on_membership`](crate::Protocol::on_membership).
    fn on_membership(&self, change: MembershipChange) -> impl Future<Output = Option<Response>> + Send {
        let _ = change;
        async { Some(Response::failed("membership changes are not supported")) }
    }

    /// See [`Protocol::leading_term`](crate::Protocol::leading_term).
    fn leading_term(&self) -> Option<u64> {
        None
    }

    /// See [`Protocol::voters`](crate::Protocol::voters).
    fn voters(&self) -> Option<Vec<NodeId>> {
        None
    }

    /// Checks the nodes that have started, whenever all their tasks wait. It runs outside their runtimes and clocks.
    ///
    /// # Errors
    /// As for [`Protocol::check_invariants`](crate::Protocol::check_invariants).
    fn check_invariants(nodes: &[(NodeId, &Self)]) -> Result<(), String> {
        let _ = nodes;
        Ok(())
    }
}
