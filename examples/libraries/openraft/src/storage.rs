//! openraft's log and state machine, in memory and rebuilt from the simulator's write-ahead log.

use std::collections::BTreeMap;
use std::io::Cursor;
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex, MutexGuard};

use openraft::storage::{LogFlushed, RaftLogStorage, RaftStateMachine};
use openraft::{
    EmptyNode, Entry, EntryPayload, LogId, LogState, RaftLogReader, RaftSnapshotBuilder, Snapshot,
    SnapshotMeta, StorageError, StoredMembership, Vote,
};
use perjury_sim::{AsyncContext, Response, Store};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::{Node, Types};

type Result<T> = std::result::Result<T, StorageError<u64>>;
type Meta = SnapshotMeta<u64, EmptyNode>;
type Members = StoredMembership<u64, EmptyNode>;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Record {
    Vote(Vote<u64>),
    Entry(Entry<Types>),
    Committed(Option<LogId<u64>>),
    Truncate { from: u64 },
    Purge { until: LogId<u64> },
    Snapshot(Meta, Store),
}

#[derive(Default)]
pub struct State {
    pub vote: Option<Vote<u64>>,
    log: BTreeMap<u64, Entry<Types>>,
    committed: Option<LogId<u64>>,
    purged: Option<LogId<u64>>,
    snapshot: (Meta, Store),
    // The state machine is durable only through its snapshots.
    applied: Option<LogId<u64>>,
    members: Members,
    pub store: Store,
}

#[derive(Clone)]
pub struct Storage {
    cx: AsyncContext<Node>,
    state: Arc<Mutex<State>>,
    /// The last entry of the newest snapshot in the write-ahead log.
    snapshot_end: watch::Sender<Option<LogId<u64>>>,
}

impl Storage {
    pub fn recover(records: Vec<Record>, cx: AsyncContext<Node>) -> Self {
        let storage = Storage {
            cx,
            state: Arc::default(),
            snapshot_end: watch::Sender::new(None),
        };
        records.into_iter().for_each(|record| storage.update(record));
        storage.restore_snapshot();
        storage
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    fn update(&self, record: Record) {
        let mut state = self.state();
        match record {
            Record::Vote(vote) => state.vote = Some(vote),
            Record::Entry(entry) => state.log.extend([(entry.log_id.index, entry)]),
            Record::Committed(id) => state.committed = id,
            Record::Truncate { from } => state.log.retain(|index, _| *index < from),
            Record::Purge { until } => {
                state.log.retain(|index, _| *index > until.index);
                state.purged = Some(until);
            }
            Record::Snapshot(meta, store) => {
                self.snapshot_end.send_replace(meta.last_log_id);
                state.snapshot = (meta, store);
            }
        }
    }

    fn restore_snapshot(&self) {
        let mut state = self.state();
        let (meta, store) = state.snapshot.clone();
        (state.applied, state.members, state.store) = (meta.last_log_id, meta.last_membership, store);
    }

    fn write(&self, record: Record) {
        self.cx.persist(record.clone());
        self.update(record);
    }

    async fn write_durably(&self, record: Record) -> Result<()> {
        self.write(record);
        self.cx.sync().await;
        Ok(())
    }
}

fn encode((meta, store): &(Meta, Store)) -> Snapshot<Types> {
    Snapshot {
        meta: meta.clone(),
        snapshot: Box::new(Cursor::new(serde_json::to_vec(store).unwrap())),
    }
}

impl RaftLogReader<Types> for Storage {
    async fn try_get_log_entries<R: RangeBounds<u64> + Send>(
        &mut self,
        range: R,
    ) -> Result<Vec<Entry<Types>>> {
        Ok(Vec::from_iter(
            self.state().log.range(range).map(|(_, entry)| entry).cloned(),
        ))
    }
}

impl RaftLogStorage<Types> for Storage {
    type LogReader = Self;

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn get_log_state(&mut self) -> Result<LogState<Types>> {
        let state = self.state();
        let last = state.log.last_key_value().map(|(_, entry)| entry.log_id);
        Ok(LogState {
            last_purged_log_id: state.purged,
            last_log_id: last.or(state.purged),
        })
    }

