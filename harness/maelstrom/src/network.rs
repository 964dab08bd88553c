//! The simulated network between nodes: message latency and network faults.

use std::cmp::{Ordering, Reverse};
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::str::FromStr;
use std::time::Duration;

use perjury_nemesis::{Link, Packets};
use perjury_runner::{Fate, Message as Passed, Messages};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::message::Message;
use perjury_inject::net::LinkFault;

/// The maximum number of messages kept for the report.
const MAX_MESSAGES: usize = 2_000_000;

/// The maximum extra delay of a reordered message.
const OVERTAKEN_NS: u64 = 50_000_000;

/// Some duplicates come up to this much later, when the protocol has long moved on.
const STRAGGLER_NS: u64 = 3_000_000_000;
const STRAGGLER_PERCENT: u8 = 10;

/// The latency of a message without faults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Latency {
    pub mean: Duration,
    pub distribution: Distribution,
}

/// The distribution of latencies around their mean.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Distribution {
    #[default]
    Constant,
    Uniform,
    Exponential,
}

impl FromStr for Distribution {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "constant" => Ok(Distribution::Constant),
            "uniform" => Ok(Distribution::Uniform),
            "exponential" => Ok(Distribution::Exponential),
            _ => Err(format!(
                "unknown distribution '{text}'; expected one of: constant, uniform, exponential"
            )),
        }
    }
}

impl Distribution {
    fn draw_ns(self, mean: Duration, rng: &mut ChaCha8Rng) -> u64 {
        let factor = match self {
            Distribution::Constant => 1.0,
            Distribution::Uniform => rng.random_range(0.0..2.0),
            Distribution::Exponential => -rng.random_range(1e-3..1.0_f64).ln(),
        };
        (mean.as_nanos() as f64 * factor) as u64
    }
}

/// The network. Times are in nanoseconds since the start of the run.
#[derive(Debug)]
pub struct Network {
    latency: Latency,
    under_way: BinaryHeap<Reverse<InFlight>>,
    number: u64,
    impaired: BTreeMap<u32, ImpairedLinks>,
    messages: Messages,
    rng: ChaCha8Rng,
}

#[derive(Debug)]
struct InFlight {
    at: u64,
    number: u64,
    message: Message,
}

impl PartialEq for InFlight {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for InFlight {}

impl PartialOrd for InFlight {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for InFlight {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.at, self.number).cmp(&(other.at, other.number))
    }
}

#[derive(Debug)]
struct ImpairedLinks {
    fault: LinkFault,
    links: BTreeSet<Link>,
    hits: BTreeMap<Link, u64>,
}

impl Network {
    pub fn new(latency: Latency, rng: ChaCha8Rng) -> Self {
        Network {
            latency,
            under_way: BinaryHeap::new(),
            number: 0,
            impaired: BTreeMap::new(),
            messages: Messages::new(MAX_MESSAGES),
            rng,
        }
    }

    /// Injects a fault on these links.
    pub fn impair_links(&mut self, fault: u32, links: BTreeSet<Link>, how: LinkFault) {
        let hits = BTreeMap::new();
        self.impaired.insert(
            fault,
            ImpairedLinks {
                fault: how,
                links,
                hits,
            },
        );
    }

    /// Heals a fault, and returns the number of messages that it affected on each link.
    pub fn heal(&mut self, fault: u32) -> Vec<(Link, u64)> {
        let mistreated = self.impaired.remove(&fault);
        mistreated.map_or_else(Vec::new, |mistreated| {
            let hits = |link: &Link| mistreated.hits.get(link).copied().unwrap_or(0);
            mistreated.links.iter().map(|link| (*link, hits(link))).collect()
        })
    }

    /// Sends a message. A message between nodes has a link, on which faults may affect it.
    pub fn send(&mut self, now: u64, message: Message, link: Option<Link>) {
        let arrives = now
            + self
                .latency
                .distribution
                .draw_ns(self.latency.mean, &mut self.rng);
        let Some(link) = link else {
            self.schedule_delivery(arrives, message);
            return;
        };
        let mut fate = Fate::Delivered;
        let (mut delay, mut again) = (0, None);
        for mistreated in self.impaired.values_mut() {
            if !mistreated.links.contains(&link) {
                continue;
            }
            let happens = match mistreated.fault {
                LinkFault::Cut | LinkFault::Hold => Some((Fate::Dropped, 0)),
                LinkFault::Packets(packets) => draw_fate(packets, &mut self.rng),
            };
            let Some((what, nanos)) = happens else { continue };
            *mistreated.hits.entry(link).or_default() += 1;
            match what {
                Fate::Duplicated => again = Some(nanos),
                _ => delay += nanos,
            }
            if fate != Fate::Dropped {
                fate = what;
            }
        }
        let kind = self
            .messages
            .intern_kind(message.kind().as_deref().unwrap_or("?"));
        let arrived = (fate != Fate::Dropped).then_some(arrives + delay);
        let mut passed = |arrived, fate| {
            let (from, to) = (link.from, link.to);
            let at = now;
            self.messages.push(Passed {
                at,
                arrived,
                from,
                to,
                kind,
                fate,
            });
        };
        let first = if again.is_some() { Fate::Delivered } else { fate };
        passed(arrived, if arrived.is_none() { Fate::Dropped } else { first });
        let Some(arrived) = arrived else { return };
        if let Some(later) = again {
            passed(Some(arrived + later), Fate::Duplicated);
            self.schedule_delivery(arrived + later, message.clone());
        }
        self.schedule_delivery(arrived, message);
    }

