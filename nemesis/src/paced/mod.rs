//! Plans for external systems, whose timeouts are seconds long and usually unknown.
//!
//! A long fault lasts until the system has failed over, and a quiet period until it has recovered. That is known only
//! at run time, so the plan's clock stops at each [`Wait`].
//!
//! ```text
//!  ──┤ isolate the leader … ├── recovery … ──┤ short faults ├── recovery … ──┤ isolate n2 … ├── recovery … ──
//! ```

mod episodes;
mod ingredient;
mod overlap;

use std::cell::Cell;
use std::collections::BTreeSet;

use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::error::NemesisError;
use crate::faults::catalogue::FaultSort;
use crate::faults::enums::Fault;
use crate::faults::generator::FaultGenerator;
use crate::faults::partition::Shape;
use crate::plan::{MAX_FAULTS, Plan, PlanStep, StepKind, check_size};
use crate::schedule::{Options, draw_subset, plan_rounds, supported_parts, take_upgrades};
use crate::selection::Nemesis;
use crate::target::{Node, Target};
pub use ingredient::{DEFAULT_ELECTION_MS, Ingredient};

/// How long a long fault continues after the system has reacted to it, so that both sides receive requests.
pub const DWELL_MS: u64 = 4_000;

/// The shortest quiet period.
pub const QUIET_MS: u64 = 2_000;

/// The shortest time limit that has room for a long fault.
pub const MIN_PACED_LIMIT_MS: u64 = 10_000;

/// The length of a series of short faults.
const BURST_MS: u64 = 8_000;

/// How long a custom fault lasts during a long fault.
const ACTION_MS: u64 = 500;

/// The number of such series in one pass over the nodes.
const BURSTS: usize = 3;

/// A point at which the plan's clock stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wait {
    /// The time on the plan's clock. Steps with the same time come before the wait.
    pub at_ms: u64,
    /// The condition that ends the wait.
    pub until: Until,
}

/// The condition that ends a [`Wait`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Until {
    /// The system has reacted to the fault with this id.
    Reaction(u32),
    /// The system has recovered from all faults.
    Recovery,
    /// All nodes serve requests again, though some may still be catching up.
    Service,
    /// Nothing. It ends the main phase at once.
    End,
}

/// A plan with its waits. The last wait ends the main phase.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PacedPlan {
    /// The faults, on the plan's clock.
    pub plan: Plan,
    /// The waits, in order. Empty if the plan has no long faults.
    pub waits: Vec<Wait>,
}

impl PacedPlan {
    /// The plan's maximum duration if each wait takes at most `wait_limit_ms`.
    pub fn longest_ms(&self, wait_limit_ms: u64) -> u64 {
        let planned_ms = self.waits.last().map_or(0, |wait| wait.at_ms);
        planned_ms + self.waits.len() as u64 * wait_limit_ms
    }
}

/// The parameters of a paced plan, in addition to the [`Options`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Pace<'a> {
    /// Whether the plan repeats until the time limit. Otherwise the time limit follows from the plan.
    pub fills_time_limit: bool,
    /// Whether the system reports its leader. Faults at the leader then end sooner, so there are more of them.
    pub reports_leader: bool,
    /// Whether the plan consists of pairs of faults that overlap, until the time limit.
    pub overlaps: bool,
    /// Whether one of those pairs lasts until the cluster has failed over.
    pub fails_over: bool,
    /// If there are any, the plan consists of episodes with these, until the time limit.
    pub ingredients: &'a [Ingredient],
    /// How long the system takes to replace its leader. The times in episodes are multiples of it.
    pub election_ms: u64,
}

