//! Generates a plan from a nemesis: rounds of faults, with fault-free periods in between.
//!
//! ```text
//!        ┌──── round ────┐          ┌─ round ─┐
//!  ──────┤ partition     ├──────────┤ kill    ├─────────  time
//!  quiet │    ┌ pause ┐  │  quiet   └─────────┘  quiet
//! ```
//!
//! A round has one fault, or several overlapping faults of different kinds, and heals all of them. Kinds are taken from a
//! shuffled list, so every requested kind occurs before any is repeated.

use std::collections::BTreeSet;

use rand::RngExt;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

use crate::error::NemesisError;
use crate::faults::catalogue::FaultSort;
use crate::faults::enums::{Fault, kinds};
use crate::faults::file_options::FileOptions;
use crate::faults::generator::FaultGenerator;
use crate::faults::partition::Shape;
use crate::faults::{lagging_follower, upgrade};
use crate::plan::{MAX_FAULTS, Plan, PlanStep, StepKind, check_size};
use crate::selection::Nemesis;
use crate::target::{Node, Target, TargetClass};

/// The shortest main phase in which a fault fits.
pub const MIN_TIME_LIMIT_MS: u64 = 500;

/// The parameters of a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// The size of the cluster.
    pub nodes: u16,
    /// The duration of the main phase.
    pub time_limit_ms: u64,
    /// The mean time between the starts of two rounds. `None` chooses up to two seconds, short enough for every kind to
    /// occur.
    pub interval_ms: Option<u64>,
    /// The mean duration of a fault. `None` means a little more than half of the interval.
    pub duration_ms: Option<u64>,
    /// The targets of process, clock and packet faults; empty for each fault's default mix. Partitions follow their shapes,
    /// and membership faults remove one node at a time.
    pub targets: BTreeSet<TargetClass>,
    /// The kinds that the environment and the system support; see [`kinds::ALL`].
    pub supported_kinds: BTreeSet<&'static str>,
    /// Faults that are unsupported although their kind is supported.
    pub unsupported_parts: BTreeSet<FaultSort>,
    /// Faults that are used only if requested by name, not by `all` or `swarm`.
    pub unless_named: BTreeSet<FaultSort>,
    /// The maximum clock drift: the rate that the system claims to tolerate.
    pub drift_limit_ppm: u32,
    /// Set if a system file describes the system.
    pub file: Option<FileOptions>,
}

impl Options {
    /// The defaults, for a cluster that supports every fault.
    pub fn new(nodes: u16, time_limit_ms: u64) -> Self {
        Options {
            nodes,
            time_limit_ms,
            interval_ms: None,
            duration_ms: None,
            targets: BTreeSet::new(),
            supported_kinds: kinds::ALL.into_iter().collect(),
            unsupported_parts: BTreeSet::new(),
            unless_named: BTreeSet::new(),
            drift_limit_ppm: 200_000,
            file: None,
        }
    }

    /// The nodes that a generated fault of an external system may hit if its own are taken when it is due.
    pub fn spare_targets(&self, fault: &Fault) -> Vec<Node> {
        let Some(file) = self
            .file
            .as_ref()
            .filter(|file| !(file.shared_disk && fault.uses_disk()))
        else {
            return Vec::new();
        };
        let own = match fault {
            _ if self.targets.contains(&TargetClass::Leader) => None,
            Fault::Partition {
                shape: Shape::Minority(_) | Shape::Alone(Target::Leader { .. }),
                ..
            } => None,
            Fault::Leave { .. } => Some(&file.members[..]),
            Fault::External { action, .. } => action.spare_targets(file),
            _ => Some(&[][..]),
        };
        match own {
            Some([]) if file.role.is_empty() => (1..=self.nodes).map(Node).collect(),
            Some([]) => file.role.clone(),
            own => own.unwrap_or_default().to_vec(),
        }
    }
}

impl<'a> FaultGenerator<'a> {
    pub(crate) fn new(options: &'a Options, rng: &'a mut ChaCha8Rng) -> Self {
        FaultGenerator {
            rng,
            nodes: options.nodes,
            classes: &options.targets,
            drift_limit_ppm: options.drift_limit_ppm.max(1),
            file: options.file.as_ref(),
            pool: match &options.file {
                Some(file) if !file.role.is_empty() => file.role.clone(),
                _ => (1..=options.nodes).map(Node).collect(),
            },
        }
    }
}

