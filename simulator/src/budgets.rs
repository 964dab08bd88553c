//! What a system may spend: a protocol can be correct and still need ten ballots for a decision, or repair what is whole.
//!
//! One run says little, since some are all faults. So what an operation costs is taken of many runs, and the median of them
//! is held against a budget, which is several times what the correct system needs.

use perjury_nemesis::menu;

use crate::run::Outcome;
use crate::swarm::Swarm;
use crate::systems::{self, Budget, Cost, Draws};

/// The median is taken of so many runs.
const RUNS: usize = 20;

/// What is broken by a system that exceeds a budget, as one word.
pub(crate) const OVERSPENT: &str = "costs-too-much";

/// A run with fewer operations than this says nothing of what one costs.
const OPERATIONS: u64 = 20;

impl Cost {
    fn of(self, outcome: &Outcome) -> u64 {
        match self {
            Cost::Messages => outcome.packets.0,
            Cost::Fsyncs => outcome.fsyncs,
            Cost::Steps(name) => outcome.marks.get(name).copied().unwrap_or(0),
        }
    }

    fn name(self) -> String {
        match self {
            Cost::Messages => "messages".to_owned(),
            Cost::Fsyncs => "fsyncs".to_owned(),
            Cost::Steps(name) => format!("steps `{name}`"),
        }
    }
}

/// What the runs of a campaign cost.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Costs {
    budgets: &'static [Budget],
    /// For each budget, what an operation took in the runs since the last median.
    spent: Vec<Vec<f64>>,
    /// The greatest median of each so far.
    pub medians: Vec<f64>,
    /// Budgets that were exceeded, a sentence each.
    pub overspent: Vec<String>,
}

impl Costs {
    /// Nothing was spent yet. Only what campaigns draw by themselves has a budget: under settings, faults or a workload that
    /// somebody chose, an operation may take as much as it likes.
    pub fn new(swarm: &Swarm) -> Self {
        let base = &swarm.base;
        let usual = swarm.nemesis == menu::SWARM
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
        }
    }

    /// Measures what a run spent on each budget.
    pub(crate) fn measure(&self, outcome: &Outcome) -> Vec<u64> {
        self.budgets
            .iter()
            .map(|budget| budget.spent_on.of(outcome))
            .collect()
    }

    /// Counts a run by its operations and what [`Self::measure`] returned.
    pub(crate) fn count(&mut self, operations: u64, amounts: &[u64]) {
        if operations < OPERATIONS {
            return;
        }
        for (place, (budget, amount)) in self.budgets.iter().zip(amounts).enumerate() {
            let spent = &mut self.spent[place];
            spent.push(*amount as f64 / operations as f64);
            if spent.len() < RUNS {
                continue;
            }
            spent.sort_by(f64::total_cmp);
            let median = spent[RUNS / 2];
            spent.clear();
            let worst = self.medians[place];
            self.medians[place] = worst.max(median);
            if median > budget.most && worst <= budget.most {
                self.overspent.push(format!(
                    "an operation took {median:.1} {} in the median of {RUNS} runs, and should take {} at most",
                    budget.spent_on.name(),
                    budget.most
                ));
            }
        }
    }

    /// What an operation took of each, in the worst median, and what it may take.
    pub fn worst_medians(&self) -> impl Iterator<Item = (String, f64, f64)> {
        let medians = self.budgets.iter().zip(&self.medians);
        medians.map(|(budget, median)| (budget.spent_on.name(), *median, budget.most))
    }
}
