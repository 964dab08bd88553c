//! Fast leader election (Medeiros §3.3; ZooKeeper's `FastLeaderElection`).
//!
//! Each node votes for the best candidate that it knows, and notifies all voters whenever its vote changes. It ends the
//! election when a quorum has cast the same vote in its round and no better vote arrives for a while. An observer does
//! the same, but has no vote.

use std::collections::BTreeSet;
use std::time::Duration;

use super::marks::Place;
use super::settings::ElectionMethod;
use super::types::{Message, PeerState, Timer, Trace, Vote, Zxid};
use super::{Cx, State, Zab};
use crate::replica::NodeId;
use crate::vec_map::VecMap;

/// The placeholder that an observer votes for until it knows a candidate.
const NOBODY: NodeId = NodeId(0);

/// The state of a node that looks for a leader.
#[derive(Clone, Debug)]
pub(super) struct LeaderSearch {
    /// The node's vote for itself.
    own_vote: Vote,
    /// The last vote of each voter in this round.
    votes: VecMap<NodeId, Vote>,
    /// The latest notification from each following or leading node.
    settled: VecMap<NodeId, SettledNotification>,
    /// Whether a quorum agrees and the final wait for a better vote is running.
    finalizing: bool,
    /// The delay before the vote is resent.
    pub(super) wait: Duration,
}

/// A notification from a following or leading node.
#[derive(Clone, Copy, Debug)]
struct SettledNotification {
    vote: Vote,
    leads: bool,
}

impl LeaderSearch {
    pub(super) fn new(own: Vote, wait: Duration) -> Self {
        LeaderSearch {
            own_vote: own,
            votes: VecMap::new(),
            settled: VecMap::new(),
            finalizing: false,
            wait,
        }
    }

    /// The nodes that claim to be leader.
    pub(super) fn claimants(&self) -> impl Iterator<Item = NodeId> {
        self.settled
            .iter()
            .filter(|(_, report)| report.leads)
            .map(|(node, _)| *node)
    }
}

impl Zab {
    /// This node's vote for itself.
    fn own_vote(&self) -> Vote {
        if self.is_voter(self.me) {
            Vote {
                leader: self.me,
                zxid: self.log.last(),
                epoch: self.epochs.current,
            }
        } else {
            Vote {
                leader: NOBODY,
                zxid: Zxid::default(),
                epoch: 0,
            }
        }
    }

    /// Begins to look for a leader (rule 1).
    pub(super) fn begin_election(&mut self, reason: &str, cx: &mut Cx) {
        if !matches!(self.state, State::Looking(_)) {
            self.leave(reason, cx);
            let loaded = self.rules.loaded(self.machine.applied(), self.log.last());
            self.machine.skip_to(loaded);
        }
        self.round += 1;
        let own = self.own_vote();
        self.vote = own;
        self.state = State::Looking(LeaderSearch::new(own, self.settings.notify));
        cx.disarm(Timer::Init);
        cx.disarm(Timer::Tick);
        cx.trace(Trace::Looking {
            round: self.round,
            vote: own,
        });
        self.give_up_requests(cx);
        match self.settings.election {
            ElectionMethod::Fast => {
                self.broadcast_vote(cx);
                cx.arm(Timer::Notify, self.settings.notify);
            }
            ElectionMethod::Oracle => self.consult_oracle(cx),
        }
    }

    /// Sends the current vote to all other voters, and counts it locally.
    fn broadcast_vote(&mut self, cx: &mut Cx) {
        cx.trace(Trace::Voted {
            round: self.round,
            vote: self.vote,
        });
        for voter in self.voters.iter().filter(|voter| **voter != self.me) {
            self.send_vote(*voter, cx);
        }
        let counts = self.is_voter(self.me);
        if let State::Looking(search) = &mut self.state
            && counts
        {
            search.votes.insert(self.me, self.vote);
        }
        self.count_votes(cx);
    }

    pub(super) fn send_vote(&self, to: NodeId, cx: &mut Cx) {
        let message = Message::Notification {
            round: self.round,
            vote: self.vote,
            standing: self.peer_state(),
        };
        cx.send_now(to, message);
    }

    /// Resends the vote after a timeout, with exponential backoff (rule 8).
    pub(super) fn vote_again(&mut self, cx: &mut Cx) {
        let State::Looking(search) = &mut self.state else {
            return;
        };
        if self.settings.election == ElectionMethod::Oracle {
            self.on_nomination(cx);
            return;
        }
        search.wait = (2 * search.wait).min(self.settings.notify_longest);
        cx.arm(Timer::Notify, search.wait);
        for voter in self.voters.iter().filter(|voter| **voter != self.me) {
            self.send_vote(*voter, cx);
        }
    }

    pub(super) fn on_notification(
        &mut self,
        from: NodeId,
        round: u64,
        vote: Vote,
        standing: PeerState,
        cx: &mut Cx,
    ) {
        let voter = self.is_voter(from);
        if !voter && standing == PeerState::Looking {
            // An observer learns votes only from these responses (rule 7).
            self.send_vote(from, cx);
        }
        if !self.rules.has_a_say(voter) {
            return;
        }
        match (&self.state, standing) {
            (State::Looking(_), PeerState::Looking) => self.on_vote(from, round, vote, cx),
            (State::Looking(_), _) => self.on_claim(from, round, vote, standing == PeerState::Leading, cx),
            (_, PeerState::Looking) if voter && self.rules.answers_looking() => self.send_vote(from, cx),
            _ => {}
        }
    }

