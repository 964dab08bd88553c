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

/// The trial's own requests, of which no other answer is awaited.
pub(super) const TRIAL_TICKET: u64 = ADMIN_TICKETS + (1 << 62);

/// Within this time a healthy majority has to serve.
const LIMIT_MS: u64 = 10_000;

/// Between two requests.
const REQUEST_INTERVAL: u64 = 100 * MILLISECOND;

/// Whether an answer shows that the majority serves: the write is done, or, where a register is written once, an earlier one
/// of the trial is.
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
    /// How long a healthy majority may take to serve, in milliseconds.
    pub(crate) fn trial_limit_ms(&self) -> u64 {
        self.network_profile.scale_time(LIMIT_MS)
    }

    /// Begins the trial, if there is a majority that is less than all.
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

    /// Whether these are a majority of each.
    fn is_quorum(&self, quorum: &[Node], configurations: &BTreeSet<Vec<Node>>) -> bool {
        // Where two configurations are in force at once, a majority of both together and one more is one of each.
        let spare = usize::from(self.kinds.contains(&kinds::MEMBERSHIP));
        configurations.iter().all(|voters| {
            let votes = |voter: &&Node| quorum.contains(voter) && self.world.has_a_vote(**voter);
            let there = voters.iter().filter(votes).count();
            2 * there > voters.len() + spare
        })
    }

    /// Asks a node of the majority, or gives the trial up.
    pub(super) fn try_quorum(&mut self) {
        let Some(trial) = &mut self.trial else {
            return;
        };
        let now = self.world.now();
        if now >= trial.until {
            let quorum = std::mem::take(&mut trial.quorum);
            // A change that was decided before, and that nobody knew of, may ask for others.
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

    /// The majority serves: the rest comes back.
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
    fn a_register_that_an_earlier_request_of_the_trial_wrote_is_service() {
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
