//! Fuzzy snapshots, written in chunks while the state keeps changing (Hunt et al., ZooKeeper, ATC 2010, §4.3), and
//! state transfer to a learner whose log the leader cannot continue.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::machine::StateMachine;
use super::marks::Place;
use super::types::{Epochs, Message, Record, Shared, Timer, Trace, Zxid};
use super::{Cx, Zab};
use crate::kv::Versioned;
use crate::replica::NodeId;
use crate::sessions::SessionState;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SnapshotContents {
    /// The snapshot includes all transactions up to this one.
    pub(super) last: Zxid,
    /// It includes no transaction after this one.
    whole_from: Zxid,
    pub(super) epochs: Epochs,
    /// For a leader's snapshot, which supersedes the earlier log: the transactions that follow it.
    pub(super) replaces: Option<Vec<Shared>>,
    keys: Vec<(Arc<str>, Versioned)>,
    clients: Vec<(u64, SessionState)>,
}

/// A snapshot that is being written.
#[derive(Clone, Debug)]
pub(super) struct Shot {
    /// The last applied transaction when the snapshot started.
    last: Zxid,
    keys: Vec<(Arc<str>, Versioned)>,
}

/// A snapshot being received from the leader, and the transactions after it.
#[derive(Clone, Debug)]
pub(super) struct IncomingState {
    pub(super) last: Zxid,
    pub(super) whole_from: Zxid,
    pub(super) keys: Vec<(Arc<str>, Versioned)>,
    pub(super) clients: Vec<(u64, SessionState)>,
    pub(super) txns: Vec<Shared>,
    pub(super) complete: bool,
}

impl IncomingState {
    pub(super) fn new(last: Zxid, whole_from: Zxid) -> Self {
        IncomingState {
            last,
            whole_from,
            keys: Vec::new(),
            clients: Vec::new(),
            txns: Vec::new(),
            complete: false,
        }
    }
}

impl SnapshotContents {
    /// Reads a snapshot's bytes.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }

    pub(super) fn restore(self) -> StateMachine {
        StateMachine::from_snapshot(self.keys, self.clients, self.last, self.whole_from)
    }
}

impl Zab {
    /// Begins a snapshot if enough was applied since the last one.
    pub(super) fn snapshot_when_due(&mut self, cx: &mut Cx) {
        let every = self.settings.snapshot_every;
        if every == 0 || self.since_snapshot < every || self.shot.is_some() {
            return;
        }
        self.since_snapshot = 0;
        let last = self.machine.applied();
        cx.trace(Trace::SnapshotBegun { last });
        self.shot = Some(Shot {
            last,
            keys: Vec::new(),
        });
        self.snapshot_piece(cx);
    }

    /// Copies the next chunk of keys, and writes the snapshot after the last one.
    pub(super) fn snapshot_piece(&mut self, cx: &mut Cx) {
        let Some(shot) = &mut self.shot else {
            return;
        };
        let known = shot.keys.last().map(|(key, _)| Arc::clone(key));
        let piece = self.settings.piece;
        let more = self.machine.store().keys_after(known.as_ref()).take(piece);
        let before = shot.keys.len();
        shot.keys
            .extend(more.map(|(key, held)| (Arc::clone(key), held.clone())));
        if shot.keys.len() - before == piece {
            cx.arm(Timer::Snapshot, self.settings.snapshot_pause);
        } else {
            self.write_snapshot(cx);
        }
    }

    fn write_snapshot(&mut self, cx: &mut Cx) {
        let Some(Shot { last, keys }) = self.shot.take() else {
            return;
        };
        let whole_from = self.machine.whole_from();
        let contents = SnapshotContents {
            last,
            whole_from,
            epochs: self.durable_epochs(),
            replaces: None,
            keys,
            clients: self.clients().collect(),
        };
        let Ok(bytes) = postcard::to_allocvec(&contents) else {
            return;
        };
        cx.snapshot(bytes);
        if whole_from > last {
            self.rules.reach(Place::FuzzySnapshot as u8);
        }
        cx.trace(Trace::SnapshotTaken { last, whole_from });
        self.log
            .trim(self.log.back_from(last, self.settings.snapshot_keep));
        self.release(cx);
    }

    fn clients(&self) -> impl Iterator<Item = (u64, SessionState)> {
        let clients = self.machine.sessions().iter();
        clients.map(|(client, known)| (*client, known.clone()))
    }

    /// Releases the obsolete prefix of the write-ahead log.
    fn release(&mut self, cx: &mut Cx) {
        self.write_epochs(cx);
        let rewritten = self.epochs_at;
        let before = self
            .log
            .first_lsn()
            .map_or(rewritten, |first| first.min(rewritten));
        cx.release(before, self.rules.release_after(cx.written()));
    }

    /// Sends a learner the applied state in chunks.
    pub(super) fn send_state(&mut self, to: NodeId, session: u64, cx: &mut Cx) {
        let (last, whole_from) = (self.machine.applied(), self.machine.whole_from());
        let piece = self.settings.piece;
        let keys: Vec<_> = self
            .machine
            .store()
            .iter()
            .map(|(key, held)| (Arc::clone(key), held.clone()))
            .collect();
        for keys in keys.chunks(piece) {
            let message = Message::Snap {
                session,
                last,
                whole_from,
                keys: keys.to_vec(),
                clients: Vec::new(),
                done: false,
            };
            cx.send_now(to, message);
        }
        let message = Message::Snap {
            session,
            last,
            whole_from,
            keys: Vec::new(),
            clients: self.clients().collect(),
            done: true,
        };
        cx.send_now(to, message);
    }

    /// Installs a leader's snapshot and the transactions after it in one write, so that a crash cannot lose committed
    /// transactions.
    pub(super) fn install_snapshot(&mut self, incoming: IncomingState, cx: &mut Cx) {
        let IncomingState {
            last,
            whole_from,
            keys,
            clients,
            txns,
            ..
        } = incoming;
        let contents = SnapshotContents {
            last,
            whole_from,
            epochs: self.durable_epochs(),
            replaces: Some(txns.clone()),
            keys,
            clients,
        };
        let Ok(bytes) = postcard::to_allocvec(&contents) else {
            return;
        };
        let lsn = cx.snapshot(bytes);
        cx.append(Record::Restart {
            base: last,
            txns: txns.clone(),
        });
        self.machine = contents.restore();
        self.shot = None;
        self.since_snapshot = 0;
        self.log.restart(last, lsn);
        self.committed = last;
        cx.trace(Trace::SnapshotInstalled {
            last,
            hash: self.machine.hash(),
            whole: self.machine.is_whole(),
        });
        let at = cx.written();
        for txn in txns {
            let zxid = txn.zxid;
            let listed = self.rules.is_listed(true);
            if self.log.push(txn, at, listed) {
                cx.trace(Trace::Appended { zxid });
            }
        }
        self.release(cx);
    }
}
