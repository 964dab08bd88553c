//! Runs the steps of nodes and executes their outputs.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use perjury_nemesis::{Node, stream};
use perjury_systems::api::Request;
use perjury_systems::driver::{Clocks, Driver};
use perjury_systems::invariants::InvariantViolation;
use perjury_systems::replica::{Event, Lsn, NodeId, Output, Replica, RequestId};
use perjury_systems::vec_map::VecMap;
use perjury_systems::wal::Decoder;

use super::chance::{MILLION, draw_below, hash_uniform, heavy_tailed_of};
use super::network::BrokenConnection;
use super::node::{SimulatedNode, panic_message};
use super::turns::{LockstepEvent, Turn, TurnKind, TurnLog, effect_hash};
use super::{
    CrashSurvival, EventResult, MICROSECOND, MILLISECOND, PlannedEvent, Topic, TriggeredFault, World,
    WorldNotice,
};
use crate::datum::{Datum, in_words, variant_name};
use crate::script::ScriptedFaultKind;

impl<R: Replica, A> World<R, A> {
    pub(super) fn poll_timers(&mut self, index: usize) -> EventResult<A> {
        let now = self.now;
        let machine = &mut self.machines[index];
        // A stale poll: it belongs to a previous incarnation, or an earlier poll replaced it.
        if machine.timer_poll_at != now || machine.driver.is_none() {
            return EventResult::Nothing;
        }
        machine.timer_poll_at = u64::MAX;
        let due = machine.driver.as_ref().and_then(Driver::next_timer);
        if due.is_none_or(|due| machine.clock.time_showing(due) > now) {
            self.schedule_timer_poll(index);
            return EventResult::Nothing;
        }
        if self.play.as_ref().is_some_and(|play| !play.permits_timer(index)) {
            return EventResult::Nothing;
        }
        self.describe(index, Topic::Work, |world| {
            let timer = world.machines[index]
                .driver
                .as_ref()
                .and_then(Driver::earliest_timer);
            timer
                .map(|timer| format!("handles its timer {timer:?}"))
                .unwrap_or_default()
        });
        if let Some(play) = &mut self.play {
            play.on_fired(index);
        }
        if let Some(recording) = &mut self.taps.recording {
            recording.timers.push((now, Node(index as u16 + 1)));
        }
        self.log_turn(index, TurnKind::Timers);
        self.step(index, Driver::fire_due_timers)
    }

    /// Breaks the connection between two nodes.
    pub(super) fn disconnect(&mut self, one: usize, other: usize) {
        self.network.disconnect(self.now, one, other);
        self.plan_disconnected();
    }

    fn plan_disconnected(&mut self) {
        for BrokenConnection { at, node, peer } in self.network.broken.drain(..) {
            let (node, peer) = (node as u16, peer as u16);
            self.agenda.plan(at, PlannedEvent::Disconnected { node, peer });
        }
    }

    pub(super) fn on_disconnected(&mut self, index: usize, peer: usize) -> EventResult<A> {
        self.network.note_disconnect_seen(self.now, index, peer);
        if self.machines[index].driver.is_none() {
            return EventResult::Nothing;
        }
        let peer = NodeId(peer as u16 + 1);
        self.describe(index, Topic::Work, |_| {
            format!("loses its connection with {peer}")
        });
        self.log_turn(index, TurnKind::Disconnected { peer });
        self.step(index, |driver, clocks, out| {
            driver.on_disconnected(peer, clocks, out)
        })
    }

    pub(super) fn on_synced(&mut self, index: usize, incarnation: u32, lsn: Lsn) -> EventResult<A> {
        let now = self.now;
        let machine = &mut self.machines[index];
        if machine.incarnation != incarnation || machine.driver.is_none() {
            return EventResult::Nothing;
        }
        if machine.disk.stalled_until > now {
            let node = index as u16;
            let at = machine.disk.stalled_until;
            self.agenda.plan(
                at,
                PlannedEvent::Synced {
                    node,
                    incarnation,
                    lsn,
                },
            );
            return EventResult::Nothing;
        }
        if std::mem::take(&mut machine.disk.fails_sync) {
            // Retrying a failed fsync is unsafe, so the node stops (Rebello et al., ATC 2020).
            self.describe(index, Topic::Fault, |_| "has an fsync that fails".to_owned());
            self.kill_at(index, CrashSurvival::Prefix);
            return EventResult::Nothing;
        }
        self.describe(index, Topic::Synced, |_| {
            format!("its log is durable up to {}", lsn.0)
        });
        self.describe_unsynced(index, |at| (at <= lsn).then_some(Topic::Durable));
        self.machines[index].disk.end_sync(lsn);
        self.log_turn(index, TurnKind::Durable { lsn });
        self.step(index, |driver, clocks, out| driver.on_durable(lsn, clocks, out))
    }