/// Generates a plan. The same options and the same state of `rng` give the same plan.
///
/// # Errors
/// If a named nemesis is not supported by the environment, the system or the cluster's size, or the time limit is too short
/// for any fault or too long for a plan. `all` and `swarm` skip unsupported faults.
pub fn plan(nemesis: &Nemesis, options: &Options, rng: &mut ChaCha8Rng) -> Result<Plan, NemesisError> {
    let mut parts = supported_parts(nemesis, options)?;
    if parts.is_empty() {
        return Ok(Plan::default());
    }
    if options.time_limit_ms < MIN_TIME_LIMIT_MS {
        return Err(NemesisError(format!(
            "a time limit of {} ms is too short for faults; use at least {MIN_TIME_LIMIT_MS} ms, or the nemesis \"none\"",
            options.time_limit_ms
        )));
    }
    let mut pace = FaultTiming::new(options, &parts);
    if nemesis.is_swarm() {
        parts = draw_subset(&parts, rng);
        pace.interval_ms = pace.interval_ms * rng.random_range(40..=160) / 100;
        pace.duration_ms = (pace.interval_ms * rng.random_range(25..=75) / 100).max(100);
    }
    let upgrades = take_upgrades(&mut parts, options, rng);
    let lagging = take_lagging_follower(nemesis, &mut parts, options, rng);
    let mut rounds = Rounds::new(&parts, pace, options, rng);
    rounds.spans.extend(lagging);
    // Evenly spaced, so that each mix of releases runs for some time.
    let gap_ms = options.time_limit_ms / (upgrades.len() as u64 + 1);
    rounds
        .spans
        .extend((1..).zip(upgrades).map(|(turn, fault)| TimedFault {
            from_ms: turn * gap_ms,
            to_ms: turn * gap_ms,
            fault,
        }));
    let plan = rounds.plan();
    check_size(plan.faults().count()).map_err(NemesisError)?;
    Ok(plan)
}

/// Returns the kills for a lagging follower. Removes kills from `parts` unless another nemesis has them too.
fn take_lagging_follower(
    nemesis: &Nemesis,
    parts: &mut BTreeSet<FaultSort>,
    options: &Options,
    rng: &mut ChaCha8Rng,
) -> Vec<TimedFault> {
    if !nemesis.has_lagging_follower() || !parts.contains(&FaultSort::Kill) {
        return Vec::new();
    }
    let entries = nemesis.entries().iter();
    if entries
        .filter(|entry| entry.parts.contains(&FaultSort::Kill))
        .count()
        == 1
    {
        parts.remove(&FaultSort::Kill);
    }
    let kills = lagging_follower::kills(
        options.time_limit_ms,
        MAX_FAULTS,
        &mut FaultGenerator::new(options, rng),
    );
    let timed = kills.into_iter().map(|(period, fault)| TimedFault {
        from_ms: period.start,
        to_ms: period.end,
        fault,
    });
    timed.collect()
}

/// Removes the rolling upgrade from `parts`, because it happens only once, and returns its steps.
pub(crate) fn take_upgrades(
    parts: &mut BTreeSet<FaultSort>,
    options: &Options,
    rng: &mut ChaCha8Rng,
) -> Vec<Fault> {
    match &options.file {
        Some(file) if parts.remove(&upgrade::SORT) => upgrade::steps(file, rng),
        _ => Vec::new(),
    }
}

/// Rounds of these parts, for the time limit of the options.
pub(crate) fn plan_rounds(parts: &BTreeSet<FaultSort>, options: &Options, rng: &mut ChaCha8Rng) -> Plan {
    Rounds::new(parts, FaultTiming::new(options, parts), options, rng).plan()
}

/// The requested faults that are supported.
pub(crate) fn supported_parts(
    nemesis: &Nemesis,
    options: &Options,
) -> Result<BTreeSet<FaultSort>, NemesisError> {
    if options.nodes == 0 {
        return Err(NemesisError("a cluster needs at least one node".to_owned()));
    }
    let left_out = |part: &FaultSort| nemesis.skips_unsupported() && options.unless_named.contains(part);
    let can = |part: &FaultSort| {
        let has_kind = options.supported_kinds.contains(part.kind())
            || part.needs_system_file() && options.file.is_some();
        has_kind && !options.unsupported_parts.contains(part)
    };
    // An external cluster may shrink to two members.
    let fits = |part: &FaultSort| {
        options.nodes >= part.least_nodes() || *part == FaultSort::Membership && options.file.is_some()
    };
    let able = |part: &FaultSort| fits(part) && can(part) && !left_out(part);
    let parts: BTreeSet<FaultSort> = nemesis.parts().into_iter().filter(able).collect();
    if !nemesis.skips_unsupported() {
        for entry in nemesis.entries() {
            let least = entry.least_nodes();
            let is_possible = entry.parts.iter().any(|part| parts.contains(part))
                && (*entry != lagging_follower::NEMESIS || options.nodes >= least);
            if entry.parts.is_empty() || is_possible {
                continue;
            }
            return Err(NemesisError(if options.nodes < least {
                format!(
                    "nemesis {:?} needs at least {least} nodes, not {}",
                    entry.name, options.nodes
                )
            } else {
                format!(
                    "nemesis {:?} is not supported by this environment or system",
                    entry.name
                )
            }));
        }
    }
    Ok(parts)
}