    fn schedule_delivery(&mut self, at: u64, message: Message) {
        self.number += 1;
        let number = self.number;
        self.under_way.push(Reverse(InFlight { at, number, message }));
    }

    /// Whether no node has sent a message to another node.
    pub fn is_unused(&self) -> bool {
        self.messages.counts.is_empty()
    }

    /// When the next message arrives.
    pub fn next(&self) -> Option<u64> {
        self.under_way.peek().map(|Reverse(next)| next.at)
    }

    /// Removes the next message, if it has arrived.
    pub fn pop_arrived(&mut self, now: u64) -> Option<Message> {
        if self.next()? > now {
            return None;
        }
        self.under_way.pop().map(|Reverse(next)| next.message)
    }

    /// The messages that passed between nodes.
    pub fn into_messages(self) -> Messages {
        self.messages
    }
}

/// Chooses at random what happens to a message, and the extra delay of it or its duplicate.
fn draw_fate(packets: Packets, rng: &mut ChaCha8Rng) -> Option<(Fate, u64)> {
    let mut percent = |share: u8| rng.random_range(0..100) < share;
    if percent(packets.loss_percent) {
        return Some((Fate::Dropped, 0));
    }
    if percent(packets.duplicate_percent) {
        let latest = if percent(STRAGGLER_PERCENT) {
            STRAGGLER_NS
        } else {
            OVERTAKEN_NS
        };
        return Some((Fate::Duplicated, rng.random_range(1..=latest)));
    }
    if percent(packets.reorder_percent) {
        return Some((Fate::Delayed, rng.random_range(1..=OVERTAKEN_NS)));
    }
    if packets.delay_ms == 0 {
        return None;
    }
    Some((
        Fate::Delayed,
        Distribution::Exponential.draw_ns(Duration::from_millis(packets.delay_ms), rng),
    ))
}

#[cfg(test)]
mod tests {
    use perjury_nemesis::Node;
    use rand_chacha::rand_core::SeedableRng;

    use super::*;
    use crate::message::build_body;

    fn message(number: u64) -> Message {
        Message::new("n1", "n2", &build_body("tell", [("number", number.into())]))
    }

    /// The number of the next message that has arrived.
    fn pop_number(network: &mut Network, now: u64) -> Option<u64> {
        network.pop_arrived(now)?.parse_body()["number"].as_u64()
    }

    const LINK: Link = Link {
        from: Node(1),
        to: Node(2),
    };

    #[test]
    fn messages_arrive_in_order_after_their_latency() {
        let latency = Latency {
            mean: Duration::from_nanos(100),
            ..Latency::default()
        };
        let mut network = Network::new(latency, ChaCha8Rng::seed_from_u64(1));
        network.send(0, message(1), Some(LINK));
        network.send(0, message(2), Some(LINK));
        assert_eq!(pop_number(&mut network, 99), None);
        assert_eq!(network.next(), Some(100));
        assert_eq!(pop_number(&mut network, 100), Some(1));
        assert_eq!(pop_number(&mut network, 100), Some(2));
        assert_eq!(network.next(), None);
    }

    #[test]
    fn a_cut_link_drops_what_is_sent_and_counts_it() {
        let mut network = Network::new(Latency::default(), ChaCha8Rng::seed_from_u64(1));
        network.impair_links(7, BTreeSet::from([LINK]), LinkFault::Cut);
        network.send(0, message(1), Some(LINK));
        let back = Link {
            from: LINK.to,
            to: LINK.from,
        };
        network.send(0, message(2), Some(back));
        assert_eq!(pop_number(&mut network, 0), Some(2));
        assert_eq!(pop_number(&mut network, u64::MAX), None);
        assert_eq!(network.heal(7), [(LINK, 1)]);
        network.send(1, message(3), Some(LINK));
        assert_eq!(pop_number(&mut network, 1), Some(3));
        let counts = &network.into_messages().counts;
        assert_eq!(counts[0], [2, 1, 0, 0]);
    }

    #[test]
    fn packets_are_lost_duplicated_and_reordered_at_the_configured_rates() {
        let packets = Packets {
            delay_ms: 0,
            loss_percent: 20,
            duplicate_percent: 20,
            reorder_percent: 20,
        };
        let mut network = Network::new(Latency::default(), ChaCha8Rng::seed_from_u64(5));
        network.impair_links(1, BTreeSet::from([LINK]), LinkFault::Packets(packets));
        for number in 0..1_000 {
            network.send(number, message(number), Some(LINK));
        }
        let mut arrived = 0;
        while network.pop_arrived(u64::MAX).is_some() {
            arrived += 1;
        }
        let [delivered, dropped, delayed, doubled] = network.into_messages().counts[0];
        assert_eq!(delivered + dropped + delayed, 1_000);
        assert_eq!(arrived, 1_000 - dropped + doubled);
        for share in [dropped, delayed, doubled] {
            assert!((80..=260).contains(&share), "{share}");
        }
    }
}