    pub(super) fn on_request(&mut self, index: usize, ticket: u64, request: Request) -> EventResult<A> {
        let machine = &mut self.machines[index];
        if machine.driver.is_none() {
            self.notes.push(WorldNotice::Refused { ticket });
            return EventResult::Nothing;
        }
        let id = RequestId(machine.next_request);
        machine.next_request += 1;
        machine.waiting.insert(id.0, ticket);
        if let Some(transcript) = &mut self.taps.transcript {
            transcript
                .requests
                .insert(ticket, (self.events, in_words(&request.command)));
            self.describe_data(index, Topic::Request, &request.command, None);
        }
        if self.taps.turn_log.is_some() {
            let request = request.clone();
            self.log_turn(index, TurnKind::Request { ticket, request });
        }
        self.step(index, |driver, clocks, out| {
            driver.step(Event::Request { id, request }, clocks, out);
        })
    }

    pub(super) fn boot<B>(&mut self, index: usize, incarnation: u32) -> EventResult<B> {
        let now = self.now;
        let machine = &mut self.machines[index];
        if machine.driver.is_some() || machine.dead || machine.barred || machine.incarnation != incarnation {
            return EventResult::Nothing;
        }
        let is_random = incarnation > 0 && self.network_profile.random_clock_start;
        let random =
            is_random.then(|| hash_uniform([self.seed, index as u64, u64::from(incarnation), u64::MAX - 1]));
        machine.clock.restart(now, incarnation, random);
        machine.incarnation += 1;
        let me = NodeId(index as u16 + 1);
        let rng = stream(self.seed, &format!("node/{}/{incarnation}", index + 1));
        let clocks = machine.clock.read(now);
        let decoder = R::log_decoder(&self.cluster);
        if machine.disk.is_corrupt() {
            if decoder != Decoder::TruncatesAtDamage {
                // It refuses to start, as it should, until the record is restored.
                return EventResult::Nothing;
            }
            machine.disk.end_at_damage();
            // There is no replica yet that could count the mutation.
            machine.counts.reached += 1;
            machine.counts.differed += 1;
        }
        if let Some(record) = machine.disk.torn.take() {
            let random = hash_uniform([self.seed, index as u64, u64::from(incarnation), u64::MAX]);
            let read = machine.disk.read_torn(&record, decoder, random);
            if !matches!(decoder, Decoder::Correct | Decoder::TruncatesAtDamage) {
                machine.counts.reached += 1;
                machine.counts.differed += u64::from(read != Ok(false));
            }
            if let Some(turn_log) = self.taps.turn_log.as_mut().filter(|_| read != Ok(false)) {
                turn_log.obstacle = Some("a torn write is misread");
            }
            match read {
                Ok(false) => {}
                Ok(true) => self.describe(index, Topic::Fault, |_| {
                    "reads a record from a torn write".to_owned()
                }),
                Err(error) => {
                    return self.on_died(index, format!("did not start after a torn write: {error}"));
                }
            }
        }
        let durable = self.machines[index].disk.read();
        if incarnation > 0
            && let Some(recording) = &mut self.taps.recording
        {
            recording.faults.push((now, Node(me.0), ScriptedFaultKind::Start));
        }
        self.describe(index, Topic::Started, |_| {
            format!("starts with {} durable writes", durable.end.0)
        });
        self.log_turn(index, TurnKind::Boot);
        let cluster = &self.cluster;
        let mut out = std::mem::take(&mut self.out);
        out.clear();
        let recovered = catch_unwind(AssertUnwindSafe(|| {
            Driver::recover(cluster, me, durable, rng, clocks, &mut out)
        }));
        self.out = out;
        self.view_changed = true;
        match recovered {
            Ok(driver) => {
                self.machines[index].driver = Some(driver);
                self.notes.push(WorldNotice::Booted { node: Node(me.0) });
                self.after_step(index)
            }
            Err(panic) => self.on_died(index, format!("{} (during recovery)", panic_message(&*panic))),
        }
    }

