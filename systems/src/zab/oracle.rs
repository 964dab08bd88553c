//! Random leader election. The paper's phase 0 is an oracle that may be wrong, and safety must not depend on its choice.
//!
//! The oracle may name any server at any time, including several at once or one that lacks committed transactions. So
//! that the cluster still makes progress, half of its choices go to a server that has claimed leadership.

use std::time::Duration;

use rand::RngExt;

use super::types::Timer;
use super::{Cx, State, Zab};

impl Zab {
    /// Waits for the oracle.
    pub(super) fn consult_oracle(&mut self, cx: &mut Cx) {
        let shortest = self.settings.notify.as_nanos() as u64;
        let wait = cx.rng.random_range(shortest / 2..shortest + shortest / 2 + 1);
        cx.arm(Timer::Notify, Duration::from_nanos(wait));
        for voter in self.voters.iter().filter(|voter| **voter != self.me) {
            self.send_vote(*voter, cx);
        }
    }

    /// The oracle names a leader.
    pub(super) fn on_nomination(&mut self, cx: &mut Cx) {
        let State::Looking(search) = &self.state else {
            return;
        };
        let claimants: Vec<_> = search.claimants().filter(|node| self.is_voter(*node)).collect();
        let named = if !claimants.is_empty() && cx.rng.random_range(0..2) == 0 {
            claimants[cx.rng.random_range(0..claimants.len())]
        } else {
            self.voters[cx.rng.random_range(0..self.voters.len())]
        };
        self.take_up(named, cx);
        if named == self.me {
            for node in self.nodes.iter().filter(|node| **node != self.me) {
                self.send_vote(*node, cx);
            }
        }
    }
}
