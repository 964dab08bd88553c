//! A cluster in virtual time.
//!
//! The `World` simulates machines, disks, clocks and the network. It knows nothing about clients, workloads or
//! verdicts. It jumps from one event to the next, so an idle cluster costs nothing. Each component has its own named
//! random stream (`network`, `machine/2`, `node/2/0`).

mod chance;
mod clock;
mod digest;
mod disk;
mod event_queue;
mod events;
pub(crate) mod invariants;
mod machines;
mod messages;
mod network;
mod network_profile;
mod node;
mod scheduler;
mod script_player;
mod slab;
mod steps;
mod torn;
mod transcript;
mod triggers;
pub(crate) mod turns;

use perjury_nemesis::{Link, Node, Packets, stream};
use perjury_systems::api::{Request, Response};
use perjury_systems::driver::Driver;
use perjury_systems::invariants::{InvariantViolation, Narration};
use perjury_systems::marks::Marks;
use perjury_systems::replica::{Cluster, Event, MutantCounts, NodeId, Output, Replica};
use rand_chacha::ChaCha8Rng;

use crate::datum::{Datum, in_words, variant_name};
use crate::script::Script;
pub(crate) use chance::{
    MILLION, chance_percent, chance_ppm, draw_below, draw_between, draw_exponential, exponential_of,
    hash_uniform, heavy_tailed, pick,
};
use clock::Clock;
pub(crate) use digest::RollingHash;
use event_queue::EventQueue;
use events::PlannedEvent;
pub(crate) use events::{EventResult, WorldNotice};
pub use invariants::{Invariants, NoInvariants};
pub(crate) use messages::MessageLog;
use network::Network;
pub(crate) use network::usual_delay;
pub use network_profile::NetworkProfile;
use node::SimulatedNode;
pub use scheduler::Scheduler;
pub(crate) use script_player::ScriptPlayer;
pub use script_player::{Recording, ScriptEffects};
use slab::Slab;
pub(crate) use transcript::Transcript;
pub use transcript::{Topic, TranscriptLine};
use triggers::Triggers;
pub use triggers::{Trigger, TriggerOn, TriggeredFault};
use turns::{TurnKind, TurnLog};

pub(crate) const MILLISECOND: u64 = 1_000_000;
const MICROSECOND: u64 = 1_000;

/// Which unsynced writes survive a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CrashSurvival {
    Nothing,
    Prefix,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PacketCounts {
    pub(crate) sent: u64,
    pub(crate) lost: u64,
}

/// Optional records of a run. None of them changes what happens.
#[derive(Debug, Default)]
pub(crate) struct Recorders {
    /// The events to be described in full, and their descriptions.
    pub(crate) transcript: Option<Transcript>,
    /// The messages between nodes.
    pub(crate) messages: Option<Box<MessageLog>>,
    /// The events from which a script is built.
    pub(crate) recording: Option<Recording>,
    /// The turns for a lockstep replay.
    pub(crate) turn_log: Option<TurnLog>,
}

/// A simulated cluster. `A` is the type of the environment's alarms.
#[derive(Debug)]
pub(crate) struct World<R: Replica, A> {
    now: u64,
    seed: u64,
    cluster: Cluster,
    network_profile: NetworkProfile,
    /// The profile in use while `calm` is set.
    calm_profile: NetworkProfile,
    calm: bool,
    agenda: EventQueue<PlannedEvent<A>>,
    machines: Vec<SimulatedNode<R>>,
    /// The deferred events of each paused node.
    held: Vec<Vec<PlannedEvent<A>>>,
    network: Network,
    /// The messages in flight.
    message_slab: Slab<R::Message>,
    rng: ChaCha8Rng,
    out: Vec<Output<R>>,
    pub(crate) triggers: Triggers,
    /// Notices that the environment has yet to handle.
    pub(crate) notes: Vec<WorldNotice>,
    /// The traces of the current event.
    pub(crate) traces: Vec<R::Trace>,
    watch: Box<dyn Invariants<R>>,
    /// The first invariant violation.
    pub(crate) invariant_violation: Option<InvariantViolation>,
    /// Whether the system claims to tolerate disk loss. If not, triggers damage no disks.
    pub(crate) survives_a_lost_disk: bool,
    /// Whether the leader or the set of running nodes changed. The environment resets it.
    pub(crate) view_changed: bool,
    /// The trace hash.
    pub(crate) hash: RollingHash,
    /// How many events there were.
    pub(crate) events: u64,
    pub(crate) taps: Recorders,
    /// In a scripted run, decides which messages arrive and which timers fire.
    pub(crate) play: Option<ScriptPlayer>,
    /// How many messages reached a process.
    pub(crate) delivered: u64,
    /// How many fsyncs were begun.
    pub(crate) fsyncs: u64,
}

