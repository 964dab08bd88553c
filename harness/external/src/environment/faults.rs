//! Injects and heals faults, and reports the effect that each one had.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use perjury_nemesis::{ClockFault, Crash, DiskFault, Link, Node, ResolvedFault, list_nodes};
use perjury_runner::{FaultEffect, HarnessError, HarnessErrorKind, Input};
use perjury_runtime::Instant;

use super::ExternalCluster;
use super::polling::growing_pause;
use super::queries::QueryPurpose;
use crate::layout::Process;
use perjury_inject::host::supervisor::{LostWrites, Report, SupervisorCommand, Tail};
use perjury_inject::net::LinkFault;
use perjury_system_file::DEFAULT_START_TIMEOUT;

/// The longest pause between checks for an open port of a restarted program.
const RESTART_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The faults that are active.
#[derive(Debug, Default)]
pub(super) struct ActiveFaults {
    active: BTreeMap<u32, ActiveFault>,
    /// The pending supervisor commands as (program index, fault id), oldest first, which is the order of a supervisor's reports.
    commands: Vec<(usize, u32)>,
    pub done: Vec<Input>,
    /// The number of injections so far.
    pub injections: u64,
}

#[derive(Debug)]
struct ActiveFault {
    fault: ResolvedFault,
    since: Instant,
    /// The supervisors' reports on this fault's latest command.
    reports: Vec<Report>,
    /// A heal was requested before the supervisors had reported the injection.
    heal_next: bool,
    /// The supervisors were sent the command to heal it.
    healing: bool,
    /// The effect at its injection.
    effect: FaultEffect,
    /// The restarted programs that must listen, by `deadline`, before the fault counts as healed.
    waiting: BTreeSet<usize>,
    /// The programs that are started after those.
    to_start: BTreeSet<usize>,
    next_check: Instant,
    restarted: Instant,
    deadline: Instant,
}

impl ActiveFaults {
    /// Takes the injections and heals that ended since the last call.
    pub fn take_finished(&mut self) -> std::vec::Drain<'_, Input> {
        self.done.drain(..)
    }

    pub fn is_quiet(&self) -> bool {
        self.active.is_empty()
    }

    /// Whether a program's supervisor has a command to report on.
    pub fn awaits_program(&self, index: usize) -> bool {
        self.commands.iter().any(|(asked, _)| *asked == index)
    }

    /// Whether a procedure is cutting a program's power, and waits for it to be down.
    pub fn awaits_power_failure(&self, index: usize) -> bool {
        self.commands
            .iter()
            .any(|(asked, id)| *asked == index && !self.active.contains_key(id))
    }

    fn awaits_reports(&self, id: u32) -> bool {
        self.commands.iter().any(|(_, fault)| *fault == id)
    }

    /// When [`ExternalCluster::poll_restarted`] is next due.
    pub fn next(&self) -> Option<Instant> {
        let waits = |active: &&ActiveFault| !active.waiting.is_empty();
        self.active
            .values()
            .filter(waits)
            .map(|active| active.next_check)
            .min()
    }
}

/// The supervisor command that injects a fault; `None` if supervisors do not inject it.
fn supervisor_command(fault: &ResolvedFault) -> Option<SupervisorCommand> {
    match fault {
        ResolvedFault::Kill { crash, .. } => match crash {
            Crash::Kill => None,
            Crash::LoseUnsynced => Some(SupervisorCommand::Crash(Tail::Lost)),
            Crash::TornWrite => Some(SupervisorCommand::Crash(Tail::Torn)),
        },
        ResolvedFault::Clock { skew, .. } => match *skew {
            ClockFault::Jump { offset_ms } => Some(SupervisorCommand::Clock {
                offset_ms,
                flips_every_ms: None,
            }),
            ClockFault::Strobe { offset_ms, every_ms } => Some(SupervisorCommand::Clock {
                offset_ms,
                flips_every_ms: Some(every_ms),
            }),
            ClockFault::Drift { .. } => None,
        },
        ResolvedFault::Disk {
            defect: DiskFault::Slow { fsync_ms },
            ..
        } => Some(SupervisorCommand::SlowDisk { fsync_ms: *fsync_ms }),
        _ => None,
    }
}