/// Generates a plan in which the leader, and then every node, gets a long fault. Failpoints alone get many short ones.
///
/// Returns an empty plan if none of the faults can be long, or with a lagging follower, whose times are fixed.
///
/// # Errors
/// If a named nemesis is not supported by the environment, the system or the cluster's size, or the plan is too long.
pub fn paced_plan(
    nemesis: &Nemesis,
    options: &Options,
    pace: Pace<'_>,
    rng: &mut ChaCha8Rng,
) -> Result<PacedPlan, NemesisError> {
    let paced = generate(nemesis, options, pace, rng)?;
    check_size(paced.plan.faults().count()).map_err(NemesisError)?;
    Ok(paced)
}

fn generate(
    nemesis: &Nemesis,
    options: &Options,
    pace: Pace<'_>,
    rng: &mut ChaCha8Rng,
) -> Result<PacedPlan, NemesisError> {
    let mut parts = supported_parts(nemesis, options)?;
    if nemesis.has_lagging_follower() {
        let option = match pace {
            Pace { overlaps: true, .. } => "--overlap",
            Pace { ingredients: [], .. } => return Ok(PacedPlan::default()),
            _ => "--combine",
        };
        return Err(NemesisError(format!(
            "{option} does not apply to lagging-follower, which already overlaps the other faults"
        )));
    }
    // A subset might lack the faults that an ingredient needs.
    if nemesis.is_swarm() && !parts.is_empty() && pace.ingredients.is_empty() {
        parts = draw_subset(&parts, rng);
    }
    let upgrades = take_upgrades(&mut parts, options, rng);
    let mut builder = Builder {
        upgrades: upgrades.into_iter(),
        options,
        parts: &parts,
        leader_turns: if pace.reports_leader { 3 } else { 2 },
        rng,
        paced: PacedPlan::default(),
        now_ms: 0,
        shortest_ms: 0,
        counted: Cell::default(),
    };
    if !pace.ingredients.is_empty() {
        return episodes::plan(builder, pace);
    }
    if pace.overlaps && !parts.is_empty() {
        builder.add_overlaps(pace.fails_over);
        return Ok(builder.paced);
    }
    if parts.iter().all(|part| *part == FaultSort::PartitionFlapping) {
        return Ok(builder.paced);
    }
    if nemesis.has_only_failpoints() {
        builder.add_failpoints();
        return Ok(builder.paced);
    }
    if pace.fills_time_limit {
        // The first long fault may use up the time limit, and every kind has to occur.
        builder.add_burst((options.time_limit_ms / 4).min(BURST_MS));
    } else {
        builder.add_wait(Until::Recovery);
    }
    builder.add_pass();
    while pace.fills_time_limit && builder.shortest_ms <= options.time_limit_ms && !builder.is_too_long() {
        builder.add_pass();
    }
    Ok(builder.paced)
}

/// Whether the fault takes its target away from the rest of the cluster.
fn isolates(part: FaultSort) -> bool {
    use FaultSort::*;
    matches!(
        part,
        PartitionHalves
            | PartitionOne
            | PartitionLeader
            | PartitionMinority
            | Kill
            | Pause
            | DiskLoseUnsynced
            | DiskTornWrite
    )
}

struct Builder<'a> {
    options: &'a Options,
    parts: &'a BTreeSet<FaultSort>,
    /// The least number of long faults at the leader in one pass.
    leader_turns: usize,
    /// The steps of a rolling upgrade that are still to come.
    upgrades: std::vec::IntoIter<Fault>,
    rng: &'a mut ChaCha8Rng,
    paced: PacedPlan,
    now_ms: u64,
    /// How long the plan takes if every wait ends as early as it can.
    shortest_ms: u64,
    /// How many steps have been counted, and the faults among them.
    counted: Cell<(usize, usize)>,
}

