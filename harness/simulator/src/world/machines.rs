//! Machine faults: starting, killing and pausing processes, stalling disks and skewing clocks.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use perjury_nemesis::{ClockFault, Node};
use perjury_systems::driver::Driver;
use perjury_systems::replica::{Lsn, NodeId, Replica};

use super::chance::draw_below;
use super::turns::LockstepEvent;
use super::{
    CrashSurvival, EventResult, MILLISECOND, PlannedEvent, Topic, TriggeredFault, World, WorldNotice,
};
use crate::script::ScriptedFaultKind;

impl<R: Replica, A> World<R, A> {
    /// Corrupts or wipes a stopped node's disk, if the protocol claims to tolerate that.
    pub(super) fn damage_disk(&mut self, index: usize, damage: TriggeredFault) {
        let node = NodeId(index as u16 + 1);
        if !self.survives_a_lost_disk || !self.votes_without(Node(node.0)) {
            return;
        }
        let others = || {
            self.machines
                .iter()
                .enumerate()
                .filter(|(other, _)| *other != index)
        };
        match damage {
            TriggeredFault::Rot
                if others().all(|(_, machine)| !machine.disk.is_corrupt() && !machine.wiped) =>
            {
                self.corrupt_record(index);
            }
            TriggeredFault::Wipe
                if self.machines.len() > 2 && self.machines.iter().all(|machine| !machine.wiped) =>
            {
                if self.machines.iter().any(|machine| machine.disk.is_corrupt()) {
                    return;
                }
                let machine = &mut self.machines[index];
                machine.wiped = true;
                machine.disk.wipe();
                self.watch.on_wiped(node);
                if let Some(turn_log) = &mut self.taps.turn_log {
                    turn_log
                        .events
                        .push((self.now, LockstepEvent::Wipe { node: Node(node.0) }));
                }
                self.describe(index, Topic::Fault, |_| "loses its disk".to_owned());
            }
            _ => {}
        }
    }

    /// Whether every known configuration has a voting majority without this node.
    fn votes_without(&self, node: Node) -> bool {
        let votes = |voter: &&Node| **voter != node && self.has_a_vote(**voter);
        let configurations = self.configurations();
        let mut needed = configurations.iter().filter(|voters| voters.contains(&node));
        needed.all(|voters| 2 * voters.iter().filter(votes).count() > voters.len())
    }

    /// A wiped node that never regained its vote, and a configuration of at most two voters that includes it. A
    /// membership change in progress can lead there, and no protocol can then make progress.
    pub(crate) fn lost_and_needed(&self) -> Option<(Node, Vec<Node>)> {
        let wiped = |node: &Node| self.machine(*node).wiped;
        let lost = self.nodes().find(wiped)?;
        if self.inspect_replica(lost, R::may_vote).unwrap_or_default() {
            return None;
        }
        configuration_needing(lost, self.configurations()).map(|voters| (lost, voters))
    }

    /// Keeps a node from starting until `unbar_node`.
    pub(crate) fn bar_node(&mut self, node: Node) {
        self.machine_mut(node).barred = true;
    }

    /// Allows a node to start again.
    pub(crate) fn unbar_node(&mut self, node: Node) {
        self.machine_mut(node).barred = false;
    }

    /// Whether a node crashed on its own.
    pub(crate) fn is_dead(&self, node: Node) -> bool {
        self.machine(node).dead
    }

    /// The voters of each configuration that any node knows of.
    pub(crate) fn configurations(&self) -> BTreeSet<Vec<Node>> {
        let known = |node| self.configurations_known_to(node);
        self.nodes().flat_map(known).collect()
    }

    /// The voters of each configuration that a node knows, or would know after a restart.
    pub(crate) fn configurations_known_to(&self, node: Node) -> Vec<Vec<Node>> {
        let nodes = |voters: Vec<NodeId>| voters.into_iter().map(|voter| Node(voter.0)).collect();
        let configurations = self.inspect_replica(node, R::quorums_of).unwrap_or_default();
        configurations.into_iter().map(nodes).collect()
    }

    /// Whether a node counts towards a majority: its disk is registered and was never wiped.
    pub(crate) fn has_a_vote(&self, node: Node) -> bool {
        !self.machine(node).wiped && self.inspect_replica(node, R::may_vote).unwrap_or_default()
    }

