//! Runs an [`AsyncProtocol`] as a [`Protocol`].

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use perjury_systems::NodeId;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::AsyncProtocol;
use super::context::{AsyncContext, Output};
use super::runtime::{NO_THREADS, PausedRuntime};
use crate::operation::{MembershipChange, Operation, RequestId, Response};
use crate::protocol::{Context, Protocol, SLOWNESS};
use crate::watchdog;

/// Tokio does not reveal its next deadline, so a node without other events is run at this interval.
const TICK: Duration = Duration::from_millis(10);

/// The [`Protocol`] that runs `P` on a Tokio runtime.
pub struct Tokio<P: AsyncProtocol> {
    /// Empty until `recover` returns.
    node: Arc<OnceLock<Arc<P>>>,
    runtime: PausedRuntime,
    cx: AsyncContext<P>,
    calls: BTreeMap<u64, oneshot::Sender<P::Reply>>,
    /// Starts at random, so that a reply from before a restart matches no call.
    next_call: u64,
    syncs: VecDeque<oneshot::Sender<()>>,
}

/// A message or a reply. Traces and faults see only the user's value, and the simulator never decodes one.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Packet<M, R> {
    #[serde(skip)]
    call: Option<u64>,
    body: Body<M, R>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Body<M, R> {
    Message(M),
    Reply(R),
}

impl<P: AsyncProtocol> Tokio<P> {
    fn step(&mut self, cx: &mut Context<Self>, input: impl FnOnce()) {
        self.runtime.run((cx.now(), cx.wall_clock()), input);
        for output in self.cx.take_outputs() {
            match output {
                Output::Persist(record) => cx.persist(record),
                Output::Sync(waiter) => {
                    self.syncs.push_back(waiter);
                    cx.sync(0);
                }
                Output::Send(to, message, waiter) => {
                    self.next_call += 1;
                    let call = waiter.is_some().then_some(self.next_call);
                    self.calls.extend(call.zip(waiter));
                    cx.send(
                        to,
                        Packet {
                            call,
                            body: Body::Message(message),
                        },
                    );
                }
                Output::Reply(to, call, reply) => cx.send(
                    to,
                    Packet {
                        call: Some(call),
                        body: Body::Reply(reply),
                    },
                ),
                Output::Respond(id, response) => cx.reply(id, response),
                Output::Trace(event) => cx.trace(event),
                Output::FromOtherThread => watchdog::stop(NO_THREADS),
            }
        }
    }

    /// Runs a handler in a task of its own. Returns false if the node has not started.
    fn spawn<F>(&mut self, cx: &mut Context<Self>, handler: impl FnOnce(Arc<P>) -> F) -> bool
    where
        F: Future<Output = Option<Output<P>>> + Send + 'static,
    {
        let Some(node) = self.node.get() else {
            return false;
        };
        let (handled, shared) = (handler(Arc::clone(node)), self.cx.clone());
        let task = async move { handled.await.map(|output| shared.push(output)) };
        self.step(cx, || drop(tokio::spawn(task)));
        true
    }
}

/// A node's destructor may need its runtime.
impl<P: AsyncProtocol> Drop for Tokio<P> {
    fn drop(&mut self) {
        self.runtime.enter(|| drop(std::mem::take(&mut self.node)));
    }
}

impl<P: AsyncProtocol> Protocol for Tokio<P> {
    type Message = Packet<P::Message, P::Reply>;
    type Record = P::Record;
    type Timer = ();
    type Trace = P::Trace;

    const EXPLICIT_SYNC: bool = true;

    fn recover(records: Vec<P::Record>, cx: &mut Context<Self>) -> Self {
        let mut this = Tokio {
            node: Arc::default(),
            runtime: PausedRuntime::new(cx.random(0..u64::MAX), (cx.now(), cx.wall_clock())),
            cx: AsyncContext::new(cx.me(), cx.cluster.clone(), cx.random(0..u64::MAX)),
            calls: BTreeMap::new(),
            next_call: cx.random(0..u64::MAX / 2),
            syncs: VecDeque::new(),
        };
        let (node, shared) = (Arc::clone(&this.node), this.cx.clone());
        let task = async move { drop(node.set(Arc::new(P::recover(records, shared).await))) };
        cx.set_timer((), TICK);
        this.step(cx, || drop(tokio::spawn(task)));
        this
    }

    fn on_request(&mut self, id: RequestId, operation: Operation, cx: &mut Context<Self>) {
        if !self.spawn(cx, |node| async move {
            Some(Output::Respond(id, node.on_request(operation).await?))
        }) {
            cx.reply(id, Response::redirect(None));
        }
    }

    fn on_membership(&mut self, id: RequestId, change: MembershipChange, cx: &mut Context<Self>) {
        if !self.spawn(cx, |node| async move {
            Some(Output::Respond(id, node.on_membership(change).await?))
        }) {
            cx.reply(id, Response::redirect(None));
        }
    }

    fn on_message(&mut self, from: NodeId, Packet { call, body }: Self::Message, cx: &mut Context<Self>) {
        match body {
            Body::Message(message) => {
                self.spawn(cx, |node| async move {
                    let reply = node.on_message(from, message).await?;
                    Some(Output::Reply(from, call?, reply))
                });
            }
            Body::Reply(reply) => {
                if let Some(waiter) = call.and_then(|call| self.calls.remove(&call)) {
                    self.step(cx, || drop(waiter.send(reply)));
                }
            }
        }
    }

    fn on_timer(&mut self, (): (), cx: &mut Context<Self>) {
        cx.set_timer((), TICK * SLOWNESS.get());
        self.calls.retain(|_, waiter| !waiter.is_closed());
        self.step(cx, || {});
    }

    fn on_sync(&mut self, _: u64, cx: &mut Context<Self>) {
        if let Some(waiter) = self.syncs.pop_front() {
            self.step(cx, || waiter.send(()).unwrap_or_default());
        }
    }

    fn leading_term(&self) -> Option<u64> {
        self.runtime.enter(|| self.node.get()?.leading_term())
    }

    fn voters(&self) -> Option<Vec<NodeId>> {
        self.runtime.enter(|| self.node.get()?.voters())
    }

    fn check_invariants(nodes: &[(NodeId, &Self)]) -> Result<(), String> {
        let started = nodes
            .iter()
            .filter_map(|(id, this)| Some((*id, &**this.node.get()?)));
        P::check_invariants(&Vec::from_iter(started))
    }
}
