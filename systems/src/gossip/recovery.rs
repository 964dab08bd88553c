//! Recovery from durable state, and snapshots.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rand::{Rng as _, RngExt as _};
use serde::{Deserialize, Serialize};

use super::members::Roster;
use super::settings::{Detector, Settings};
use super::swim::Swim;
use super::types::{Entry, Record, Timer, Trace};
use super::{Cx, Gossip, StoredEntry, mutants};
use crate::replica::{Cluster, Durable, NodeId};
use crate::vec_map::VecMap;

#[derive(Serialize, Deserialize)]
struct SnapshotContents {
    clock: u64,
    roster: Roster,
    incarnation: u32,
    entries: Vec<(Arc<str>, Entry)>,
}

impl Gossip {
    pub(super) fn start(cluster: &Cluster, me: NodeId, durable: Durable<Record>, cx: &mut Cx) -> Self {
        let settings = Settings::parse(&cluster.settings).unwrap_or_default();
        let roster = Roster::initial(cluster, me);
        let mut node = Gossip {
            me,
            others: Vec::new(),
            last_pongs: vec![0; roster.admissions.len()],
            roster,
            roster_hash: 0,
            meetings: VecMap::new(),
            timeout: settings.timeout_periods().into(),
            settings: settings.into(),
            rules: mutants::rules(cluster.mutant.as_deref()),
            life: cx.rng.next_u32(),
            clock: 0,
            entries: BTreeMap::new(),
            rumours: BTreeMap::new(),
            spreading: false,
            next_rumour_peers: Vec::new(),
            digest: Vec::new(),
            digest_is_stale: true,
            period: 0,
            next_doubt: me,
            swim: Swim::default(),
            doubts: VecMap::new(),
            records: 0,
        };
        let empty = durable.snapshot.is_none() && durable.records.is_empty();
        node.replay(durable, cx.now);
        cx.trace(Trace::Recovered {
            keys: node.entries.len() as u64,
            empty,
        });
        // Stagger the nodes' timers.
        let period = node.settings.anti_entropy;
        let first = period.mul_f64(cx.rng.random_range(0.0..1.0));
        cx.arm(Timer::Compare, first);
        let first = node.settings.ping.mul_f64(cx.rng.random_range(0.5..1.5));
        cx.arm(Timer::Ping, first);
        node.apply_roster(cx);
        if node.settings.detector == Detector::Swim && !empty {
            node.set_incarnation(node.rules.restart_incarnation(node.swim.incarnation, cx.now), cx);
        }
        node
    }

    /// Replays the records over the snapshot.
    fn replay(&mut self, durable: Durable<Record>, now: Duration) {
        let mut covered = None;
        if let Some((lsn, bytes)) = durable.snapshot
            && let Ok(contents) = postcard::from_bytes::<SnapshotContents>(&bytes)
        {
            covered = Some(lsn);
            self.clock = contents.clock;
            self.roster = contents.roster;
            self.swim.incarnation = contents.incarnation;
            for (key, entry) in contents.entries {
                self.restore_entry(key, entry, now);
            }
        }
        for (lsn, record) in durable.records {
            if covered.is_some_and(|covered| !self.rules.replays(lsn.0, covered.0)) {
                continue;
            }
            self.records += 1;
            match record {
                Record::Entry { key, entry } => self.restore_entry(key, entry, now),
                Record::Roster(roster) => self.roster = roster,
                Record::Incarnation(incarnation) => self.swim.incarnation = incarnation,
                Record::Forgotten(key) => drop(self.entries.remove(&key)),
            }
        }
    }

    fn restore_entry(&mut self, key: Arc<str>, entry: Entry, since: Duration) {
        self.clock = self.clock.max(entry.tag.counter);
        let held = StoredEntry {
            entry,
            since,
            cooled: false,
        };
        self.entries.insert(key, held);
    }

    pub(super) fn take_snapshot(&mut self, cx: &mut Cx) {
        let entries = self.entries();
        let contents = SnapshotContents {
            clock: self.clock,
            roster: self.roster.clone(),
            incarnation: self.swim.incarnation,
            entries: entries
                .filter(|(_, entry)| self.rules.snapshot_holds(entry.tag.node == self.me))
                .map(|(key, entry)| (Arc::clone(key), entry.clone()))
                .collect(),
        };
        self.records = 0;
        // Values and numbers can always be encoded.
        let bytes = postcard::to_allocvec(&contents).expect("a snapshot can be encoded into memory");
        let at = cx.snapshot(bytes);
        cx.release(at, at);
    }
}
