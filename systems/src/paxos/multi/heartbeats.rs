//! Heartbeats, which show that the leader is alive, confirm its leadership and grant read leases.

use std::collections::BTreeSet;
use std::time::Duration;

use super::leader::{REMEMBERED_ROUNDS, Round};
use super::settings::ReadMode;
use super::types::{ClockReading, LeaseGrant, Message, Slot, Timer};
use super::{Cx, Paxos, State};
use crate::paxos::Ballot;
use crate::replica::NodeId;
use crate::snapshot_transfer::IncomingSnapshot;

impl Paxos {
    /// Begins a round of heartbeats.
    pub(super) fn begin_round(&mut self, cx: &mut Cx) {
        let executed = self.executed();
        let members: BTreeSet<NodeId> = self
            .configs
            .latest()
            .1
            .members()
            .chain(self.acceptors().into_keys())
            .collect();
        let recovered = self.is_recovered();
        let replicas = self.settings.reads == ReadMode::Replicas;
        let length = self.settings.election_timeout;
        // Include slots chosen out of order, whose clients get a response as soon as the gaps are filled.
        let last = self.chosen.last_key_value();
        let chosen = last.map_or(executed, |(slot, _)| executed.max(*slot));
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        leader.round += 1;
        let number = leader.round;
        let peers = leader.peers.iter().filter(|_| replicas);
        let clocks = peers.filter_map(|(node, peer)| Some((*node, peer.clock?)));
        leader.rounds.push_back(Round {
            number,
            began: cx.now,
            clocks: clocks.collect(),
        });
        if leader.rounds.len() > REMEMBERED_ROUNDS {
            leader.rounds.pop_front();
        }
        // A lease starts at a reading of the holder's clock from before a confirmed round, so any later leader is
        // elected after the lease started.
        let confirmed = leader
            .rounds
            .iter()
            .find(|round| replicas && round.number == leader.confirmed)
            .cloned();
        for node in members.into_iter().filter(|node| *node != self.me) {
            let config = self.configs.for_slot(executed + 1);
            // No lease for a wiped node: it accepts nothing, so writes would keep waiting for its lease to expire.
            let disk = config.disks.get(&node).copied();
            let votes = leader.peers.get(&node).is_some_and(|peer| peer.may_vote(disk));
            let voter = votes && config.voters.contains(&node);
            let grant = confirmed
                .as_ref()
                .filter(|_| recovered && voter && !leader.handed_over)
                .and_then(|round| round.clocks.get(&node).copied())
                // Do not grant a lease that has already expired.
                .filter(|(_, received_at)| cx.now < *received_at + length);
            if let Some((_, received_at)) = grant {
                let until = leader.readers.entry(node).or_default();
                *until = (*until).max(received_at + length);
            }
            let message = Message::Heartbeat {
                ballot: leader.ballot,
                commit: executed,
                round: number,
                grant: grant.map(|(anchor, _)| LeaseGrant { anchor, chosen }),
            };
            cx.send_now(node, message);
        }
    }

    /// The heartbeat timer.
    pub(super) fn heartbeat(&mut self, cx: &mut Cx) {
        let timeout = 2 * self.settings.election_timeout;
        let State::Leader(leader) = &self.state else {
            return;
        };
        if cx.now.saturating_sub(leader.heard_quorum) > timeout || self.catch_up_stalled(timeout, cx.now) {
            self.step_down(cx);
            return;
        }
        self.begin_round(cx);
        self.resend_proposals(cx);
        self.confirm_rounds(cx);
        cx.arm(Timer::Heartbeat, self.settings.heartbeat);
    }

    /// Whether the leader is stuck fetching slots that others have trimmed. The nodes that have them may be gone, and a
    /// new ballot would get its promises from the remaining nodes.
    fn catch_up_stalled(&mut self, timeout: Duration, now: Duration) -> bool {
        let bytes = self.incoming.as_ref().map_or(0, IncomingSnapshot::next_offset);
        let progress = (self.executed(), bytes);
        let State::Leader(leader) = &mut self.state else {
            return false;
        };
        if progress.0 >= leader.reports.trimmed || progress != leader.caught_up.0 {
            leader.caught_up = (progress, now);
        }
        now.saturating_sub(leader.caught_up.1) > timeout
    }