impl ActiveFault {
    fn new(fault: ResolvedFault) -> Self {
        let now = Instant::now();
        ActiveFault {
            fault,
            since: now,
            reports: Vec::new(),
            heal_next: false,
            healing: false,
            effect: FaultEffect::default(),
            waiting: BTreeSet::new(),
            to_start: BTreeSet::new(),
            next_check: now,
            restarted: now,
            deadline: now,
        }
    }

    /// Combines the supervisors' reports into the fault's effect.
    fn combine_reports(&self) -> Result<FaultEffect, String> {
        let nodes = self.fault.nodes().map(list_nodes).unwrap_or_default();
        let (mut skewed, mut slowed, mut lost) = (0, 0, LostWrites::default());
        for report in &self.reports {
            match report {
                Report::Skewed(processes) => skewed += processes,
                Report::Slowed(fsyncs) => slowed += fsyncs,
                Report::Crashed(more) => lost.add(more),
                Report::NotDone(why) => return Err(why.clone()),
                _ => {}
            }
        }
        let lasted = self.since.elapsed().as_secs_f64();
        Ok(match &self.fault {
            ResolvedFault::Clock { .. } if self.healing => FaultEffect::new(
                self.effect.took_effect,
                format!("{}, for {lasted:.1} s", self.effect.evidence),
            ),
            ResolvedFault::Clock {
                skew: ClockFault::Jump { offset_ms } | ClockFault::Strobe { offset_ms, .. },
                ..
            } => FaultEffect::new(
                skewed > 0,
                format!("skewed the wall clock of {nodes} by {offset_ms} ms (processes: {skewed})"),
            ),
            ResolvedFault::Disk { .. } => FaultEffect::new(
                slowed > 0,
                format!("slowed down fsync on {nodes} (calls: {slowed})"),
            ),
            _ if self.reports.is_empty() => FaultEffect::new(false, format!("{nodes} was not running")),
            _ => FaultEffect::new(lost.took_effect(), format!("killed {nodes}: {lost}")),
        })
    }
}

impl ExternalCluster {
    /// Adds a crash of all nodes that has already happened, so that its heal starts them.
    pub(super) fn add_past_crash(&mut self, id: u32, description: &str) {
        let mut active = ActiveFault::new(ResolvedFault::Kill {
            nodes: (1..=self.layout.nodes).map(Node).collect(),
            crash: Crash::Kill,
        });
        active.effect = FaultEffect::new(true, description.to_owned());
        self.exits.on_injected(id, &active.fault);
        self.faults.active.insert(id, active);
    }

