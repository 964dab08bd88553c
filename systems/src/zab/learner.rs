//! A learner (follower or observer): joins a leader, receives its history and follows its broadcasts (paper, the
//! follower's side of phases 1 to 3).

use std::sync::Arc;
use std::time::Duration;

use super::marks::Place;
use super::rules::synchronisation::SyncPoint;
use super::snapshots::IncomingState;
use super::types::{Epoch, Message, Record, Shared, Timer, Trace, Zxid};
use super::{Cx, State, Zab};
use crate::replica::NodeId;
use crate::skeleton::rules::Gate;

/// A learner's progress in joining its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LearnerStage {
    /// It has asked to follow.
    Asking,
    /// It has accepted the epoch and is receiving the history.
    Synchronising,
    /// It has adopted history and epoch.
    Complete,
    /// It answers clients.
    Serving,
}

/// A learner's own state.
#[derive(Clone, Debug)]
pub(super) struct Following {
    pub(super) leader: NodeId,
    pub(super) session: u64,
    pub(super) step: LearnerStage,
    epoch: Epoch,
    /// The last commit that the leader announced before UPTODATE.
    announced_commit: Zxid,
    heard_at: Duration,
    /// The snapshot being received.
    pub(super) incoming: Option<IncomingState>,
}

impl Zab {
    pub(super) fn follow_leader(&mut self, leader: NodeId, cx: &mut Cx) {
        self.session = self.session.wrapping_add(1);
        self.state = State::Following(Box::new(Following {
            leader,
            session: self.session,
            step: LearnerStage::Asking,
            epoch: 0,
            announced_commit: Zxid::default(),
            heard_at: cx.now,
            incoming: None,
        }));
        cx.trace(Trace::Following { leader });
        cx.arm(Timer::Init, self.settings.init_limit);
        cx.arm(Timer::Tick, self.settings.tick);
        self.ask_to_follow(cx);
    }

    fn ask_to_follow(&self, cx: &mut Cx) {
        if let State::Following(following) = &self.state {
            let message = Message::FollowerInfo {
                session: following.session,
                accepted: self.epochs.accepted,
            };
            cx.send_now(following.leader, message);
        }
    }

    /// Resends FOLLOWERINFO, or starts an election if the leader has timed out.
    pub(super) fn learner_tick(&mut self, cx: &mut Cx) {
        let State::Following(following) = &self.state else {
            return;
        };
        match following.step {
            LearnerStage::Asking => self.ask_to_follow(cx),
            LearnerStage::Serving if cx.now - following.heard_at >= self.settings.sync_limit => {
                self.begin_election("the leader was not heard", cx);
            }
            _ => {}
        }
    }

    pub(super) fn on_leader_message(&mut self, from: NodeId, message: Message, cx: &mut Cx) {
        let now = cx.now;
        let State::Following(following) = &mut self.state else {
            return;
        };
        let Some(session) = message.session() else {
            return;
        };
        let broadcast = matches!(message, Message::Propose { .. } | Message::Commit { .. });
        if following.leader == from && session == following.session {
            following.heard_at = now;
        } else if !(broadcast && self.rules.accepts(session, following.session)) {
            return;
        }
        match message {
            Message::NewEpoch { epoch, .. } => self.on_new_epoch(epoch, cx),
            Message::Diff { .. } => self.begin_sync(cx),
            Message::Trunc { last, .. } => self.on_trunc(last, cx),
            Message::Snap {
                last,
                whole_from,
                keys,
                clients,
                done,
                ..
            } => {
                self.begin_sync(cx);
                self.on_snap((last, whole_from), keys, clients, done, cx);
            }
            Message::Propose { txn, .. } => self.on_propose(txn, cx),
            Message::Commit { zxid, .. } => self.on_commit(zxid, cx),
            Message::Inform { txn, .. } => self.on_inform(txn, cx),
            Message::NewLeader { epoch, .. } => self.on_new_leader(epoch, cx),
            Message::UpToDate { .. } => self.on_up_to_date(cx),
            Message::Ping { round, .. } => cx.send_now(from, Message::Pong { session, round }),
            Message::Refused { ticket, .. } => self.on_refused(ticket, cx),
            Message::Synced { ticket, zxid, .. } => self.on_synced(ticket, zxid),
            _ => {}
        }
    }

    /// The leader proposes an epoch (paper, step f.1.2).
    fn on_new_epoch(&mut self, epoch: Epoch, cx: &mut Cx) {
        let State::Following(following) = &mut self.state else {
            return;
        };
        if following.step != LearnerStage::Asking {
            return;
        }
        let fresh = self.rules.is_new(epoch, self.epochs.accepted);
        if !fresh && epoch != self.epochs.accepted {
            self.rules.reach(Place::OldEpochRefused as u8);
            self.begin_election("the leader's epoch is older than one that it agreed to", cx);
            return;
        }
        following.epoch = epoch;
        following.step = LearnerStage::Synchronising;
        let message = Message::AckEpoch {
            session: following.session,
            current: self.epochs.current,
            last: self.log.last(),
            base: self.log.base(),
            fresh,
        };
        let leader = following.leader;
        if fresh {
            self.accept_epoch(epoch, cx);
        }
        cx.send(leader, message);
    }

    fn begin_sync(&mut self, cx: &mut Cx) {
        if let State::Following(following) = &self.state {
            let epoch = following.epoch;
            self.adopt_epoch_at(SyncPoint::Begun, epoch, cx);
        }
    }

