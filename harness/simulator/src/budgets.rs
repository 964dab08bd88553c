//! Cost budgets. A protocol can be correct and still need ten ballots per decision, or repair replicas that are up to date.
//!
//! A single run says little, because some runs consist mostly of faults. The cost per operation is therefore measured
//! over many runs, and the median is compared with a budget that is several times what the correct system needs.

use perjury_nemesis::catalogue;

use crate::run::Outcome;
use crate::swarm::Swarm;
use crate::systems::{self, Budget, Cost, Draws};

const RUNS_PER_MEDIAN: usize = 20;

/// The property that a system breaks by exceeding a budget.
pub(crate) const OVERSPENT: &str = "costs-too-much";

/// Runs with fewer operations are too short to measure.
const MIN_OPERATIONS: u64 = 20;

/// With fewer steps, all may be ineffective by chance.
const MIN_STEPS: u64 = 20;

impl Cost {
    /// A run's total cost, or `None` if the run does not measure it.
    fn measure(self, outcome: &Outcome) -> Option<u64> {
        let count = |name| outcome.marks.get(name).copied().unwrap_or(0);
        match self {
            Cost::Messages => Some(outcome.packets.0),
            Cost::Fsyncs => Some(outcome.fsyncs),
            Cost::Steps(name) => Some(count(name)),
            Cost::Leaderless => Some(outcome.leaderless_ms).filter(|ms| *ms > 0),
            Cost::Futile(step, _) if count(step) < MIN_STEPS => None,
            Cost::Futile(step, effect) => Some(if count(effect) == 0 { count(step) } else { 0 }),
        }
    }

    fn is_per_operation(self) -> bool {
        matches!(self, Cost::Messages | Cost::Fsyncs | Cost::Steps(_))
    }

    fn unit(self) -> String {
        match self {
            Cost::Messages => "messages per operation".to_owned(),
            Cost::Fsyncs => "fsyncs per operation".to_owned(),
            Cost::Steps(name) => format!("`{name}` steps per operation"),
            Cost::Leaderless => "ms without a leader after healing".to_owned(),
            Cost::Futile(name, _) => format!("`{name}` steps that had no effect"),
        }
    }
}

/// The costs of a campaign's runs.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Costs {
    budgets: &'static [Budget],
    /// For each budget, the cost and seed of each run since the last median.
    spent: Vec<Vec<(f64, u64)>>,
    /// The highest median so far, for each budget.
    pub medians: Vec<f64>,
    /// One sentence for each budget that was exceeded.
    pub overspent: Vec<String>,
    /// For each of those, the seed of the median run.
    pub overspent_seeds: Vec<u64>,
}

impl Costs {
    /// Creates empty costs. Budgets apply only to runs that a campaign generates freely: with user-chosen settings,
    /// faults or workload, there is no limit.
    pub fn new(swarm: &Swarm) -> Self {
        let base = &swarm.base;
        let usual = swarm.nemesis == catalogue::SWARM
            && (swarm.hint.is_some() || base.settings.is_empty())
            && swarm.draws == Draws::ALL
            && base.scheduler.is_timed();
        let budgets = if usual {
            systems::budgets(&base.system)
        } else {
            &[]
        };
        Costs {
            budgets,
            spent: vec![Vec::new(); budgets.len()],
            medians: vec![0.0; budgets.len()],
            overspent: Vec::new(),
            overspent_seeds: Vec::new(),
        }
    }

    /// Measures what a run spent on each budget.
    pub(crate) fn measure(&self, outcome: &Outcome) -> Vec<Option<u64>> {
        self.budgets
            .iter()
            .map(|(cost, _)| cost.measure(outcome))
            .collect()
    }

    /// Counts a run by its operations and what [`Self::measure`] returned.
    pub(crate) fn count_run(&mut self, seed: u64, operations: u64, amounts: &[Option<u64>]) {
        if operations < MIN_OPERATIONS {
            return;
        }
        for (place, (&(cost, limit), amount)) in self.budgets.iter().zip(amounts).enumerate() {
            let per = if cost.is_per_operation() { operations } else { 1 };
            let spent = &mut self.spent[place];
            spent.extend(amount.map(|amount| (amount as f64 / per as f64, seed)));
            if spent.len() < RUNS_PER_MEDIAN {
                continue;
            }
            spent.sort_by(|one, other| one.0.total_cmp(&other.0));
            let (median, median_seed) = spent[RUNS_PER_MEDIAN / 2];
            spent.clear();
            let worst = self.medians[place];
            self.medians[place] = worst.max(median);
            if median > limit && worst <= limit {
                let unit = cost.unit();
                self.overspent_seeds.push(median_seed);
                self.overspent.push(format!(
                    "{median:.1} {unit} (median of {RUNS_PER_MEDIAN} runs); the budget is {limit}"
                ));
            }
        }
    }

    /// The unit, the worst median and the limit of each budget.
    pub fn worst_medians(&self) -> impl Iterator<Item = (String, f64, f64)> {
        let medians = self.budgets.iter().zip(&self.medians);
        medians.map(|((cost, limit), median)| (cost.unit(), *median, *limit))
    }
}
