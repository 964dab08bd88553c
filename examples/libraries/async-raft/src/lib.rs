//! async-raft 0.6.1 in the simulator, without snapshots or membership changes.
//!
//! Settings: `fsync=off` omits the log's fsync, and `apply=log` works around entries that the library skips.

use std::collections::BTreeMap;
use std::io::Cursor;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use anyhow::{Result, anyhow};
use async_raft::async_trait::async_trait;
use async_raft::raft::*;
use async_raft::storage::{CurrentSnapshotData, HardState, InitialState};
use async_raft::{
    AppData, AppDataResponse, ClientWriteError, Config, RaftMetrics, RaftNetwork, RaftStorage, SnapshotPolicy,
};
use perjury_sim::{AsyncContext, AsyncProtocol, NodeId, Operation, Response, Store};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, from_value, to_value};
use tokio::sync::watch;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command(Operation);
impl AppData for Command {}

#[derive(Clone, Serialize, Deserialize)]
struct Output(Response);
impl AppDataResponse for Output {}

/// The library's RPCs are not `Clone`, so they are sent as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Message {
    Append(Value),
    Vote(Value),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Record {
    Vote(HardState),
    Append(Vec<Entry<Command>>),
    Delete { start: u64, stop: u64 },
}

/// The records' contents, and a volatile state machine.
#[derive(Default)]
struct State {
    vote: Option<HardState>,
    log: BTreeMap<u64, Entry<Command>>,
    store: Store,
    applied: u64,
}

impl State {
    fn update(&mut self, record: Record) {
        match record {
            Record::Vote(vote) => self.vote = Some(vote),
            Record::Append(entries) => self
                .log
                .extend(entries.into_iter().map(|entry| (entry.index, entry))),
            Record::Delete { start, stop } => self.log.retain(|index, _| !(start..stop).contains(index)),
        }
    }

    fn entries(&self, start: u64, stop: u64) -> Vec<Entry<Command>> {
        self.log
            .range(start..stop.max(start))
            .map(|(_, entry)| entry.clone())
            .collect()
    }
}

/// The library's storage and network.
struct Io {
    cx: AsyncContext<Node>,
    state: Mutex<State>,
}

impl Io {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    async fn write(&self, record: Record) -> Result<()> {
        self.cx.persist(record.clone());
        if matches!(record, Record::Vote(_)) || self.cx.setting("fsync") != Some("off") {
            self.cx.sync().await;
        }
        self.state().update(record);
        Ok(())
    }

    async fn call<R: DeserializeOwned>(&self, to: u64, message: Message) -> Result<R> {
        let reply = self
            .cx
            .call(NodeId(to as u16), message, Duration::from_millis(200))
            .await;
        Ok(from_value(reply.map_err(|_| anyhow!("timeout"))?)?)
    }
}

#[async_trait]
impl RaftNetwork<Command> for Io {
    async fn append_entries(
        &self,
        to: u64,
        rpc: AppendEntriesRequest<Command>,
    ) -> Result<AppendEntriesResponse> {
        self.call(to, Message::Append(to_value(rpc)?)).await
    }

    async fn vote(&self, to: u64, rpc: VoteRequest) -> Result<VoteResponse> {
        self.call(to, Message::Vote(to_value(rpc)?)).await
    }

    async fn install_snapshot(&self, _: u64, _: InstallSnapshotRequest) -> Result<InstallSnapshotResponse> {
        unreachable!("snapshots are disabled")
    }
}

#[async_trait]
impl RaftStorage<Command, Output> for Io {
    type Snapshot = Cursor<Vec<u8>>;
    type ShutdownError = std::io::Error;

    async fn get_membership_config(&self) -> Result<MembershipConfig> {
        let latest = self
            .state()
            .log
            .values()
            .rev()
            .find_map(|entry| match &entry.payload {
                EntryPayload::ConfigChange(change) => Some(change.membership.clone()),
                _ => None,
            });
        Ok(latest.unwrap_or_else(|| MembershipConfig::new_initial(self.cx.me().0.into())))
    }

    async fn get_initial_state(&self) -> Result<InitialState> {
        let mut initial = InitialState::new_initial(self.cx.me().0.into());
        initial.membership = self.get_membership_config().await?;
        let state = self.state();
        initial.hard_state = state.vote.clone().unwrap_or(initial.hard_state);
        if let Some((_, last)) = state.log.last_key_value() {
            (initial.last_log_index, initial.last_log_term) = (last.index, last.term);
        }
        Ok(initial)
    }

