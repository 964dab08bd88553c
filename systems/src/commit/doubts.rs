//! The termination protocol of an in-doubt participant. In 2PC it can only learn the outcome from a node that knows it.
//! In 3PC the in-doubt participants can decide together.

use std::time::Duration;

use super::announcement::{back_off, outcome_message};
use super::settings::{Scheme, Termination};
use super::types::{BranchStage, DecisionReason, Message, Record, Trace, Tx};
use super::{Commit, Cx};
use crate::replica::{Lsn, NodeId};
use crate::vec_map::VecMap;

/// A transaction whose outcome a node does not know.
#[derive(Clone, Debug)]
pub(super) struct Doubt {
    since: Duration,
    /// When to ask for the outcome next.
    pub(super) at: Duration,
    /// The current retry interval.
    pause: Duration,
    asked: bool,
    /// 3PC: the record of its own stage, which counts towards a quorum only once it is durable.
    stage_record: Lsn,
    /// It has restarted since it voted.
    restarted: bool,
    /// 3PC: this is the coordinator, and all voted yes.
    all_voted_yes: bool,
    /// The stages reported by other in-doubt participants.
    answers: VecMap<NodeId, BranchStage>,
}

impl Doubt {
    /// Waits `timeout` for the decision before asking for it.
    pub(super) fn new(now: Duration, timeout: Duration) -> Self {
        Doubt {
            since: now,
            at: now + timeout,
            pause: Duration::ZERO,
            asked: false,
            stage_record: Lsn(0),
            restarted: false,
            all_voted_yes: false,
            answers: VecMap::new(),
        }
    }

    /// For a recovered transaction: asks immediately.
    pub(super) fn after_restart(now: Duration) -> Self {
        Doubt {
            restarted: true,
            ..Doubt::new(now, Duration::ZERO)
        }
    }

    /// The time spent in doubt, if the node had to ask for the outcome.
    pub(super) fn duration_if_long(&self, now: Duration) -> Option<Duration> {
        self.asked.then(|| now.saturating_sub(self.since))
    }
}

impl Commit {
    /// The stage of this node's branch. `None` if it has no branch, as on the coordinator.
    fn own_stage(&self, tx: Tx) -> Option<BranchStage> {
        self.state.branches.get(&tx).map(|branch| branch.stage)
    }

    /// All participants of a transaction, as far as this node knows.
    fn participants_of(&self, tx: Tx) -> Vec<NodeId> {
        if self.state.halves.contains_key(&tx) {
            return vec![NodeId(tx.node)];
        }
        match (self.state.branches.get(&tx), self.state.log.get(&tx)) {
            (Some(branch), _) => branch.participants.clone(),
            (None, Some(logged)) => logged.branches.iter().map(|(node, _)| *node).collect(),
            (None, None) => Vec::new(),
        }
    }

    /// Runs the termination protocol for the in-doubt transactions that have timed out.
    pub(super) fn ask_when_in_doubt(&mut self, cx: &mut Cx) {
        let due = |(tx, doubt): (&Tx, &Doubt)| (doubt.at <= cx.now).then_some(*tx);
        let due: Vec<Tx> = self.doubts.iter().filter_map(due).collect();
        for tx in due {
            let own = self.own_stage(tx);
            let Some(doubt) = self.doubts.get_mut(&tx) else {
                continue;
            };
            doubt.pause = back_off(doubt.pause, &self.settings);
            doubt.at = cx.now + doubt.pause;
            let alone = own.and_then(|stage| self.rules.decides_alone(stage, doubt.restarted));
            let uncertain = doubt.answers.len();
            let together = || self.rules.decides_among_the_uncertain(uncertain);
            let decided = match self.settings.scheme {
                Scheme::TwoPhase => alone.or_else(together),
                _ => alone,
            };
            if let Some(commit) = decided {
                self.settle_branch(tx, commit, cx);
                continue;
            }
            if !std::mem::replace(&mut doubt.asked, true) {
                if own.is_some() {
                    cx.trace(Trace::InDoubt { tx });
                }
            } else if self.settings.scheme == Scheme::ThreePhase {
                self.decide_together(tx, true, cx);
            }
            self.ask_for_outcome(tx, cx);
        }
    }