impl Builder<'_> {
    /// Few points expose a bug, so each fault follows as soon as the cluster serves again, until the time limit.
    fn add_failpoints(&mut self) {
        for (id, part) in (1..).zip(self.parts.iter().cycle()) {
            self.add_wait(Until::Service);
            if self.now_ms > self.options.time_limit_ms || self.is_too_long() {
                break;
            }
            let fault = self.generator().draw_fault(*part);
            let duration_ms = fault.failpoint().map_or(0, |fault| fault.duration_ms());
            self.add_step(id, StepKind::Inject(fault));
            self.now_ms += duration_ms;
            self.add_step(id, StepKind::Heal);
        }
    }

    fn add_pass(&mut self) {
        for (round, fault) in self.long_faults().into_iter().enumerate() {
            self.add_long_fault(fault);
            self.add_wait(Until::Recovery);
            self.add_upgrade();
            if round < BURSTS {
                self.add_burst(BURST_MS);
            }
        }
        while self.upgrades.len() > 0 {
            self.add_upgrade();
        }
    }

    fn add_long_fault(&mut self, fault: Fault) {
        let id = self.next_id();
        let kind = fault.kind();
        self.add_step(id, StepKind::Inject(fault));
        self.add_wait(Until::Reaction(id));
        self.add_actions(kind);
        self.add_step(id, StepKind::Heal);
    }

    /// Runs the custom faults while a long one of another kind is still active. A compaction matters most when a node is
    /// far behind.
    fn add_actions(&mut self, besides: &str) {
        let defined = self.options.file.iter().flat_map(|file| &file.defined);
        let parts = defined
            .filter(|fault| !fault.stopped && *fault.name != *besides)
            .map(|fault| crate::faults::custom::sort(fault.name));
        for part in parts.filter(|part| self.parts.contains(part)) {
            let (id, fault) = (self.next_id(), self.generator().draw_fault(part));
            self.add_step(id, StepKind::Inject(fault));
            self.now_ms += ACTION_MS;
            self.shortest_ms += ACTION_MS;
            self.add_step(id, StepKind::Heal);
        }
    }

    fn add_upgrade(&mut self) {
        if let Some(fault) = self.upgrades.next() {
            let id = self.next_id();
            self.add_step(id, StepKind::Inject(fault));
            self.add_step(id, StepKind::Heal);
            self.add_wait(Until::Recovery);
        }
    }

    /// Each isolating kind hits the leader at least once, then every node has its turn, and then
    /// comes one fault of each other kind.
    fn long_faults(&mut self) -> Vec<Fault> {
        let isolating = self.by_kind(isolates);
        let others = self.by_kind(|part| !isolates(part) && part != FaultSort::PartitionFlapping);
        let order = self.generator().draw_order();
        let may_hit_leader = self.generator().may_hit_leader();
        let fallbacks = order
            .iter()
            .rev()
            .cycle()
            .take(isolating.len().max(self.leader_turns));
        let leaders = fallbacks.map(|node| match may_hit_leader {
            true => Target::Leader { otherwise: *node },
            false => Target::Nodes([*node].into()),
        });
        let turns = leaders.chain(order.iter().map(|node| Target::Nodes([*node].into())));
        let mut faults: Vec<Fault> = turns
            .zip(isolating.iter().cycle())
            .map(|(turn, parts)| self.aim(parts, turn))
            .collect();
        let rounds = if isolating.is_empty() {
            others.len().max(order.len())
        } else {
            others.len()
        };
        for parts in others.iter().cycle().take(rounds) {
            let part = *parts.choose(self.rng).expect("a kind has a part");
            faults.push(self.generator().draw_fault(part));
        }
        faults
    }

    /// The chosen parts, grouped by kind, in random order.
    fn by_kind(&mut self, chosen: impl Fn(FaultSort) -> bool) -> Vec<Vec<FaultSort>> {
        let mut parts: Vec<FaultSort> = self.parts.iter().copied().filter(|part| chosen(*part)).collect();
        parts.sort_by_key(|part| part.kind());
        let mut kinds: Vec<_> = parts
            .chunk_by(|a, b| a.kind() == b.kind())
            .map(<[_]>::to_vec)
            .collect();
        kinds.shuffle(self.rng);
        kinds
    }

    /// A fault of one of these parts that hits `turn`, unless its name or `--target` fixes the target.
    fn aim(&mut self, parts: &[FaultSort], turn: Target) -> Fault {
        let needs_leader = |part| matches!(part, FaultSort::PartitionLeader | FaultSort::PartitionMinority);
        let mut fitting = parts.to_vec();
        if matches!(turn, Target::Nodes(_)) && !parts.iter().copied().all(needs_leader) {
            fitting.retain(|part| !needs_leader(*part));
        }
        let part = *fitting.choose(self.rng).expect("a kind has a part");
        let mut fault = self.generator().draw_fault(part);
        if self.generator().shares_disk() && fault.uses_disk() {
            return fault;
        }
        match (&mut fault, part) {
            (Fault::Partition { shape, .. }, FaultSort::PartitionOne) => *shape = Shape::Alone(turn),
            (Fault::Partition { shape, .. }, FaultSort::PartitionHalves) => {
                *shape = Shape::Minority(self.with_companions(turn));
            }
            (Fault::Kill { target, .. } | Fault::Pause { target }, _) if self.options.targets.is_empty() => {
                *target = turn;
            }
            _ => {}
        }
        fault
    }

    /// The target and enough other nodes to make up the smaller half.
    fn with_companions(&mut self, turn: Target) -> Target {
        let mut others: Vec<Node> = (1..=self.options.nodes).map(Node).collect();
        others.shuffle(self.rng);
        let count = others.len() / 2 - 1;
        match turn {
            Target::Nodes(mut nodes) => {
                others.retain(|node| !nodes.contains(node));
                nodes.extend(&others[..count]);
                Target::Nodes(nodes)
            }
            Target::Leader { otherwise } if count > 0 => {
                others.retain(|node| *node != otherwise);
                let others = others[..count].iter().copied().collect();
                Target::LeaderAnd { otherwise, others }
            }
            leader => leader,
        }
    }

    fn generator(&mut self) -> FaultGenerator<'_> {
        FaultGenerator::new(self.options, self.rng)
    }

    /// Adds short faults that overlap, as bundled systems get them, and a wait for recovery.
    fn add_burst(&mut self, length_ms: u64) {
        let kinds: BTreeSet<&str> = self.parts.iter().map(|part| part.kind()).collect();
        let options = Options {
            time_limit_ms: length_ms,
            interval_ms: Some((length_ms / (2 * kinds.len() as u64)).min(2_000)),
            ..self.options.clone()
        };
        let first_id = self.next_id();
        let burst = plan_rounds(self.parts, &options, self.rng);
        self.paced
            .plan
            .steps
            .extend(burst.steps.into_iter().map(|step| PlanStep {
                at_ms: self.now_ms + step.at_ms,
                id: first_id + step.id - 1,
                ..step
            }));
        self.now_ms += length_ms;
        self.shortest_ms += length_ms;
        self.add_wait(Until::Recovery);
    }

    fn next_id(&self) -> u32 {
        self.count_faults() as u32 + 1
    }

    fn is_too_long(&self) -> bool {
        self.count_faults() > MAX_FAULTS
    }

    /// Looks only at new steps, since a long plan would otherwise take quadratic time.
    fn count_faults(&self) -> usize {
        let ((counted, faults), steps) = (self.counted.get(), &self.paced.plan.steps);
        let is_fault = |step: &&PlanStep| matches!(step.what, StepKind::Inject(_));
        let faults = faults + steps[counted..].iter().filter(is_fault).count();
        self.counted.set((steps.len(), faults));
        faults
    }

    fn add_step(&mut self, id: u32, what: StepKind) {
        let at_ms = self.now_ms;
        self.paced.plan.steps.push(PlanStep::new(at_ms, id, what));
    }

    fn add_wait(&mut self, until: Until) {
        let at_ms = self.now_ms;
        self.paced.waits.push(Wait { at_ms, until });
        self.now_ms += 1;
        self.shortest_ms += match until {
            Until::Reaction(_) => DWELL_MS,
            Until::Recovery => QUIET_MS,
            Until::Service | Until::End => 0,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::catalogue::without_system_file;
    use crate::situation::Situation;
    use crate::streams::stream;
    use crate::target::TargetClass;

    fn plan_for(name: &str, options: &Options, fill: bool, seed: u64) -> PacedPlan {
        let nemesis: Nemesis = name.parse().expect("known");
        let pace = Pace {
            fills_time_limit: fill,
            reports_leader: seed.is_multiple_of(2),
            ..Pace::default()
        };
        paced_plan(&nemesis, options, pace, &mut stream(seed, "nemesis")).expect("a plan")
    }

    fn long_faults(paced: &PacedPlan) -> Vec<&Fault> {
        let is_long = |id| paced.waits.iter().any(|wait| wait.until == Until::Reaction(id));
        let long = paced.plan.faults().filter(|(id, _)| is_long(*id));
        long.map(|(_, fault)| fault).collect()
    }

    /// The nodes that a fault stops or leaves without a majority, while `leader` leads.
    fn hit(fault: &Fault, nodes: u16, leader: Node) -> BTreeSet<Node> {
        let mut situation = Situation::new(nodes);
        situation.see_leader(Some(leader));
        situation.resolve(fault).isolated_nodes(nodes)
    }

    #[test]
    fn plans_are_valid_and_no_fault_is_active_during_a_quiet_period() {
        for entry in without_system_file() {
            for (nodes, seed) in (entry.least_nodes().max(2)..=7).zip(0..) {
                for fill in [false, true] {
                    let paced = plan_for(entry.name, &Options::new(nodes, 300_000), fill, seed);
                    paced.plan.validate(nodes).expect(entry.name);
                    for wait in &paced.waits {
                        let before = paced.plan.steps.iter().filter(|step| step.at_ms <= wait.at_ms);
                        let active: i32 = before
                            .map(|step| if step.what == StepKind::Heal { -1 } else { 1 })
                            .sum();
                        assert_eq!(active, i32::from(wait.until != Until::Recovery), "{}", entry.name);
                    }
                }
            }
        }
    }

    #[test]
    fn the_leader_is_hit_first_and_then_every_node() {
        for name in [
            "partition",
            "partition-one",
            "partition-halves",
            "kill",
            "pause,kill,partition",
        ] {
            for (nodes, seed) in [3, 5].into_iter().cycle().zip(0..40) {
                let paced = plan_for(name, &Options::new(nodes, 30_000), false, seed);
                let long = long_faults(&paced);
                for leader in (1..=nodes).map(Node) {
                    assert!(
                        long[..2]
                            .iter()
                            .all(|fault| hit(fault, nodes, leader).contains(&leader))
                    );
                    let all: BTreeSet<Node> =
                        long.iter().flat_map(|fault| hit(fault, nodes, leader)).collect();
                    assert_eq!(all.len(), usize::from(nodes), "{name} with seed {seed}");
                }
            }
        }
    }

    #[test]
    fn with_a_time_limit_every_kind_occurs_before_the_first_wait() {
        for (name, limit_ms) in [("partition,kill,pause", 10_000), ("all", 30_000)] {
            for seed in 0..200 {
                let mut paced = plan_for(name, &Options::new(5, limit_ms), true, seed);
                let all = paced.plan.kinds();
                paced.plan.steps.retain(|step| step.at_ms <= paced.waits[0].at_ms);
                assert_eq!(paced.plan.kinds(), all, "{name} with seed {seed}");
            }
        }
    }

    #[test]
    fn an_explicit_target_is_kept() {
        let mut options = Options::new(3, 30_000);
        options.targets = [TargetClass::All].into();
        let paced = plan_for("kill", &options, false, 1);
        assert!(
            paced
                .plan
                .faults()
                .all(|(_, fault)| hit(fault, 3, Node(1)).len() == 3)
        );
    }
}
