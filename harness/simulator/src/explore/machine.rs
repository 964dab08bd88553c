//! One node: the real replica code, its disk and its history. A step handles one event to completion.

use std::fmt::Write;
use std::time::Duration;

use perjury_systems::driver::{Clocks, Driver};
use perjury_systems::invariants::InvariantViolation;
use perjury_systems::replica::{Cluster, Durable, Event, LogWrite, Lsn, NodeId, Output, RequestId};
use perjury_systems::{Request, Response};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::bounds::{Bounds, DiskModel};
use super::system::{Explored, ObservedStep, TimerPurpose};

/// The clocks are fixed at an arbitrary nonzero time.
const CLOCKS: Clocks = (Duration::from_secs(1000), Duration::from_secs(1000));

/// The constants of all nodes and states.
#[derive(Debug)]
pub(super) struct ExploreConfig {
    pub(super) cluster: Cluster,
    pub(super) bounds: Bounds,
}

/// An input of a node.
#[derive(Clone, Debug)]
pub(super) enum MachineInput<R: Explored> {
    /// A message arrives.
    Message(NodeId, R::Message),
    /// A timer fires.
    Timer(R::Timer),
    /// A client's request arrives.
    Request(RequestId, Request),
    /// An fsync makes everything durable.
    Sync,
    /// A crash that keeps this many unsynced writes. The node restarts at once, since being down is equivalent to not
    /// being scheduled.
    Crash(usize),
}

#[derive(Clone, Debug)]
pub(super) struct ExploredNode<R: Explored> {
    driver: Driver<R>,
    disk: Durable<R::Record>,
    tail: Vec<(Lsn, LogWrite<R>)>,
    pub(super) own: R::Own,
    /// The number of crashes, which seeds the node's RNG.
    incarnation: u8,
}

#[derive(Debug)]
pub(super) struct StepResult<R: Explored> {
    pub(super) machine: ExploredNode<R>,
    pub(super) sent: Vec<(NodeId, R::Message)>,
    pub(super) answers: Vec<(RequestId, Response)>,
    /// A snapshot after each call of the replica that recorded traces.
    pub(super) snapshots: Vec<ReplicaSnapshot<R>>,
    /// The first violation of a per-node invariant.
    pub(super) invariant_violation: Option<InvariantViolation>,
}

/// A replica right after it was called.
#[derive(Debug)]
pub(super) struct ReplicaSnapshot<R: Explored> {
    /// The node's history before the call.
    pub(super) before: R::Own,
    pub(super) replica: R,
    pub(super) traces: Vec<R::Trace>,
    pub(super) durable: Lsn,
    /// Whether this call started the process.
    pub(super) restarted: bool,
}

impl<R: Explored> ExploredNode<R> {
    /// A node that starts for the first time.
    pub(super) fn boot(world: &ExploreConfig, me: NodeId) -> StepResult<R> {
        let disk = Durable::default();
        Self::start(world, me, disk, R::own(), 0)
    }

    fn start(
        world: &ExploreConfig,
        me: NodeId,
        disk: Durable<R::Record>,
        own: R::Own,
        incarnation: u8,
    ) -> StepResult<R> {
        let rng = ChaCha8Rng::seed_from_u64(u64::from(incarnation));
        let mut out = Vec::new();
        let driver = Driver::recover(&world.cluster, me, disk.clone(), rng, CLOCKS, &mut out);
        let machine = ExploredNode {
            driver,
            disk,
            tail: Vec::new(),
            own,
            incarnation,
        };
        let mut stepped = StepResult::nothing(machine);
        stepped.carry_out(me, out, true);
        stepped.sync_if_instant(world, me);
        stepped
    }

    /// Applies an input to a copy of this node.
    pub(super) fn step(&self, world: &ExploreConfig, me: NodeId, input: MachineInput<R>) -> StepResult<R> {
        let mut machine = self.clone();
        let mut out = Vec::new();
        match input {
            MachineInput::Message(from, message) => {
                machine
                    .driver
                    .step(Event::Message { from, message }, CLOCKS, &mut out);
            }
            MachineInput::Timer(timer) => machine.driver.fire_one(timer, CLOCKS, &mut out),
            MachineInput::Request(id, request) => {
                machine
                    .driver
                    .step(Event::Request { id, request }, CLOCKS, &mut out);
            }
            MachineInput::Sync => {
                let all = machine.tail.len();
                machine.persist(all);
                let end = machine.disk.end;
                machine.driver.on_durable(end, CLOCKS, &mut out);
            }
            MachineInput::Crash(kept) => {
                machine.persist(kept);
                let ExploredNode {
                    mut disk,
                    mut own,
                    incarnation,
                    ..
                } = machine;
                renumber_log(&mut disk);
                R::stop(&mut own, me);
                return Self::start(world, me, disk, own, incarnation + 1);
            }
        }
        let mut stepped = StepResult::nothing(machine);
        stepped.carry_out(me, out, false);
        stepped.sync_if_instant(world, me);
        stepped
    }