impl<R: Replica, A> World<R, A> {
    /// A cluster with all nodes down. `cluster` has passed [`Replica::validate`], and its nodes are 1, 2, ….
    pub(crate) fn new(
        cluster: Cluster,
        network_profile: NetworkProfile,
        seed: u64,
        watch: Box<dyn Invariants<R>>,
    ) -> Self {
        let count = cluster.nodes.len();
        let machines = (1..=count)
            .map(|number| {
                let mut own = stream(seed, &format!("machine/{number}"));
                let off = |rng: &mut ChaCha8Rng, most: u32| {
                    draw_below(rng, 2 * u64::from(most) + 1) as i64 - i64::from(most)
                };
                // Most clocks get the maximum drift, which exposes missing safety margins.
                let most = network_profile.drift_ppm.min(500_000);
                let ppm = off(&mut own, 8 * most).clamp(-i64::from(most), i64::from(most));
                let ahead_ms = off(&mut own, network_profile.offset_ms);
                let segment = 1 << draw_below(&mut own, 8);
                SimulatedNode::new(Clock::new(ppm, ahead_ms), segment, own)
            })
            .collect();
        World {
            now: 0,
            seed,
            network_profile,
            calm_profile: network_profile.without_faults(),
            calm: true,
            agenda: EventQueue::default(),
            machines,
            held: (0..count).map(|_| Vec::new()).collect(),
            network: Network::new(
                count,
                network_profile,
                R::FIFO || network_profile.connections,
                seed,
            ),
            message_slab: Slab::default(),
            out: Vec::new(),
            triggers: Triggers::default(),
            notes: Vec::new(),
            traces: Vec::new(),
            watch,
            invariant_violation: None,
            survives_a_lost_disk: true,
            view_changed: false,
            hash: RollingHash::default(),
            events: 0,
            taps: Recorders::default(),
            play: None,
            delivered: 0,
            fsyncs: 0,
            cluster,
            rng: stream(seed, "world"),
        }
    }

    pub(crate) fn now(&self) -> u64 {
        self.now
    }

    pub(crate) fn traffic(&self) -> PacketCounts {
        PacketCounts {
            sent: self.network.sent,
            lost: self.network.lost,
        }
    }

