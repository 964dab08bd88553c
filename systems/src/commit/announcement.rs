//! Sends a decision to the participants until all have acknowledged it.

use std::collections::BTreeMap;
use std::time::Duration;

use super::types::{Message, Record, Steps, Trace, Tx};
use super::{Commit, Cx, Settings};
use crate::api::MicroOp;
use crate::replica::NodeId;
use crate::skeleton::rules::Gate;

/// The pause before somebody is told or asked again: twice the last one, up to half of the time that a request may wait. Who is
/// down for long would otherwise be sent everything that was decided meanwhile, again and again.
pub(super) fn back_off(last: Duration, settings: &Settings) -> Duration {
    (last * 2).min(settings.request_timeout / 2).max(settings.retry)
}

/// A decision that some participant may not know.
#[derive(Clone, Debug)]
pub(super) struct Announcement {
    commit: bool,
    participants: usize,
    unacknowledged: BTreeMap<NodeId, Vec<MicroOp>>,
    /// When they are told again.
    at: Duration,
    /// How long after that once more.
    pause: Duration,
}

/// Says an outcome.
pub(super) fn send_outcome(tx: Tx, commit: bool, parts: &[MicroOp]) -> Message {
    if commit {
        Message::Commit { tx }
    } else {
        let parts = parts.to_vec();
        Message::Abort { tx, parts }
    }
}

impl Commit {
    /// Writes a decision down, and remembers who has to know.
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
        let telling = Announcement {
            commit,
            participants: branches.len(),
            unacknowledged: branches.iter().cloned().collect(),
            at,
            pause: self.settings.retry,
        };
        self.announcements.insert(tx, telling);
        self.retell_at.get_or_insert(at);
    }

    pub(super) fn send_decision(&self, tx: Tx, commit: bool, branches: &Steps, gate: Gate, cx: &mut Cx) {
        for (node, parts) in branches {
            match gate {
                Gate::Durable => cx.send(*node, send_outcome(tx, commit, parts)),
                Gate::Open => cx.send_now(*node, send_outcome(tx, commit, parts)),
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
        let Some(telling) = self.announcements.get_mut(&tx) else {
            return;
        };
        telling.unacknowledged.remove(&from);
        let done = telling.participants - telling.unacknowledged.len();
        if self.rules.may_forget(done, telling.participants) {
            self.announcements.remove(&tx);
            self.write(Record::Over(tx), cx);
            cx.trace(Trace::Forgotten { tx });
        }
    }

    /// Tells those again that have not done as was decided.
    pub(super) fn resend_decisions(&mut self, cx: &mut Cx) {
        if self.retell_at.is_none_or(|at| at > cx.now) {
            return;
        }
        // Thousands pile up while a participant is away: the more there are, the less often they are looked through.
        let retry = self.settings.retry;
        let pause = back_off(retry * (self.announcements.len() / 32) as u32, &self.settings);
        self.retell_at = (!self.announcements.is_empty()).then_some(cx.now + pause);
        let late = |(tx, telling): (&Tx, &Announcement)| (telling.at <= cx.now).then_some(*tx);
        let late: Vec<Tx> = self.announcements.iter().filter_map(late).collect();
        for tx in late {
            if !self.rules.tells_again() {
                self.announcements.remove(&tx);
                self.write(Record::Over(tx), cx);
                continue;
            }
            if let Some(telling) = self.announcements.get_mut(&tx) {
                telling.pause = back_off(telling.pause, &self.settings);
                telling.at = cx.now + telling.pause;
                for (node, parts) in &telling.unacknowledged {
                    cx.send(*node, send_outcome(tx, telling.commit, parts));
                }
            }
        }
    }
}
