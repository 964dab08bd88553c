//! Simulates one double-spend attempt.

use std::collections::VecDeque;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

/// The maximum number of confirmations that is simulated.
pub const CONFIRMATIONS: usize = 6;

/// Honest miners, all equally strong. The merchant trusts the first one.
const MINERS: usize = 10;

/// The deficit at which the attacker gives up. With 45 % of the hash power, he would catch up in less than one of ten
/// million races.
const MAX_DEFICIT: u32 = 81;

/// Bounds a race, since an attacker with about half of the hash power might never give up.
const MAX_BLOCKS: u32 = 100_000;

/// The network between the honest miners. The attacker has no delays.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Network {
    /// The propagation delay of a block between honest miners, in mean block intervals.
    pub delay: f64,
    /// How long after the payment half of the honest miners are partitioned from the merchant and the other half, in
    /// the same unit. The attacker reaches both sides, and sends the chain without the payment to the side that the
    /// merchant cannot reach.
    pub partition: f64,
}

impl Network {
    /// A network without delays or partitions.
    pub const PERFECT: Network = Network {
        delay: 0.0,
        partition: 0.0,
    };
}

/// The longest chain that an honest miner knows. It contains the payment unless it extends the attacker's secret block.
#[derive(Clone, Copy, Debug)]
struct ChainTip {
    height: u32,
    pays: bool,
}

/// A block on its way to one half of the honest miners.
#[derive(Clone, Copy, Debug)]
struct BlockArrival {
    at: f64,
    tip: ChainTip,
}

struct Race<'n> {
    network: &'n Network,
    tips: [ChainTip; MINERS],
    /// The blocks in flight to each half of the miners, in order of arrival.
    under_way: [VecDeque<BlockArrival>; 2],
    /// The longest chain without the payment; the attacker knows of every block.
    against: u32,
    /// The longest chain with the payment.
    paying: u32,
    accepted: [bool; CONFIRMATIONS],
    undone: [bool; CONFIRMATIONS],
}

/// The half that a miner belongs to; the merchant's is the first.
fn half_of(miner: usize) -> usize {
    usize::from(miner >= MINERS / 2)
}

/// Simulates one attack. An attacker with `share` of the hash power pays, then secretly extends a chain without the
/// payment, on which he already has one block. Returns, for each number of confirmations from 1, whether the payment
/// was reversed: the merchant saw that many confirmations, and then or later the attacker's chain was the longer one.
pub fn race(network: &Network, share: f64, rng: &mut ChaCha8Rng) -> [bool; CONFIRMATIONS] {
    let start = ChainTip {
        height: 0,
        pays: true,
    };
    let mut race = Race {
        network,
        tips: [start; MINERS],
        under_way: [VecDeque::new(), VecDeque::new()],
        against: 1,
        paying: 0,
        accepted: [false; CONFIRMATIONS],
        undone: [false; CONFIRMATIONS],
    };
    let mut now = 0.0;
    race.reveal_chain(now);
    for _ in 0..MAX_BLOCKS {
        // The time until the next block is exponentially distributed, whoever finds it.
        now -= (1.0 - rng.random::<f64>()).ln();
        race.deliver(now);
        if rng.random::<f64>() < share {
            race.against += 1;
            // During a partition, the attacker publishes each block immediately.
            race.reveal_chain(now);
        } else {
            race.on_honest_block(rng.random_range(0..MINERS), now);
        }
        race.check();
        if race.is_over(now) {
            break;
        }
    }
    race.undone
}

/// The race without delays, under the assumption of Nakamoto's formula: until the merchant accepts, every honest block
/// takes exactly the mean time. The attacker's blocks, and all later ones, arrive at random.
pub fn punctual_race(share: f64, rng: &mut ChaCha8Rng) -> [bool; CONFIRMATIONS] {
    // The most that the attacker ever gains afterwards does not depend on when the merchant accepts.
    let (mut gain, mut best_gain) = (0_i64, 0_i64);
    while gain > -i64::from(MAX_DEFICIT) && best_gain < CONFIRMATIONS as i64 {
        gain += if rng.random::<f64>() < share { 1 } else { -1 };
        best_gain = best_gain.max(gain);
    }
    let mut draw_interval = || -(1.0 - rng.random::<f64>()).ln() / share;
    let (mut secret_blocks, mut next_block_at) = (1_i64, draw_interval());
    std::array::from_fn(|index| {
        let confirmations = index as i64 + 1;
        while next_block_at < confirmations as f64 / (1.0 - share) {
            secret_blocks += 1;
            next_block_at += draw_interval();
        }
        secret_blocks + best_gain > confirmations
    })
}

impl Race<'_> {
    fn is_partitioned(&self, now: f64) -> bool {
        now < self.network.partition
    }

    /// During a partition, sends the attacker's chain to the half that the merchant cannot reach.
    fn reveal_chain(&mut self, now: f64) {
        if self.is_partitioned(now) {
            let tip = ChainTip {
                height: self.against,
                pays: false,
            };
            self.deliver_chain(1, tip);
        }
    }

    /// Delivers a chain to one half of the miners. Each adopts it if it is longer than his own.
    fn deliver_chain(&mut self, half: usize, tip: ChainTip) {
        for known in &mut self.tips[half * MINERS / 2..(half + 1) * MINERS / 2] {
            if tip.height > known.height {
                *known = tip;
            }
        }
    }

    /// Delivers all blocks that are due, in order.
    fn deliver(&mut self, now: f64) {
        for half in 0..2 {
            while let Some(arrival) = self.under_way[half].front().copied()
                && arrival.at <= now
            {
                self.under_way[half].pop_front();
                self.deliver_chain(half, arrival.tip);
            }
        }
        self.accept();
    }

    /// An honest miner finds a block.
    fn on_honest_block(&mut self, miner: usize, now: f64) {
        let tip = &mut self.tips[miner];
        tip.height += 1;
        let tip = *tip;
        let longest = if tip.pays {
            &mut self.paying
        } else {
            &mut self.against
        };
        *longest = tip.height.max(*longest);
        let near = half_of(miner);
        let leaves = if self.is_partitioned(now) {
            self.network.partition
        } else {
            now
        };
        for (half, leaves) in [(near, now), (1 - near, leaves)] {
            let at = leaves + self.network.delay;
            if at <= now {
                self.deliver_chain(half, tip);
            } else {
                // Keep the queue sorted: later blocks from the same side overtake those delayed by the partition.
                let queue = &mut self.under_way[half];
                let place = queue.partition_point(|other| other.at <= at);
                queue.insert(place, BlockArrival { at, tip });
            }
        }
        self.accept();
    }

    /// Records the confirmations that the merchant has seen.
    fn accept(&mut self) {
        let merchant = self.tips[0];
        if merchant.pays {
            let seen = (merchant.height as usize).min(CONFIRMATIONS);
            self.accepted[..seen].fill(true);
        }
    }

    fn check(&mut self) {
        if self.against > self.paying {
            for (undone, accepted) in self.undone.iter_mut().zip(self.accepted) {
                *undone |= accepted;
            }
        }
    }

    fn is_over(&self, now: f64) -> bool {
        let hopeless = self.accepted[CONFIRMATIONS - 1] && self.paying > self.against + MAX_DEFICIT;
        let nobody_pays = self.tips.iter().all(|tip| !tip.pays);
        !self.is_partitioned(now) && (hopeless || nobody_pays) || self.undone.iter().all(|undone| *undone)
    }
}