/// About half of the kinds, and about two thirds of the parts of each; at least one.
pub(crate) fn draw_subset(parts: &BTreeSet<FaultSort>, rng: &mut ChaCha8Rng) -> BTreeSet<FaultSort> {
    let present: BTreeSet<&str> = parts.iter().map(|part| part.kind()).collect();
    let mut kept: Vec<&str> = present.into_iter().collect();
    kept.shuffle(rng);
    let count = rng.random_range(1..=kept.len().div_ceil(2) + 1).min(kept.len());
    let mut chosen = BTreeSet::new();
    for kind in &kept[..count] {
        let mut own: Vec<FaultSort> = parts
            .iter()
            .filter(|part| part.kind() == *kind)
            .copied()
            .collect();
        own.shuffle(rng);
        let first = own.pop();
        chosen.extend(first);
        chosen.extend(own.into_iter().filter(|_| rng.random_bool(0.6)));
    }
    chosen
}

/// The frequency and duration of faults.
#[derive(Clone, Copy)]
struct FaultTiming {
    limit_ms: u64,
    interval_ms: u64,
    duration_ms: u64,
}

impl FaultTiming {
    fn new(options: &Options, parts: &BTreeSet<FaultSort>) -> Self {
        let kinds = parts
            .iter()
            .map(|part| part.kind())
            .collect::<BTreeSet<_>>()
            .len() as u64;
        let limit_ms = options.time_limit_ms;
        let wanted = limit_ms * 6 / 5 / (2 * kinds).max(4);
        let interval_ms = options
            .interval_ms
            .unwrap_or_else(|| wanted.clamp(800, 2_000))
            .clamp(100, limit_ms);
        let duration_ms = options
            .duration_ms
            .unwrap_or(interval_ms * 11 / 20)
            .clamp(50, limit_ms / 2);
        FaultTiming {
            limit_ms,
            interval_ms,
            duration_ms,
        }
    }

    /// The mean fault-free time between two rounds.
    fn quiet_ms(&self) -> u64 {
        self.interval_ms
            .saturating_sub(self.duration_ms)
            .max(self.interval_ms / 5)
    }

    /// The time by which all faults are healed, shortly before the limit.
    fn end_ms(&self) -> u64 {
        self.limit_ms - (self.quiet_ms() / 2).min(500).min(self.limit_ms / 10)
    }
}

/// A shuffled deck: every kind occurs before any is repeated, and so does every fault within a kind.
struct Deck {
    kinds: Vec<&'static str>,
    parts: Vec<FaultSort>,
}

impl Deck {
    fn new(parts: &BTreeSet<FaultSort>) -> Self {
        Deck {
            kinds: Vec::new(),
            parts: Vec::with_capacity(parts.len()),
        }
    }

    /// The next fault whose kind is not in `not`, if there is one.
    fn next_part(
        &mut self,
        all: &BTreeSet<FaultSort>,
        not: &[&str],
        rng: &mut ChaCha8Rng,
    ) -> Option<FaultSort> {
        let allowed: BTreeSet<&'static str> = all
            .iter()
            .map(|part| part.kind())
            .filter(|kind| !not.contains(kind))
            .collect();
        if !self.kinds.iter().any(|kind| allowed.contains(kind)) {
            let mut fresh: Vec<&str> = allowed.into_iter().collect();
            fresh.shuffle(rng);
            self.kinds.splice(0..0, fresh);
        }
        let index = self.kinds.iter().rposition(|kind| !not.contains(kind))?;
        let kind = self.kinds.remove(index);
        if !self.parts.iter().any(|part| part.kind() == kind) {
            let mut fresh: Vec<FaultSort> = all.iter().filter(|part| part.kind() == kind).copied().collect();
            fresh.shuffle(rng);
            self.parts.extend(fresh);
        }
        let index = self.parts.iter().rposition(|part| part.kind() == kind)?;
        Some(self.parts.remove(index))
    }
}

/// A fault with the times of its injection and healing.
struct TimedFault {
    from_ms: u64,
    to_ms: u64,
    fault: Fault,
}

struct Rounds<'a> {
    deck: Deck,
    parts: &'a BTreeSet<FaultSort>,
    pace: FaultTiming,
    draw: FaultGenerator<'a>,
    spans: Vec<TimedFault>,
}

impl<'a> Rounds<'a> {
    fn new(
        parts: &'a BTreeSet<FaultSort>,
        pace: FaultTiming,
        options: &'a Options,
        rng: &'a mut ChaCha8Rng,
    ) -> Self {
        Rounds {
            deck: Deck::new(parts),
            parts,
            pace,
            draw: FaultGenerator::new(options, rng),
            spans: Vec::new(),
        }
    }

