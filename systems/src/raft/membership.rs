//! Membership changes: learner catch-up, joint consensus and single-server changes (paper §6; thesis §4).

use std::time::Duration;

use super::config::Config;
use super::marks::Place;
use super::settings::MembershipMode;
use super::types::{Index, Payload, Trace};
use super::{Cx, Raft, State};
use crate::api::{Failure, Reconfigure, Reply};
use crate::replica::{NodeId, RequestId};

/// A membership change in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MembershipChange {
    /// The waiting client request, or `None` once it has timed out.
    pub(crate) id: Option<RequestId>,
    step: ChangeStage,
    leaves: Option<NodeId>,
    joins: Option<NodeId>,
    /// The deadline for both the client request and the learner's catch-up.
    deadline: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ChangeStage {
    /// The joining node receives the log without a vote.
    CatchingUp,
    /// Waiting for the configuration at this index to commit. If it is joint, the final one follows.
    Committing(Index),
}

impl Raft {
    /// A client asks the leader to change the members.
    pub(super) fn reconfigure(&mut self, id: RequestId, change: Reconfigure, cx: &mut Cx) {
        if let Some(refusal) = self.refusal().or_else(|| self.change_obstacle()) {
            self.answer_client(id, Err(refusal), cx);
            return;
        }
        match self.plan(change) {
            Ok(None) => self.answer_client(id, Ok(Reply::default()), cx),
            Ok(Some(plan)) => self.begin_change(id, plan, cx),
            Err(reason) => self.answer_client(id, Err(Failure::Invalid { reason }), cx),
        }
        self.advance_change(cx);
    }

    /// Why the members cannot change now: one change at a time, and none before a committed entry of the term.
    fn change_obstacle(&self) -> Option<Failure> {
        let State::Leader(leader) = &self.state else {
            return None;
        };
        if !self.rules.may_change_members(self.own_term_committed()) {
            self.rules.reach(Place::ChangeTooEarly as u8);
            return Some(self.unavailable("no entry of this term is committed yet"));
        }
        let pending = self.configs.latest_index() > self.commit;
        if leader.change.is_some() || pending || self.configs.latest().is_joint() {
            return Some(self.unavailable("another change of the members is under way"));
        }
        None
    }

    /// Validates and plans a change. Returns `None` if it is already in effect.
    fn plan(&self, change: Reconfigure) -> Result<Option<ChangePlan>, String> {
        let config = self.configs.latest();
        let known = |node: NodeId| {
            let fits = self.nodes.contains(&node);
            fits.then_some(())
                .ok_or_else(|| format!("there is no node {node}"))
        };
        let learn = |node: NodeId| {
            let mut next = config.clone();
            next.learners.insert(node);
            next.disks.remove(&node);
            next
        };
        Ok(match change {
            Reconfigure::Join(node) => {
                known(node)?;
                if config.is_voter(node) {
                    return Ok(None);
                }
                let first = (!config.learners.contains(&node)).then(|| learn(node));
                Some(ChangePlan {
                    first,
                    leaves: None,
                    joins: Some(node),
                })
            }
            Reconfigure::Learn(node) => {
                known(node)?;
                if config.is_voter(node) {
                    return Err(format!("{node} votes: it must leave first"));
                }
                if config.learners.contains(&node) {
                    return Ok(None);
                }
                let first = Some(learn(node));
                Some(ChangePlan {
                    first,
                    leaves: None,
                    joins: None,
                })
            }
            Reconfigure::Leave(node) => {
                if config.learners.contains(&node) {
                    let mut next = config.clone();
                    next.learners.remove(&node);
                    next.disks.remove(&node);
                    return Ok(Some(ChangePlan {
                        first: Some(next),
                        leaves: None,
                        joins: None,
                    }));
                }
                if !config.is_voter(node) {
                    return Ok(None);
                }
                if config.voters.len() == 1 {
                    return Err(format!("{node} is the last voter"));
                }
                Some(ChangePlan {
                    first: None,
                    leaves: Some(node),
                    joins: None,
                })
            }
            Reconfigure::Replace { leaves, joins } => {
                known(joins)?;
                if !config.is_voter(leaves) || config.is_voter(joins) {
                    return Err(format!("{leaves} must vote and {joins} must not"));
                }
                let first = (!config.learners.contains(&joins)).then(|| learn(joins));
                Some(ChangePlan {
                    first,
                    leaves: Some(leaves),
                    joins: Some(joins),
                })
            }
        })
    }

    fn begin_change(&mut self, id: RequestId, plan: ChangePlan, cx: &mut Cx) {
        let index = plan
            .first
            .map(|config| self.append_entry(Payload::Config(config), cx).index);
        let step = match (plan.joins, index) {
            (Some(_), _) => ChangeStage::CatchingUp,
            (None, Some(index)) => ChangeStage::Committing(index),
            (None, None) => {
                let target = self.target_config(plan.leaves, None, None);
                ChangeStage::Committing(self.switch_to(target, cx))
            }
        };
        let change = MembershipChange {
            id: Some(id),
            step,
            leaves: plan.leaves,
            joins: plan.joins,
            deadline: cx.now + self.settings.catch_up_timeout,
        };
        if let State::Leader(leader) = &mut self.state {
            leader.change = Some(change);
        }
        self.arm_sweep(cx);
    }