    fn ask_for_outcome(&self, tx: Tx, cx: &mut Cx) {
        let Some(doubt) = self.doubts.get(&tx) else {
            return;
        };
        let termination = match self.settings.scheme {
            Scheme::ThreePhase | Scheme::Mq => Termination::Cooperative,
            _ => self.settings.termination,
        };
        let mut asked = match termination {
            Termination::Wait => return,
            Termination::Coordinator => Vec::new(),
            Termination::Cooperative => self.participants_of(tx),
        };
        asked.push(self.coordinator);
        for node in asked.into_iter().filter(|node| *node != self.me) {
            let message = if doubt.all_voted_yes {
                Message::PreCommit { tx }
            } else {
                Message::Ask { tx }
            };
            cx.send(node, message);
        }
    }

    /// Handles a request for the outcome. A participant that has not voted aborts unilaterally, so that the transaction
    /// cannot commit (BHG §7.4).
    pub(super) fn on_ask(&mut self, from: NodeId, tx: Tx, cx: &mut Cx) {
        if self.me == self.coordinator {
            return self.coordinator_is_asked(from, tx, cx);
        }
        if self.has_broker() {
            return self.producer_is_asked(tx, cx);
        }
        match self.own_stage(tx) {
            None => {
                self.bar_transaction(tx, cx);
                cx.send(from, outcome_message(tx, false, &[]));
            }
            Some(stage) => self.send_stage(from, tx, stage, cx),
        }
    }

    fn send_stage(&self, to: NodeId, tx: Tx, stage: BranchStage, cx: &mut Cx) {
        let message = match stage.is_over() {
            true => outcome_message(tx, stage == BranchStage::Committed, &[]),
            false => Message::Uncertain { tx, stage },
        };
        cx.send(to, message);
    }

    /// A transaction without a record counts as aborted under presumed abort, and as finished otherwise.
    fn coordinator_is_asked(&self, from: NodeId, tx: Tx, cx: &mut Cx) {
        let commit = match self.state.log.get(&tx) {
            Some(logged) => logged.commit,
            None => (self.settings.presumes_abort() && !self.open.contains_key(&tx)).then_some(false),
        };
        if let Some(commit) = commit {
            cx.send(from, outcome_message(tx, commit, &[]));
        }
    }

    pub(super) fn on_uncertain(&mut self, from: NodeId, tx: Tx, stage: BranchStage, cx: &mut Cx) {
        if let Some(doubt) = self.doubts.get_mut(&tx) {
            doubt.answers.insert(from, stage);
            if self.settings.scheme == Scheme::Mq && self.rules.undecided_happens() {
                self.half_is_decided(tx, true, cx);
                return;
            }
            if self.settings.scheme == Scheme::ThreePhase {
                self.decide_together(tx, false, cx);
            }
        }
    }

    /// Starts the pre-commit phase after a unanimous yes. Enough participants must pre-commit before any commits.
    pub(super) fn pre_commit(&mut self, tx: Tx, cx: &mut Cx) {
        let doubt = Doubt {
            all_voted_yes: true,
            ..Doubt::new(cx.now, self.settings.retry)
        };
        self.doubts.insert(tx, doubt);
        self.ask_for_outcome(tx, cx);
        if !self.rules.awaits_pre_commits() {
            self.decide(tx, true, DecisionReason::AllAgreed, cx);
        }
    }