    pub(super) fn step(
        &mut self,
        index: usize,
        what: impl FnOnce(&mut Driver<R>, Clocks, &mut Vec<Output<R>>),
    ) -> EventResult<A> {
        self.out.clear();
        match self.machines[index].run_driver(self.now, &mut self.out, what) {
            Ok(()) => self.after_step(index),
            Err(reason) => self.on_died(index, reason),
        }
    }

    pub(super) fn on_died<B>(&mut self, index: usize, reason: String) -> EventResult<B> {
        self.out.clear();
        self.describe(index, Topic::Fault, |_| reason.clone());
        if let Some(turn) = self.taps.turn_log.as_mut().and_then(TurnLog::last_turn) {
            turn.dies = true;
        }
        self.kill_at(index, CrashSurvival::Prefix);
        if let Some(recording) = &mut self.taps.recording {
            recording.faults.pop();
        }
        self.machines[index].dead = true;
        let node = Node(index as u16 + 1);
        self.notes.push(WorldNotice::Died { node, reason });
        EventResult::Nothing
    }

    /// Executes a step's outputs, until a fault kills the node.
    pub(super) fn after_step<B>(&mut self, index: usize) -> EventResult<B> {
        let node = Node(index as u16 + 1);
        self.observe(index);
        self.log_effect(index);
        while let Some(lie) = self.machines[index].driver.as_mut().and_then(Driver::take_lie) {
            self.describe_step(index, || (Datum::new(&lie), None));
        }
        let mut out = std::mem::take(&mut self.out);
        let mut carried_out = 0u64;
        let mut kill_after = None;
        if self.machines[index].kill_in_next_step && !out.is_empty() {
            let machine = &mut self.machines[index];
            kill_after = Some(draw_below(&mut machine.rng, out.len() as u64 + 1));
        }
        let mut alive = true;
        let mut damage = None;
        let mut keep = if kill_after.is_some() {
            CrashSurvival::Nothing
        } else {
            CrashSurvival::Prefix
        };
        let watched = self.triggers.wake_due(self.now);
        for output in &mut out {
            if kill_after == Some(carried_out) {
                alive = false;
            }
            let strike = if watched {
                self.fire_trigger(node, output)
            } else {
                None
            };
            if let Some((_, TriggeredFault::KillBefore)) = strike {
                alive = false;
                keep = CrashSurvival::Nothing;
            }
            if let Some((trigger, _)) = strike.filter(|(_, fault)| fault.cuts_links()) {
                self.cut_off(trigger);
            }
            if matches!(output, Output::Write { .. }) && self.machines[index].disk.full {
                self.describe(index, Topic::Fault, |_| "has no room left on its disk".to_owned());
                alive = false;
            }
            if !alive {
                break;
            }
            self.carry_out(index, output);
            carried_out += 1;
            match strike {
                Some((_, TriggeredFault::FailSync)) => self.machines[index].disk.fails_sync = true,
                Some((_, TriggeredFault::FillDisk)) => self.machines[index].disk.full = true,
                Some((_, TriggeredFault::KillAfter)) => {
                    alive = false;
                    break;
                }
                Some((_, TriggeredFault::Rot | TriggeredFault::Wipe)) => {
                    alive = false;
                    damage = strike.map(|(_, strike)| strike);
                    break;
                }
                Some((_, TriggeredFault::Pause)) => {
                    self.machines[index].paused = true;
                    self.view_changed = true;
                }
                _ => {}
            }
        }
        out.clear();
        self.out = out;
        if kill_after.is_some() {
            alive = false;
        }
        if !alive {
            if let Some(turn) = self.taps.turn_log.as_mut().and_then(TurnLog::last_turn) {
                turn.done = Some(carried_out);
            }
            self.kill_at(index, keep);
            if kill_after.is_none()
                && let Some(recording) = &mut self.taps.recording
            {
                // The trigger fires again on replay, so the script must not repeat the kill.
                recording.faults.pop();
            }
            if let Some(damage) = damage {
                self.damage_disk(index, damage);
                if self.machines[index].disk.is_corrupt() {
                    // A mutant that ignores the corruption starts anyway.
                    self.start(node, 0);
                }
            }
            return EventResult::Stepped(node);
        }
        self.begin_sync(index);
        if (R::USER_DEFINED || !self.traces.is_empty()) && self.machines[index].update_claim() {
            self.view_changed = true;
        }
        self.schedule_timer_poll_if_armed(index);
        EventResult::Stepped(node)
    }

