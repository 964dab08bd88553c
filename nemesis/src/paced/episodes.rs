//! Plans that combine [ingredients](Ingredient). Each episode has a few faults, and follows as soon as the cluster serves again.
//!
//! ```text
//!  takeover  ──┤ pause the leader … a write ├──
//!  nested    ──┤ isolate n2           ├────────
//!                   ┤ kill n2               ├──
//! ```

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};

use super::ingredient::{impairs, stops};
use super::{Builder, Ingredient, Pace, PacedPlan, QUIET_MS, Until, isolates};
use crate::error::NemesisError;
use crate::faults::catalogue::FaultSort;
use crate::faults::enums::{Fault, kinds};
use crate::faults::packets::Packets;
use crate::faults::partition::Shape;
use crate::plan::{Condition, PlanStep, StepKind};
use crate::target::{Target, TargetClass};

/// How long a fault lasts, in percent of the election time.
const DURATIONS: [u64; 5] = [10, 30, 70, 120, 180];

/// The time between two steps of an episode, likewise.
const GAPS: [u64; 5] = [0, 3, 15, 50, 110];

/// How long clients only read.
const QUIET_TIMES: [u64; 2] = [20, 60];

/// The mean delay of slow links. A stream waits for its slowest packet, which takes several times as long, and an election takes
/// up to three timeouts. With longer delays, a cluster may keep no leader.
const DELAYS: [u64; 3] = [1, 2, 4];

const OPENING_WRITES: u32 = 5;

/// The larger ones just exceed the 5,000 or 10,240 entries that common Raft libraries keep for followers, and so need a snapshot.
const BACKLOGS: [u32; 4] = [1_000, 2_500, 6_000, 11_000];

/// What a plan expects a backlog to take.
const BACKLOG_MS: u64 = 4_000;

/// The ingredients that are episodes. The others change them all.
const EPISODES: [Ingredient; 4] = [
    Ingredient::Rapid,
    Ingredient::Nested,
    Ingredient::Takeover,
    Ingredient::Backlog,
];

pub(super) fn plan(builder: Builder<'_>, pace: Pace<'_>) -> Result<PacedPlan, NemesisError> {
    for ingredient in pace.ingredients {
        if let Some(need) = ingredient.lacks(builder.parts, builder.options.nodes) {
            return Err(NemesisError(format!("--combine {ingredient} needs {need}")));
        }
    }
    let mut episodes = Episodes {
        builder,
        pace,
        after: None,
        waits_ms: 0,
        deck: Vec::new(),
    };
    episodes.add_all();
    Ok(episodes.builder.paced)
}

struct Episodes<'a> {
    builder: Builder<'a>,
    pace: Pace<'a>,
    /// The condition of the next step.
    after: Option<Condition>,
    /// The expected length of the waits and conditions so far.
    waits_ms: u64,
    /// The kinds of faults that have yet to have their turn.
    deck: Vec<Vec<FaultSort>>,
}

