//! The simulated network between nodes.

use perjury_nemesis::{Packets, stream};
use rand_chacha::ChaCha8Rng;

use super::chance::{chance_ppm, draw_below, draw_between, draw_exponential, heavy_tailed};
use super::network_profile::NetworkProfile;
use super::scheduler::SchedulerState;

const MICROSECOND: u64 = 1_000;
const MILLISECOND: u64 = 1_000_000;

/// The minimum delay of a reordered packet.
const OVERTAKEN_AFTER: u64 = 5 * MILLISECOND;

/// The maximum time until a node notices a broken connection.
const MAX_DISCONNECT_DELAY: u64 = 50 * MILLISECOND;

/// A fault on one link, with the number of packets that it affected.
#[derive(Debug)]
struct ActiveLinkFault {
    fault: u32,
    /// None for a cut.
    packets: Option<Packets>,
    hits: u64,
}

#[derive(Debug, Default)]
struct SimulatedLink {
    /// The link's latency, in thousandths of the profile's.
    slowness: u64,
    /// Whether its jitter is heavy-tailed.
    heavy: bool,
    active_faults: Vec<ActiveLinkFault>,
    /// The interval during which packets are held back.
    clogged: (u64, u64),
    /// With connections: when the last packet arrives.
    last_arrival: u64,
    /// With connections: the connection is broken, and the sender will notice at `notified_at`.
    broken: bool,
    notified_at: u64,
}

impl SimulatedLink {
    fn draw(network_profile: &NetworkProfile, rng: &mut ChaCha8Rng) -> Self {
        let slowness = 1000 + draw_below(rng, 1000 * u64::from(network_profile.spread.max(1) - 1) + 1);
        SimulatedLink {
            slowness,
            heavy: network_profile.heavy_percent > 0
                && draw_below(rng, 100) < u64::from(network_profile.heavy_percent),
            ..SimulatedLink::default()
        }
    }

    /// The minimum latency and the mean jitter, in nanoseconds.
    fn latency(&self, network_profile: &NetworkProfile) -> (u64, u64) {
        // Microseconds times thousandths gives nanoseconds.
        (
            network_profile.latency_us * self.slowness,
            network_profile.jitter_us * self.slowness,
        )
    }

    /// Samples a packet's jitter.
    fn extra_delay(&self, rng: &mut ChaCha8Rng, mean: u64) -> u64 {
        if self.heavy {
            heavy_tailed(rng, mean)
        } else {
            draw_exponential(rng, mean)
        }
    }
}

/// Samples the latency of a random link without faults, in nanoseconds.
pub(crate) fn usual_delay(network_profile: &NetworkProfile, rng: &mut ChaCha8Rng) -> u64 {
    let line = SimulatedLink::draw(network_profile, rng);
    let (least, jitter) = line.latency(network_profile);
    least + line.extra_delay(rng, jitter)
}

/// A pending notification that a node's connection to a peer broke.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BrokenConnection {
    pub(crate) at: u64,
    pub(crate) node: usize,
    pub(crate) peer: usize,
}

/// The arrival times of a packet and of its duplicate, if any.
pub(crate) type Arrivals = [Option<u64>; 2];

/// All directed links between nodes.
#[derive(Debug)]
pub(crate) struct Network {
    nodes: usize,
    lines: Vec<SimulatedLink>,
    network_profile: NetworkProfile,
    /// The profile in use while `calm` is set.
    calm_profile: NetworkProfile,
    /// Nodes talk over connections.
    pub(crate) connected: bool,
    /// Disconnect notifications that the world has yet to schedule.
    pub(crate) broken: Vec<BrokenConnection>,
    /// Disables the profile's loss, duplication, reordering and clogs. Injected faults still apply.
    pub(crate) calm: bool,
    rng: ChaCha8Rng,
    /// The scheduler, which adjusts arrival times unless `calm` is set.
    pub(crate) order: SchedulerState,
    /// Packets sent and lost, over all links.
    pub(crate) sent: u64,
    pub(crate) lost: u64,
    /// Whether the last packet was delayed beyond its link's latency.
    pub(crate) held_back: bool,
}