    /// Inspects a node's replica. If the node is down, recovers a temporary one from disk; `None` if that panics.
    fn inspect_replica<T>(&self, node: Node, see: impl Fn(&R) -> T) -> Option<T> {
        let machine = self.machine(node);
        if let Some(driver) = &machine.driver {
            return Some(see(driver.replica()));
        }
        let rng = machine.rng.clone();
        let clocks = machine.clock.read(self.now);
        let mut out = Vec::new();
        // The outputs of this recovery are discarded.
        let recovered = catch_unwind(AssertUnwindSafe(|| {
            Driver::<R>::recover(
                &self.cluster,
                NodeId(node.0),
                machine.disk.read(),
                rng,
                clocks,
                &mut out,
            )
        }));
        recovered.ok().map(|driver| see(driver.replica()))
    }

    /// The reason why a node is unavailable, if known.
    pub(crate) fn obstacle(&self, node: Node) -> Option<String> {
        let machine = self.machine(node);
        match &machine.driver {
            Some(driver) => driver.obstacle(),
            None if machine.disk.is_corrupt() => Some("it did not start: its log is corrupt".to_owned()),
            None => Some("it did not start: its process is not running".to_owned()),
        }
    }

    /// Why a node of a stalled majority is unavailable, or else its role and progress.
    pub(crate) fn explain_stall(&self, node: Node) -> Option<String> {
        self.obstacle(node).or_else(|| {
            let status = self.machine(node).driver.as_ref()?.replica().status();
            let role = match status.leader {
                Some(leader) if leader == status.node => "it leads".to_owned(),
                Some(leader) => format!("it follows {leader}"),
                None => "it knows no leader".to_owned(),
            };
            Some(format!(
                "{role} (term {}, committed {}, applied {})",
                status.term, status.committed, status.applied
            ))
        })
    }

    /// Starts a node's process after `after` nanoseconds plus its boot time.
    pub(crate) fn start(&mut self, node: Node, after: u64) {
        let boot = u64::from(self.network_profile.boot_ms) * MILLISECOND;
        let incarnation = self.machine(node).incarnation;
        let takes = boot / 2 + draw_below(&mut self.machine_mut(node).rng, boot);
        let at = self.now + after + takes;
        self.agenda.plan(
            at,
            PlannedEvent::Boot {
                node: node.0 - 1,
                incarnation,
            },
        );
    }

    /// Kills a node's process, if it is running. Returns the number of lost writes.
    pub(crate) fn kill(&mut self, node: Node, keep: CrashSurvival) -> Option<u64> {
        let index = usize::from(node.0) - 1;
        self.machines[index].driver.as_ref()?;
        self.kill_at(index, keep);
        match self.notes.pop() {
            Some(WorldNotice::Killed { lost, .. }) => Some(lost),
            _ => None,
        }
    }

    pub(super) fn kill_at(&mut self, index: usize, keep: CrashSurvival) {
        let machine = &mut self.machines[index];
        let kept = match keep {
            CrashSurvival::Nothing => 0,
            CrashSurvival::Prefix => {
                let unsynced = machine.disk.count_unsynced();
                draw_below(&mut machine.rng, unsynced + 1)
            }
        };
        if let Some(recording) = &mut self.taps.recording {
            let what = ScriptedFaultKind::Crash { keeps: kept };
            recording
                .faults
                .push((self.now + 1, Node(index as u16 + 1), what));
        }
        self.end_process(index, kept);
    }

    /// Applies a scripted fault to a machine.
    pub(super) fn apply_scripted_fault<B>(
        &mut self,
        index: usize,
        what: ScriptedFaultKind,
    ) -> EventResult<B> {
        match what {
            ScriptedFaultKind::Crash { keeps } if self.machines[index].driver.is_some() => {
                self.end_process(index, keeps)
            }
            ScriptedFaultKind::Start => {
                let incarnation = self.machines[index].incarnation;
                return self.boot(index, incarnation);
            }
            ScriptedFaultKind::Stall { for_ns } => {
                let until = self.now + for_ns;
                self.stall_disk(Node(index as u16 + 1), until);
            }
            ScriptedFaultKind::Crash { .. } => {}
        }
        EventResult::Nothing
    }

