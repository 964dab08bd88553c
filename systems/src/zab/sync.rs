//! Synchronisation, the leader's side: every learner gets the leader's history, then adopts it (paper, phase 2).

use super::leading::{Phase, SyncStage};
use super::marks::Place;
use super::rules::discovery::LeaderProgress;
use super::rules::synchronisation::{LearnerLag, NewLeaderTiming as When};
use super::types::{Epoch, Message, SyncMode, Timer, Trace, Zxid};
use super::{Cx, State, Zab};
use crate::replica::NodeId;

impl Zab {
    /// Sends a learner the leader's history by DIFF, TRUNC or SNAP.
    pub(super) fn synchronise_learner(&mut self, node: NodeId, cx: &mut Cx) {
        let voter = self.is_voter(node);
        let counts = self.rules.has_a_say(voter);
        let participates = self.rules.participates(voter);
        let State::Leading(leading) = &mut self.state else {
            return;
        };
        let (phase, epoch) = (leading.phase, leading.epoch);
        // Observers receive only committed transactions, so they wait for the broadcast phase.
        if phase == Phase::Discovery || (phase == Phase::Synchronisation && !counts) {
            return;
        }
        let Some(learner) = leading
            .learners
            .get_mut(&node)
            .filter(|learner| learner.stage == SyncStage::Agreed)
        else {
            return;
        };
        learner.stage = SyncStage::Synchronising;
        let session = learner.session;
        let (theirs, their_base) = learner.had;
        let common = self.log.at_or_before(theirs);
        let how = self.rules.how(LearnerLag {
            theirs,
            common,
            their_base,
        });
        cx.trace(Trace::SyncBegun { with: node, how });
        let new_leader = Message::NewLeader { session, epoch };
        let when = self.rules.new_leader_place();
        if when == When::BeforeHistory {
            cx.send_now(node, new_leader.clone());
        }
        let from = match how {
            SyncMode::Diff => {
                self.rules.reach(Place::SyncedByDiff as u8);
                cx.send_now(node, Message::Diff { session });
                common.unwrap_or(self.log.base())
            }
            SyncMode::Trunc(last) => {
                self.rules.reach(Place::SyncedByTrunc as u8);
                cx.send_now(node, Message::Trunc { session, last });
                last
            }
            SyncMode::Snap => {
                self.rules.reach(Place::SyncedBySnap as u8);
                if common.is_some() {
                    self.rules.reach(Place::SnapAcrossEpochs as u8);
                }
                self.send_state(node, session, cx);
                self.machine.applied()
            }
        };
        if phase == Phase::Broadcast && self.log.last() > self.committed {
            self.rules.reach(Place::SyncedWithOutstanding as u8);
        }
        let until = if participates || phase == Phase::Synchronisation {
            self.log.last()
        } else {
            self.committed
        };
        for txn in self.log.listed_after(from).take_while(|txn| txn.zxid <= until) {
            let txn = txn.clone();
            cx.send_now(node, Message::Propose { session, txn });
        }
        if phase == Phase::Broadcast {
            let zxid = self.committed;
            cx.send_now(node, Message::Commit { session, zxid });
        }
        if when == When::AfterHistory {
            cx.send_now(node, new_leader);
        }
    }

    /// A learner has adopted the history.
    pub(super) fn on_ack_new_leader(&mut self, from: NodeId, epoch: Epoch, last: Zxid, cx: &mut Cx) {
        let State::Leading(leading) = &mut self.state else {
            return;
        };
        let Some(learner) = leading.learners.get_mut(&from) else {
            return;
        };
        if epoch != leading.epoch || learner.stage != SyncStage::Synchronising {
            return;
        }
        learner.stage = SyncStage::Adopted;
        learner.acked = learner.acked.max(last);
        if leading.phase == Phase::Broadcast {
            self.bring_up_to_date(from, cx);
        }
        self.count_adoption(from, cx);
        self.advance_commit(cx);
    }

    /// Counts a NEWLEADER acknowledgement, and establishes the epoch once there is a quorum.
    pub(super) fn count_adoption(&mut self, from: NodeId, cx: &mut Cx) {
        let counts = self.rules.has_a_say(self.is_voter(from));
        let quorum = self.rules.quorum(self.voters.len());
        let State::Leading(leading) = &mut self.state else {
            return;
        };
        if !counts || leading.phase != Phase::Synchronisation {
            return;
        }
        leading.adopted.insert(from);
        let (epoch, adopted) = (leading.epoch, leading.adopted.len());
        cx.trace(Trace::NewLeaderAckCounted { epoch, from });
        if adopted >= quorum && self.rules.may_serve(LeaderProgress::Established) {
            self.establish_epoch(cx);
        }
    }

    /// Commits the initial history and enters the broadcast phase.
    pub(super) fn establish_epoch(&mut self, cx: &mut Cx) {
        let last = self.log.last();
        let State::Leading(leading) = &mut self.state else {
            return;
        };
        leading.phase = Phase::Broadcast;
        cx.disarm(Timer::Init);
        cx.trace(Trace::Established { epoch: leading.epoch });
        for learner in leading.learners.values_mut() {
            // Heartbeat timeouts start now.
            learner.heard_at = cx.now;
        }
        self.commit_to(last, true, cx);
        self.apply_all(cx);
        let ahead = self.machine.clone();
        let State::Leading(leading) = &mut self.state else {
            return;
        };
        leading.ahead = ahead;
        let learners: Vec<_> = leading
            .learners
            .iter()
            .map(|(node, learner)| (*node, learner.stage))
            .collect();
        for (node, stage) in learners {
            match stage {
                SyncStage::Adopted => self.bring_up_to_date(node, cx),
                SyncStage::Agreed => self.synchronise_learner(node, cx),
                _ => {}
            }
        }
    }

    /// Tells a learner to serve.
    fn bring_up_to_date(&mut self, node: NodeId, cx: &mut Cx) {
        let State::Leading(leading) = &mut self.state else {
            return;
        };
        if let Some(learner) = leading.learners.get_mut(&node) {
            learner.stage = SyncStage::UpToDate;
            let session = learner.session;
            let zxid = self.committed;
            cx.send_now(node, Message::Commit { session, zxid });
            cx.send_now(node, Message::UpToDate { session });
        }
    }
}
