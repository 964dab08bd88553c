//! Membership changes and leadership transfer. A decree sets the members and takes effect α slots later. A joining node
//! first catches up without a vote (PMMC §4.4).

use std::time::Duration;

use super::config::Config;
use super::marks::Place;
use super::requests::QueuedCommand;
use super::types::{Decree, Message, Slot, Trace};
use super::{Cx, Paxos, State};
use crate::api::{Failure, Reconfigure, Reply};
use crate::replica::{NodeId, RequestId};

/// A membership change in progress.
#[derive(Clone, Debug)]
pub(crate) struct MembershipChange {
    /// The waiting client request, or `None` once it has timed out.
    pub(crate) id: Option<RequestId>,
    step: ChangeStage,
    leaves: Option<NodeId>,
    joins: Option<NodeId>,
    /// The expected configuration once the latest proposal takes effect.
    wanted: Config,
    deadline: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ChangeStage {
    /// The joining node learns without a vote.
    CatchingUp,
    /// A decree is proposed; it is the last one of this change.
    Proposed,
}

struct ChangePlan {
    /// A configuration to propose first.
    first: Option<Config>,
    /// The node to remove when `joins` is promoted.
    leaves: Option<NodeId>,
    /// The node to promote once it has caught up.
    joins: Option<NodeId>,
}

impl ChangePlan {
    fn of(first: Option<Config>, leaves: Option<NodeId>, joins: Option<NodeId>) -> Self {
        ChangePlan { first, leaves, joins }
    }
}

impl Paxos {
    /// A client asks the leader to change the members.
    pub(super) fn reconfigure(&mut self, id: RequestId, change: Reconfigure, cx: &mut Cx) {
        let refusal = self.refusal().or_else(|| self.change_obstacle());
        if let Some(refusal) = refusal {
            self.answer_client(id, Err(refusal), cx);
            return;
        }
        let config = self.configs.latest().1.clone();
        match self.plan(&config, change) {
            Err(reason) => self.answer_client(id, Err(Failure::Invalid { reason }), cx),
            Ok(None) => self.answer_client(id, Ok(Reply::default()), cx),
            Ok(Some(ChangePlan { first, .. }))
                if first.as_ref().is_some_and(|next| !self.can_decide(next)) =>
            {
                let reason = "of those who would be left, too few are known to vote";
                self.answer_client(id, Err(self.unavailable(reason)), cx);
            }
            Ok(Some(ChangePlan { first, leaves, joins })) => {
                let step = if joins.is_some() {
                    ChangeStage::CatchingUp
                } else {
                    ChangeStage::Proposed
                };
                if let State::Leader(leader) = &mut self.state {
                    leader.change = Some(MembershipChange {
                        id: Some(id),
                        step,
                        leaves,
                        joins,
                        wanted: first.clone().unwrap_or(config),
                        deadline: cx.now + self.settings.catch_up_timeout,
                    });
                }
                if let Some(config) = first {
                    self.propose_config(config, cx);
                }
                self.arm_sweep(cx);
            }
        }
    }

    /// Why the members cannot change now: one change at a time.
    fn change_obstacle(&self) -> Option<Failure> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        let may = self.members_are_settled() && leader.change.is_none() && self.is_recovered();
        (!may).then(|| self.unavailable("another change of the members is under way"))
    }