    /// Logs the start of a turn, if turns are recorded.
    pub(super) fn log_turn(&mut self, index: usize, what: TurnKind) {
        if let Some(turn_log) = &mut self.taps.turn_log {
            let turn = Turn {
                node: Node(index as u16 + 1),
                clocks: self.machines[index].clock.read(self.now),
                what,
                done: None,
                effect: 0,
                dies: false,
            };
            turn_log.events.push((self.now, LockstepEvent::Turn(turn)));
        }
    }

    /// Logs the hash of the turn's outputs and resulting state.
    fn log_effect(&mut self, index: usize) {
        if let Some(turn) = self.taps.turn_log.as_mut().and_then(TurnLog::last_turn)
            && let Some(driver) = &self.machines[index].driver
        {
            turn.effect = effect_hash(&self.out, driver.replica());
        }
    }

    /// Checks the invariants before the step's outputs are executed, because the step counts even if the node is killed
    /// during them.
    pub(super) fn observe(&mut self, index: usize) {
        for output in &self.out {
            if let Output::Trace(trace) = output {
                self.traces.push(trace.clone());
            }
        }
        if let Some(driver) = &self.machines[index].driver
            && self.invariant_violation.is_none()
        {
            let me = NodeId(index as u16 + 1);
            let seen = self
                .watch
                .observe(me, driver.replica(), &self.traces, driver.durable_until());
            if let Err(invariant_violation) = seen {
                self.invariant_violation = Some(invariant_violation);
            }
        }
        if R::USER_DEFINED {
            self.check_everything();
        }
    }

    /// Runs the full invariant check, which is slow.
    pub(crate) fn check_everything(&mut self) {
        let replicas = running_replicas(&self.machines);
        if self.invariant_violation.is_none() {
            self.invariant_violation = self.watch.check_all(&replicas).err();
        }
    }

    /// Describes measurements that are informational only.
    pub(crate) fn describe_measurements(&self) -> Option<String> {
        self.watch.describe_measurements()
    }

    /// The time within which an idle cluster must converge, if the system guarantees that.
    pub(crate) fn rests_within(&self) -> Option<Duration> {
        self.watch.rests_within()
    }

    /// Checks that the cluster has converged.
    pub(crate) fn is_at_rest(&mut self) -> Result<(), InvariantViolation> {
        self.watch.check_at_rest(&running_replicas(&self.machines))
    }

    fn carry_out(&mut self, index: usize, output: &mut Output<R>) {
        // Takes the output by value to avoid cloning its contents.
        match std::mem::replace(output, Output::Release(Lsn(0))) {
            Output::Write { lsn, what } => {
                self.hash.mix_word(lsn.0);
                self.machines[index].disk.write(lsn, what);
            }
            Output::Release(before) => self.machines[index].disk.release(before),
            Output::Send { to, message } => self.send(index, to, message),
            Output::Reply { id, response } => {
                self.hash.mix_value(&response);
                if let Some(ticket) = self.machines[index].waiting.remove(&id.0) {
                    if self.taps.transcript.is_some() {
                        self.describe_response(index, ticket, &response);
                    }
                    self.notes.push(WorldNotice::Reply { ticket, response });
                }
            }
            Output::Trace(trace) => {
                self.hash.mix_value(&trace);
                if let Some(message_log) = &mut self.taps.messages
                    && let Some(seen) = R::observation(&trace)
                {
                    message_log
                        .observations
                        .push((self.now, Node(index as u16 + 1), seen));
                }
                self.describe_step(index, || (Datum::new(&trace), R::narrate(&trace)));
            }
        }
    }