    async fn read_vote(&mut self) -> Result<Option<Vote<u64>>> {
        Ok(self.state().vote)
    }

    async fn save_vote(&mut self, vote: &Vote<u64>) -> Result<()> {
        self.write(Record::Vote(*vote));
        if self.cx.setting("unsynced") != Some("vote") {
            self.cx.sync().await;
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId<u64>>> {
        Ok(self.state().committed)
    }

    /// A restarted leader resumes its term, and serves reads from what it knows to be committed.
    async fn save_committed(&mut self, id: Option<LogId<u64>>) -> Result<()> {
        self.write_durably(Record::Committed(id)).await
    }

    async fn append<I: IntoIterator<Item = Entry<Types>> + Send>(
        &mut self,
        entries: I,
        flushed: LogFlushed<Types>,
    ) -> Result<()> {
        entries
            .into_iter()
            .for_each(|entry| self.write(Record::Entry(entry)));
        if self.cx.setting("unsynced") != Some("append") {
            self.cx.sync().await;
        }
        flushed.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, from: LogId<u64>) -> Result<()> {
        self.write_durably(Record::Truncate { from: from.index }).await
    }

    async fn purge(&mut self, until: LogId<u64>) -> Result<()> {
        // openraft 0.9 asks for the purge while another task has yet to install the snapshot.
        if self.cx.setting("purge") != Some("at-once") {
            self.snapshot_end
                .subscribe()
                .wait_for(|end| *end >= Some(until))
                .await
                .unwrap();
        }
        self.write_durably(Record::Purge { until }).await
    }
}

impl RaftSnapshotBuilder<Types> for Storage {
    async fn build_snapshot(&mut self) -> Result<Snapshot<Types>> {
        let snapshot_id = format!("s{}", self.cx.random(0..1 << 40));
        let contents = {
            let state = self.state();
            (
                Meta {
                    last_log_id: state.applied,
                    last_membership: state.members.clone(),
                    snapshot_id,
                },
                state.store.clone(),
            )
        };
        let snapshot = encode(&contents);
        self.write_durably(Record::Snapshot(contents.0, contents.1))
            .await?;
        Ok(snapshot)
    }
}

impl RaftStateMachine<Types> for Storage {
    type SnapshotBuilder = Self;

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn applied_state(&mut self) -> Result<(Option<LogId<u64>>, Members)> {
        let state = self.state();
        Ok((state.applied, state.members.clone()))
    }

    async fn apply<I: IntoIterator<Item = Entry<Types>> + Send>(
        &mut self,
        entries: I,
    ) -> Result<Vec<Option<Response>>> {
        let (mut state, mut responses) = (self.state(), Vec::new());
        for Entry { log_id, payload } in entries {
            state.applied = Some(log_id);
            responses.push(match payload {
                EntryPayload::Blank => None,
                EntryPayload::Normal(operation) => Some(state.store.apply(&operation)),
                EntryPayload::Membership(members) => {
                    state.members = Members::new(Some(log_id), members);
                    None
                }
            });
        }
        Ok(responses)
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<Cursor<Vec<u8>>>> {
        Ok(Box::default())
    }

    async fn install_snapshot(&mut self, meta: &Meta, data: Box<Cursor<Vec<u8>>>) -> Result<()> {
        let store = serde_json::from_slice(data.get_ref()).expect("a received snapshot is corrupt");
        self.write(Record::Snapshot(meta.clone(), store));
        self.restore_snapshot();
        self.cx.sync().await;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<Types>>> {
        let snapshot = &self.state().snapshot;
        Ok(snapshot.0.last_log_id.map(|_| encode(snapshot)))
    }
}