impl Network {
    pub(crate) fn new(nodes: usize, network_profile: NetworkProfile, connected: bool, seed: u64) -> Self {
        let mut rng = stream(seed, "network");
        let lines = (0..nodes * nodes)
            .map(|_| SimulatedLink::draw(&network_profile, &mut rng))
            .collect();
        Network {
            nodes,
            lines,
            network_profile,
            calm_profile: network_profile.without_faults(),
            connected,
            broken: Vec::new(),
            calm: true,
            rng,
            order: SchedulerState::Timed,
            sent: 0,
            lost: 0,
            held_back: false,
        }
    }

    /// Reseeds the per-packet choices. Links keep their latencies.
    pub(crate) fn reseed(&mut self, seed: u64) {
        self.rng = stream(seed, "network/anew");
    }

    /// Sets `calm` and ends all clogs.
    pub(crate) fn calm_down(&mut self) {
        self.calm = true;
        for line in &mut self.lines {
            line.clogged = (0, 0);
        }
    }

    fn link_mut(&mut self, from: usize, to: usize) -> &mut SimulatedLink {
        &mut self.lines[from * self.nodes + to]
    }

    /// Applies a packet fault to a link, or cuts it if `packets` is `None`. Node indices start at 0.
    pub(crate) fn impair_link(&mut self, fault: u32, from: usize, to: usize, packets: Option<Packets>) {
        self.link_mut(from, to).active_faults.push(ActiveLinkFault {
            fault,
            packets,
            hits: 0,
        });
    }

    /// How many packets of a link a fault has hit so far.
    pub(crate) fn count_hits(&self, fault: u32, from: usize, to: usize) -> u64 {
        let line = &self.lines[from * self.nodes + to];
        line.active_faults
            .iter()
            .filter(|one| one.fault == fault)
            .map(|one| one.hits)
            .sum()
    }

    /// Removes a fault from a link.
    pub(crate) fn restore_link(&mut self, fault: u32, from: usize, to: usize) {
        self.link_mut(from, to)
            .active_faults
            .retain(|one| one.fault != fault);
    }

    /// Clogs a random subset of the links, each with its own start and duration.
    pub(crate) fn clog_links(&mut self, now: u64) {
        let longest = u64::from(self.network_profile.clog_ms) * MILLISECOND;
        // A uniform share, so that small and large clogs are equally likely.
        let share = draw_between(&mut self.rng, 1, 100);
        for line in &mut self.lines {
            if draw_below(&mut self.rng, 100) < share {
                let from = now + draw_below(&mut self.rng, longest / 2);
                line.clogged = (from, from + draw_below(&mut self.rng, longest));
            }
        }
    }

    /// Breaks a connection. Each end is notified after the last packet of this connection and before the first of the
    /// next. Packets that it sends until then are lost.
    pub(crate) fn disconnect(&mut self, now: u64, one: usize, other: usize) {
        let noticed = self.network_profile.scale_time(MAX_DISCONNECT_DELAY);
        for (node, peer) in [(one, other), (other, one)] {
            let last_arrival = self.link_mut(peer, node).last_arrival;
            let line = self.link_mut(node, peer);
            if line.broken && last_arrival <= line.notified_at {
                // The pending notification suffices: no packet of a later connection is in flight.
                continue;
            }
            let at = last_arrival.max(now) + draw_between(&mut self.rng, 1, noticed);
            self.link_mut(peer, node).last_arrival = at;
            let line = self.link_mut(node, peer);
            (line.broken, line.notified_at) = (true, at);
            self.broken.push(BrokenConnection { at, node, peer });
        }
    }

    /// Switches a notified node to the next connection, unless that has broken too.
    pub(crate) fn note_disconnect_seen(&mut self, now: u64, node: usize, peer: usize) {
        let line = self.link_mut(node, peer);
        line.broken &= line.notified_at > now;
    }

    /// From now on packets travel without connections, and overtake those that are still held up.
    pub(crate) fn drop_connections(&mut self) {
        self.connected = false;
        for line in &mut self.lines {
            line.broken = false;
        }
    }