    /// A leader of this ballot is alive.
    pub(super) fn follow_leader(&mut self, ballot: Ballot, cx: &mut Cx) {
        if ballot.node == self.me {
            return;
        }
        if let State::Candidate(candidate) = &self.state
            && candidate.ballot < ballot
        {
            self.state = State::Follower;
        }
        self.leader = Some(ballot.node);
        self.heard_at = Some(cx.now);
        self.arm_election(cx);
    }

    pub(super) fn on_heartbeat(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        round: u64,
        grant: Option<LeaseGrant>,
        cx: &mut Cx,
    ) {
        if ballot < self.promised {
            let promised = self.promised;
            cx.send(from, Message::Nack { ballot, promised });
            return;
        }
        if ballot > self.promised {
            self.promise(ballot, cx);
        }
        self.follow_leader(ballot, cx);
        if let Some(grant) = grant {
            self.take_read_lease(ballot, grant);
        }
        let reply = Message::HeartbeatReply {
            ballot,
            round,
            clock: ClockReading {
                incarnation: self.incarnation,
                at: cx.now,
            },
            executed: self.executed(),
            disk: self.identity.disk,
            registered: self.is_registered(),
        };
        cx.send(from, reply);
    }

    pub(super) fn on_heartbeat_reply(
        &mut self,
        from: NodeId,
        (ballot, round): (Ballot, u64),
        clock: ClockReading,
        executed: Slot,
        (disk, registered): (u64, bool),
        cx: &mut Cx,
    ) {
        let known_by = self.configs.latest().1.disks.get(&from).copied();
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        if ballot != leader.ballot {
            return;
        }
        let peer = leader.peers.entry(from).or_default();
        let newer = |known: ClockReading| known.incarnation != clock.incarnation || known.at < clock.at;
        if peer.clock.is_none_or(|(known, _)| newer(known)) {
            peer.clock = Some((clock, cx.now));
        }
        peer.executed = peer.executed.max(executed);
        peer.disk = Some(disk);
        peer.registered = registered;
        // A wiped node may have promised another leader, so it cannot confirm a round.
        if peer.may_vote(known_by) {
            peer.confirmed = peer.confirmed.max(round);
        }
        if executed > self.executed() {
            self.known_chosen = self.known_chosen.max(executed);
            self.fetch_from(from, cx);
        }
        self.confirm_rounds(cx);
    }

    /// Records the latest heartbeat round that a quorum has acknowledged.
    pub(super) fn confirm_rounds(&mut self, cx: &mut Cx) {
        let State::Leader(leader) = &self.state else {
            return;
        };
        if let Some(confirmed) = self.confirmed_after(leader.confirmed)
            && let State::Leader(leader) = &mut self.state
        {
            leader.confirmed = confirmed;
            leader.heard_quorum = cx.now;
        }
    }

    /// Recomputes the confirmed round after a membership change, because the old quorum may no longer be one.
    pub(super) fn confirm_anew(&mut self) {
        let confirmed = self.confirmed_after(0).unwrap_or(0);
        if let State::Leader(leader) = &mut self.state {
            leader.confirmed = confirmed;
        }
    }

    /// The latest round after `round` that a quorum of every current and pending configuration has acknowledged.
    fn confirmed_after(&self, round: u64) -> Option<u64> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        let answered =
            |round| self.all_quorums_agree(|node| node == self.me || leader.has_answered(node, round));
        let rounds = leader.rounds.iter().rev().map(|round| round.number);
        let mut newer_rounds = rounds.take_while(|later| *later > round);
        newer_rounds.find(|round| answered(*round))
    }

    /// Whether all slots that earlier leaders may have got chosen are executed. This needs promises from quorums of the
    /// current and pending configurations, which may differ from those that elected this leader.
    pub(super) fn is_recovered(&self) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let reported = leader.recovered_to.max(leader.reports.highest_slot());
        self.machine.applied() >= reported
            && self.all_quorums_agree(|node| leader.reports.from.contains(&node))
    }

    /// The last executed slot.
    pub(super) fn executed(&self) -> Slot {
        self.machine.applied()
    }
}
