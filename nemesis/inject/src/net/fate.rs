//! Decides how a link's faults affect one packet.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use perjury_nemesis::Packets;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;

use super::LinkFault;
use super::faults::ActiveFault;

/// How long a reordered packet is held back if the fault has no delay of its own.
const OVERTAKEN_AFTER: Duration = Duration::from_millis(5);

/// The Pareto shape of the delays: at 2.5, about one in a hundred is at least four times the mean.
const PARETO_SHAPE: f64 = 2.5;

/// The longest delay, as a multiple of the mean.
const LONGEST_DELAY_MEANS: f64 = 20.0;

/// What happens to one packet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PacketFate {
    /// Whether it is dropped.
    pub dropped: bool,
    /// Whether it waits for the link to be healed.
    pub is_held: bool,
    /// Its delay. It keeps its position among the link's packets.
    pub delay: Duration,
    /// An additional delay, during which later packets may pass it.
    pub overtaken: Duration,
    /// How many copies of it arrive.
    pub copies: u32,
}

fn bump(count: &AtomicU64) {
    count.fetch_add(1, Ordering::Relaxed);
}

/// Randomly decides what happens to a packet, and updates the counters. Each fault consumes a fixed number of random values per
/// packet, so the outcome for one packet does not affect later ones.
pub fn draw_fate(faults: &[ActiveFault], rng: &mut ChaCha8Rng) -> PacketFate {
    let mut fate = PacketFate {
        copies: 1,
        ..PacketFate::default()
    };
    for ActiveFault {
        fault: how, counts, ..
    } in faults
    {
        match how {
            LinkFault::Cut => {
                bump(&counts.dropped);
                fate.dropped = true;
            }
            LinkFault::Hold => {
                bump(&counts.delayed);
                fate.is_held = true;
            }
            LinkFault::Packets(packets) => {
                let percent = |rng: &mut ChaCha8Rng, chance: u8| rng.random_range(0..100) < u32::from(chance);
                let lost = percent(rng, packets.loss_percent);
                let doubled = percent(rng, packets.duplicate_percent);
                let overtaken = percent(rng, packets.reorder_percent);
                let delay = draw_delay(packets, rng.random());
                if lost {
                    bump(&counts.dropped);
                    fate.dropped = true;
                    continue;
                }
                if doubled {
                    bump(&counts.duplicated);
                    fate.copies += 1;
                }
                if overtaken {
                    bump(&counts.reordered);
                    fate.overtaken += OVERTAKEN_AFTER + delay;
                }
                if !delay.is_zero() {
                    bump(&counts.delayed);
                    fate.delay += delay;
                }
            }
        }
    }
    fate
}

/// A heavy-tailed delay around the mean, for a uniform number in [0, 1).
fn draw_delay(packets: &Packets, uniform: f64) -> Duration {
    if packets.delay_ms == 0 {
        return Duration::ZERO;
    }
    let mean = packets.delay_ms as f64 / 1e3;
    let least = mean * (PARETO_SHAPE - 1.0) / PARETO_SHAPE;
    let drawn = least / (1.0 - uniform).powf(1.0 / PARETO_SHAPE);
    Duration::from_secs_f64(drawn.min(mean * LONGEST_DELAY_MEANS))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rand::SeedableRng as _;

    use super::*;

    fn active(how: LinkFault) -> ActiveFault {
        ActiveFault {
            id: 1,
            fault: how,
            counts: Arc::default(),
        }
    }

    #[test]
    fn delays_have_the_configured_mean() {
        let packets = Packets {
            delay_ms: 40,
            ..Packets::default()
        };
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let drawn = 200_000;
        let sum: f64 = (0..drawn)
            .map(|_| draw_delay(&packets, rng.random()).as_secs_f64())
            .sum();
        let mean_ms = sum / f64::from(drawn) * 1e3;
        assert!((mean_ms - 40.0).abs() < 2.0, "{mean_ms} ms");
    }

    #[test]
    fn a_dropped_packet_does_not_change_the_fate_of_later_ones() {
        let fates = |loss_percent| {
            let packets = Packets {
                loss_percent,
                duplicate_percent: 50,
                reorder_percent: 50,
                delay_ms: 3,
            };
            let faults = [active(LinkFault::Packets(packets))];
            let mut rng = ChaCha8Rng::seed_from_u64(7);
            (0..1000)
                .map(|_| draw_fate(&faults, &mut rng))
                .collect::<Vec<_>>()
        };
        for (without, with) in fates(0).into_iter().zip(fates(30)) {
            assert!(with.dropped || with == without);
        }
    }

    #[test]
    fn affected_packets_are_counted() {
        let packets = Packets {
            loss_percent: 100,
            duplicate_percent: 0,
            reorder_percent: 0,
            delay_ms: 0,
        };
        let faults = [active(LinkFault::Cut), active(LinkFault::Packets(packets))];
        let mut rng = ChaCha8Rng::seed_from_u64(7);
        assert!((0..10).all(|_| draw_fate(&faults, &mut rng).dropped));
        assert!(
            faults
                .iter()
                .all(|fault| fault.counts.dropped.load(Ordering::Relaxed) == 10)
        );
    }
}
