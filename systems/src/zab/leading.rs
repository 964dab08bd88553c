//! The leader's state, its handling of learners' messages, and stepping down.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use super::machine::StateMachine;
use super::marks::Place;
use super::reads::PendingSync;
use super::types::{Epoch, Message, Timer, Trace, Zxid};
use super::{Cx, State, Zab};
use crate::replica::{Lsn, NodeId};
use crate::vec_map::VecMap;

/// A leader's phase (paper, phases 1 to 3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Discovery,
    Synchronisation,
    Broadcast,
}

/// A learner's progress, as its leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SyncStage {
    /// It has asked to follow.
    Asked,
    /// It has accepted the epoch.
    Agreed,
    /// It was sent the history.
    Synchronising,
    /// It has acknowledged NEWLEADER.
    Adopted,
    /// It was sent UPTODATE.
    UpToDate,
}

/// A leader's view of a learner.
#[derive(Clone, Debug)]
pub(super) struct Learner {
    pub(super) session: u64,
    pub(super) stage: SyncStage,
    /// Its last zxid and its last trimmed zxid when it accepted the epoch.
    pub(super) had: (Zxid, Zxid),
    /// The last transaction that it acknowledged as durable.
    pub(super) acked: Zxid,
    pub(super) heard_at: Duration,
    /// The last round of heartbeats that it answered.
    pub(super) round: u64,
}

/// A leader's own state.
#[derive(Clone, Debug)]
pub(super) struct Leading {
    pub(super) phase: Phase,
    /// Its epoch; 0 while it has none.
    pub(super) epoch: Epoch,
    /// The epoch and the last transaction that it had when it began.
    pub(super) had: (Epoch, Zxid),
    /// The accepted epoch that each voter reported.
    pub(super) accepted: VecMap<NodeId, Epoch>,
    /// The highest accepted epoch that any server reported, including observers.
    pub(super) latest: Epoch,
    /// The voters that accepted this epoch.
    pub(super) agreed: BTreeSet<NodeId>,
    /// The LSN that must be durable before the leader counts itself in `agreed`.
    pub(super) own_agreement: Option<Lsn>,
    /// The voters that adopted its history.
    pub(super) adopted: BTreeSet<NodeId>,
    /// The LSN that must be durable before the leader counts itself in `adopted`.
    pub(super) own_adoption: Option<Lsn>,
    pub(super) learners: VecMap<NodeId, Learner>,
    /// The last round of heartbeats that was begun, and the last that a quorum answered.
    pub(super) round: u64,
    pub(super) confirmed: u64,
    pub(super) syncs: VecDeque<PendingSync>,
    /// The state after all proposals, including uncommitted ones.
    pub(super) ahead: StateMachine,
}

impl Leading {
    fn new(me: NodeId, accepted: Epoch, had: (Epoch, Zxid)) -> Self {
        Leading {
            phase: Phase::Discovery,
            epoch: 0,
            had,
            accepted: VecMap::from([(me, accepted)]),
            latest: accepted,
            agreed: BTreeSet::new(),
            own_agreement: None,
            adopted: BTreeSet::new(),
            own_adoption: None,
            learners: VecMap::new(),
            round: 0,
            confirmed: 0,
            syncs: VecDeque::new(),
            ahead: StateMachine::default(),
        }
    }
}

impl Zab {
    pub(super) fn begin_leading(&mut self, cx: &mut Cx) {
        let had = (self.epochs.current, self.log.last());
        self.state = State::Leading(Box::new(Leading::new(self.me, self.epochs.accepted, had)));
        cx.trace(Trace::Leading);
        cx.arm(Timer::Init, self.settings.init_limit);
        cx.arm(Timer::Tick, self.settings.tick);
        self.find_epoch(cx);
    }

    pub(super) fn on_learner_message(&mut self, from: NodeId, message: Message, cx: &mut Cx) {
        let now = cx.now;
        let leading = match &mut self.state {
            State::Leading(leading) => leading,
            State::Following(_) => {
                // Make the learner look for another leader.
                if let Message::FollowerInfo { session, .. } = message {
                    cx.send_now(from, Message::Close { session });
                    self.closed_sessions.insert(from, session);
                }
                return;
            }
            // Keep the session open: this node may be about to lead.
            State::Looking(_) => return,
        };
        if let Message::FollowerInfo { session, accepted } = message {
            if self.closed_sessions.get(&from) == Some(&session) {
                // Sent before the learner received `Close`, so it belongs to an earlier leadership.
                return;
            }
            self.on_follower_info(from, session, accepted, cx);
            return;
        }
        let Some(learner) = leading.learners.get_mut(&from) else {
            return;
        };
        if message.session() != Some(learner.session) {
            return;
        }
        learner.heard_at = now;
        match message {
            Message::AckEpoch {
                current,
                last,
                base,
                fresh,
                ..
            } => self.on_ack_epoch(from, current, (last, base), fresh, cx),
            Message::AckNewLeader { epoch, last, .. } => self.on_ack_new_leader(from, epoch, last, cx),
            Message::Ack { zxid, .. } => self.on_ack(from, zxid, cx),
            Message::Pong { round, .. } => self.on_pong(from, round, cx),
            Message::Forward {
                session,
                ticket,
                request,
            } => self.on_forward(from, session, ticket, *request, cx),
            Message::Sync { ticket, .. } => self.on_sync(Some(from), ticket, cx),
            _ => {}
        }
    }

    /// Counts the leader's own acknowledgements once they are durable.
    pub(super) fn count_own(&mut self, lsn: Lsn, cx: &mut Cx) {
        let State::Leading(leading) = &mut self.state else {
            return;
        };
        let due = |mark: &mut Option<Lsn>| mark.take_if(|at| *at <= lsn).is_some();
        let (agreed, adopted) = (due(&mut leading.own_agreement), due(&mut leading.own_adoption));
        if agreed {
            self.count_agreement(self.me, cx);
        }
        if adopted {
            self.count_adoption(self.me, cx);
        }
        self.advance_commit(cx);
    }

    /// Sends heartbeats, and steps down if no quorum has responded within the sync limit.
    pub(super) fn leader_tick(&mut self, cx: &mut Cx) {
        self.start_round(cx);
        let State::Leading(leading) = &self.state else {
            return;
        };
        if leading.phase != Phase::Broadcast {
            return;
        }
        let limit = self.settings.sync_limit;
        let heard = leading
            .learners
            .iter()
            .filter(|(node, learner)| self.is_voter(**node) && cx.now - learner.heard_at < limit);
        let heard = 1 + heard.count();
        if self
            .rules
            .must_give_up(heard >= self.rules.quorum(self.voters.len()))
        {
            self.rules.reach(Place::NoQuorum as u8);
            self.begin_election("no quorum was heard", cx);
        }
    }

    /// Stops leading or following.
    pub(super) fn leave(&mut self, reason: &str, cx: &mut Cx) {
        match &self.state {
            State::Looking(_) => {}
            State::Leading(leading) => {
                for (node, learner) in &leading.learners {
                    let session = learner.session;
                    cx.send_now(*node, Message::Close { session });
                    self.closed_sessions.insert(*node, session);
                }
                cx.trace(Trace::SteppedDown {
                    epoch: leading.epoch,
                    reason: reason.to_owned(),
                });
            }
            State::Following(following) => {
                let (leader, session) = (following.leader, following.session);
                cx.send_now(leader, Message::Close { session });
                self.drop_half_state(cx);
                cx.trace(Trace::Left {
                    leader,
                    reason: reason.to_owned(),
                });
            }
        }
    }
}