    async fn save_hard_state(&self, vote: &HardState) -> Result<()> {
        self.write(Record::Vote(vote.clone())).await
    }

    async fn get_log_entries(&self, start: u64, stop: u64) -> Result<Vec<Entry<Command>>> {
        Ok(self.state().entries(start, stop))
    }

    async fn delete_logs_from(&self, start: u64, stop: Option<u64>) -> Result<()> {
        let stop = stop.unwrap_or(u64::MAX);
        self.write(Record::Delete { start, stop }).await
    }

    async fn append_entry_to_log(&self, entry: &Entry<Command>) -> Result<()> {
        self.write(Record::Append(vec![entry.clone()])).await
    }

    async fn replicate_to_log(&self, entries: &[Entry<Command>]) -> Result<()> {
        self.write(Record::Append(entries.to_vec())).await
    }

    async fn apply_entry_to_state_machine(&self, index: &u64, command: &Command) -> Result<Output> {
        let mut state = self.state();
        // A new leader marks its blank entry as applied, and so skips the unapplied entries before it.
        if self.cx.setting("apply") == Some("log") {
            for entry in state.entries(state.applied + 1, *index) {
                if let EntryPayload::Normal(normal) = entry.payload {
                    state.store.apply(&normal.data.0);
                }
            }
            state.applied = *index;
        }
        self.cx.trace(Trace::Applied { index: *index });
        Ok(Output(state.store.apply(&command.0)))
    }

    async fn replicate_to_state_machine(&self, entries: &[(&u64, &Command)]) -> Result<()> {
        // With the workaround, a follower applies nothing until it is the leader.
        if self.cx.setting("apply") != Some("log") {
            for (index, command) in entries {
                self.apply_entry_to_state_machine(index, command).await?;
            }
        }
        Ok(())
    }

    async fn get_current_snapshot(&self) -> Result<Option<CurrentSnapshotData<Self::Snapshot>>> {
        Ok(None)
    }

    async fn do_log_compaction(&self) -> Result<CurrentSnapshotData<Self::Snapshot>> {
        unreachable!("snapshots are disabled")
    }

    async fn create_snapshot(&self) -> Result<(String, Box<Self::Snapshot>)> {
        unreachable!("snapshots are disabled")
    }

    async fn finalize_snapshot_installation(
        &self,
        _: u64,
        _: u64,
        _: Option<u64>,
        _: String,
        _: Box<Self::Snapshot>,
    ) -> Result<()> {
        unreachable!("snapshots are disabled")
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Trace {
    Applied { index: u64 },
}

pub struct Node {
    raft: Raft<Command, Output, Io, Io>,
    metrics: watch::Receiver<RaftMetrics>,
}

impl AsyncProtocol for Node {
    type Message = Message;
    type Reply = Value;
    type Record = Record;
    type Trace = Trace;

    async fn recover(records: Vec<Record>, cx: AsyncContext<Self>) -> Self {
        let io = Arc::new(Io {
            cx,
            state: Mutex::default(),
        });
        records.into_iter().for_each(|record| io.state().update(record));
        let config =
            Config::build("simulated".into()).snapshot_policy(SnapshotPolicy::LogsSinceLast(1 << 40));
        let raft = Raft::new(
            io.cx.me().0.into(),
            Arc::new(config.validate().unwrap()),
            io.clone(),
            io.clone(),
        );
        // A node that already has a term rejects this.
        let members = io.cx.nodes().iter().map(|node| node.0.into()).collect();
        let _ = raft.initialize(members).await;
        let metrics = raft.metrics();
        Node { raft, metrics }
    }

    async fn on_request(&self, operation: Operation) -> Option<Response> {
        // Reads go through the log too.
        match self
            .raft
            .client_write(ClientWriteRequest::new(Command(operation)))
            .await
        {
            Ok(response) => Some(response.data.0),
            // The library returns this only before it appends the entry.
            Err(ClientWriteError::ForwardToLeader(_, leader)) => {
                Some(Response::redirect(leader.map(|id| NodeId(id as u16))))
            }
            Err(_) => None,
        }
    }

    async fn on_message(&self, _: NodeId, message: Message) -> Option<Value> {
        let reply = match message {
            Message::Append(rpc) => to_value(self.raft.append_entries(from_value(rpc).unwrap()).await.ok()?),
            Message::Vote(rpc) => to_value(self.raft.vote(from_value(rpc).unwrap()).await.ok()?),
        };
        Some(reply.unwrap())
    }

    fn leading_term(&self) -> Option<u64> {
        let metrics = self.metrics.borrow();
        metrics.state.is_leader().then_some(metrics.current_term)
    }
}