impl Episodes<'_> {
    fn has(&self, ingredient: Ingredient) -> bool {
        self.pace.ingredients.contains(&ingredient)
    }

    fn add_all(&mut self) {
        // The runner learns from the healthy cluster which requests its followers serve.
        self.builder.now_ms += QUIET_MS;
        self.builder.add_wait(Until::Service);
        if self.has(Ingredient::SlowLinks) {
            self.add_slow_links();
        }
        self.add_opening();
        let mut kinds = Vec::from_iter(EPISODES.into_iter().filter(|one| self.has(*one)));
        kinds.extend(kinds.is_empty().then_some(Ingredient::Rapid));
        // A run without a failover has a coverage gap.
        let needs_failover = self.pace.fails_over && self.builder.parts.iter().copied().any(isolates);
        let mut turns = Vec::from_iter(needs_failover.then_some(Ingredient::Takeover));
        loop {
            if turns.is_empty() {
                turns.clone_from(&kinds);
                turns.shuffle(self.builder.rng);
            }
            let others = self.other_kinds();
            let outer = others.first().filter(|_| self.builder.rng.random_bool(0.3));
            let outer = outer.map(|parts| self.inject_any(parts));
            match turns.pop() {
                Some(Ingredient::Nested) => self.add_nested(),
                Some(Ingredient::Takeover) => self.add_takeover(),
                Some(Ingredient::Backlog) => self.add_backlog(),
                _ => self.add_rapid(),
            }
            self.heal(Vec::from_iter(outer));
            if self.end_episode() {
                return;
            }
        }
    }

    /// Has every kind of fault once, with time for some operations, which the run's coverage needs. The episodes may leave none.
    fn add_opening(&mut self) {
        for parts in self.builder.by_kind(isolates) {
            let target = self.follower();
            let fault = self.aim(&parts, target);
            let id = self.inject(fault);
            self.pass(&DURATIONS[..1]);
            self.add_step(id, StepKind::Heal);
            self.last_step().after = Some(Condition::Writes(OPENING_WRITES));
            self.builder.add_wait(Until::Service);
        }
        for parts in self.other_kinds() {
            let id = self.inject_any(&parts);
            self.pass(&DURATIONS[2..4]);
            self.heal(vec![id]);
            self.builder.add_wait(Until::Service);
        }
    }

    /// The kinds of faults in random order. Slow links already have their packet fault.
    fn kinds(&mut self) -> Vec<Vec<FaultSort>> {
        let has_others = self
            .builder
            .parts
            .iter()
            .any(|part| part.kind() != kinds::PACKETS);
        let skips_packets = self.has(Ingredient::SlowLinks) && has_others;
        self.builder
            .by_kind(|part| !skips_packets || part.kind() != kinds::PACKETS)
    }

    /// Those that isolate no node. They may last for a whole episode.
    fn other_kinds(&mut self) -> Vec<Vec<FaultSort>> {
        let mut kinds = self.kinds();
        kinds.retain(|parts| !parts.iter().copied().any(isolates));
        kinds
    }

    fn inject_any(&mut self, parts: &[FaultSort]) -> u32 {
        let fault = self.builder.fault_of(parts, true);
        self.inject(fault)
    }

    fn last_step(&mut self) -> &mut PlanStep {
        self.builder.paced.plan.steps.last_mut().expect("a step")
    }

    /// Returns whether it was the last one.
    fn end_episode(&mut self) -> bool {
        let (is_quiet, limit_ms) = (
            self.has(Ingredient::QuietRecovery),
            self.builder.options.time_limit_ms,
        );
        // The time limit must not cut off the last heal of a quiet plan.
        let spare_ms = if is_quiet {
            self.waits_ms + 3 * self.pace.election_ms
        } else {
            0
        };
        let is_last = self.builder.now_ms + spare_ms >= limit_ms && self.builder.upgrades.len() == 0;
        let quiet_ms = match is_quiet {
            // It also covers the time that a replay of the plan adds.
            true if is_last => limit_ms,
            true if self.builder.rng.random_bool(0.5) => self.choose_time(&QUIET_TIMES),
            _ => 0,
        };
        self.last_step().quiet_ms = quiet_ms.try_into().unwrap_or(u32::MAX);
        self.waits_ms += quiet_ms + self.pace.election_ms / 2;
        self.builder.add_wait(if is_quiet && is_last {
            Until::End
        } else {
            Until::Service
        });
        self.builder.add_upgrade();
        // The next faults need writes that they could lose.
        self.pass(&GAPS[..4]);
        is_last || self.builder.is_too_long()
    }

    fn add_slow_links(&mut self) {
        let target = self.builder.generator().draw_target_of_class(TargetClass::All);
        let packets = Packets {
            delay_ms: self.choose_time(&DELAYS).max(1),
            ..Packets::default()
        };
        self.inject(Fault::Packets { target, packets });
    }

    fn add_rapid(&mut self) {
        let mut ids = Vec::new();
        for _ in 0..self.builder.rng.random_range(1..=2) {
            if self.deck.is_empty() {
                self.deck = self.kinds();
            }
            let parts = self.deck.pop().expect("there are faults");
            ids.push(self.inject_any(&parts));
            self.pass(&DURATIONS);
        }
        self.heal(ids);
    }

    fn add_takeover(&mut self) {
        let fault = self.fault_at_leader();
        let first = self.inject(fault);
        self.after = Some(Condition::Takeover);
        if self.builder.rng.random_bool(0.6) {
            return self.heal(vec![first]);
        }
        self.hand_over(first);
    }

    /// Heals a fault, and at once takes the current leader away. The node that returns may then be elected before it has caught up.
    fn hand_over(&mut self, first: u32) {
        let fault = self.fault_at_leader();
        let second = self.inject(fault);
        self.heal(vec![first]);
        self.pass(&DURATIONS[2..]);
        self.heal(vec![second]);
    }

    fn add_backlog(&mut self) {
        let target = match self.builder.rng.random_bool(0.7) {
            true => self.follower(),
            false => self.leader(),
        };
        let fault = self.fault_at(isolates, target);
        let (kind, id) = (fault.kind(), self.inject(fault));
        let first_step = self.builder.paced.plan.steps.len();
        let writes = *BACKLOGS.choose(self.builder.rng).expect("a number");
        self.builder.add_actions(kind);
        match self.builder.rng.random_bool(0.6) {
            true => self.heal(vec![id]),
            false => self.hand_over(id),
        }
        self.builder.paced.plan.steps[first_step].after = Some(Condition::Writes(writes));
        self.waits_ms += BACKLOG_MS;
    }

    fn add_nested(&mut self) {
        let is_partition = |part: FaultSort| part.kind() == kinds::PARTITION;
        let mut layers: Vec<fn(FaultSort) -> bool> = vec![is_partition, stops];
        layers.shuffle(self.builder.rng);
        layers.insert(0, impairs);
        layers.retain(|layer| self.builder.parts.iter().copied().any(layer));
        if layers.len() == 3 && self.builder.rng.random_bool(0.4) {
            layers.remove(self.builder.rng.random_range(0..3));
        }
        let mut ids = Vec::new();
        for layer in layers {
            let otherwise = self.builder.generator().draw_node();
            let target = match (ids.is_empty(), self.builder.rng.random_bool(0.75)) {
                (true, true) => self.leader(),
                (true, false) => Target::Nodes([otherwise].into()),
                (false, true) => Target::Affected { otherwise },
                (false, false) => {
                    self.after = self.pace.fails_over.then_some(Condition::Takeover);
                    self.leader()
                }
            };
            let fault = self.fault_at(layer, target);
            ids.push(self.inject(fault));
            self.pass(&GAPS[1..]);
        }
        self.heal(ids);
    }

    fn follower(&mut self) -> Target {
        let order = self.builder.generator().draw_order();
        let (node, otherwise) = (order[0], order[order.len() - 1]);
        Target::Follower { node, otherwise }
    }

    fn leader(&mut self) -> Target {
        let mut generator = self.builder.generator();
        let class = if generator.may_hit_leader() {
            TargetClass::Leader
        } else {
            TargetClass::One
        };
        generator.draw_target_of_class(class)
    }

    fn fault_at_leader(&mut self) -> Fault {
        let target = self.leader();
        self.fault_at(isolates, target)
    }

    /// A fault of any of the wanted kinds. The nemesis must have one.
    fn fault_at(&mut self, is_wanted: fn(FaultSort) -> bool, target: Target) -> Fault {
        let parts = self.builder.by_kind(is_wanted).swap_remove(0);
        self.aim(&parts, target)
    }

    /// A fault of one of these parts, at this target unless `--target` or a shared disk decides.
    fn aim(&mut self, parts: &[FaultSort], target: Target) -> Fault {
        let builder = &mut self.builder;
        let part = *parts.choose(builder.rng).expect("a kind has a part");
        let mut fault = builder.generator().draw_fault(part);
        let is_fixed =
            !builder.options.targets.is_empty() || builder.generator().shares_disk() && fault.uses_disk();
        match (&mut fault, part) {
            (
                Fault::Partition {
                    shape: Shape::OneWay { target: own, .. },
                    ..
                },
                _,
            ) => *own = target,
            (Fault::Partition { .. }, FaultSort::PartitionLeader | FaultSort::PartitionMinority)
                if matches!(target, Target::Leader { .. }) => {}
            (Fault::Partition { shape, .. }, _) => *shape = Shape::Alone(target),
            (
                Fault::Kill { target: own, .. }
                | Fault::Pause { target: own }
                | Fault::Clock { target: own, .. }
                | Fault::Disk { target: own, .. },
                _,
            ) if !is_fixed => *own = target,
            _ => {}
        }
        fault
    }

    fn inject(&mut self, mut fault: Fault) -> u32 {
        if let Fault::Partition { hold, .. } = &mut fault {
            *hold = self.has(Ingredient::HeldPackets);
        }
        let id = self.builder.next_id();
        self.add_step(id, StepKind::Inject(fault));
        id
    }

    /// Heals faults in any order.
    fn heal(&mut self, mut ids: Vec<u32>) {
        ids.shuffle(self.builder.rng);
        for (position, id) in ids.into_iter().enumerate() {
            if position > 0 {
                self.pass(&GAPS);
            }
            self.add_step(id, StepKind::Heal);
        }
    }

    fn add_step(&mut self, id: u32, what: StepKind) {
        self.builder.add_step(id, what);
        if let Some(after) = self.after.take() {
            self.last_step().after = Some(after);
            self.waits_ms += self.pace.election_ms;
        }
    }

    fn pass(&mut self, percents: &[u64]) {
        self.builder.now_ms += self.choose_time(percents);
    }

    fn choose_time(&mut self, percents: &[u64]) -> u64 {
        self.pace.election_ms * percents.choose(self.builder.rng).expect("a time") / 100
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::file_options::FileOptions;
    use crate::paced::paced_plan;
    use crate::{Node, Options, Plan, Situation, stream};

    fn plan_of(
        nemesis: &str,
        nodes: u16,
        ingredients: &[Ingredient],
        seed: u64,
    ) -> Result<PacedPlan, NemesisError> {
        let options = Options {
            file: Some(FileOptions::default()),
            ..Options::new(nodes, 30_000)
        };
        let pace = Pace {
            fails_over: nodes > 1,
            ingredients,
            election_ms: 1_000,
            ..Pace::default()
        };
        paced_plan(&nemesis.parse()?, &options, pace, &mut stream(seed, ""))
    }

    #[test]
    fn every_combination_has_a_valid_plan_with_exactly_its_ingredients() {
        for mask in 1..1_u64 << Ingredient::ALL.len() {
            let has = |ingredient: Ingredient| mask >> ingredient as u64 & 1 == 1;
            let chosen = Vec::from_iter(Ingredient::ALL.into_iter().filter(|one| has(*one)));
            let nodes = if mask % 3 == 0 { 5 } else { 3 };
            let PacedPlan { plan, waits } = plan_of(
                "kill,pause,partition,packets-delay,clock-jump",
                nodes,
                &chosen,
                mask,
            )
            .unwrap();
            assert_eq!(
                Plan::parse(&serde_json::to_string(&plan).unwrap(), nodes).as_ref(),
                Ok(&plan)
            );
            assert!(plan.steps[0].at_ms >= QUIET_MS && plan.kinds().len() == 5);
            let background = plan.faults().filter(|(id, _)| plan.is_background(*id)).count();
            assert_eq!(background, usize::from(has(Ingredient::SlowLinks)));
            assert_eq!(plan.steps.len(), 2 * plan.faults().count() - background);
            for (_, fault) in plan.faults() {
                assert!(
                    !matches!(fault, Fault::Partition { hold, .. } if *hold != has(Ingredient::HeldPackets))
                );
            }
            let has_backlog = plan
                .steps
                .iter()
                .any(|step| matches!(step.after, Some(Condition::Writes(1_000..))));
            assert_eq!(has_backlog, has(Ingredient::Backlog));
            let ends_quietly =
                plan.steps.last().unwrap().quiet_ms > 0 && waits.last().unwrap().until == Until::End;
            assert_eq!(ends_quietly, has(Ingredient::QuietRecovery));
            assert!(
                plan.steps
                    .iter()
                    .take(15)
                    .any(|step| step.after == Some(Condition::Takeover))
            );
        }
    }

    #[test]
    fn up_to_three_faults_are_nested_on_the_leader_and_healed_in_any_order() {
        let mut orders = BTreeSet::new();
        for seed in 0..30 {
            let plan = plan_of("pause,partition,clock-jump", 5, &[Ingredient::Nested], seed)
                .unwrap()
                .plan;
            let (mut situation, mut heals) = (Situation::external(5), Vec::new());
            for step in plan.steps {
                // Another node leads as soon as a fault is active.
                situation.see_leader(Some(Node(if situation.active().is_empty() { 2 } else { 4 })));
                let StepKind::Inject(fault) = step.what else {
                    let active = situation.active().values();
                    if !heals.is_empty() || active.filter(|one| one.only_node() == Some(Node(2))).count() == 3
                    {
                        heals.push(step.id);
                    }
                    situation.heal(step.id);
                    if let [a, b, c] = heals[..] {
                        orders.insert((a < b, b < c, a < c));
                        heals.clear();
                    }
                    continue;
                };
                situation.inject(step.id, situation.resolve(&fault));
            }
        }
        assert_eq!(orders.len(), 6);
    }

    #[test]
    fn an_ingredient_without_its_faults_is_an_error() {
        for (nemesis, nodes, ingredient, need) in [
            ("kill,pause", 3, Ingredient::Nested, "at once"),
            ("kill", 2, Ingredient::Takeover, "three nodes"),
            ("clock-jump", 3, Ingredient::Backlog, "partition, pause or kill"),
            ("partition", 3, Ingredient::SlowLinks, "packets-delay"),
            ("pause", 3, Ingredient::HeldPackets, "partition"),
            ("none", 3, Ingredient::Rapid, "a nemesis"),
            ("lagging-follower", 3, Ingredient::Rapid, "does not apply"),
        ] {
            let error = plan_of(nemesis, nodes, &[ingredient], 1).unwrap_err().to_string();
            assert!(error.contains(need), "{error}");
        }
    }
}