    /// Injects a fault. The result is returned by [`ActiveFaults::take_finished`], possibly later.
    pub(super) fn inject(&mut self, id: u32, fault: ResolvedFault) {
        self.faults.injections += 1;
        let is_target = |process: &Process| fault.nodes().is_some_and(|nodes| nodes.contains(&process.node));
        if self.hits_shared_disk(&fault) && !self.layout.processes.iter().all(is_target) {
            let result =
                Err("skipped, because another fault is active on a node of the shared disk".to_owned());
            return self.faults.done.push(Input::Injected { id, result });
        }
        let must_hit_all = self.system_file.has_prefix_durability && fault.properties().cuts_power();
        if must_hit_all && !self.layout.processes.iter().all(is_target) {
            let result = Err("skipped, because another fault is active on a node".to_owned());
            return self.faults.done.push(Input::Injected { id, result });
        }
        // A kill does not explain a crash that preceded it.
        if !matches!(
            fault,
            ResolvedFault::Kill {
                crash: Crash::Kill,
                ..
            }
        ) {
            self.exits.on_injected(id, &fault);
        }
        if self.start_procedure(id, &fault) {
            return;
        }
        self.faults.active.insert(id, ActiveFault::new(fault.clone()));
        let result = match &fault {
            ResolvedFault::Kill {
                nodes,
                crash: Crash::Kill,
            } => {
                let targets = self.programs_of(nodes);
                if targets.len() > 1 {
                    // A kill waits for the exit. Meanwhile the other targets would notice it and flush their logs.
                    for &index in &targets {
                        let _ = self.programs.pause(index);
                    }
                }
                let mut killed = 0;
                for index in targets {
                    killed += usize::from(self.kill_program(index));
                    let crash = self.record_unseen_exit(index);
                    self.faults
                        .done
                        .extend(crash.map(|(node, reason)| Input::NodeRestarted { node, reason }));
                }
                self.exits.on_injected(id, &fault);
                Ok(FaultEffect::new(
                    killed > 0,
                    format!("killed {}", list_nodes(nodes)),
                ))
            }
            ResolvedFault::Pause { nodes } => self.pause_all(nodes),
            ResolvedFault::Cut { links, hold } => self
                .impair_links(id, links, if *hold { LinkFault::Hold } else { LinkFault::Cut })
                .map(|()| FaultEffect::new(false, format!("links cut: {}", links.len()))),
            ResolvedFault::Packets { links, packets } => self
                .impair_links(id, links, LinkFault::Packets(*packets))
                .map(|()| FaultEffect::new(false, format!("links with packet faults: {}", links.len()))),
            other => match supervisor_command(other) {
                Some(command) => return self.command_supervisors(id, command),
                None => Err(format!("this {} fault is for bundled systems only", other.kind())),
            },
        };
        if let (Some(active), Ok(effect)) = (self.faults.active.get_mut(&id), &result) {
            active.effect = effect.clone();
        }
        self.faults.done.push(Input::Injected { id, result });
    }

    /// Sends a command to the supervisors of a fault's nodes. The fault proceeds once all have reported.
    fn command_supervisors(&mut self, id: u32, command: SupervisorCommand) {
        let Some(nodes) = self
            .faults
            .active
            .get(&id)
            .and_then(|active| active.fault.nodes().cloned())
        else {
            return;
        };
        let mut asked = self.programs_of(&nodes);
        asked.retain(|index| self.programs.command_supervisor(*index, command.clone()));
        self.faults
            .commands
            .extend(asked.into_iter().map(|index| (index, id)));
        if let Some(active) = self.faults.active.get_mut(&id) {
            active.reports.clear();
        }
        self.all_reported(id);
    }

    /// Begins a power failure for a procedure. The program counts as running until its supervisor has reported.
    pub(super) fn cut_power(&mut self, id: u32, index: usize, tail: Tail) {
        self.programs.get_mut(index).lost = LostWrites::default();
        if self
            .programs
            .command_supervisor(index, SupervisorCommand::Crash(tail))
        {
            self.faults.commands.push((index, id));
        }
    }

    /// Handles a supervisor's report on its oldest pending command.
    pub(super) fn on_reported(&mut self, index: usize, report: Report) {
        let Some(oldest) = self.faults.commands.iter().position(|(asked, _)| *asked == index) else {
            return;
        };
        let (_, id) = self.faults.commands.remove(oldest);
        if let Report::Crashed(lost) = &report {
            self.programs.get_mut(index).lost = lost.clone();
            // A supervisor may wait for a write to tear, but all targets have to stop together.
            for (other, _) in self.faults.commands.iter().filter(|(_, fault)| *fault == id) {
                let _ = self.programs.pause(*other);
            }
            // The supervisor has exited too.
            self.kill_program(index);
        }
        if let Some(active) = self.faults.active.get_mut(&id) {
            active.reports.push(report);
        }
        self.all_reported(id);
    }

    /// Kills a program and drops its supervisor's pending commands. Returns whether it was running.
    pub(super) fn kill_program(&mut self, index: usize) -> bool {
        let ran = self.programs.kill(index);
        let unanswered: Vec<_> = self
            .faults
            .commands
            .extract_if(.., |(asked, _)| *asked == index)
            .collect();
        for (_, id) in unanswered {
            self.all_reported(id);
        }
        ran
    }