    /// Stops a process. The first `kept` unsynced writes survive.
    fn end_process(&mut self, index: usize, kept: u64) {
        if let Some(turn_log) = &mut self.taps.turn_log {
            let node = Node(index as u16 + 1);
            turn_log
                .events
                .push((self.now, LockstepEvent::Kill { node, keeps: kept }));
        }
        let end = self.machines[index].disk.durable().0.saturating_add(kept);
        self.describe_unsynced(index, |at| {
            Some(if at.0 <= end {
                Topic::Durable
            } else {
                Topic::Discarded
            })
        });
        let machine = &mut self.machines[index];
        let lost = machine.disk.crash(kept);
        for ticket in machine.stop() {
            self.notes.push(WorldNotice::Reset { ticket });
        }
        machine.claim = None;
        if self.network.connected {
            for peer in (0..self.machines.len()).filter(|peer| *peer != index) {
                self.disconnect(index, peer);
            }
        }
        self.watch.on_stopped(NodeId(index as u16 + 1));
        for held in std::mem::take(&mut self.held[index]) {
            match held {
                PlannedEvent::Ask { ticket, .. } => self.notes.push(WorldNotice::Reset { ticket }),
                PlannedEvent::Boot { .. } | PlannedEvent::Disconnected { .. } => {
                    self.agenda.plan(self.now, held)
                }
                PlannedEvent::Deliver { slot, .. } => drop(self.message_slab.remove(slot)),
                _ => {}
            }
        }
        self.view_changed = true;
        let node = Node(index as u16 + 1);
        self.describe(index, Topic::Fault, |_| {
            format!("is killed and loses {lost} writes")
        });
        self.notes.push(WorldNotice::Killed { node, lost });
    }

    /// Describes what becomes of a node's unsynced records. Bundled protocols record steps for that.
    pub(super) fn describe_unsynced(&mut self, index: usize, topic: impl Fn(Lsn) -> Option<Topic>) {
        if R::USER_DEFINED && self.taps.transcript.is_some() {
            let records = self.machines[index].disk.unsynced();
            let records: Vec<_> = records
                .filter_map(|(at, record)| Some((topic(*at)?, record.clone())))
                .collect();
            for (topic, record) in records {
                self.describe_data(index, topic, &record, None);
            }
        }
    }

    /// Kills a node during its next step, after a random prefix of the step's outputs. All unsynced writes are lost.
    pub(crate) fn kill_during_next_step(&mut self, node: Node) {
        self.machine_mut(node).kill_in_next_step = true;
    }

    /// How many writes of a node are not durable.
    pub(crate) fn count_unsynced(&self, node: Node) -> u64 {
        self.machine(node).disk.count_unsynced()
    }

    /// Stalls a node's fsyncs until `until`.
    pub(crate) fn stall_disk(&mut self, node: Node, until: u64) {
        if let Some(recording) = &mut self.taps.recording {
            let for_ns = until - self.now;
            recording
                .faults
                .push((self.now, node, ScriptedFaultKind::Stall { for_ns }));
        }
        let disk = &mut self.machine_mut(node).disk;
        disk.stalled_until = disk.stalled_until.max(until);
    }

    /// Delays each of a node's fsyncs by a mean of `by` nanoseconds.
    pub(crate) fn slow_disk(&mut self, node: Node, by: u64) {
        self.machine_mut(node).disk.slowed_by = by;
    }

    /// Undoes `slow_disk`. Returns the number of delayed fsyncs.
    pub(crate) fn restore_disk_speed(&mut self, node: Node) -> u64 {
        let disk = &mut self.machine_mut(node).disk;
        disk.slowed_by = 0;
        std::mem::take(&mut disk.slow_syncs)
    }

    /// Fills or frees a node's disk. A write to a full disk stops the node.
    pub(crate) fn fill_disk(&mut self, node: Node, full: bool) {
        self.machine_mut(node).disk.full = full;
    }

    /// Kills a node, corrupts a log record and restarts the node. Returns whether a record was corrupted.
    pub(crate) fn corrupt_disk(&mut self, node: Node) -> bool {
        let ran = self.kill(node, CrashSurvival::Prefix).is_some();
        if ran && let Some(recording) = &mut self.taps.recording {
            // The script's plan already has this fault.
            recording.faults.pop();
        }
        let corrupted = !self.machine(node).disk.is_corrupt() && self.corrupt_record(usize::from(node.0) - 1);
        if ran {
            self.start(node, 0);
        }
        corrupted
    }

