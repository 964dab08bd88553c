//! A key-value store on raft-rs, for Perjury's simulator.
//!
//! Writes go through the leader's log, and reads use ReadIndex. There are no snapshots. Settings:
//!
//! - `reads=leader`: followers redirect reads instead of forwarding them.
//! - `check-quorum=on`: enables `check_quorum` and `pre_vote`, which are off by default.
//! - `wait-for-sync=off`: sends votes and acknowledgements before their records are durable.

use std::collections::BTreeMap;
use std::time::Duration;

use perjury_sim::{
    Context, MembershipChange, NodeId, Operation, Protocol, RequestId, Response, Store, Value,
};
use protobuf::Message as _;
use raft::prelude::{ConfChange, ConfChangeType, Config, Entry, EntryType, HardState, MessageType, RawNode};
use raft::storage::MemStorage;
use raft::{StateRole, eraftpb};
use serde::{Deserialize, Serialize};

const ELECTION_TICKS: usize = 3;

/// One node.
pub struct Node {
    raft: RawNode<MemStorage>,
    store: Store,
    applied: u64,
    /// By their ReadIndex context, which is the request's unique ID.
    reads: BTreeMap<String, Read>,
    /// The tick interval, and the term for which it was chosen.
    tick: (Duration, u64),
    /// The messages and committed entries that wait for the records of each `Ready`.
    unsynced: BTreeMap<u64, (Vec<eraftpb::Message>, Vec<Entry>)>,
}

struct Read {
    id: RequestId,
    operation: Operation,
    index: Option<u64>,
}

/// A message of raft-rs. The variants give traces and faults its type.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Message {
    Append(Body),
    AppendResponse(Body),
    Heartbeat(Body),
    HeartbeatResponse(Body),
    RequestVote(Body),
    RequestVoteResponse(Body),
    ReadIndex(Body),
    ReadIndexResponse(Body),
    Other(Body),
}

/// The message itself, and the fields that traces show.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Body {
    #[serde(skip)]
    raw: eraftpb::Message,
    #[serde(skip_serializing_if = "Option::is_none")]
    term: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    index: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    read: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    reject: bool,
}

impl Message {
    fn wrap(raw: eraftpb::Message) -> Self {
        let variant = match raw.msg_type {
            MessageType::MsgAppend => Message::Append,
            MessageType::MsgAppendResponse => Message::AppendResponse,
            MessageType::MsgHeartbeat => Message::Heartbeat,
            MessageType::MsgHeartbeatResponse => Message::HeartbeatResponse,
            MessageType::MsgRequestVote => Message::RequestVote,
            MessageType::MsgRequestVoteResponse => Message::RequestVoteResponse,
            MessageType::MsgReadIndex => Message::ReadIndex,
            MessageType::MsgReadIndexResp => Message::ReadIndexResponse,
            _ => Message::Other,
        };
        let context = match raw.msg_type {
            MessageType::MsgReadIndex | MessageType::MsgReadIndexResp => &raw.entries[0].data,
            _ => &raw.context,
        };
        variant(Body {
            term: (raw.term > 0).then_some(raw.term),
            index: (raw.index > 0).then_some(raw.index),
            read: (!context.is_empty()).then(|| String::from_utf8_lossy(context).into_owned()),
            reject: raw.reject,
            raw,
        })
    }

    fn unwrap(self) -> eraftpb::Message {
        use Message::*;
        let (Append(body)
        | AppendResponse(body)
        | Heartbeat(body)
        | HeartbeatResponse(body)
        | RequestVote(body)
        | RequestVoteResponse(body)
        | ReadIndex(body)
        | ReadIndexResponse(body)
        | Other(body)) = self;
        body.raw
    }
}

/// A record of the write-ahead log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Record {
    Entry { term: u64, index: u64, bytes: Vec<u8> },
    HardState { term: u64, vote: u64, commit: u64 },
}

/// What traces show besides messages.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Trace {
    BecameLeader { term: u64 },
    ReadGranted { read: String, index: u64 },
}

impl Protocol for Node {
    type Message = Message;
    type Record = Record;
    type Timer = ();
    type Trace = Trace;

    const EXPLICIT_SYNC: bool = true;