    /// The members after a change of the voters.
    fn target_config(&self, leaves: Option<NodeId>, joins: Option<NodeId>, disk: Option<u64>) -> Config {
        let mut target = self.configs.latest().clone();
        if let Some(node) = joins {
            target.learners.remove(&node);
            target.voters.insert(node);
            target.disks.extend(disk.map(|disk| (node, disk)));
        }
        if let Some(node) = leaves {
            target.voters.remove(&node);
        }
        target
    }

    /// Appends the configuration that leads to `target`: the joint one, or `target` itself in a single step.
    fn switch_to(&mut self, mut target: Config, cx: &mut Cx) -> Index {
        let current = &self.configs.latest().voters;
        let one_node = current.symmetric_difference(&target.voters).count() <= 1;
        let single = self.settings.membership == MembershipMode::Single;
        if self.rules.may_switch_directly(one_node, single) {
            target = target.leave_joint();
            self.rules.reach(Place::SingleChange as u8);
        } else {
            self.rules.reach(Place::JointEntered as u8);
            target.outgoing = Some(current.clone());
        }
        self.append_entry(Payload::Config(target), cx).index
    }

    /// Advances the pending change. Also leaves a committed joint configuration, even one from an earlier leader.
    pub(super) fn advance_change(&mut self, cx: &mut Cx) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let config = self.configs.latest();
        let (index, joint) = (self.configs.latest_index(), config.is_joint());
        let committed = index <= self.commit;
        if joint && committed && self.commit >= leader.first_own {
            let next = config.leave_joint();
            self.rules.reach(Place::JointLeft as u8);
            let index = self.append_entry(Payload::Config(next), cx).index;
            if let State::Leader(leader) = &mut self.state
                && let Some(change) = &mut leader.change
            {
                change.step = ChangeStage::Committing(index);
            }
            return;
        }
        let removed = committed && !joint && !config.is_voter(self.me) && self.commit >= leader.first_own;
        match leader.change {
            Some(change) if change.step == ChangeStage::CatchingUp && committed => {
                let Some((node, progress)) = change
                    .joins
                    .and_then(|node| Some((node, leader.progress.get(node)?)))
                else {
                    return;
                };
                let lag = self.log.last().index.saturating_sub(progress.matched);
                let (Some(disk), true) = (
                    progress.disk,
                    self.rules.may_promote(lag, self.settings.catch_up_lag),
                ) else {
                    return;
                };
                let target = self.target_config(change.leaves, Some(node), Some(disk));
                let index = self.switch_to(target, cx);
                if let State::Leader(leader) = &mut self.state {
                    leader.change = Some(MembershipChange {
                        step: ChangeStage::Committing(index),
                        ..change
                    });
                }
            }
            Some(change) if change.step == ChangeStage::Committing(index) && committed => {
                leader.change = None;
                self.answer_change(
                    change.id,
                    Ok(Reply {
                        version: index,
                        ..Reply::default()
                    }),
                    cx,
                );
                if removed {
                    self.leave(cx);
                }
            }
            None if removed => self.leave(cx),
            _ => {}
        }
    }

    /// Steps down once the leader's own removal is committed (paper §6). It first broadcasts the commit index and
    /// transfers leadership to the most up-to-date voter.
    fn leave(&mut self, cx: &mut Cx) {
        self.rules.reach(Place::LeaderRemoved as u8);
        self.begin_round(cx);
        let State::Leader(leader) = &self.state else {
            return;
        };
        let successor = leader
            .progress
            .iter()
            .filter(|(node, _)| self.configs.latest().is_voter(*node));
        let successor = successor
            .max_by_key(|(_, progress)| progress.matched)
            .map(|(node, _)| node);
        if let Some(to) = successor {
            cx.trace(Trace::HandedOver { to });
            cx.send(to, super::types::Message::TimeoutNow { term: self.term });
        }
        self.step_down(None, cx);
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
            "the new members are not committed yet"
        };
        self.answer_change(id, Err(Failure::unknown(reason)), cx);
    }

    pub(super) fn has_change(&self) -> bool {
        matches!(&self.state, State::Leader(leader) if leader.change.is_some_and(|change| change.id.is_some()))
    }

    pub(super) fn answer_change(&self, id: Option<RequestId>, result: Result<Reply, Failure>, cx: &mut Cx) {
        if let Some(id) = id {
            self.answer_client(id, result, cx);
        }
    }

    /// A configuration was appended: it is in force from now on (paper §6).
    pub(super) fn config_appended(&mut self, index: Index, config: Config, cx: &mut Cx) {
        cx.trace(Trace::ConfigAppended {
            index,
            voters: config.voters.clone(),
            outgoing: config.outgoing.clone(),
            learners: config.learners.clone(),
        });
        if let State::Leader(leader) = &mut self.state {
            let members = config.members();
            leader.progress.retain(|node| members.contains(&node));
            for node in members {
                leader.track_follower(node, self.me, index);
            }
        }
        self.configs.push(index, config);
    }
}

struct ChangePlan {
    /// A configuration to append first, which adds or removes a learner.
    first: Option<Config>,
    leaves: Option<NodeId>,
    joins: Option<NodeId>,
}
