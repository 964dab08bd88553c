//! Chooses the nodes, faults, workload and settings of a run, and builds its test from them.

use std::time::Duration;

use perjury_engine::TestSpec;
use perjury_nemesis::paced::{Ingredient, MIN_PACED_LIMIT_MS};
use perjury_nemesis::{NamedNemesis, TargetClass, stream};
use perjury_runner::Failover;
use perjury_workloads::DECLARED;
use rand::RngExt;
use rand::seq::{IndexedRandom, IteratorRandom};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::super::reactions::Reactions;
use super::recordings::{CATCH_UP_TIME, RESTARTS};
use super::{
    Choices, MAIN_FAULTS, SATURATED_RATE, Schedule, are_distinct, effect_of, has_failpoint, has_transactions,
};

/// The length of a run whose faults do not wait for a failover.
const RUN_SECONDS: u64 = 30;

/// The time for a fault that does, and for the recovery from it.
const LONG_FAULT_SECONDS: u64 = 20;

/// At [`SATURATED_RATE`], it gives about as many operations as other runs have at most.
const SATURATED_SECONDS: u64 = 12;

const CONTENDED_SECONDS: u64 = 8;
/// The first run of the workload `table`, which also shrinks what it finds.
const TABLE_TIME: Duration = Duration::from_secs(60);
const CONTENDED_RATE: f64 = 1_000.0;

/// Clients have to outwait a service's own retries to see their result.
const SERVICE_TIMEOUT: Duration = Duration::from_secs(5);

/// The least time between two faults, as a multiple of the time that a restarted node needs to serve. The faults fill half of it.
const RESTARTS_PER_INTERVAL: u32 = 3;
const MAX_INTERVAL: Duration = Duration::from_secs(12);

/// An option is a candidate if it has this part of the highest weight.
const NEAR_BEST: f64 = 0.8;

/// What a hunt chose for a run. Together with the hunt's options, it determines the run's test.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(in crate::hunt) struct Recipe {
    pub seed: u64,
    /// The seed of the timing and the load options, which a variation inherits.
    pub load_seed: u64,
    pub schedule: Schedule,
    pub nodes: Option<u16>,
    pub faults: Vec<String>,
    pub workload: Option<String>,
    pub settings: Vec<(String, String)>,
    pub crash_states_s: Option<u64>,
    #[serde(default)]
    pub ingredients: Vec<Ingredient>,
    /// What the hunt had measured by then.
    #[serde(default)]
    pub reactions: Reactions,
}

/// An option for a part of a recipe.
pub(in crate::hunt) enum Part<'a> {
    /// A fault, and those that the run already has.
    Fault(&'a NamedNemesis, &'a [NamedNemesis]),
    Workload(&'a str),
    Nodes(u16),
    /// As `name=value`.
    Setting(String),
}

