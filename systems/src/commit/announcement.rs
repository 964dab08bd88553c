//! Sends a decision to the participants until all have acknowledged it.

use std::time::Duration;

use super::types::{Message, Record, Steps, Trace, Tx};
use super::{Commit, Cx, Settings};
use crate::api::MicroOp;
use crate::replica::NodeId;
use crate::skeleton::rules::Gate;
use crate::vec_map::VecMap;

/// The next retry interval: doubles up to half the request timeout. Without backoff, a node that stays down would be
/// sent every pending decision over and over.
pub(super) fn back_off(last: Duration, settings: &Settings) -> Duration {
    (last * 2).min(settings.request_timeout / 2).max(settings.retry)
}

/// A decision that some participant may not know.
#[derive(Clone, Debug)]
pub(super) struct Announcement {
    commit: bool,
    participants: usize,
    unacknowledged: VecMap<NodeId, Vec<MicroOp>>,
    /// When to resend it.
    at: Duration,
    /// The current retry interval.
    pause: Duration,
}

/// Builds the commit or abort message.
pub(super) fn outcome_message(tx: Tx, commit: bool, parts: &[MicroOp]) -> Message {
    if commit {
        Message::Commit { tx }
    } else {
        let parts = parts.to_vec();
        Message::Abort { tx, parts }
    }
}

impl Commit {
    /// Logs a decision and tracks the participants that must acknowledge it.
    pub(super) fn log_decision(&mut self, tx: Tx, commit: bool, branches: &Steps, cx: &mut Cx) {
        let record = Record::Decided {
            tx,
            commit,
            branches: branches.clone(),
        };
        self.write(record, cx);
        self.start_announcement(tx, commit, branches, cx.now + self.settings.retry);
    }

    pub(super) fn start_announcement(&mut self, tx: Tx, commit: bool, branches: &Steps, at: Duration) {
        let announcement = Announcement {
            commit,
            participants: branches.len(),
            unacknowledged: branches.iter().cloned().collect(),
            at,
            pause: self.settings.retry,
        };
        self.announcements.insert(tx, announcement);
        self.retell_at.get_or_insert(at);
    }

    pub(super) fn send_decision(&self, tx: Tx, commit: bool, branches: &Steps, gate: Gate, cx: &mut Cx) {
        for (node, parts) in branches {
            match gate {
                Gate::Durable => cx.send(*node, outcome_message(tx, commit, parts)),
                Gate::Open => cx.send_now(*node, outcome_message(tx, commit, parts)),
            }
        }
    }

    pub(super) fn on_done(&mut self, from: NodeId, tx: Tx, cx: &mut Cx) {
        if self.runs.contains_key(&tx) {
            return self.step_compensated(from, tx, cx);
        }
        if self.has_broker() && self.me != self.coordinator {
            return self.on_published(tx, cx);
        }
        let Some(announcement) = self.announcements.get_mut(&tx) else {
            return;
        };
        announcement.unacknowledged.remove(&from);
        let done = announcement.participants - announcement.unacknowledged.len();
        if self.rules.may_forget(done, announcement.participants) {
            self.announcements.remove(&tx);
            self.write(Record::Over(tx), cx);
            cx.trace(Trace::Forgotten { tx });
        }
    }

    /// Resends unacknowledged decisions.
    pub(super) fn resend_decisions(&mut self, cx: &mut Cx) {
        if self.retell_at.is_none_or(|at| at > cx.now) {
            return;
        }
        // Thousands pile up while a participant is down, so scan less often as their number grows.
        let retry = self.settings.retry;
        let pause = back_off(retry * (self.announcements.len() / 32) as u32, &self.settings);
        self.retell_at = (!self.announcements.is_empty()).then_some(cx.now + pause);
        let late = |(tx, announcement): (&Tx, &Announcement)| (announcement.at <= cx.now).then_some(*tx);
        let late: Vec<Tx> = self.announcements.iter().filter_map(late).collect();
        for tx in late {
            if !self.rules.tells_again() {
                self.announcements.remove(&tx);
                self.write(Record::Over(tx), cx);
                continue;
            }
            if let Some(announcement) = self.announcements.get_mut(&tx) {
                announcement.pause = back_off(announcement.pause, &self.settings);
                announcement.at = cx.now + announcement.pause;
                for (node, parts) in &announcement.unacknowledged {
                    cx.send(*node, outcome_message(tx, announcement.commit, parts));
                }
            }
        }
    }
}