    fn recover(records: Vec<Record>, cx: &mut Context<Self>) -> Self {
        // Applying the log from its start repeats the membership changes.
        let voters: Vec<u64> = cx.nodes().iter().map(|node| node.0.into()).collect();
        let storage = MemStorage::new_with_conf_state((voters, vec![]));
        for record in records {
            match record {
                Record::Entry { bytes, .. } => storage
                    .wl()
                    .append(&[Entry::parse_from_bytes(&bytes).unwrap()])
                    .unwrap(),
                Record::HardState { term, vote, commit } => storage.wl().set_hardstate(HardState {
                    term,
                    vote,
                    commit,
                    ..HardState::default()
                }),
            }
        }
        let check_quorum = cx.setting("check-quorum") == Some("on");
        let config = Config {
            id: cx.me().0.into(),
            heartbeat_tick: 1,
            election_tick: ELECTION_TICKS,
            // raft-rs chooses from this range with `thread_rng`, so it has one value, and the tick interval varies instead.
            min_election_tick: ELECTION_TICKS,
            max_election_tick: ELECTION_TICKS + 1,
            check_quorum,
            pre_vote: check_quorum,
            ..Config::default()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let mut node = Node {
            raft: RawNode::new(&config, storage, &logger).unwrap(),
            store: Store::default(),
            applied: 0,
            reads: BTreeMap::new(),
            tick: (Duration::ZERO, u64::MAX),
            unsynced: BTreeMap::new(),
        };
        node.schedule_tick(cx);
        node.process_ready(cx);
        node
    }

    fn on_request(&mut self, id: RequestId, operation: Operation, cx: &mut Context<Self>) {
        let forwards = operation.is_read_only() && cx.setting("reads") != Some("leader");
        // A forwarded write could be duplicated, and raft-rs leaves deduplication to the application.
        if self.leader().is_none() || !(forwards || self.leading_term().is_some()) {
            return cx.reply(id, Response::redirect(self.leader()));
        }
        if operation.is_read_only() {
            self.raft.read_index(id.to_string().into_bytes());
            self.reads.insert(
                id.to_string(),
                Read {
                    id,
                    operation,
                    index: None,
                },
            );
        } else if self
            .raft
            .propose(vec![], serde_json::to_vec(&(id, operation)).unwrap())
            .is_err()
        {
            cx.reply(id, Response::redirect(None));
        }
        self.process_ready(cx);
    }

    fn on_message(&mut self, _from: NodeId, message: Message, cx: &mut Context<Self>) {
        // It fails only for a response from a node that was removed.
        let _ = self.raft.step(message.unwrap());
        self.process_ready(cx);
    }

    fn on_timer(&mut self, (): (), cx: &mut Context<Self>) {
        self.raft.tick();
        self.schedule_tick(cx);
        self.process_ready(cx);
    }

    fn on_sync(&mut self, number: u64, cx: &mut Context<Self>) {
        self.raft.on_persist_ready(number);
        let (messages, committed) = self.unsynced.remove(&number).unwrap();
        send(messages, cx);
        self.apply(committed, cx);
        self.raft.advance_apply_to(self.applied);
        self.process_ready(cx);
    }

    fn leading_term(&self) -> Option<u64> {
        (self.raft.raft.state == StateRole::Leader).then_some(self.raft.raft.term)
    }

    fn check_invariants(nodes: &[(NodeId, &Self)]) -> Result<(), String> {
        let mut leaders = BTreeMap::new();
        for (id, node) in nodes {
            if let Some(other) = node.leading_term().and_then(|term| leaders.insert(term, id)) {
                return Err(format!("{other} and {id} lead the same term"));
            }
        }
        Ok(())
    }

    fn voters(&self) -> Option<Vec<NodeId>> {
        let mut voters = self.raft.raft.prs().conf().to_conf_state().voters;
        voters.sort_unstable();
        Some(voters.into_iter().map(|voter| NodeId(voter as u16)).collect())
    }

    fn on_membership(&mut self, id: RequestId, change: MembershipChange, cx: &mut Context<Self>) {
        let (change_type, node) = match change {
            MembershipChange::Add(node) => (ConfChangeType::AddNode, node),
            MembershipChange::Remove(node) => (ConfChangeType::RemoveNode, node),
            _ => return cx.reply(id, Response::failed("unsupported change")),
        };
        if self.leading_term().is_none() || self.raft.raft.has_pending_conf() {
            return cx.reply(id, Response::redirect(self.leader()));
        }
        let change = ConfChange {
            change_type,
            node_id: node.0.into(),
            ..ConfChange::default()
        };
        if self
            .raft
            .propose_conf_change(serde_json::to_vec(&id).unwrap(), change)
            .is_err()
        {
            cx.reply(id, Response::redirect(None));
        }
        self.process_ready(cx);
    }
}

fn send(messages: Vec<eraftpb::Message>, cx: &mut Context<Node>) {
    for message in messages {
        cx.send(NodeId(message.to as u16), Message::wrap(message));
    }
}

impl Node {
    fn leader(&self) -> Option<NodeId> {
        Some(NodeId(self.raft.raft.leader_id as u16)).filter(|leader| leader.0 > 0)
    }