    fn all_reported(&mut self, id: u32) {
        if self.faults.awaits_reports(id) {
            return;
        }
        let Some(active) = self.faults.active.get_mut(&id) else {
            return;
        };
        let result = active.combine_reports();
        match (&result, active.fault.clone()) {
            // These faults are healed by a supervisor command; a crash is healed by a restart instead.
            (_, ResolvedFault::Clock { .. } | ResolvedFault::Disk { .. }) if active.healing => {
                self.report_healed(id, result)
            }
            _ => {
                active.effect = result.clone().unwrap_or_default();
                let heal = std::mem::take(&mut active.heal_next);
                self.faults.done.push(Input::Injected { id, result });
                if heal {
                    self.heal(id);
                }
            }
        }
    }

    /// The programs of these nodes.
    fn programs_of(&self, nodes: &BTreeSet<Node>) -> BTreeSet<usize> {
        nodes
            .iter()
            .flat_map(|node| self.programs.indexes_of_node(*node))
            .collect()
    }

    fn pause_all(&mut self, nodes: &BTreeSet<Node>) -> Result<FaultEffect, String> {
        let mut paused = 0;
        for index in self.programs_of(nodes) {
            paused += self.programs.pause(index).map_err(|error| error.to_string())?;
        }
        Ok(FaultEffect::new(
            paused > 0,
            format!("paused {} (processes: {paused})", list_nodes(nodes)),
        ))
    }

    fn impair_links(&mut self, id: u32, links: &BTreeSet<Link>, how: LinkFault) -> Result<(), String> {
        links
            .iter()
            .try_for_each(|link| self.net.impair_link(id, *link, how))
    }

    /// Heals a fault. The result is returned by [`ActiveFaults::take_finished`], possibly later.
    pub(super) fn heal(&mut self, id: u32) {
        if self.procedures.request_heal(id) {
            return;
        }
        let awaits_reports = self.faults.awaits_reports(id);
        let Some(active) = self.faults.active.get_mut(&id) else {
            self.faults.done.push(Input::Healed {
                id,
                result: Ok(FaultEffect::default()),
            });
            return;
        };
        if awaits_reports {
            active.heal_next = true;
            return;
        }
        let lasted = active.since.elapsed().as_secs_f64();
        let result = match active.fault.clone() {
            ResolvedFault::Kill { nodes, .. } => return self.restart(id, &nodes),
            ResolvedFault::Clock { .. } => {
                active.healing = true;
                let right = SupervisorCommand::Clock {
                    offset_ms: 0,
                    flips_every_ms: None,
                };
                return self.command_supervisors(id, right);
            }
            ResolvedFault::Disk { .. } => {
                active.healing = true;
                return self.command_supervisors(id, SupervisorCommand::SlowDisk { fsync_ms: 0 });
            }
            ResolvedFault::Pause { nodes } => {
                let resumed: Result<usize, _> = self
                    .programs_of(&nodes)
                    .into_iter()
                    .map(|index| self.programs.resume(index))
                    .sum();
                resumed
                    .map(|count| {
                        FaultEffect::new(
                            count > 0,
                            format!("paused {} for {lasted:.1} s", list_nodes(&nodes)),
                        )
                    })
                    .map_err(|error| error.to_string())
            }
            ResolvedFault::Cut { links, .. } | ResolvedFault::Packets { links, .. } => {
                Ok(self.restore_links(id, &links))
            }
            _ => Ok(FaultEffect::default()),
        };
        self.report_healed(id, result);
    }

    fn restore_links(&mut self, id: u32, links: &BTreeSet<Link>) -> FaultEffect {
        // Checked before the heal, to include bypassing connections that nodes opened during the fault.
        let leaks = self.net.leaks();
        let hits: Vec<(Link, u64)> = links
            .iter()
            .map(|link| (*link, self.net.heal(id, *link)))
            .collect();
        let all: u64 = hits.iter().map(|(_, hits)| hits).sum();
        let hit = hits.iter().filter(|(_, hits)| *hits > 0).count();
        let mut evidence = format!("packets or chunks affected: {all}; links affected: {hit}");
        if !leaks.is_empty() {
            // A partition that some connections bypass does not count.
            evidence = format!("some connections bypassed the fault: {}", leaks.join("; "));
        }
        FaultEffect {
            took_effect: all > 0 && leaks.is_empty(),
            points: Vec::new(),
            links: if leaks.is_empty() { hits } else { Vec::new() },
            evidence,
        }
    }