    fn plan(mut self) -> Plan {
        let end_ms = self.pace.end_ms();
        // The first fault comes early, so that short runs have one.
        let mut at_ms = self.draw_jitter(self.pace.interval_ms / 3).min(end_ms / 3);
        let fixed = self.spans.len();
        while !self.parts.is_empty()
            && self.spans.len() <= MAX_FAULTS
            && (at_ms + self.pace.duration_ms / 3 < end_ms || self.spans.len() == fixed)
        {
            let over_ms = self.plan_round(at_ms, end_ms);
            at_ms = over_ms + self.draw_jitter(self.pace.quiet_ms()).max(50);
        }
        self.into_steps()
    }

    /// Plans one round, and returns the time of its last heal.
    fn plan_round(&mut self, at_ms: u64, end_ms: u64) -> u64 {
        let first = self.spans.len();
        let mut dealt: Vec<&str> = Vec::new();
        let (mut start_ms, mut over_ms) = (at_ms, at_ms);
        let count = match self.draw.rng.random_range(0..100) {
            0..55 => 1,
            55..88 => 2,
            _ => 3,
        };
        for _ in 0..count {
            let Some(part) = self.deck.next_part(self.parts, &dealt, self.draw.rng) else {
                break;
            };
            dealt.push(part.kind());
            dealt.extend(crate::faults::power_failure::excluded_from_round(
                part, self.parts,
            ));
            let lasts_ms = self.draw_duration().min(end_ms.saturating_sub(start_ms)).max(1);
            self.schedule_part(part, start_ms, lasts_ms);
            over_ms = over_ms.max(start_ms + lasts_ms);
            // The next fault overlaps this one, or begins as it is healed, when a lagging node can be elected.
            start_ms += if self.draw.rng.random_range(0..100) < 35 {
                (lasts_ms + self.draw.rng.random_range(0..=80)).saturating_sub(40)
            } else {
                lasts_ms * self.draw.rng.random_range(5..=70) / 100
            };
            if start_ms + 50 >= end_ms {
                break;
            }
        }
        debug_assert!(self.spans[first..].iter().all(|span| span.to_ms <= over_ms));
        over_ms
    }

    /// A duration near the mean. One in four is much shorter, like an immediate restart.
    fn draw_duration(&mut self) -> u64 {
        let percent = if self.draw.rng.random_bool(0.25) {
            10..=35
        } else {
            60..=160
        };
        (self.pace.duration_ms * self.draw.rng.random_range(percent) / 100).max(20)
    }

    /// Schedules a fault, or a series of them, in this period.
    fn schedule_part(&mut self, part: FaultSort, from_ms: u64, lasts_ms: u64) {
        let again = match part {
            FaultSort::PartitionFlapping => self.draw.rng.random_range(3..=6),
            // One after the other, as in a rolling restart, or a leader killed as soon as it is elected.
            FaultSort::Kill | FaultSort::Pause | FaultSort::DiskLoseUnsynced | FaultSort::DiskTornWrite
                if lasts_ms > 600 && self.draw.rng.random_bool(0.25) =>
            {
                self.draw.rng.random_range(2..=3)
            }
            _ => 1,
        };
        let slot_ms = lasts_ms / again;
        if again == 1 || slot_ms < 20 {
            let fault = self.draw.draw_fault(part);
            self.spans.push(TimedFault {
                from_ms,
                to_ms: from_ms + lasts_ms,
                fault,
            });
            return;
        }
        let flap = (part == FaultSort::PartitionFlapping).then(|| self.draw.draw_fault(part));
        for turn in 0..again {
            let fault = flap.clone().unwrap_or_else(|| self.draw.draw_fault(part));
            let begin_ms = from_ms + turn * slot_ms;
            let active_ms = slot_ms * self.draw.rng.random_range(40..=80) / 100;
            self.spans.push(TimedFault {
                from_ms: begin_ms,
                to_ms: begin_ms + active_ms,
                fault,
            });
        }
    }

    /// Between half and one and a half times the mean.
    fn draw_jitter(&mut self, mean_ms: u64) -> u64 {
        mean_ms * self.draw.rng.random_range(50..=150) / 100
    }

    /// Sorts the steps by time, and numbers the faults from 1 in order of injection.
    fn into_steps(mut self) -> Plan {
        self.spans.sort_by_key(|span| span.from_ms);
        let mut steps = Vec::with_capacity(2 * self.spans.len());
        for (id, span) in (1..).zip(self.spans) {
            steps.push(PlanStep::new(span.from_ms, id, StepKind::Inject(span.fault)));
            steps.push(PlanStep::new(span.to_ms, id, StepKind::Heal));
        }
        steps.sort_by_key(|step| (step.at_ms, step.what == StepKind::Heal, step.id));
        Plan { steps }
    }
}

#[cfg(test)]
mod tests;