    /// Handles a vote from another looking node (rule 3).
    fn on_vote(&mut self, from: NodeId, round: u64, vote: Vote, cx: &mut Cx) {
        if self.settings.election == ElectionMethod::Oracle {
            return;
        }
        if round > self.round {
            self.adopt_round(round, vote, cx);
        } else {
            if round < self.round {
                self.send_vote(from, cx);
                self.rules.reach(Place::OldRoundAnswered as u8);
            }
            if !self.rules.counts_round(round, self.round) {
                return;
            }
            self.compare(vote, cx);
        }
        if let State::Looking(search) = &mut self.state {
            search.votes.insert(from, vote);
        }
        self.count_votes(cx);
    }

    fn adopt_round(&mut self, round: u64, vote: Vote, cx: &mut Cx) {
        let State::Looking(search) = &mut self.state else {
            return;
        };
        self.round = round;
        let own = search.own_vote;
        let kept = self.rules.keeps_votes(search.votes.len());
        while search.votes.len() > kept {
            search.votes.pop_first();
        }
        self.rules.reach(Place::LaterRound as u8);
        cx.trace(Trace::RoundAdopted { round, vote: own });
        self.vote = self.rules.vote_in_round(vote, own);
        self.broadcast_vote(cx);
    }

    /// Adopts the offered vote if it is better.
    fn compare(&mut self, vote: Vote, cx: &mut Cx) {
        let had = self.vote;
        let taken = self.rules.beats(vote, had);
        if vote != had {
            cx.trace(Trace::Compared {
                offered: vote,
                had,
                taken,
            });
        }
        if taken {
            self.vote = vote;
            if let State::Looking(search) = &self.state
                && search.finalizing
            {
                self.rules.reach(Place::BetterVoteInTime as u8);
            }
            self.broadcast_vote(cx);
        }
    }

    /// The voters that cast `vote` in this round.
    fn voters_for(&self, votes: &VecMap<NodeId, Vote>, vote: Vote) -> BTreeSet<NodeId> {
        let agree = votes.iter().filter(|(_, other)| **other == vote);
        agree
            .map(|(node, _)| *node)
            .filter(|node| self.rules.has_a_say(self.is_voter(*node)))
            .collect()
    }

    fn is_quorum(&self, count: usize) -> bool {
        count >= self.rules.quorum(self.voters.len())
    }

    /// Starts the final wait for a better vote if a quorum agrees (rule 4), and cancels it otherwise.
    fn count_votes(&mut self, cx: &mut Cx) {
        let State::Looking(search) = &self.state else {
            return;
        };
        let agree = self.is_quorum(self.voters_for(&search.votes, self.vote).len());
        let was = search.finalizing;
        if agree && !was {
            cx.arm(Timer::Finalize, self.settings.finalize_wait);
        } else if was && !agree {
            cx.disarm(Timer::Finalize);
        }
        if let State::Looking(search) = &mut self.state {
            search.finalizing = agree;
        }
    }

    /// Ends the election after the final wait.
    pub(super) fn finalize_election(&mut self, cx: &mut Cx) {
        let State::Looking(search) = &self.state else {
            return;
        };
        let voters = self.voters_for(&search.votes, self.vote);
        if search.finalizing {
            self.end_election(self.vote, voters, false, true, cx);
        }
    }

    /// Handles a notification from a following or leading node (rule 5).
    fn on_claim(&mut self, from: NodeId, round: u64, vote: Vote, leads: bool, cx: &mut Cx) {
        let State::Looking(search) = &mut self.state else {
            return;
        };
        search.settled.insert(from, SettledNotification { vote, leads });
        if self.settings.election == ElectionMethod::Oracle {
            return;
        }
        if round == self.round {
            search.votes.insert(from, vote);
        }
        let State::Looking(search) = &self.state else {
            return;
        };
        let mut agree = self.voters_for(&search.votes, vote);
        if round != self.round || !self.is_quorum(agree.len()) {
            // Without a quorum in this round, count the nodes that report the same leader and epoch.
            let same = |report: &SettledNotification| {
                (report.vote.leader, report.vote.epoch) == (vote.leader, vote.epoch)
            };
            agree = search
                .settled
                .iter()
                .filter(|(_, report)| same(report))
                .map(|(node, _)| *node)
                .filter(|node| self.rules.has_a_say(self.is_voter(*node)))
                .collect();
        }
        let confirmed = if vote.leader == self.me {
            round == self.round
        } else {
            let leader = search.settled.get(&vote.leader);
            leader.is_some_and(|report| report.leads && report.vote.leader == vote.leader)
        };
        let quorum = self.is_quorum(agree.len());
        if quorum && !confirmed {
            self.rules.reach(Place::ClaimNotConfirmed as u8);
        }
        if self.rules.may_join(quorum, confirmed) {
            self.round = round;
            self.rules.reach(Place::Joined as u8);
            self.end_election(vote, agree, true, confirmed, cx);
        } else {
            self.count_votes(cx);
        }
    }

    fn end_election(
        &mut self,
        vote: Vote,
        voters: BTreeSet<NodeId>,
        joined: bool,
        confirmed: bool,
        cx: &mut Cx,
    ) {
        if vote.leader == NOBODY {
            return;
        }
        self.vote = vote;
        cx.trace(Trace::Elected {
            round: self.round,
            vote,
            voters,
            joined,
            confirmed,
        });
        self.take_up(vote.leader, cx);
    }

    /// Starts leading if `leader` is this node, and following otherwise.
    pub(super) fn take_up(&mut self, leader: NodeId, cx: &mut Cx) {
        cx.disarm(Timer::Finalize);
        cx.disarm(Timer::Notify);
        if leader == self.me {
            self.begin_leading(cx);
        } else {
            self.follow_leader(leader, cx);
        }
    }
}