    /// Handles a pre-commit or pre-abort request. A participant never moves from one of these stages to the other
    /// (Skeen 1982).
    pub(super) fn on_move(&mut self, from: NodeId, tx: Tx, to: BranchStage, cx: &mut Cx) {
        match self.own_stage(tx) {
            Some(BranchStage::Prepared) => {
                self.move_to(tx, to, cx);
                self.send_stage(from, tx, to, cx);
            }
            Some(stage) => self.send_stage(from, tx, stage, cx),
            None => self.on_ask(from, tx, cx),
        }
    }

    fn move_to(&mut self, tx: Tx, stage: BranchStage, cx: &mut Cx) {
        self.write(Record::Moved { tx, stage }, cx);
        cx.trace(match stage {
            BranchStage::PreCommitted => Trace::PreCommitted { tx },
            _ => Trace::PreAborted { tx },
        });
        if let Some(doubt) = self.doubts.get_mut(&tx) {
            doubt.at = cx.now + self.settings.doubt_timeout;
            doubt.pause = Duration::ZERO;
            doubt.stage_record = cx.written();
        }
    }

    /// 3PC termination: the in-doubt participants decide if a quorum has pre-committed or pre-aborted. `late` means
    /// that the response timeout has passed, after which the textbook variant presumes silent nodes crashed.
    fn decide_together(&mut self, tx: Tx, late: bool, cx: &mut Cx) {
        let own = self.own_stage(tx);
        let party = self.participants_of(tx);
        let Some(doubt) = self.doubts.get(&tx) else {
            return;
        };
        let stages: Vec<BranchStage> = doubt.answers.values().copied().chain(own).collect();
        if stages.is_empty() || doubt.stage_record > cx.durable() {
            return;
        }
        let to_commit = self.rules.commit_quorum(party.len());
        let to_abort = self.rules.abort_quorum(party.len(), to_commit);
        let at = |stage: BranchStage| stages.iter().filter(|at| **at == stage).count();
        let (waiting, commits, aborts) = (
            at(BranchStage::Prepared),
            at(BranchStage::PreCommitted),
            at(BranchStage::PreAborted),
        );
        if !self.settings.quorum {
            // Silent nodes are presumed crashed. Commit if any survivor knows that all voted yes.
            if late || commits == party.len() {
                let commit = doubt.all_voted_yes || commits > 0;
                self.conclude_together(tx, commit, party, cx);
            }
        } else if commits >= to_commit {
            self.conclude_together(tx, true, party, cx);
        } else if aborts >= to_abort {
            self.conclude_together(tx, false, party, cx);
        } else if !late || doubt.all_voted_yes {
            // Wait: more responses may arrive, and the coordinator resends its pre-commit.
        } else if commits > 0 && commits + waiting >= to_commit {
            self.move_all(tx, BranchStage::PreCommitted, party, cx);
        } else if waiting + aborts >= to_abort {
            self.move_all(tx, BranchStage::PreAborted, party, cx);
        }
    }

    fn move_all(&mut self, tx: Tx, stage: BranchStage, party: Vec<NodeId>, cx: &mut Cx) {
        if self.own_stage(tx) == Some(BranchStage::Prepared) {
            self.move_to(tx, stage, cx);
        }
        for node in party.into_iter().filter(|node| *node != self.me) {
            let message = match stage {
                BranchStage::PreCommitted => Message::PreCommit { tx },
                _ => Message::PreAbort { tx },
            };
            cx.send(node, message);
        }
    }

    fn conclude_together(&mut self, tx: Tx, commit: bool, party: Vec<NodeId>, cx: &mut Cx) {
        if self.me == self.coordinator {
            let because = if commit {
                DecisionReason::AllAgreed
            } else {
                DecisionReason::Others
            };
            return self.decide(tx, commit, because, cx);
        }
        self.settle_branch(tx, commit, cx);
        for node in party
            .into_iter()
            .chain([self.coordinator])
            .filter(|node| *node != self.me)
        {
            cx.send(node, outcome_message(tx, commit, &[]));
        }
    }
}