    fn report_healed(&mut self, id: u32, result: Result<FaultEffect, String>) {
        self.faults.active.remove(&id);
        self.faults.done.push(Input::Healed { id, result });
    }

    fn restart(&mut self, id: u32, nodes: &BTreeSet<Node>) {
        let indexes = self.programs_of(nodes);
        if let Some(active) = self.faults.active.get_mut(&id) {
            active.deadline =
                Instant::now() + self.system_file.start_timeout.unwrap_or(DEFAULT_START_TIMEOUT);
            active.to_start = indexes;
        }
        self.continue_restart(id);
    }

    /// Starts the next kind of process, or reports the heal after the last. They start in the order of the file, because a
    /// gateway may exit without its store.
    fn continue_restart(&mut self, id: u32) {
        let Some(active) = self.faults.active.get_mut(&id) else {
            return;
        };
        let group_of = |index: &usize| self.programs.get(*index).process.group;
        let Some(group) = active.to_start.iter().map(group_of).min() else {
            let lasted = active.since.elapsed().as_secs_f64();
            let evidence = format!("{}, restarted after {lasted:.1} s", active.effect.evidence);
            let effect = FaultEffect::new(active.effect.took_effect, evidence);
            return self.report_healed(id, Ok(effect));
        };
        let to_start = std::mem::take(&mut active.to_start).into_iter();
        (active.waiting, active.to_start) = to_start.partition(|index| group_of(index) == group);
        active.restarted = Instant::now();
        active.next_check = active.restarted;
        for index in active.waiting.clone() {
            // A heal may be requested twice.
            if !self.programs.is_running(index)
                && let Err(why) = self.programs.start(index, &mut *self.net, &self.event_sender)
            {
                return self.report_healed(id, Err(why));
            }
        }
    }

    /// Checks whether restarted programs are listening, if a check is due.
    pub(super) fn poll_restarted(&mut self, now: Instant) {
        let mut asked = Vec::new();
        for active in self.faults.active.values_mut() {
            if !active.waiting.is_empty() && active.next_check <= now {
                active.next_check = now + growing_pause(active.restarted, RESTART_POLL_INTERVAL);
                asked.extend(active.waiting.iter().copied());
            }
        }
        for index in asked {
            let purpose = QueryPurpose::Listens { index };
            if self.queries.is_open(purpose) {
                continue;
            }
            let process = &self.programs.get(index).process;
            let port = self.system_file.groups[process.group]
                .main_port()
                .map(str::to_owned);
            match port {
                Some(port) => {
                    self.querier().probe_port(index, &port, purpose);
                }
                None => self.on_listens(index),
            }
        }
        let late: Vec<u32> = self
            .faults
            .active
            .iter()
            .filter(|(_, active)| {
                !active.waiting.is_empty() && (active.deadline <= now || self.procedures.is_interrupted)
            })
            .map(|(id, _)| *id)
            .collect();
        for id in late {
            // The recovery phase detects a node that stays unavailable.
            self.continue_restart(id);
        }
    }

    /// Continues the heals that wait for this program, which now listens or has exited.
    pub(super) fn on_listens(&mut self, index: usize) {
        let mut done = Vec::new();
        for (id, active) in &mut self.faults.active {
            if active.waiting.remove(&index) && active.waiting.is_empty() {
                done.push(*id);
            }
        }
        for id in done {
            self.continue_restart(id);
        }
    }

    pub(super) fn hits_shared_disk(&self, fault: &ResolvedFault) -> bool {
        self.system_file.shared_disk && fault.properties().uses_disk
    }

    /// Kills the nodes before they fail for lack of their files.
    pub(super) fn on_shared_disk_lost(&mut self, why: &str) {
        for index in 0..self.layout.processes.len() {
            self.kill_program(index);
        }
        let error = HarnessError::new(
            HarnessErrorKind::SupervisorFailed,
            format!("the shared disk: {why}"),
        );
        self.faults.done.push(Input::HarnessError(error));
    }
}