    /// Truncates the transactions that the leader does not have.
    fn on_trunc(&mut self, last: Zxid, cx: &mut Cx) {
        self.begin_sync(cx);
        let after = self.rules.kept(last, self.log.before(last));
        self.rules
            .ensure(after >= self.committed, "what is committed is not removed");
        cx.append(Record::Remove { after });
        self.log.truncate(after);
        cx.trace(Trace::Truncated { after });
    }

    fn on_propose(&mut self, txn: Shared, cx: &mut Cx) {
        let State::Following(following) = &mut self.state else {
            return;
        };
        let (leader, session, step) = (following.leader, following.session, following.step);
        if step == LearnerStage::Asking {
            return;
        }
        if let Some(incoming) = &mut following.incoming {
            // Buffer it until the incoming snapshot is installed.
            incoming.txns.push(txn);
            return;
        }
        let zxid = txn.zxid;
        self.log_txn(txn, step < LearnerStage::Complete, cx);
        if step == LearnerStage::Complete {
            self.rules.reach(Place::HeardWhileSyncing as u8);
        }
        // Proposals before NEWLEADER are covered by its acknowledgement.
        if step >= LearnerStage::Complete {
            let ack = Message::Ack { session, zxid };
            match self.rules.ack_gate() {
                Gate::Durable => cx.send(leader, ack),
                Gate::Open => cx.send_now(leader, ack),
            }
        }
    }

    fn on_commit(&mut self, zxid: Zxid, cx: &mut Cx) {
        let State::Following(following) = &mut self.state else {
            return;
        };
        if following.step == LearnerStage::Serving {
            self.rules
                .ensure(zxid <= self.log.last(), "what is committed was proposed before");
            self.commit_to(zxid.min(self.log.last()), false, cx);
        } else {
            following.announced_commit = following.announced_commit.max(zxid);
        }
    }

    fn on_inform(&mut self, txn: Shared, cx: &mut Cx) {
        let State::Following(following) = &mut self.state else {
            return;
        };
        let zxid = txn.zxid;
        let (serving, complete) = (
            following.step == LearnerStage::Serving,
            following.step >= LearnerStage::Complete,
        );
        following.announced_commit = following.announced_commit.max(zxid);
        self.log_txn(txn, !complete, cx);
        self.rules.reach(Place::Informed as u8);
        if serving {
            self.commit_to(zxid, false, cx);
        }
    }

    /// Handles NEWLEADER (paper, step f.2.1): persists the history, then the epoch, and then acknowledges.
    fn on_new_leader(&mut self, epoch: Epoch, cx: &mut Cx) {
        let State::Following(following) = &mut self.state else {
            return;
        };
        if following.step != LearnerStage::Synchronising || epoch != following.epoch {
            return;
        }
        following.step = LearnerStage::Complete;
        let (leader, session) = (following.leader, following.session);
        if following
            .incoming
            .as_ref()
            .is_some_and(|incoming| incoming.complete)
            && let Some(incoming) = following.incoming.take()
        {
            self.install_snapshot(incoming, cx);
        }
        self.adopt_epoch_at(SyncPoint::Complete, epoch, cx);
        self.vote.epoch = epoch;
        let ack = Message::AckNewLeader {
            session,
            epoch,
            last: self.log.last(),
        };
        match self.rules.new_leader_gate() {
            Gate::Durable => cx.send(leader, ack),
            Gate::Open => cx.send_now(leader, ack),
        }
    }

    /// The epoch is established: serve.
    fn on_up_to_date(&mut self, cx: &mut Cx) {
        let State::Following(following) = &mut self.state else {
            return;
        };
        if following.step != LearnerStage::Complete {
            return;
        }
        following.step = LearnerStage::Serving;
        let (epoch, announced) = (following.epoch, following.announced_commit);
        cx.disarm(Timer::Init);
        self.adopt_epoch_at(SyncPoint::UpToDate, epoch, cx);
        cx.trace(Trace::Serving { epoch });
        let last = self.log.last();
        let committed = self.rules.committed_after_sync(announced, last);
        self.commit_to(committed.min(last), false, cx);
    }

    /// Discards a partly received snapshot when the session ends.
    pub(super) fn drop_half_state(&mut self, cx: &mut Cx) {
        let State::Following(following) = &mut self.state else {
            return;
        };
        if following.step == LearnerStage::Complete {
            self.rules.reach(Place::EpochBeforeServing as u8);
        }
        let Some(incoming) = following.incoming.take() else {
            return;
        };
        self.rules.reach(Place::HalfStateDropped as u8);
        let half = !incoming.keys.is_empty();
        if self.rules.half_a_state_stays(half) {
            self.install_snapshot(
                IncomingState {
                    txns: Vec::new(),
                    ..incoming
                },
                cx,
            );
        }
    }

    /// Handles a chunk of the leader's snapshot.
    fn on_snap(
        &mut self,
        (last, whole_from): (Zxid, Zxid),
        keys: Vec<(Arc<str>, crate::kv::Versioned)>,
        clients: Vec<(u64, crate::sessions::SessionState)>,
        done: bool,
        cx: &mut Cx,
    ) {
        let State::Following(following) = &mut self.state else {
            return;
        };
        let incoming = following
            .incoming
            .get_or_insert_with(|| IncomingState::new(last, whole_from));
        incoming.keys.extend(keys);
        incoming.clients.extend(clients);
        incoming.complete |= done;
        // NEWLEADER, which normally installs the snapshot, arrived too early.
        if done
            && following.step >= LearnerStage::Complete
            && let Some(incoming) = following.incoming.take()
        {
            self.install_snapshot(incoming, cx);
        }
    }
}
