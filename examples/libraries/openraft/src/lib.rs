//! A key-value store on openraft, with snapshots and membership changes, for Perjury's simulator. Settings:
//!
//! - `snapshot-every`, `snapshot-keep`, `max-batch` and `chunk-bytes`: sizes in openraft's configuration.
//! - `unsynced=vote` or `unsynced=append`: the storage omits that fsync.
//! - `purge=at-once`: the storage purges its log without waiting for the snapshot.

mod network;
mod storage;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Cursor;
use std::sync::Arc;

use openraft::{ChangeMembers, Config, EmptyNode, Raft, SnapshotPolicy};
use perjury_sim::{AsyncContext, AsyncProtocol, MembershipChange, NodeId, Operation, Response, Value};

use network::{Message, Network, Reply};
use storage::{Record, Storage};

openraft::declare_raft_types!(pub Types: D = Operation, R = Option<Response>, Node = EmptyNode);

/// One node.
pub struct Node {
    raft: Raft<Types>,
    storage: Storage,
}

impl Node {
    async fn redirect(&self) -> Option<Response> {
        let leader = self.raft.current_leader().await;
        Some(Response::redirect(leader.map(|id| NodeId(id as u16))))
    }
}

impl AsyncProtocol for Node {
    type Message = Message;
    type Reply = Reply;
    type Record = Record;
    type Trace = ();

    async fn recover(records: Vec<Record>, cx: AsyncContext<Self>) -> Self {
        let number = |name, default| cx.setting(name).map_or(default, |text| text.parse().expect(name));
        let config = Config {
            snapshot_policy: SnapshotPolicy::LogsSinceLast(number("snapshot-every", 50)),
            max_in_snapshot_log_to_keep: number("snapshot-keep", 10),
            max_payload_entries: number("max-batch", 300),
            snapshot_max_chunk_size: number("chunk-bytes", 1 << 20),
            ..Config::default()
        };
        let (config, storage) = (
            Arc::new(config.validate().unwrap()),
            Storage::recover(records, cx.clone()),
        );
        let started = Raft::new(
            cx.me().0.into(),
            config,
            Network(cx.clone()),
            storage.clone(),
            storage.clone(),
        )
        .await;
        let raft = started.unwrap_or_else(|error| panic!("Raft::new failed: {error}"));
        // It fails, harmlessly, on a node that has a log or has voted.
        let _ = raft
            .initialize(BTreeSet::from_iter(
                cx.nodes().iter().map(|node| u64::from(node.0)),
            ))
            .await;
        Node { raft, storage }
    }

    async fn on_request(&self, operation: Operation) -> Option<Response> {
        if self.leading_term().is_none() {
            return self.redirect().await;
        }
        if !operation.is_read_only() {
            // No error is definite: openraft returns `ForwardToLeader` also for a truncated entry that another leader may commit.
            return self.raft.client_write(operation).await.ok()?.data;
        }
        match self.raft.ensure_linearizable().await {
            Ok(_) => Some(self.storage.state().store.apply(&operation)),
            Err(_) => Some(Response::redirect(None)),
        }
    }

    async fn on_message(&self, _: NodeId, message: Message) -> Option<Reply> {
        Some(match message {
            Message::Append(request) => {
                Reply::AppendReply(self.raft.append_entries(request).await.ok()?.into())
            }
            Message::Vote(request) => Reply::VoteReply(self.raft.vote(request).await.ok()?),
            Message::Snapshot(request) => {
                Reply::SnapshotReply(self.raft.install_snapshot(request).await.map(|reply| reply.vote))
            }
        })
    }

    async fn on_membership(&self, change: MembershipChange) -> Option<Response> {
        let change = match change {
            MembershipChange::Add(node) => {
                ChangeMembers::AddVoters(BTreeMap::from([(node.0.into(), EmptyNode {})]))
            }
            MembershipChange::Remove(node) => ChangeMembers::RemoveVoters(BTreeSet::from([node.0.into()])),
            _ => return Some(Response::failed("unsupported change")),
        };
        // A leader that has removed itself leads until its next tick, and another change then fails a debug assertion.
        // This check makes that rare.
        let me = NodeId(self.raft.metrics().borrow().id as u16);
        if self.leading_term().is_none() || !self.voters()?.contains(&me) {
            return self.redirect().await;
        }
        self.raft.change_membership(change, false).await.ok()?;
        Some(Response::ok(Value::Nil))
    }

    fn leading_term(&self) -> Option<u64> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow();
        metrics.state.is_leader().then_some(metrics.current_term)
    }

    fn voters(&self) -> Option<Vec<NodeId>> {
        let members = Arc::clone(&self.raft.metrics().borrow().membership_config);
        let voters = Vec::from_iter(members.voter_ids().map(|id| NodeId(id as u16)));
        (!voters.is_empty()).then_some(voters)
    }

    fn check_invariants(nodes: &[(NodeId, &Self)]) -> Result<(), String> {
        for (id, node) in nodes {
            let metrics = node.raft.metrics();
            let metrics = metrics.borrow();
            if let Err(error) = &metrics.running_state {
                return Err(format!("openraft stopped on {id}: {error}"));
            }
            // After a membership change, the voters need not be those that elected the leader.
            let members = &metrics.membership_config;
            if metrics.vote.committed
                && metrics.state.is_leader()
                && members.log_id().is_some_and(|id| id.index == 0)
            {
                let is_behind = |other: &Node| {
                    other.storage.state().vote.unwrap_or_default().leader_id < metrics.vote.leader_id
                };
                if 2 * nodes.iter().filter(|(_, other)| is_behind(other)).count()
                    >= members.voter_ids().count()
                {
                    return Err(format!(
                        "{id} leads term {}, but no majority remembers that vote",
                        metrics.current_term
                    ));
                }
            }
        }
        Ok(())
    }
}