    /// Makes the first `count` unsynced writes durable.
    fn persist(&mut self, count: usize) {
        for (lsn, what) in self.tail.drain(..count) {
            self.disk.end = lsn;
            match what {
                LogWrite::Record(record) => self.disk.records.push((lsn, record)),
                LogWrite::Snapshot(bytes) => self.disk.snapshot = Some((lsn, bytes)),
            }
        }
        R::compact(&mut self.disk);
    }

    /// How many writes are not durable.
    pub(super) fn count_unsynced(&self) -> usize {
        self.tail.len()
    }

    /// The armed timers that may fire, sorted.
    pub(super) fn timers(&self) -> Vec<(R::Timer, TimerPurpose)> {
        let armed = self.driver.armed_timers();
        let mut timers: Vec<_> = armed
            .filter_map(|timer| R::pace(timer).map(|pace| (timer, pace)))
            .collect();
        timers.sort_unstable_by_key(|(timer, _)| *timer);
        timers
    }

    /// Writes the text that identifies this node state.
    pub(super) fn write_state(&self, bounds: &Bounds, out: &mut String) -> std::fmt::Result {
        let durable = self.driver.durable_until();
        self.driver.replica().write_state(durable, out)?;
        R::write_own(&self.own, out)?;
        for (timer, _) in self.timers() {
            write!(out, "|{timer:?}")?;
        }
        for (after, output) in self.driver.gated_outputs() {
            write!(out, "|{} {output:?}", after.0.saturating_sub(durable.0))?;
        }
        for (_, written) in &self.tail {
            write!(out, "|{written:?}")?;
        }
        // The disk's contents matter only after a crash.
        if bounds.crashes > 0 {
            let snapshot = self.disk.snapshot.as_ref().map(|(_, bytes)| bytes);
            write!(out, "|{} {snapshot:?}", self.incarnation)?;
            for (_, record) in &self.disk.records {
                write!(out, "|{record:?}")?;
            }
        }
        Ok(())
    }
}

/// Renumbers log positions from 1, since only their order matters.
fn renumber_log<Record>(disk: &mut Durable<Record>) {
    let mut positions: Vec<&mut Lsn> = disk.records.iter_mut().map(|(lsn, _)| lsn).collect();
    positions.extend(disk.snapshot.iter_mut().map(|(lsn, _)| lsn));
    positions.sort_unstable();
    disk.end = Lsn(positions.len() as u64);
    for (place, position) in positions.into_iter().enumerate() {
        *position = Lsn(place as u64 + 1);
    }
}

impl<R: Explored> StepResult<R> {
    fn nothing(machine: ExploredNode<R>) -> Self {
        StepResult {
            machine,
            sent: Vec::new(),
            answers: Vec::new(),
            snapshots: Vec::new(),
            invariant_violation: None,
        }
    }

    /// Under `DiskModel::Instant`, syncs all writes within the same step.
    fn sync_if_instant(&mut self, world: &ExploreConfig, me: NodeId) {
        while world.bounds.disk == DiskModel::Instant && !self.machine.tail.is_empty() {
            let all = self.machine.tail.len();
            self.machine.persist(all);
            let mut out = Vec::new();
            let end = self.machine.disk.end;
            self.machine.driver.on_durable(end, CLOCKS, &mut out);
            self.carry_out(me, out, false);
        }
    }

    fn carry_out(&mut self, node: NodeId, out: Vec<Output<R>>, restarted: bool) {
        let mut traces = Vec::new();
        for output in out {
            match output {
                Output::Write { lsn, what } => self.machine.tail.push((lsn, what)),
                Output::Release(before) => {
                    let end = self.machine.disk.end;
                    let kept = |lsn: Lsn| lsn >= before || lsn > end;
                    self.machine.disk.records.retain(|(lsn, _)| kept(*lsn));
                }
                Output::Send { to, message } => self.sent.push((to, message)),
                Output::Reply { id, response } => self.answers.push((id, response)),
                Output::Trace(trace) => traces.push(trace),
            }
        }
        let before = self.machine.own.clone();
        let (replica, durable) = (self.machine.driver.replica(), self.machine.driver.durable_until());
        let observed = ObservedStep {
            node,
            replica,
            traces: &traces,
            durable,
        };
        let checked = R::check_own(&mut self.machine.own, observed);
        if let Err(invariant_violation) = checked {
            self.invariant_violation.get_or_insert(invariant_violation);
        }
        if !traces.is_empty() {
            self.snapshots.push(ReplicaSnapshot {
                before,
                replica: self.machine.driver.replica().clone(),
                traces,
                durable,
                restarted,
            });
        }
    }
}