    fn corrupt_record(&mut self, index: usize) -> bool {
        if let Some(turn_log) = &mut self.taps.turn_log {
            turn_log.obstacle = Some("a log record is corrupted");
        }
        let machine = &mut self.machines[index];
        machine.disk.corrupt_record(&mut machine.rng)
    }

    /// Repairs the corrupt record on a node's disk.
    pub(crate) fn restore_disk(&mut self, node: Node) {
        self.machine_mut(node).disk.restore();
    }

    /// Pauses a node's process. Its clocks keep running, and its events are deferred.
    pub(crate) fn pause(&mut self, node: Node) -> bool {
        let machine = self.machine_mut(node);
        let pauses = machine.driver.is_some() && !machine.paused;
        if pauses {
            machine.paused = true;
            self.view_changed = true;
        }
        pauses
    }

    /// Resumes a paused node. Its deferred events run at once, in order, with its timers at a random position.
    pub(crate) fn resume(&mut self, node: Node) {
        let index = usize::from(node.0) - 1;
        if !std::mem::take(&mut self.machines[index].paused) {
            return;
        }
        self.view_changed = true;
        let now = self.now;
        let held = std::mem::take(&mut self.held[index]);
        let timers = draw_below(&mut self.machines[index].rng, held.len() as u64 + 1);
        let mut polled = false;
        for (position, deferred) in (0u64..).zip(held) {
            if position == timers {
                polled = true;
                self.poll_timers_now(index);
            }
            if !matches!(deferred, PlannedEvent::PollTimers { .. }) {
                self.agenda.plan(now, deferred);
            }
        }
        if !polled {
            self.poll_timers_now(index);
        }
    }

    fn poll_timers_now(&mut self, index: usize) {
        self.machines[index].timer_poll_at = self.now;
        self.agenda
            .plan(self.now, PlannedEvent::PollTimers { node: index as u16 });
    }

    /// The number of events deferred for a paused node.
    pub(crate) fn count_held(&self, node: Node) -> usize {
        self.held[usize::from(node.0) - 1].len()
    }

    /// Skews a node's clocks.
    pub(crate) fn set_clock_fault(&mut self, node: Node, skew: ClockFault) {
        let now = self.now;
        let machine = self.machine_mut(node);
        machine.clock.set_fault(now, skew);
        self.replan_timers(node);
    }

    /// Heals a node's clocks. Returns the number of steps that it took under skew.
    pub(crate) fn clear_clock_fault(&mut self, node: Node) -> u64 {
        let now = self.now;
        self.machine_mut(node).clock.clear_fault(now);
        self.replan_timers(node)
    }

    /// Reschedules timers after a change of the clock's rate. Returns and resets `steps_on_clock`.
    fn replan_timers(&mut self, node: Node) -> u64 {
        let index = usize::from(node.0) - 1;
        self.machines[index].timer_poll_at = u64::MAX;
        self.schedule_timer_poll(index);
        std::mem::take(&mut self.machines[index].steps_on_clock)
    }
}

/// A configuration that has no majority without `node`.
fn configuration_needing(node: Node, configurations: BTreeSet<Vec<Node>>) -> Option<Vec<Node>> {
    let few = |voters: &Vec<Node>| voters.len() <= 2 && voters.contains(&node);
    configurations.into_iter().find(few)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_voter_configuration_needs_both_voters() {
        let configurations = |all: &[&[u16]]| -> BTreeSet<Vec<Node>> {
            let nodes = |voters: &&[u16]| voters.iter().map(|node| Node(*node)).collect();
            all.iter().map(nodes).collect()
        };
        let shrinking = configurations(&[&[1, 3, 4], &[3, 4]]);
        let two = vec![Node(3), Node(4)];
        assert_eq!(configuration_needing(Node(3), shrinking.clone()), Some(two));
        assert_eq!(configuration_needing(Node(1), shrinking), None);
        assert_eq!(
            configuration_needing(Node(3), configurations(&[&[1, 3, 4]])),
            None
        );
    }
}