    fn send(&mut self, index: usize, to: NodeId, message: R::Message) {
        self.hash.mix_word(u64::from(to.0));
        self.hash.mix_value(&message);
        let target = usize::from(to.0).wrapping_sub(1);
        if target >= self.machines.len() || target == index {
            return;
        }
        let arrivals = match &mut self.play {
            Some(play) => play.send(self.now, index, target, variant_name(&message)),
            None => self.network.send(self.now, index, target),
        };
        let nth = match &mut self.taps.recording {
            Some(recording) => recording.on_sent(index, target, variant_name(&message), arrivals),
            None => 0,
        };
        let topic = if arrivals == [None, None] {
            Topic::Lost
        } else {
            Topic::Sent
        };
        self.describe_data(index, topic(Node(to.0)), &message, None);
        let (from, to) = (index as u16, target as u16);
        if let Some(message_log) = &mut self.taps.messages {
            message_log.on_sent(self.now, from, to, &message, arrivals, self.network.held_back);
        }
        self.plan_disconnected();
        let life = self.machines[target].incarnation;
        let mut deliver = |at, message, is_copy| {
            let slot = self.message_slab.insert(message);
            if let Some(transcript) = &mut self.taps.transcript {
                transcript.in_flight.insert(slot, (self.events, is_copy));
            }
            let planned = PlannedEvent::Deliver {
                from,
                to,
                life,
                nth,
                slot,
            };
            self.agenda.plan(at, planned);
        };
        match arrivals {
            [Some(at), None] => deliver(at, message, false),
            [Some(at), Some(again)] => {
                let copy = message.clone();
                deliver(at, message, again < at);
                deliver(again, copy, again >= at);
            }
            [None, _] => {}
        }
    }

    pub(super) fn begin_sync(&mut self, index: usize) {
        let machine = &mut self.machines[index];
        let requested = machine
            .driver
            .as_ref()
            .and_then(|driver| driver.replica().requested_sync());
        let Some(lsn) = machine.disk.begin_sync(requested) else {
            return;
        };
        if let Some(message_log) = &mut self.taps.messages {
            message_log.syncs.push((self.now, Node(index as u16 + 1)));
        }
        let network_profile = if self.calm {
            &self.calm_profile
        } else {
            &self.network_profile
        };
        // The duration depends only on the fsync's identity, not on other random choices.
        machine.syncs += 1;
        self.fsyncs += 1;
        let which = (u64::from(machine.incarnation) << 32) + machine.syncs;
        let drawn = |what| hash_uniform([self.seed, index as u64, which, what]);
        let mut takes = network_profile.fsync_us * MICROSECOND
            + heavy_tailed_of(drawn(0), network_profile.fsync_jitter_us * MICROSECOND);
        if !self.calm
            && network_profile.stall_ppm > 0
            && drawn(1) % MILLION < u64::from(network_profile.stall_ppm)
        {
            takes += drawn(2) % (u64::from(network_profile.stall_ms) * MILLISECOND).max(1);
        }
        if machine.disk.slowed_by > 0 {
            machine.disk.slow_syncs += 1;
            takes += machine.disk.slowed_by / 2 + drawn(3) % machine.disk.slowed_by;
        }
        let at = (self.now + takes.max(1)).max(machine.disk.stalled_until);
        let (node, incarnation) = (index as u16, machine.incarnation);
        self.agenda.plan(
            at,
            PlannedEvent::Synced {
                node,
                incarnation,
                lsn,
            },
        );
    }

    /// After a step, only a newly armed timer can expire before the scheduled poll.
    fn schedule_timer_poll_if_armed(&mut self, index: usize) {
        let machine = &mut self.machines[index];
        let Some(driver) = &mut machine.driver else {
            return;
        };
        let armed = driver.newly_armed();
        let none_planned = machine.timer_poll_at == u64::MAX;
        if none_planned || armed.is_some_and(|due| machine.clock.time_showing(due) < machine.timer_poll_at) {
            self.schedule_timer_poll(index);
        }
    }

    /// Schedules a poll for the node's next timer. An early poll reschedules itself, so a timer that is reset
    /// repeatedly costs one event per period.
    pub(super) fn schedule_timer_poll(&mut self, index: usize) {
        if self.play.as_ref().is_some_and(|play| !play.permits_timer(index)) {
            return;
        }
        let machine = &mut self.machines[index];
        let Some(due) = machine.driver.as_ref().and_then(Driver::next_timer) else {
            return;
        };
        let at = machine.clock.time_showing(due).max(self.now + 1);
        if at < machine.timer_poll_at {
            machine.timer_poll_at = at;
            self.agenda
                .plan(at, PlannedEvent::PollTimers { node: index as u16 });
        }
    }
}

fn running_replicas<R: Replica>(machines: &[SimulatedNode<R>]) -> VecMap<NodeId, &R> {
    let numbered = (1..).map(NodeId).zip(machines);
    numbered
        .filter_map(|(node, machine)| Some((node, machine.driver.as_ref()?.replica())))
        .collect()
}