type Weights<'a> = &'a dyn Fn(Part<'_>) -> f64;

fn best<T: Clone>(options: &[T], weight: impl Fn(&T) -> f64) -> Vec<T> {
    let least = NEAR_BEST * options.iter().map(&weight).fold(0.0, f64::max);
    options
        .iter()
        .filter(|one| weight(one) >= least)
        .cloned()
        .collect()
}

impl Recipe {
    pub fn replace_kill(&mut self, other: &NamedNemesis) {
        for name in self.faults.iter_mut().filter(|name| *name == "kill") {
            other.name.clone_into(name);
        }
    }
}

impl Choices {
    /// The test of a seed by itself, which no coverage guides. Stored commands rely on the order of its random choices.
    pub(in crate::hunt) fn test_for(&self, seed: u64) -> (Schedule, TestSpec) {
        let size = self.choose_size(seed, None, &|_| 1.0).expect("there is a size");
        let rng = &mut stream(seed, "hunt");
        let schedule =
            if size.has(Schedule::PowerFailures) && stream(seed, "hunt/power-failures").random_bool(0.08) {
                Schedule::PowerFailures
            } else {
                let is_possible = |one: &Schedule| *one != Schedule::PowerFailures && size.has(*one);
                let schedules = Vec::from_iter(Schedule::LIVE.into_iter().filter(is_possible));
                *schedules.choose(rng).expect("every fault has a schedule")
            };
        let mut recipe = size.choose_parts(seed, schedule, &|_| 1.0, rng);
        if let Some(graceful) = &size.instead_of_kill
            && stream(seed, "hunt/graceful").random_bool(0.1)
        {
            recipe.replace_kill(graceful);
        }
        (schedule, size.build(&recipe, rng))
    }

    /// A run with this schedule, whose parts have high weights. `None` if the hunt has no such runs.
    pub(in crate::hunt) fn choose(
        &self,
        seed: u64,
        schedule: Schedule,
        weights: Weights<'_>,
    ) -> Option<Recipe> {
        let size = self.choose_size(seed, Some(schedule), weights)?;
        let rng = &mut stream(seed, "hunt/parts");
        let mut recipe = size.choose_parts(seed, schedule, weights, rng);
        if schedule == Schedule::Saturated {
            // With only one of them, few runs would have the operation and the settings that a race needs.
            let others = size.faults.iter().filter(|fault| size.is_online(fault));
            let others = others.filter(|fault| fault.name != recipe.faults[0] && rng.random_bool(0.5));
            let names = Vec::from_iter(others.map(|fault| fault.name.to_owned()));
            recipe.faults.extend(names);
        }
        Some(recipe)
    }

    /// `None` if the recipe is not of this hunt.
    pub(in crate::hunt) fn test_of(&self, recipe: &Recipe) -> Option<TestSpec> {
        let size = self.sizes().find(|size| size.base.nodes == recipe.nodes)?;
        let is_own = recipe.faults.iter().all(|name| size.fault(name).is_some())
            && recipe.workload.iter().all(|name| self.workloads.contains(name))
            && recipe
                .settings
                .iter()
                .map(|(name, _)| name)
                .eq(self.settings.keys());
        is_own.then(|| size.build(recipe, &mut stream(recipe.load_seed, "hunt")))
    }

    fn choose_size(&self, seed: u64, schedule: Option<Schedule>, weights: Weights<'_>) -> Option<&Choices> {
        let fitting = self
            .sizes()
            .filter(|size| schedule.is_none_or(|one| size.has(one)));
        let sizes = best(&Vec::from_iter(fitting), |size| weights(Part::Nodes(size.nodes)));
        let weight = |size: &&Choices| match size.nodes {
            // A single node runs none of the code for replication.
            1 => 1,
            nodes if self.has_spare_nodes(nodes) && schedule.is_some_and(|one| one != Schedule::Combined) => {
                1
            }
            _ => 4,
        };
        sizes
            .choose_weighted(&mut stream(seed, "hunt/nodes"), weight)
            .ok()
            .copied()
    }

    /// Whether a smaller cluster has a majority to lose too. More nodes then add mostly cost, unless faults are combined.
    pub(in crate::hunt) fn has_spare_nodes(&self, nodes: u16) -> bool {
        self.sizes().any(|size| (3..nodes).contains(&size.nodes))
    }

    fn choose_parts(
        &self,
        seed: u64,
        schedule: Schedule,
        weights: Weights<'_>,
        rng: &mut ChaCha8Rng,
    ) -> Recipe {
        let mut faults = self.choose_faults(schedule, weights, rng);
        let ingredients = match schedule {
            Schedule::Combined => self.choose_ingredients(&mut faults, rng),
            _ => Vec::new(),
        };
        let workloads = match schedule.is_recorded() {
            true => &self.recorded_workloads,
            false => &self.workloads,
        };
        // Ranges cannot tell a permitted loss from a violation.
        let may_lose = self.system_file.has_prefix_durability
            && !matches!(
                schedule,
                Schedule::Saturated | Schedule::Holds | Schedule::Failovers
            );
        let workload = best(workloads, |name| {
            if may_lose && DECLARED.contains(&&**name) {
                0.0
            } else {
                weights(Part::Workload(name))
            }
        })
        .choose(rng)
        .cloned();
        let settings = self.settings.iter().filter_map(|(name, values)| {
            let values = best(values, |value| weights(Part::Setting(format!("{name}={value}"))));
            Some((name.clone(), values.choose(rng)?.clone()))
        });
        Recipe {
            seed,
            load_seed: seed,
            schedule,
            nodes: self.base.nodes,
            faults: faults.iter().map(|fault| fault.name.to_owned()).collect(),
            workload,
            settings: settings.collect(),
            crash_states_s: None,
            ingredients,
            reactions: Reactions::default(),
        }
    }

    fn has(&self, schedule: Schedule) -> bool {
        matches!(schedule, Schedule::CrashStates | Schedule::Contended)
            || !self.first_faults(schedule).is_empty()
    }

    /// Whether it is one of the file's own faults, and leaves the node running.
    fn is_online(&self, fault: &NamedNemesis) -> bool {
        self.system_file
            .faults
            .iter()
            .any(|own| *own.name == *fault.name && !own.stopped)
    }

    pub(in crate::hunt) fn has_online_faults(&self) -> bool {
        self.faults.iter().any(|fault| self.is_online(fault))
    }

    /// What the first fault of a run is chosen from; empty if the hunt has no such runs.
    fn first_faults(&self, schedule: Schedule) -> Vec<NamedNemesis> {
        let (base, faults) = (&self.base, self.faults.iter().copied());
        let has_time = base
            .time_limit
            .is_none_or(|limit| limit >= Duration::from_millis(MIN_PACED_LIMIT_MS));
        let may_overlap = has_time && self.faults.len() > 1 && base.interval.is_none() && base.plan.is_none();
        match schedule {
            Schedule::Overlap | Schedule::Interruptions if !may_overlap => Vec::new(),
            Schedule::Interruptions if !self.has_online_faults() => Vec::new(),
            Schedule::Interruptions => faults
                .filter(|fault| effect_of(fault).is_some_and(|effect| !effect.is_series()))
                .collect(),
            Schedule::Contended => Vec::new(),
            Schedule::Combined if !self.may_combine() => Vec::new(),
            Schedule::Plain | Schedule::Overlap | Schedule::Combined => self.main_faults.clone(),
            // Saturation could look like an outage, and a longer run would have a huge history.
            Schedule::Saturated if self.system_file.max_outage.is_some() || base.time_limit.is_some() => {
                Vec::new()
            }
            Schedule::Saturated => faults
                .filter(|fault| fault.name == "pause" || self.is_online(fault))
                .collect(),
            Schedule::PowerFailures => {
                let needs_kills = self.system_file.losses.keeps_page_cache && !self.power_failures.is_empty();
                self.power_failures
                    .iter()
                    .copied()
                    .chain(self.fault("kill").filter(|_| needs_kills))
                    .collect()
            }
            Schedule::Failovers => faults.filter(|fault| fault.name == "partition").collect(),
            Schedule::CrashStates => self.recorded_faults(),
            Schedule::CatchUp if base.time_limit.is_some_and(|limit| limit < CATCH_UP_TIME) => Vec::new(),
            Schedule::CatchUp => Vec::from_iter(self.lagging_follower),
            Schedule::LostCommits if !self.is_free || !base.failpoints.is_empty() => Vec::new(),
            Schedule::LostCommits => faults.filter(|fault| fault.name == "request-close").collect(),
            Schedule::Restarts => faults.filter(|fault| fault.name == "kill").collect(),
            Schedule::FunctionKills
            | Schedule::Holds
            | Schedule::FileCrashes
            | Schedule::FileErrors
            | Schedule::Requests => faults
                .filter(|fault| effect_of(fault).map(Schedule::of) == Some(schedule))
                .collect(),
        }
    }

    fn choose_faults(
        &self,
        schedule: Schedule,
        weights: Weights<'_>,
        rng: &mut ChaCha8Rng,
    ) -> Vec<NamedNemesis> {
        let first = self.first_faults(schedule);
        if matches!(
            schedule,
            Schedule::PowerFailures | Schedule::Requests | Schedule::LostCommits
        ) {
            // One run has them all, so that they take few runs from other faults.
            return first;
        }
        let best_of = |pool: &[NamedNemesis], chosen: &[NamedNemesis]| {
            best(pool, |fault| weights(Part::Fault(fault, chosen)))
        };
        let mut chosen = Vec::from_iter(best_of(&first, &[]).choose(rng).copied());
        let add = |chosen: &mut Vec<_>, pool: &[NamedNemesis], rng: &mut ChaCha8Rng| {
            chosen.extend(best_of(pool, chosen).choose(rng).copied());
        };
        match schedule {
            Schedule::Plain => {
                chosen.extend(first.iter().filter(|_| rng.random_bool(0.35)));
                let other = best_of(&self.faults, &chosen).choose(rng).copied();
                chosen.extend(other.filter(|fault| effect_of(fault).is_none() && rng.random_bool(0.5)));
            }
            Schedule::Combined => {
                chosen.extend(first.iter().filter(|_| rng.random_bool(0.6)));
                if rng.random_bool(0.7) {
                    add(&mut chosen, &self.combined_faults(), rng);
                }
            }
            Schedule::Overlap => (0..2).for_each(|_| add(&mut chosen, &self.faults, rng)),
            Schedule::Restarts => add(&mut chosen, &self.main_faults, rng),
            Schedule::FileCrashes | Schedule::FileErrors => add(&mut chosen, &first, rng),
            Schedule::Interruptions => {
                let online = self.faults.iter().copied().filter(|fault| self.is_online(fault));
                let best = best_of(&Vec::from_iter(online.clone()), &chosen);
                chosen.extend(online.filter(|fault| best.contains(fault)).choose(rng));
            }
            Schedule::CrashStates => {
                chosen.extend(first.choose(rng));
                if rng.random_bool(0.35) {
                    let restarts = RESTARTS.iter().filter_map(|name| self.fault(name));
                    add(
                        &mut chosen,
                        &Vec::from_iter(restarts.filter(|fault| self.can_record(fault))),
                        rng,
                    );
                }
            }
            _ => {}
        }
        let mut faults = Vec::new();
        for fault in chosen {
            if faults.iter().all(|earlier| are_distinct(earlier, &fault)) {
                faults.push(fault);
            }
        }
        faults
    }

    fn build(&self, recipe: &Recipe, rng: &mut ChaCha8Rng) -> TestSpec {
        let mut test = TestSpec {
            workload: recipe.workload.clone(),
            nemesis: match &*recipe.faults {
                [] => "none".to_owned(),
                names => names.join(","),
            },
            overlap: recipe.schedule.overlaps(),
            ingredients: recipe.ingredients.clone(),
            election_time: None,
            crash_states: recipe.crash_states_s.map(Duration::from_secs),
            seed: recipe.seed,
            ..self.base.clone()
        };
        test.settings.extend_from_slice(&recipe.settings);
        if !self.faults_of(&test).iter().any(has_failpoint) {
            test.failpoints.clear();
        }
        match recipe.schedule.is_recorded() {
            true => self.pace_recording(&mut test, rng),
            false => self.pace(&mut test, recipe, rng),
        }
        if recipe
            .workload
            .as_ref()
            .is_some_and(|name| self.system_file.is_table(name))
        {
            // One step at a time overloads nothing, and each program chooses its own number of keys.
            (test.rate, test.keys) = (SATURATED_RATE, self.base.keys);
            if recipe.schedule == Schedule::Contended {
                test.time_limit = self.base.time_limit.or(Some(TABLE_TIME));
            }
        }
        test
    }

    /// Sets the timing, the targets and the load of a run with live faults.
    fn pace(&self, test: &mut TestSpec, recipe: &Recipe, rng: &mut ChaCha8Rng) {
        let (faults, schedule) = (self.faults_of(test), recipe.schedule);
        let is_main =
            |fault: &NamedNemesis| MAIN_FAULTS.contains(&fault.name) || Some(*fault) == self.instead_of_kill;
        let failover_s = match self.system_file.failover {
            Failover::WithinMs(ms) if self.fails_over => ms.div_ceil(1_000),
            _ => 0,
        };
        let seconds = match schedule {
            // A failover needs long faults.
            Schedule::Plain | Schedule::Failovers
                if self.fails_over && (schedule == Schedule::Failovers || rng.random_bool(0.6)) =>
            {
                LONG_FAULT_SECONDS.max(2 * failover_s) * faults.len().max(2) as u64
            }
            Schedule::Plain | Schedule::Failovers | Schedule::Restarts | Schedule::PowerFailures => {
                let intervals = if matches!(schedule, Schedule::Plain | Schedule::Failovers) {
                    5
                } else {
                    2
                };
                let interval = Duration::from_secs([1, 2, 2, 3, 5][rng.random_range(0..intervals)]);
                let restart =
                    Duration::from_millis(recipe.reactions.restart_ms.unwrap_or(0).next_multiple_of(100));
                test.interval = Some(interval.max((RESTARTS_PER_INTERVAL * restart).min(MAX_INTERVAL)));
                // Other faults keep their own targets: no system survives a wiped disk on every node.
                if !faults.is_empty() && faults.iter().all(is_main) && rng.random_bool(0.4) {
                    let classes = [TargetClass::Majority, TargetClass::All, TargetClass::Leader];
                    test.fault_role = None;
                    test.fault_target = Some(
                        classes[rng.random_range(0..2 + usize::from(self.system_file.reports_leader()))],
                    );
                }
                RUN_SECONDS
            }
            Schedule::Saturated => {
                test.interval = Some(Duration::from_secs(1));
                SATURATED_SECONDS
            }
            Schedule::Contended => CONTENDED_SECONDS,
            Schedule::Combined => self.pace_episodes(test, recipe, rng).as_secs(),
            Schedule::LostCommits => {
                test.failpoints = vec!["^after".to_owned()];
                RUN_SECONDS
            }
            // The longest delays need the time.
            Schedule::Requests if rng.random_bool(0.2) => 2 * RUN_SECONDS,
            _ => RUN_SECONDS.max(4 * failover_s),
        };
        // Only a write that is older than `max_loss` has to survive.
        let quiet = self.system_file.losses.max.filter(|_| {
            matches!(
                schedule,
                Schedule::Plain | Schedule::Restarts | Schedule::PowerFailures
            )
        });
        let quiet = quiet.map(|max| 2 * max + Duration::from_secs(2));
        test.interval = test.interval.max(quiet);
        // A fault that does not get its turn makes the run unknown.
        let turns = test.interval.unwrap_or_default() * (faults.len() as u32 + 1);
        let length = Duration::from_secs(seconds)
            .max(5 * quiet.unwrap_or_default())
            .max(turns);
        test.time_limit = Some(self.base.time_limit.unwrap_or(length));
        // A fault at a failpoint waits for the previous restart, which a high rate slows down.
        let rates = if faults.iter().any(has_failpoint) { 2 } else { 4 };
        test.rate = [50.0, 100.0, 200.0, 400.0][rng.random_range(0..rates)];
        test.concurrency = [5, 10, 20][rng.random_range(0..3)].into();
        if self.system_file.has_stores() {
            test.request_timeout = test.request_timeout.max(SERVICE_TIMEOUT);
            // With many clients, most commits of a slow service end in a conflict before a fault can matter.
            test.concurrency = [2, 4, 4, 10][rng.random_range(0..4)].into();
        }
        if schedule == Schedule::Saturated {
            (test.rate, test.concurrency) = (SATURATED_RATE, 10.into());
        }
        if schedule == Schedule::Contended {
            (test.rate, test.concurrency) = (CONTENDED_RATE, 10.into());
        }
        if rng.random_bool(0.5) {
            // Most anomalies of transactions involve two keys.
            let needs_several = test.workload.as_deref().is_some_and(has_transactions);
            test.keys = Some(if needs_several { 3 } else { 1 });
        }
    }
}