    /// Whether the latest configuration is in effect and no other is queued, proposed or chosen. Slots are chosen out
    /// of order, so a chosen change may not be executed yet.
    fn members_are_settled(&self) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let executed = self.executed();
        let open = leader.open.values().map(|open| &open.value);
        let queued = leader.queue.iter().map(|queued| &queued.value);
        let chosen = self.chosen.range(executed + 1..).map(|(_, value)| value);
        let mut waiting = open.chain(queued).chain(chosen);
        self.configs.latest().0 <= executed + 1
            && !waiting.any(|value| matches!(***value, Decree::Config { .. }))
    }

    /// Whether a majority of `next` is known to be able to vote. A wiped node cannot, so a configuration that needs its
    /// vote would never choose a value.
    fn can_decide(&self, next: &Config) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        let votes = |node: &&NodeId| {
            let disk = next.disks.get(node).copied();
            let known = |node| leader.peers.get(node).is_some_and(|peer| peer.may_vote(disk));
            **node == self.me || known(*node)
        };
        next.voters.iter().filter(votes).count() > next.voters.len() / 2
    }

    /// Validates and plans a change. Returns `None` if it is already in effect.
    fn plan(&self, config: &Config, change: Reconfigure) -> Result<Option<ChangePlan>, String> {
        let learn = |node: NodeId| {
            let mut next = config.clone();
            next.learners.insert(node);
            next.disks.remove(&node);
            next
        };
        let known = |node: NodeId| {
            let fits = self.nodes.contains(&node);
            fits.then_some(())
                .ok_or_else(|| format!("there is no node {node}"))
        };
        let unless_learner = |node: NodeId| (!config.learners.contains(&node)).then(|| learn(node));
        Ok(match change {
            Reconfigure::Join(node) => {
                known(node)?;
                let votes = config.voters.contains(&node);
                (!votes).then(|| ChangePlan::of(unless_learner(node), None, Some(node)))
            }
            Reconfigure::Learn(node) => {
                known(node)?;
                if config.voters.contains(&node) {
                    return Err(format!("{node} votes: it must leave first"));
                }
                unless_learner(node).map(|next| ChangePlan::of(Some(next), None, None))
            }
            Reconfigure::Leave(node) => {
                let mut next = config.clone();
                let member = next.voters.remove(&node) | next.learners.remove(&node);
                next.disks.remove(&node);
                if next.voters.is_empty() {
                    return Err(format!("{node} is the last acceptor"));
                }
                member.then_some(ChangePlan::of(Some(next), None, None))
            }
            Reconfigure::Replace { leaves, joins } => {
                known(joins)?;
                if !config.voters.contains(&leaves) || config.voters.contains(&joins) {
                    return Err(format!("{leaves} must vote and {joins} must not"));
                }
                Some(ChangePlan::of(unless_learner(joins), Some(leaves), Some(joins)))
            }
        })
    }

    fn propose_config(&mut self, config: Config, cx: &mut Cx) {
        let follows = self.configs.latest().0;
        let value: super::types::Value = Decree::Config { config, follows }.into();
        cx.trace(Trace::Requested {
            value: value.digest(),
        });
        if let State::Leader(leader) = &mut self.state {
            leader.queue.push_front(QueuedCommand {
                id: None,
                value,
                deadline: Duration::MAX,
            });
        }
    }

    /// Advances the pending change, and steps down if this leader was removed.
    pub(super) fn advance_change(&mut self, cx: &mut Cx) {
        let State::Leader(leader) = &self.state else {
            return;
        };
        if leader.change.is_some() && self.members_are_settled() {
            self.promote_or_finish(cx);
        }
        self.leave_when_removed(self.executed(), cx);
    }

    /// Once the last proposal is decided, promotes a learner that has caught up or finishes the change.
    fn promote_or_finish(&mut self, cx: &mut Cx) {
        let version = self.executed();
        let config = self.configs.latest().1;
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(change) = &mut leader.change else {
            return;
        };
        if *config != change.wanted {
            let reason = "another change of the members came before it";
            self.end_change(Err(self.unavailable(reason)), cx);
        } else if let (ChangeStage::CatchingUp, Some(node)) = (change.step, change.joins) {
            let peer = leader.peers.get(&node).copied().unwrap_or_default();
            let near = peer.executed + self.settings.catch_up_lag >= version;
            if let Some(disk) = peer.disk.filter(|_| near && config.learners.contains(&node)) {
                let mut next = config.clone();
                next.learners.remove(&node);
                next.voters.insert(node);
                next.disks.insert(node, disk);
                if let Some(leaves) = change.leaves {
                    next.voters.remove(&leaves);
                    next.disks.remove(&leaves);
                }
                change.step = ChangeStage::Proposed;
                change.wanted = next.clone();
                self.propose_config(next, cx);
            }
        } else {
            self.rules.reach(Place::ConfigEffective as u8);
            let value = crate::api::Value::Nil;
            self.end_change(Ok(Reply { value, version }), cx);
        }
    }

    /// Ends the change and responds to its client, if that is still waiting.
    fn end_change(&mut self, answer: Result<Reply, Failure>, cx: &mut Cx) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        if let Some(id) = leader.change.take().and_then(|change| change.id) {
            self.answer_client(id, answer, cx);
        }
    }

    /// Once the leader's own removal is in effect, sends a last commit notice, transfers leadership and steps down.
    fn leave_when_removed(&mut self, executed: Slot, cx: &mut Cx) {
        let named = self
            .configs
            .in_force_from(executed + 1)
            .any(|config| config.voters.contains(&self.me));
        let State::Leader(leader) = &self.state else {
            return;
        };
        if named {
            return;
        }
        self.rules.reach(Place::LeaderRemoved as u8);
        let ballot = leader.ballot;
        let (peers, config) = (&leader.peers, self.configs.for_slot(executed + 1));
        let most_up_to_date = config
            .voters
            .iter()
            .max_by_key(|node| peers.get(node).map_or(0, |peer| peer.executed));
        let most_up_to_date = most_up_to_date.copied();
        self.flush(cx);
        if let Some(to) = most_up_to_date {
            cx.trace(Trace::HandedOver { to });
            cx.send(to, Message::TakeOver { ballot });
        }
        self.step_down(cx);
    }

    /// Times out the client's request. A learner that is still catching up stays a learner; any other change continues.
    pub(super) fn expire_change(&mut self, cx: &mut Cx) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(change) = &mut leader.change else {
            return;
        };
        if change.deadline > cx.now {
            return;
        }
        let id = change.id.take();
        let reason = if change.step == ChangeStage::CatchingUp {
            leader.change = None;
            "the node did not catch up; it is a learner now"
        } else {
            "the new members are not in force yet"
        };
        if let Some(id) = id {
            self.answer_client(id, Err(Failure::unknown(reason)), cx);
        }
    }

    /// Starts a leadership transfer to `to`, or by default to the most up-to-date acceptor.
    pub(super) fn transfer(&mut self, id: RequestId, to: Option<NodeId>, cx: &mut Cx) {
        if let Some(refusal) = self.refusal() {
            self.answer_client(id, Err(refusal), cx);
            return;
        }
        let voters = self.configs.for_slot(self.executed() + 1).voters.clone();
        let me = self.me;
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let others = voters.iter().filter(|node| **node != me);
        let most_up_to_date = others
            .max_by_key(|node| leader.peers.get(node).map_or(0, |peer| peer.executed))
            .copied();
        let chosen = to.filter(|node| voters.contains(node) && *node != me);
        let Some(to) = (if to.is_some() { chosen } else { most_up_to_date }) else {
            let reason = "it is not another acceptor".to_owned();
            self.answer_client(id, Err(Failure::Invalid { reason }), cx);
            return;
        };
        // Give up the lease, because the target's election does not wait for it to expire.
        leader.handing_over = Some((id, cx.now + self.settings.request_timeout));
        leader.handed_over = true;
        let ballot = leader.ballot;
        self.rules.reach(Place::HandedOver as u8);
        cx.trace(Trace::HandedOver { to });
        cx.send(to, Message::TakeOver { ballot });
        self.arm_sweep(cx);
    }
}