    fn schedule_tick(&mut self, cx: &mut Context<Self>) {
        if self.tick.1 != self.raft.raft.term || self.leader().is_none() {
            self.tick = (Duration::from_millis(cx.random(50..100)), self.raft.raft.term);
        }
        cx.set_timer((), self.tick.0);
    }

    fn process_ready(&mut self, cx: &mut Context<Self>) {
        while self.raft.has_ready() {
            let mut ready = self.raft.ready();
            self.raft.store().wl().append(ready.entries()).unwrap();
            for entry in ready.entries() {
                cx.persist(Record::Entry {
                    term: entry.term,
                    index: entry.index,
                    bytes: entry.write_to_bytes().unwrap(),
                });
            }
            if let Some(state) = ready.hs() {
                self.raft.store().wl().set_hardstate(state.clone());
                cx.persist(Record::HardState {
                    term: state.term,
                    vote: state.vote,
                    commit: state.commit,
                });
            }
            if let Some(term) = ready.ss().and(self.leading_term()) {
                cx.trace(Trace::BecameLeader { term });
            }
            for state in ready.take_read_states() {
                let read = String::from_utf8(state.request_ctx).unwrap();
                if let Some(pending) = self
                    .reads
                    .get_mut(&read)
                    .filter(|pending| pending.index.is_none())
                {
                    pending.index = Some(state.index);
                    cx.trace(Trace::ReadGranted {
                        read,
                        index: state.index,
                    });
                }
            }
            send(ready.take_messages(), cx);
            if cx.setting("wait-for-sync") == Some("off") {
                send(ready.take_persisted_messages(), cx);
            }
            // A membership change must not be applied before its commit index is durable.
            self.unsynced.insert(
                ready.number(),
                (ready.take_persisted_messages(), ready.take_committed_entries()),
            );
            cx.sync(ready.number());
            self.raft.advance_append_async(ready);
        }
        // raft-rs leaves it to the application to depose a leader that was removed.
        if let Some(term) = self.leading_term().filter(|_| !self.raft.raft.promotable()) {
            self.raft.raft.become_follower(term, raft::INVALID_ID);
        }
        self.reads.retain(|_, read| {
            let is_ready = read.index.is_some_and(|index| index <= self.applied);
            if is_ready {
                cx.reply(read.id, self.store.apply(&read.operation));
            }
            !is_ready
        });
    }

    fn apply(&mut self, entries: Vec<Entry>, cx: &mut Context<Self>) {
        for entry in entries {
            self.applied = entry.index;
            if entry.entry_type == EntryType::EntryConfChange {
                let change = ConfChange::parse_from_bytes(&entry.data).unwrap();
                let response = match self.raft.apply_conf_change(&change) {
                    Ok(_) => Response::ok(Value::Nil),
                    Err(error) => Response::failed(error.to_string()),
                };
                cx.reply(serde_json::from_slice(&entry.context).unwrap(), response);
            } else if !entry.data.is_empty() {
                let (id, operation): (RequestId, Operation) = serde_json::from_slice(&entry.data).unwrap();
                cx.reply(id, self.store.apply(&operation));
            }
        }
    }
}
