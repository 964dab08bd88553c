//! The quorum trial: after all faults are healed, a majority must be available before the other nodes return.
//!
//! Recovering once every node is back proves little, because replicated systems guarantee availability with any
//! majority. The nodes outside a random majority therefore stay down, or are killed, and the majority must complete a
//! write within a time limit.

use std::collections::BTreeSet;

use perjury_nemesis::{Node, kinds};
use perjury_systems::api::{Command, Failure, Reply, Request, Value};
use perjury_systems::replica::Replica;

use super::{ADMIN_TICKETS, Alarm, Environment};
use crate::world::{CrashSurvival, MILLISECOND, draw_below};

/// The ticket shared by all requests of the trial.
pub(super) const TRIAL_TICKET: u64 = ADMIN_TICKETS + (1 << 62);

/// The time within which a healthy majority must be available.
const LIMIT_MS: u64 = 10_000;

const REQUEST_INTERVAL: u64 = 100 * MILLISECOND;

/// Whether a response shows availability. On a write-once register, a failed precondition means that an earlier write
/// of the trial succeeded.
pub(super) fn is_served(result: &Result<Reply, Failure>) -> bool {
    matches!(result, Ok(_) | Err(Failure::Precondition { .. }))
}

/// A trial under way.
#[derive(Debug)]
pub(super) struct QuorumTrial {
    quorum: Vec<Node>,
    outside: Vec<Node>,
    until: u64,
    requests_sent: usize,
}

impl<R: Replica> Environment<R> {
    /// The trial's time limit, in milliseconds.
    pub(crate) fn trial_limit_ms(&self) -> u64 {
        self.network_profile.scale_time(LIMIT_MS)
    }

    /// Begins the trial, unless a majority needs all nodes.
    pub(super) fn begin_trial(&mut self) {
        let Some((quorum, outside)) = self.draw_quorum() else {
            return;
        };
        for node in &outside {
            self.world.bar_node(*node);
            self.world.kill(*node, CrashSurvival::Prefix);
        }
        let until = self.world.now() + self.trial_limit_ms() * MILLISECOND;
        self.trial = Some(QuorumTrial {
            quorum,
            outside,
            until,
            requests_sent: 0,
        });
        self.world.set_alarm(self.world.now(), Alarm::Trial);
    }

    /// A random set of nodes that is a majority of every configuration that any node knows of.
    fn draw_quorum(&mut self) -> Option<(Vec<Node>, Vec<Node>)> {
        let mut outside: Vec<Node> = self.world.nodes().collect();
        let configurations = self.world.configurations();
        let mut quorum = Vec::new();
        while !self.is_quorum(&quorum, &configurations) {
            if outside.is_empty() {
                return None;
            }
            let drawn = draw_below(&mut self.rng, outside.len() as u64) as usize;
            quorum.push(outside.swap_remove(drawn));
        }
        let dead = quorum.iter().any(|node| self.world.is_dead(*node));
        (!outside.is_empty() && !dead).then_some((quorum, outside))
    }

    /// Whether `quorum` is a majority of every configuration.
    fn is_quorum(&self, quorum: &[Node], configurations: &BTreeSet<Vec<Node>>) -> bool {
        // In joint consensus, a majority of the union plus a spare is a majority of both configurations.
        let spare = usize::from(self.kinds.contains(&kinds::MEMBERSHIP));
        configurations.iter().all(|voters| {
            let votes = |voter: &&Node| quorum.contains(voter) && self.world.has_a_vote(**voter);
            let there = voters.iter().filter(votes).count();
            2 * there > voters.len() + spare
        })
    }

    /// Sends a write to the next node of the majority, or ends the trial at its deadline.
    pub(super) fn try_quorum(&mut self) {
        let Some(trial) = &mut self.trial else {
            return;
        };
        let now = self.world.now();
        if now >= trial.until {
            let quorum = std::mem::take(&mut trial.quorum);
            // A membership change that surfaced during the trial may require a different majority.
            if self.is_quorum(&quorum, &self.world.configurations()) {
                self.stalled_quorum = Some(quorum);
            } else {
                self.end_trial();
            }
            return;
        }
        let node = trial.quorum[trial.requests_sent % trial.quorum.len()];
        trial.requests_sent += 1;
        let request = Request::new(
            None,
            Command::Write {
                key: "trial-of-a-quorum".into(),
                value: Value::Int(trial.requests_sent as i64),
            },
        );
        self.ask_as_operator(now, node, TRIAL_TICKET, request);
        self.world.set_alarm(
            now + self.network_profile.scale_time(REQUEST_INTERVAL),
            Alarm::Trial,
        );
    }

    /// Ends the trial and restarts the other nodes.
    pub(super) fn end_trial(&mut self) {
        if let Some(trial) = self.trial.take() {
            for node in trial.outside {
                self.world.unbar_node(node);
                self.world.start(node, 0);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_precondition_counts_as_available() {
        let written = Failure::Precondition {
            observed: Value::Int(1),
            version: 1,
        };
        assert!(is_served(&Err(written)));
        assert!(is_served(&Ok(Reply::default())));
        let reason = "nobody leads".to_owned();
        assert!(!is_served(&Err(Failure::Unavailable { leader: None, reason })));
    }
}
