//! Snapshots: taking them, trimming the log that they cover, and installing one from another node.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::config::Configs;
use super::marks::Place;
use super::types::{Record, Slot, Trace};
use super::{Cx, Paxos};
use crate::machine::{MachineSnapshot, StateMachine};
use crate::replica::Lsn;

/// A snapshot in a node's memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotImage {
    /// The last slot that it covers.
    pub last: Slot,
    /// Its encoding.
    pub bytes: Arc<[u8]>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotContents {
    last: Slot,
    configs: Configs,
    state: MachineSnapshot,
}

impl SnapshotContents {
    /// Reads a snapshot's bytes.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }

    /// The state and the configurations.
    pub(crate) fn restore(self) -> (StateMachine, Configs) {
        (self.state.restore(self.last), self.configs)
    }
}

impl Paxos {
    /// Takes a snapshot and trims the log once enough slots were executed since the last one.
    pub(super) fn snapshot_when_due(&mut self, cx: &mut Cx) {
        let every = self.settings.snapshot_every;
        let last = self.executed();
        let covered = self.image.as_ref().map_or(0, |image| image.last);
        if every == 0 || last < covered + every {
            return;
        }
        let contents = SnapshotContents {
            last,
            configs: self.configs.clone(),
            state: self.machine.to_snapshot(true),
        };
        let Ok(bytes) = postcard::to_allocvec(&contents) else {
            return;
        };
        cx.snapshot(bytes.clone());
        self.image = Some(SnapshotImage {
            last,
            bytes: bytes.into(),
        });
        self.trim_log(last.saturating_sub(self.settings.snapshot_keep), cx);
        cx.trace(Trace::SnapshotTaken {
            last,
            hash: self.machine.hash(),
            trimmed: self.trimmed,
        });
    }

    /// Drops the votes and chosen values up to `to`, which an already written snapshot covers. The write-ahead log is
    /// released once that snapshot is durable.
    fn trim_log(&mut self, to: Slot, cx: &mut Cx) {
        if to > self.trimmed {
            self.rules.reach(Place::LogTrimmed as u8);
            self.trimmed = to;
            self.accepted = self.accepted.split_off(&(to + 1));
            self.chosen = self.chosen.split_off(&(to + 1));
        }
        let rewritten = cx.append(Record::Identity(self.identity.clone()));
        let after = cx.append(Record::Promised(self.promised));
        let first = self.accepted.values().map(|vote| vote.at).min();
        let before: Lsn = first.map_or(rewritten, |first| first.min(rewritten));
        cx.release(before, self.rules.release_after(after));
    }

    /// Replaces the state by another node's snapshot.
    pub(super) fn install_snapshot(&mut self, last: Slot, bytes: Vec<u8>, cx: &mut Cx) {
        let Some(contents) = SnapshotContents::decode(&bytes).filter(|contents| contents.last == last) else {
            return;
        };
        cx.snapshot(bytes.clone());
        let (machine, configs) = contents.restore();
        self.forget_promises_of_other_disks(configs.latest().1);
        (self.machine, self.configs) = (machine, configs);
        self.confirm_anew();
        self.image = Some(SnapshotImage {
            last,
            bytes: bytes.into(),
        });
        self.rules.reach(Place::SnapshotInstalled as u8);
        cx.trace(Trace::SnapshotInstalled {
            last,
            hash: self.machine.hash(),
        });
        self.trim_log(last, cx);
        self.lose_proposals(last, cx);
        // The values chosen in these slots may differ from this leader's open proposals.
        if let super::State::Leader(leader) = &self.state
            && leader.open.range(..=last).next().is_some()
        {
            self.step_down(cx);
        }
        self.reads_ready = true;
        self.execute(cx);
    }
}
