//! Plays a script, and records the events from which a script can be built.

use perjury_nemesis::Node;

use super::network::Arrivals;
use crate::script::{Script, ScriptedFaultKind};

const MICROSECOND: u64 = 1_000;

/// The parts of a script that took effect.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScriptEffects {
    /// For each delivery, whether it reached a running process.
    pub deliveries: Vec<bool>,
    /// For each timer, whether it fired.
    pub timers: Vec<bool>,
}

/// Plays a script. Times count from the start of the run.
#[derive(Debug)]
pub(crate) struct ScriptPlayer {
    lanes: Vec<MessageStream>,
    /// Per node: the timers that may fire.
    permits: Vec<Vec<usize>>,
    pub(crate) played: ScriptEffects,
}

/// The messages of one name from one node to another.
#[derive(Debug)]
struct MessageStream {
    from: usize,
    to: usize,
    message: String,
    sent: u32,
    /// Scripted deliveries as (message number, time, script index), sorted.
    arrivals: Vec<(u32, u64, usize)>,
    /// Messages in flight as (arrival time, script index).
    under_way: Vec<(u64, usize)>,
}

fn node_index(node: Node) -> usize {
    usize::from(node.0) - 1
}

impl ScriptPlayer {
    pub(crate) fn new(script: &Script, nodes: usize) -> Self {
        let mut lanes: Vec<MessageStream> = Vec::new();
        for (index, delivery) in script.deliveries.iter().enumerate() {
            let (from, to) = (node_index(delivery.from), node_index(delivery.to));
            let arrival = (delivery.nth, delivery.at_ns, index);
            let same = |lane: &&mut MessageStream| {
                lane.from == from && lane.to == to && lane.message == delivery.message
            };
            match lanes.iter_mut().find(same) {
                Some(lane) => lane.arrivals.push(arrival),
                None => lanes.push(MessageStream {
                    from,
                    to,
                    message: delivery.message.clone(),
                    sent: 0,
                    arrivals: vec![arrival],
                    under_way: Vec::new(),
                }),
            }
        }
        for lane in &mut lanes {
            lane.arrivals.sort_unstable();
        }
        ScriptPlayer {
            lanes,
            permits: vec![Vec::new(); nodes],
            played: ScriptEffects {
                deliveries: vec![false; script.deliveries.len()],
                timers: vec![false; script.timers.len()],
            },
        }
    }

    fn lane(&mut self, from: usize, to: usize, message: &str) -> Option<&mut MessageStream> {
        self.lanes
            .iter_mut()
            .find(|lane| lane.from == from && lane.to == to && lane.message == message)
    }

    /// Returns a sent message's scripted arrival times. Copies beyond the second are ignored.
    pub(crate) fn send(&mut self, now: u64, from: usize, to: usize, message: &str) -> Arrivals {
        let Some(lane) = self.lane(from, to, message) else {
            return [None, None];
        };
        lane.sent += 1;
        let mut arrivals = [None, None];
        let mut copies = arrivals.iter_mut();
        let first = lane.arrivals.partition_point(|(nth, ..)| *nth < lane.sent);
        for (nth, at, index) in &lane.arrivals[first..] {
            let Some(copy) = copies.next().filter(|_| *nth == lane.sent) else {
                break;
            };
            // No message arrives before it was sent.
            let at = (*at).max(now + MICROSECOND);
            lane.under_way.push((at, *index));
            *copy = Some(at);
        }
        arrivals
    }

    /// Marks a delivery as effective.
    pub(crate) fn on_arrived(&mut self, now: u64, from: usize, to: usize, message: &str) {
        let Some(lane) = self.lane(from, to, message) else {
            return;
        };
        if let Some(place) = lane.under_way.iter().position(|(at, _)| *at == now) {
            let (_, index) = lane.under_way.swap_remove(place);
            self.played.deliveries[index] = true;
        }
    }

    /// Allows a node's next timer to fire.
    pub(crate) fn permit_timer(&mut self, node: usize, timer: usize) {
        self.permits[node].push(timer);
    }

    /// Whether a timer of this node may fire.
    pub(crate) fn permits_timer(&self, node: usize) -> bool {
        !self.permits[node].is_empty()
    }

    /// Consumes a node's oldest timer permit.
    pub(crate) fn on_fired(&mut self, node: usize) {
        if !self.permits[node].is_empty() {
            let timer = self.permits[node].remove(0);
            self.played.timers[timer] = true;
        }
    }
}

/// The recorded events from which a script is built, in order. Times are in nanoseconds.
#[derive(Clone, Debug, Default)]
pub struct Recording {
    /// When each message arrived: time, sender, receiver, name, number among those of that name on that link.
    pub arrivals: Vec<(u64, Node, Node, &'static str, u32)>,
    /// The time and node of each timer firing.
    pub timers: Vec<(u64, Node)>,
    /// The machine faults, except triggered ones.
    pub faults: Vec<(u64, Node, ScriptedFaultKind)>,
    sent: Vec<(usize, usize, &'static str, u32)>,
}

impl Recording {
    /// Records a sent message. Returns its number among those of its name on its link.
    pub(crate) fn on_sent(
        &mut self,
        from: usize,
        to: usize,
        message: &'static str,
        arrivals: Arrivals,
    ) -> u32 {
        let same = |(a, b, name, _): &&mut (usize, usize, &'static str, u32)| {
            *a == from && *b == to && *name == message
        };
        let nth = match self.sent.iter_mut().find(same) {
            Some((.., count)) => {
                *count += 1;
                *count
            }
            None => {
                self.sent.push((from, to, message, 1));
                1
            }
        };
        let node = |place: usize| Node(place as u16 + 1);
        for at in arrivals.into_iter().flatten() {
            self.arrivals.push((at, node(from), node(to), message, nth));
        }
        nth
    }
}