    /// All nodes, in order.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = Node> + use<R, A> {
        (1..=self.machines.len() as u16).map(Node)
    }

    /// A node's replica, if its process is running or paused.
    pub(crate) fn replica(&self, node: Node) -> Option<&R> {
        self.machines
            .get(usize::from(node.0) - 1)?
            .driver
            .as_ref()
            .map(Driver::replica)
    }

    pub(crate) fn is_up(&self, node: Node) -> bool {
        self.replica(node).is_some()
    }

    /// The node that claims to lead the highest term, ignoring paused nodes.
    pub(crate) fn leader(&self) -> Option<(Node, u64)> {
        let claims = self
            .nodes()
            .zip(&self.machines)
            .filter(|(_, machine)| !machine.paused)
            .filter_map(|(node, machine)| Some((node, machine.claim?)));
        claims.max_by_key(|(_, term)| *term)
    }

    /// All nodes that claim to lead, in any term.
    pub(crate) fn claimants(&self) -> Vec<Node> {
        let claims = self
            .nodes()
            .zip(&self.machines)
            .filter(|(_, machine)| machine.claim.is_some());
        claims.map(|(node, _)| node).collect()
    }

    /// The mutant's counters, summed over all nodes and incarnations.
    pub(crate) fn mutant_counts(&self) -> MutantCounts {
        let mut sum = MutantCounts::default();
        for machine in &self.machines {
            let counts = machine.mutant_counts();
            sum.reached += counts.reached;
            sum.differed += counts.differed;
        }
        sum
    }

    /// The marks that were reached, over all nodes and incarnations.
    pub(crate) fn marks(&self) -> Marks {
        let reached = self.machines.iter().map(SimulatedNode::marks);
        reached.fold(Marks::default(), Marks::and)
    }

    fn machine(&self, node: Node) -> &SimulatedNode<R> {
        &self.machines[usize::from(node.0) - 1]
    }

    fn machine_mut(&mut self, node: Node) -> &mut SimulatedNode<R> {
        &mut self.machines[usize::from(node.0) - 1]
    }

    /// Schedules an alarm for the environment.
    pub(crate) fn set_alarm(&mut self, at: u64, alarm: A) {
        self.agenda.plan(at.max(self.now), PlannedEvent::Alarm(alarm));
    }

    /// Schedules the arrival of a client request.
    pub(crate) fn plan_request(&mut self, at: u64, node: Node, ticket: u64, request: Request) {
        let node = node.0 - 1;
        self.agenda.plan(
            at,
            PlannedEvent::Ask {
                node,
                ticket,
                request: Box::new(request),
            },
        );
    }

    /// Applies the full network and disk profile. Until then, the cluster can elect its first leader undisturbed.
    pub(crate) fn begin_disturbances(&mut self) {
        self.calm = false;
        self.network.calm = false;
        if self.network_profile.clog_every_ms > 0 {
            self.clog_link();
        }
    }

    /// Returns to the fault-free profile, disarms all triggers and heals their faults.
    pub(crate) fn end_disturbances(&mut self) {
        self.calm = true;
        self.network.calm_down();
        // The convergence bound starts now, so no connection may stay blocked behind a delayed packet.
        if !R::FIFO && R::agrees_within(&self.cluster).is_some() {
            self.network.drop_connections();
        }
        self.disarm_triggers();
    }

    /// Reseeds the network, the machines and the replicas.
    pub(crate) fn reseed(&mut self, seed: u64) {
        self.seed = seed;
        self.rng = stream(seed, "world");
        self.network.reseed(seed);
        for (number, machine) in (1..).zip(&mut self.machines) {
            machine.rng = stream(seed, &format!("machine/{number}"));
            let incarnation = machine.incarnation;
            if let Some(driver) = &mut machine.driver {
                driver.reseed(stream(seed, &format!("node/{number}/{incarnation}/anew")));
            }
        }
    }

    /// Follows a script from now on.
    pub(crate) fn follow_script(&mut self, script: &Script) {
        self.play = Some(ScriptPlayer::new(script, self.machines.len()));
        for (timer, firing) in script.timers.iter().enumerate() {
            let node = firing.node.0 - 1;
            // A due timer fires one nanosecond after it is permitted.
            let at = self.now + firing.at_ns.saturating_sub(1);
            self.agenda.plan(at, PlannedEvent::Permit { timer, node });
        }
        for scripted_fault in &script.faults {
            let (node, what) = (scripted_fault.node.0 - 1, scripted_fault.what);
            let at = self.now + scripted_fault.at_ns;
            self.agenda.plan(at, PlannedEvent::MachineFault { node, what });
        }
    }

    /// Executes the next event. Returns `None` if the queue is empty.
    pub(crate) fn next(&mut self) -> Option<EventResult<A>> {
        let (at, planned) = self.agenda.next()?;
        debug_assert!(at >= self.now, "time never goes back");
        self.now = at;
        self.events += 1;
        self.traces.clear();
        self.hash.mix_word(at);
        if let Some(node) = planned.concerns() {
            if self.machines[usize::from(node)].paused {
                self.held[usize::from(node)].push(planned);
                return Some(EventResult::Nothing);
            }
            self.hash.mix_word(u64::from(node));
        }
        Some(match planned {
            PlannedEvent::Deliver {
                from,
                to,
                life,
                nth,
                slot,
            } => self.deliver((from, to), (life, nth), slot),
            PlannedEvent::PollTimers { node } => self.poll_timers(usize::from(node)),
            PlannedEvent::Disconnected { node, peer } => {
                self.on_disconnected(usize::from(node), usize::from(peer))
            }
            PlannedEvent::Synced {
                node,
                incarnation,
                lsn,
            } => self.on_synced(usize::from(node), incarnation, lsn),
            PlannedEvent::Ask {
                node,
                ticket,
                request,
            } => self.on_request(usize::from(node), ticket, *request),
            PlannedEvent::Boot { node, incarnation } => self.boot(usize::from(node), incarnation),
            PlannedEvent::Clog => {
                self.clog_link();
                EventResult::Nothing
            }
            PlannedEvent::HealTrigger { trigger, node } => {
                self.heal_trigger(trigger, Node(node + 1));
                EventResult::Nothing
            }
            PlannedEvent::Permit { timer, node } => {
                let index = usize::from(node);
                if let Some(play) = &mut self.play {
                    play.permit_timer(index, timer);
                }
                self.schedule_timer_poll(index);
                EventResult::Nothing
            }
            PlannedEvent::MachineFault { node, what } => self.apply_scripted_fault(usize::from(node), what),
            PlannedEvent::Alarm(alarm) => EventResult::Alarm(alarm),
        })
    }

    fn deliver(&mut self, (from, to): (u16, u16), (life, nth): (u32, u32), slot: u32) -> EventResult<A> {
        let Some(message) = self.message_slab.remove(slot) else {
            return EventResult::Nothing;
        };
        let index = usize::from(to);
        let machine = &self.machines[index];
        let same = machine.incarnation == life || !self.network.connected;
        let listens = machine.driver.is_some() && same;
        if let Some(message_log) = &mut self.taps.messages {
            message_log.on_arrived(self.now, from, to, listens);
        }
        if !listens {
            if self.network.connected {
                self.disconnect(usize::from(from), index);
            }
            return EventResult::Nothing;
        }
        self.delivered += 1;
        if let Some(play) = &mut self.play {
            play.on_arrived(self.now, usize::from(from), index, variant_name(&message));
        }
        let from = NodeId(from + 1);
        if let Some(transcript) = &mut self.taps.transcript {
            let sent = transcript.in_flight.remove(&slot);
            let topic = if sent.is_some_and(|(_, is_copy)| is_copy) {
                Topic::Duplicate
            } else {
                Topic::Received
            };
            self.describe_data(index, topic(Node(from.0)), &message, sent.map(|(event, _)| event));
        }
        if self.taps.turn_log.is_some() {
            let (from, name) = (Node(from.0), variant_name(&message));
            self.log_turn(index, TurnKind::Message { from, name, nth });
        }
        self.step(index, |driver, clocks, out| {
            driver.step(Event::Message { from, message }, clocks, out);
        })
    }

    fn clog_link(&mut self) {
        if self.calm {
            return;
        }
        self.network.clog_links(self.now);
        let wait = draw_exponential(
            &mut self.rng,
            u64::from(self.network_profile.clog_every_ms) * MILLISECOND,
        );
        self.agenda.plan(self.now + wait, PlannedEvent::Clog);
    }

    /// Applies a packet fault to a link, or cuts it if `packets` is `None`.
    pub(crate) fn impair_link(&mut self, fault: u32, link: Link, packets: Option<Packets>) {
        let (from, to) = ends(link);
        self.network.impair_link(fault, from, to, packets);
    }

    /// How many packets of a link a fault has hit.
    pub(crate) fn count_hits(&self, fault: u32, link: Link) -> u64 {
        let (from, to) = ends(link);
        self.network.count_hits(fault, from, to)
    }

    /// Removes a fault from a link.
    pub(crate) fn restore_link(&mut self, fault: u32, link: Link) {
        let (from, to) = ends(link);
        self.network.restore_link(fault, from, to);
    }

    /// Adds a line to the transcript, if there is one.
    #[inline]
    fn describe(&mut self, index: usize, topic: Topic, text: impl FnOnce(&Self) -> String) {
        if self.taps.transcript.is_some() {
            self.transcribe(|world| TranscriptLine {
                event: world.events,
                at_ns: world.now,
                node: Node(index as u16 + 1),
                topic,
                text: text(world),
                data: None,
                cause: None,
                narration: None,
            });
        }
    }

    /// Adds a message, request or record to the transcript.
    #[inline]
    fn describe_data(
        &mut self,
        index: usize,
        topic: Topic,
        data: &impl serde::Serialize,
        cause: Option<u64>,
    ) {
        if self.taps.transcript.is_some() {
            self.transcribe(|world| TranscriptLine {
                topic,
                cause,
                ..TranscriptLine::from_step(
                    world.events,
                    world.now,
                    Node(index as u16 + 1),
                    Datum::new(data),
                    None,
                )
            });
        }
    }

    #[cold]
    fn describe_response(&mut self, index: usize, ticket: u64, response: &Response) {
        let request = self
            .taps
            .transcript
            .as_mut()
            .and_then(|transcript| transcript.requests.remove(&ticket));
        let (cause, request) = request.unzip();
        let result = match &response.result {
            Ok(reply) => format!("ok, {}", in_words(&reply.value)),
            Err(failure) => in_words(failure),
        };
        self.transcribe(|world| TranscriptLine {
            topic: Topic::Response,
            text: format!(
                "responds to {}: {result}",
                request.as_deref().unwrap_or("a request")
            ),
            cause,
            ..TranscriptLine::from_step(
                world.events,
                world.now,
                Node(index as u16 + 1),
                Datum::new(&response.result),
                None,
            )
        });
    }

    /// Adds a protocol step to the transcript.
    #[inline]
    fn describe_step(&mut self, index: usize, step: impl FnOnce() -> (Datum, Option<Narration>)) {
        if self.taps.transcript.is_some() {
            self.transcribe(|world| {
                let (step, narration) = step();
                TranscriptLine::from_step(world.events, world.now, Node(index as u16 + 1), step, narration)
            });
        }
    }

    /// Transcripts are rare, so this stays off the hot path.
    #[cold]
    #[inline(never)]
    fn transcribe(&mut self, line: impl FnOnce(&Self) -> TranscriptLine) {
        let wanted = |transcript: &Transcript| (transcript.from..transcript.to).contains(&self.events);
        let line = self
            .taps
            .transcript
            .as_ref()
            .is_some_and(wanted)
            .then(|| line(self));
        if let Some(transcript) = &mut self.taps.transcript {
            transcript.lines.extend(line);
        }
    }
}

fn ends(link: Link) -> (usize, usize) {
    (usize::from(link.from.0) - 1, usize::from(link.to.0) - 1)
}

/// All links from and to a node.
fn links_around(node: Node, nodes: impl Iterator<Item = Node>) -> Vec<Link> {
    nodes
        .filter(|other| *other != node)
        .flat_map(|other| {
            [
                Link {
                    from: node,
                    to: other,
                },
                Link {
                    from: other,
                    to: node,
                },
            ]
        })
        .collect()
}
