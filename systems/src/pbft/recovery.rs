//! Recovery from the write-ahead log, and log compaction.

use std::collections::{BTreeMap, VecDeque};

use super::checkpoints::CheckpointImage;
use super::ordering::VoteKind;
use super::settings::Settings;
use super::types::{Record, Timer, Trace};
use super::{Cx, Pbft, max_traitors, mutants, quorum_of};
use crate::replica::{Cluster, Durable, NodeId};

impl Pbft {
    pub(super) fn start(cluster: &Cluster, me: NodeId, durable: Durable<Record>, cx: &mut Cx) -> Self {
        let settings = Settings::parse(&cluster.settings).expect("the settings were validated");
        let mut pbft = Pbft {
            me,
            nodes: cluster.nodes.as_slice().into(),
            settings: settings.into(),
            rules: mutants::rules(cluster.mutant.as_deref()),
            faulty: usize::from(max_traitors(cluster.nodes.len() as u16)),
            quorum: quorum_of(cluster.nodes.len()),
            peers: cluster
                .nodes
                .iter()
                .map(|node| (*node, Default::default()))
                .collect(),
            ticks: 0,
            view: 0,
            active: true,
            new_view: None,
            decision: Default::default(),
            view_change_ticks: 0,
            failed_views: 0,
            slots: BTreeMap::new(),
            unsynced: VecDeque::new(),
            assigned: 0,
            pending: Vec::new(),
            executed: 0,
            executed_at_tick: 0,
            machine: Default::default(),
            replies: Default::default(),
            stable: 0,
            images: BTreeMap::new(),
            transfer: None,
            timestamp: (0, 0),
            start_is_durable: false,
            calls: BTreeMap::new(),
        };
        match pbft.replay(durable) {
            Ok(()) => pbft.resume(cx),
            Err(reason) => cx.halt(reason),
        }
        pbft
    }

    fn replay(&mut self, durable: Durable<Record>) -> Result<(), &'static str> {
        if let Some((_, state)) = durable.snapshot {
            (self.stable, ..) = CheckpointImage::decode(&state).ok_or("the snapshot cannot be read")?;
            self.images
                .insert(self.stable, CheckpointImage::new(self.stable, state.into()));
        }
        for (_, record) in durable.records {
            match record {
                Record::Started(times) => self.timestamp = (times, 0),
                Record::PrePrepared(vote, batch) => {
                    self.slots.entry(vote.seq).or_default().accept(vote, batch)
                }
                Record::Prepared(vote) if self.rules.recovers_prepared() => {
                    self.slots.entry(vote.seq).or_default().prepared = Some(vote)
                }
                Record::Prepared(_) => {}
                Record::Checkpoint(seq, state) => {
                    self.images.insert(seq, CheckpointImage::new(seq, state));
                }
                Record::ViewChange(change) => {
                    // A compaction repeats it after the view was entered.
                    let entered = self.active && self.view == change.view;
                    self.set_view_change(change);
                    self.active = entered;
                }
                Record::NewView(new_view) => {
                    if !self.set_new_view(&new_view) {
                        return Err("the log was written with other nodes or settings");
                    }
                }
            }
        }
        self.discard_below_stable();
        if let Some((_, image)) = self.images.last_key_value() {
            (self.executed, self.machine, self.replies) =
                CheckpointImage::decode(&image.state).ok_or("a checkpoint cannot be read")?;
        }
        Ok(())
    }

    fn resume(&mut self, cx: &mut Cx) {
        cx.trace(Trace::Recovered {
            seq: self.executed,
            hash: self.machine.hash(),
        });
        self.timestamp.0 += 1;
        let lsn = cx.append(Record::Started(self.timestamp.0));
        for slot in self.slots.values() {
            if let Some(vote) = slot.proposal(self.view) {
                self.assigned = self.assigned.max(vote.seq);
                self.unsynced.push_back((lsn, VoteKind::Prepare, vote));
            }
            self.unsynced
                .extend(slot.prepared.map(|vote| (lsn, VoteKind::Commit, vote)));
        }
        self.accept_decision(cx);
        self.send_status(cx);
        cx.arm(Timer::Tick, self.settings.heartbeat);
    }

    /// Rewrites the state that the snapshot does not cover, and releases all earlier records once that is durable.
    pub(super) fn compact_log(&mut self, cx: &mut Cx) {
        let first = cx.append(Record::Started(self.timestamp.0));
        if let Some(change) = self.peer(self.me).view_change.clone() {
            cx.append(Record::ViewChange(change));
        }
        if let Some(new_view) = self.new_view.clone().filter(|_| self.active) {
            cx.append(Record::NewView(new_view));
        }
        for (seq, image) in self.images.range(self.stable + 1..) {
            cx.append(Record::Checkpoint(*seq, image.state.clone()));
        }
        for slot in self.slots.values() {
            for vote in &slot.pre_prepared {
                cx.append(Record::PrePrepared(*vote, slot.batch(vote.digest).cloned()));
            }
            if let Some(vote) = slot.prepared {
                cx.append(Record::Prepared(vote));
            }
        }
        cx.release(first, cx.written());
    }
}