    /// Sends a packet and returns its arrival times.
    pub(crate) fn send(&mut self, now: u64, from: usize, to: usize) -> Arrivals {
        self.sent += 1;
        let Network {
            nodes,
            lines,
            network_profile,
            calm_profile: calmed,
            connected,
            calm,
            rng,
            lost,
            held_back,
            order,
            ..
        } = self;
        *held_back = false;
        let line = &mut lines[from * *nodes + to];
        let conditions = if *calm { &*calmed } else { &*network_profile };
        let (least, jitter) = line.latency(conditions);
        let mut arrival = now + least + line.extra_delay(rng, jitter);
        let mut dropped = false;
        let mut copies = 1;
        if !*calm {
            dropped = chance_ppm(rng, network_profile.loss_ppm);
            copies += u32::from(chance_ppm(rng, network_profile.duplicate_ppm));
            if chance_ppm(rng, network_profile.reorder_ppm) {
                arrival += draw_below(rng, u64::from(network_profile.reorder_ms) * MILLISECOND);
                *held_back = true;
            }
        }
        for active_fault in &mut line.active_faults {
            let Some(packets) = active_fault.packets else {
                active_fault.hits += 1;
                dropped = true;
                continue;
            };
            let mut percent = |share: u8| draw_below(rng, 100) < u64::from(share);
            let (gone, duplicated, overtaken) = (
                percent(packets.loss_percent),
                percent(packets.duplicate_percent),
                percent(packets.reorder_percent),
            );
            let delay = heavy_tailed(rng, packets.delay_ms * MILLISECOND);
            dropped |= gone;
            copies += u32::from(duplicated);
            arrival += delay;
            if overtaken {
                arrival += network_profile.scale_time(OVERTAKEN_AFTER) + delay;
            }
            active_fault.hits += u64::from(gone || duplicated || overtaken || delay > 0);
            *held_back |= overtaken || delay > 0;
        }
        if !*calm {
            arrival = order.draw_arrival(now, from, to, least + jitter, arrival);
        }
        let (clogged_from, clogged_until) = line.clogged;
        if (clogged_from..clogged_until).contains(&now) {
            *held_back |= clogged_until + least > arrival;
            arrival = arrival.max(clogged_until + least);
        }
        if *connected {
            copies = 1;
            arrival = arrival.max(line.last_arrival + 1);
            if !dropped && !line.broken {
                line.last_arrival = arrival;
            }
        }
        if dropped || line.broken {
            *lost += 1;
            if *connected {
                // A connection has no gaps, so a lost packet breaks it.
                self.disconnect(now, from, to);
            }
            return [None, None];
        }
        // Does not advance the RNG if late duplicates are off.
        let echoes = network_profile.echo_ppm > 0
            && network_profile
                .echo_to
                .is_none_or(|node| usize::from(node.0) == to + 1);
        if !*calm && echoes && !*connected && chance_ppm(rng, network_profile.echo_ppm) {
            let longest = (u64::from(network_profile.echo_ms) * MILLISECOND).max(1);
            let later = if network_profile.echo_to.is_some() {
                longest
            } else {
                draw_below(rng, longest)
            };
            return [Some(arrival), Some(arrival + later)];
        }
        let second = (copies > 1)
            .then(|| arrival + draw_exponential(rng, jitter + network_profile.scale_time(100 * MICROSECOND)));
        [Some(arrival), second]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn network(network_profile: NetworkProfile, ordered: bool) -> Network {
        let mut network = Network::new(2, network_profile, ordered, 7);
        network.calm = false;
        network
    }

    #[test]
    fn a_cut_link_delivers_nothing_and_counts_what_it_dropped() {
        let mut network = network(NetworkProfile::FAIR, false);
        network.impair_link(4, 0, 1, None);
        assert!((0..10).all(|now| network.send(now, 0, 1) == [None, None]));
        assert!(
            network.send(10, 1, 0)[0].is_some(),
            "the other direction is whole"
        );
        assert_eq!(
            (network.count_hits(4, 0, 1), network.count_hits(4, 1, 0)),
            (10, 0)
        );
        network.restore_link(4, 0, 1);
        assert!(network.send(11, 0, 1)[0].is_some());
    }

    /// An event at one end of a connection.
    enum EndpointEvent {
        Send,
        Arrive { connection: u64, number: u64 },
        Disconnected,
    }

    #[test]
    fn connection_is_fifo_and_gapless_between_disconnects() {
        let network_profile = NetworkProfile {
            jitter_us: 5_000,
            heavy_percent: 50,
            reorder_ppm: 300_000,
            loss_ppm: 20_000,
            duplicate_ppm: 100_000,
            clog_ms: 40,
            ..NetworkProfile::FAIR
        };
        let mut network = network(network_profile, true);
        let mut agenda = super::super::event_queue::EventQueue::default();
        for turn in 0..4_000 {
            agenda.plan(turn * MILLISECOND, (turn as usize % 2, EndpointEvent::Send));
        }
        // Per end: the connection number, the packets sent on it, and the next packet expected.
        let (mut connection, mut sent, mut got) = ([0; 2], [0; 2], [None; 2]);
        let (mut arrived, mut disconnects) = (0, [0; 2]);
        while let Some((now, (end, event))) = agenda.next() {
            match event {
                EndpointEvent::Send => {
                    if sent[end] % 50 == 7 {
                        network.clog_links(now);
                    }
                    let [arrival, again] = network.send(now, end, 1 - end);
                    assert_eq!(again, None, "nothing comes twice");
                    if let Some(arrival) = arrival {
                        let (connection, number) = (connection[end], sent[end]);
                        agenda.plan(arrival, (1 - end, EndpointEvent::Arrive { connection, number }));
                    }
                    sent[end] += 1;
                }
                EndpointEvent::Arrive { connection, number } => {
                    let (known, next) = got[end].unwrap_or((connection, 0));
                    assert_eq!(
                        (connection, number),
                        (known, next),
                        "a gap, or another connection"
                    );
                    got[end] = Some((known, next + 1));
                    arrived += 1;
                }
                EndpointEvent::Disconnected => {
                    network.note_disconnect_seen(now, end, 1 - end);
                    (connection[end], sent[end], got[end]) = (connection[end] + 1, 0, None);
                    disconnects[end] += 1;
                }
            }
            for BrokenConnection { at, node, peer } in network.broken.drain(..) {
                assert!(at > now && peer == 1 - node);
                agenda.plan(at, (node, EndpointEvent::Disconnected));
            }
        }
        assert!(
            arrived > 300 && disconnects[0] > 5 && disconnects[1] > 5,
            "{arrived} {disconnects:?}"
        );
    }

    #[test]
    fn some_links_have_a_heavy_tail() {
        let longest = |heavy_percent| {
            let network_profile = NetworkProfile {
                heavy_percent,
                spread: 1,
                ..NetworkProfile::FAIR
            };
            let mut network = network(network_profile, false);
            let late = (0..5_000).filter(|now| {
                let arrival = network.send(*now, 0, 1)[0].expect("nothing is lost");
                arrival - now > (150 + 10 * 150) * MICROSECOND
            });
            late.count()
        };
        assert!(longest(0) < 3 && longest(100) > 5);
    }

    #[test]
    fn a_clog_delays_and_does_not_drop() {
        let network_profile = NetworkProfile {
            clog_ms: 1000,
            ..NetworkProfile::FAIR
        };
        let mut network = network(network_profile, false);
        let (mut latest, mut begun_later) = (0, 0);
        for round in 0..50 {
            let now = round * 3_000 * MILLISECOND;
            network.clog_links(now);
            let mut delay = |after: u64| {
                let [Some(arrival), None] = network.send(now + after, 0, 1) else {
                    panic!("dropped")
                };
                arrival - now - after
            };
            let (first, second) = (delay(0), delay(400 * MILLISECOND));
            latest = latest.max(first).max(second);
            begun_later += u32::from(first < 10 * MILLISECOND && second > 10 * MILLISECOND);
        }
        assert!(
            (100 * MILLISECOND..1100 * MILLISECOND).contains(&latest),
            "{latest}"
        );
        assert!(begun_later > 0, "links are clogged one after the other");
    }
}
