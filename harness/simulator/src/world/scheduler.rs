//! The order of message delivery: by link latency, at random, or by priority.
//!
//! A scheduler only chooses each message's delay, and does not affect loss, partitions or clogged links. Every order
//! that it produces is therefore possible in an asynchronous network.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::fmt;
use std::str::FromStr;

use perjury_nemesis::stream;
use perjury_systems::replica::Replica;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::World;
use super::chance::{draw_below, draw_exponential};

const MILLISECOND: u64 = 1_000_000;

/// Priority change points are chosen among this many messages, about the number in a main phase.
const MESSAGES: u64 = 20_000;

/// The extra delay of the chain with the lowest initial priority.
const LONGEST_WAIT: u64 = 20 * MILLISECOND;

/// The maximum extra delay per message of a demoted chain.
const LOST_PRIORITY_WAIT: u64 = 250 * MILLISECOND;

/// The policy that orders the arrival of messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Scheduler {
    /// Messages arrive according to the links' latencies.
    #[default]
    Timed,
    /// Every message in flight is equally likely to arrive next: delays are exponentially distributed with a common mean.
    Random,
    /// Probabilistic concurrency testing: causal chains of messages have priorities, and at this many random messages a
    /// chain drops to the lowest priority (Ozkan et al., Randomized Testing of Distributed Systems with Probabilistic
    /// Guarantees, OOPSLA 2018). A priority is implemented as a delay, not as strict precedence, because timers keep
    /// running.
    Pct(u32),
}

/// The default number of priority changes.
const DEFAULT_CHANGES: u32 = 3;

impl FromStr for Scheduler {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        match name.split_once(':') {
            None if name == "timed" => Ok(Scheduler::Timed),
            None if name == "random" => Ok(Scheduler::Random),
            None if name == "pct" => Ok(Scheduler::Pct(DEFAULT_CHANGES)),
            Some(("pct", changes)) => changes
                .parse()
                .map(Scheduler::Pct)
                .map_err(|_| format!("{changes:?} is not a number of priority changes")),
            _ => Err(format!(
                "unknown scheduler {name:?}; expected one of: timed, random, pct, pct:CHANGES"
            )),
        }
    }
}

impl fmt::Display for Scheduler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Scheduler::Timed => f.write_str("timed"),
            Scheduler::Random => f.write_str("random"),
            Scheduler::Pct(changes) => write!(f, "pct:{changes}"),
        }
    }
}

impl Scheduler {
    /// Whether this is the default scheduler.
    pub fn is_timed(&self) -> bool {
        *self == Scheduler::Timed
    }
}

impl<R: Replica, A> World<R, A> {
    pub(crate) fn set_scheduler(&mut self, scheduler: Scheduler) {
        self.network.order = SchedulerState::new(scheduler, self.machines.len(), self.seed);
    }
}

/// The state of a scheduler during a run.
#[derive(Debug)]
pub(crate) enum SchedulerState {
    Timed,
    Random { rng: ChaCha8Rng },
    Pct(Chains),
}

/// Causal chains of messages. The first message that a node sends after a delivery continues the delivered message's
/// chain. Any other starts a new chain.
#[derive(Debug)]
pub(crate) struct Chains {
    rng: ChaCha8Rng,
    /// Each chain's delay per message. `None` for a demoted chain, whose delays are random.
    waits: Vec<Option<u64>>,
    /// Per node: the arrival times and chains of inbound messages.
    in_flight: Vec<BinaryHeap<Reverse<(u64, usize)>>>,
    /// Per node: the chain that its next message continues.
    current: Vec<Option<usize>>,
    sent: u64,
    /// The numbers of the messages that demote their chain.
    changes: BTreeSet<u64>,
}

impl SchedulerState {
    pub(crate) fn new(scheduler: Scheduler, nodes: usize, seed: u64) -> Self {
        let mut rng = stream(seed, "scheduler");
        match scheduler {
            Scheduler::Timed => SchedulerState::Timed,
            Scheduler::Random => SchedulerState::Random { rng },
            Scheduler::Pct(changes) => SchedulerState::Pct(Chains {
                changes: (0..changes).map(|_| draw_below(&mut rng, MESSAGES)).collect(),
                rng,
                waits: Vec::new(),
                in_flight: (0..nodes).map(|_| BinaryHeap::new()).collect(),
                current: vec![None; nodes],
                sent: 0,
            }),
        }
    }

    /// The arrival time of a message sent now. `timed` is the link's own arrival time, and `mean` its mean latency.
    pub(crate) fn draw_arrival(&mut self, now: u64, from: usize, to: usize, mean: u64, timed: u64) -> u64 {
        match self {
            SchedulerState::Timed => timed,
            SchedulerState::Random { rng } => now + 1 + draw_exponential(rng, mean),
            SchedulerState::Pct(chains) => chains.arrival(now, from, to, timed),
        }
    }
}

impl Chains {
    fn arrival(&mut self, now: u64, from: usize, to: usize, timed: u64) -> u64 {
        while let Some(Reverse((arrival, chain))) = self.in_flight[from].peek().copied()
            && arrival <= now
        {
            self.in_flight[from].pop();
            self.current[from] = Some(chain);
        }
        let chain = self.current[from].take().unwrap_or_else(|| {
            self.waits.push(Some(draw_below(&mut self.rng, LONGEST_WAIT)));
            self.waits.len() - 1
        });
        if self.changes.contains(&self.sent) {
            self.waits[chain] = None;
        }
        self.sent += 1;
        let wait = self.waits[chain].unwrap_or_else(|| draw_below(&mut self.rng, LOST_PRIORITY_WAIT));
        let arrival = timed + wait;
        self.in_flight[to].push(Reverse((arrival, chain)));
        arrival
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scheduler_names_round_trip() {
        for scheduler in [Scheduler::Timed, Scheduler::Random, Scheduler::Pct(5)] {
            assert_eq!(scheduler.to_string().parse(), Ok(scheduler));
        }
        assert_eq!("pct".parse(), Ok(Scheduler::Pct(DEFAULT_CHANGES)));
        assert!("pct:many".parse::<Scheduler>().is_err() && "fifo".parse::<Scheduler>().is_err());
    }

    #[test]
    fn response_continues_the_chain_of_its_request() {
        let mut order = SchedulerState::new(Scheduler::Pct(0), 2, 7);
        let mut now = 0;
        let mut waits = Vec::new();
        for turn in 0..6 {
            let arrival = order.draw_arrival(now, turn % 2, 1 - turn % 2, 0, now + 10);
            waits.push(arrival - now);
            now = arrival;
        }
        assert!(waits.iter().all(|wait| *wait == waits[0]), "{waits:?}");
        // The first message continues the chain, and the second starts a new one.
        order.draw_arrival(now, 0, 1, 0, now);
        order.draw_arrival(now, 0, 1, 0, now);
        let SchedulerState::Pct(chains) = &order else {
            panic!("pct")
        };
        assert_eq!(chains.waits.len(), 2);
    }

    #[test]
    fn random_scheduler_reorders_half_of_all_pairs() {
        let mut order = SchedulerState::new(Scheduler::Random, 2, 7);
        let mut arrival = || order.draw_arrival(0, 0, 1, MILLISECOND, 0);
        let overtaken = (0..2_000).filter(|_| arrival() > arrival()).count();
        assert!((900..1_100).contains(&overtaken), "{overtaken}");
    }
}
