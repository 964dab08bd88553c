//! Recovery from durable state.

use rand::Rng;

use super::election::LeaderSearch;
use super::requests::Requests;
use super::settings::Settings;
use super::snapshots::SnapshotContents;
use super::types::{Epochs, Record, Shared, Trace, Vote, Zxid};
use super::{Cx, Log, State, StateMachine, Zab, mutants, voters};
use crate::digest::digest;
use crate::replica::{Cluster, Durable, Lsn, NodeId};
use crate::vec_map::VecMap;

impl Zab {
    pub(super) fn start(cluster: &Cluster, me: NodeId, durable: Durable<Record>, cx: &mut Cx) -> Self {
        let settings = Settings::parse(&cluster.settings).unwrap_or_default();
        let nonce = digest(&(cx.rng.next_u64(), cx.now, cx.wall, durable.end));
        let nobody = Vote {
            leader: me,
            zxid: Zxid::default(),
            epoch: 0,
        };
        let mut zab = Zab {
            me,
            nodes: cluster.nodes.iter().copied().collect(),
            voters: voters(cluster, &settings).into(),
            rules: mutants::rules(cluster.mutant.as_deref()),
            epochs: Epochs::default(),
            epochs_at: Lsn(0),
            log: Log::default(),
            committed: Zxid::default(),
            machine: StateMachine::default(),
            since_snapshot: 0,
            shot: None,
            round: 0,
            vote: nobody,
            state: State::Looking(LeaderSearch::new(nobody, settings.notify)),
            session: nonce,
            closed_sessions: VecMap::new(),
            applying: false,
            requests: Requests::new(nonce),
            settings: settings.into(),
        };
        zab.replay(durable, cx);
        cx.trace(Trace::Recovered {
            last: zab.log.last(),
            epochs: zab.epochs,
            applied: zab.machine.applied(),
            hash: zab.machine.hash(),
            whole_from: zab.machine.whole_from(),
        });
        if cx.halted.is_none() {
            zab.begin_election("it starts", cx);
        }
        zab
    }

    /// Replays the records over the snapshot.
    fn replay(&mut self, durable: Durable<Record>, cx: &mut Cx) {
        let mut snapshot_lsn = Lsn(0);
        let mut replaced = false;
        let mut txns: Vec<(Shared, Lsn)> = Vec::new();
        if let Some((lsn, bytes)) = durable.snapshot {
            snapshot_lsn = lsn;
            let Some(mut contents) = SnapshotContents::decode(&bytes) else {
                self.halt("the snapshot cannot be read", cx);
                return;
            };
            self.epochs = contents.epochs;
            if let Some(follow) = contents.replaces.take() {
                replaced = true;
                txns.extend(follow.into_iter().map(|txn| (txn, lsn)));
            }
            self.committed = contents.last;
            self.log = Log::starting_after(contents.last);
            self.machine = contents.restore();
        }
        for (lsn, record) in durable.records {
            let superseded = replaced && lsn < snapshot_lsn;
            match record {
                Record::Epochs(epochs) => self.epochs = epochs,
                _ if superseded => {}
                Record::Txn(txn) => txns.push((txn, lsn)),
                Record::Remove { after } => txns.retain(|(txn, _)| txn.zxid <= after),
                Record::Restart { txns: follow, .. } => {
                    txns.clear();
                    txns.extend(follow.into_iter().map(|txn| (txn, lsn)));
                }
            }
        }
        let covered = self.log.base();
        for (txn, lsn) in txns.into_iter().filter(|(txn, _)| txn.zxid > covered) {
            // Ignore duplicates: installing a leader's snapshot writes the transactions after it twice.
            let _ = self.log.push(txn, lsn, true);
        }
        self.log.on_synced(durable.end);
        if replaced {
            // The superseded records must stay superseded when a later snapshot replaces this one.
            let base = self.log.base();
            let txns = self.log.after(base).cloned().collect();
            cx.append(Record::Restart { base, txns });
        }
    }

    fn halt(&mut self, reason: &str, cx: &mut Cx) {
        cx.halt(reason);
        cx.trace(Trace::Halted {
            reason: reason.to_owned(),
        });
    }
}
