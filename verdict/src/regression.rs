//! When runs without a violation show that a failure is gone: which runs count, and how many are needed.

use std::collections::BTreeSet;

use perjury_core::Verdict;
use perjury_workloads::GapKind;
use serde::{Deserialize, Serialize};

use crate::record::{RunOutcome, VerdictRecord};

/// The probability that the true failure rate is below [`Rate::lower_bound`].
const SIGNIFICANCE: f64 = 0.05;

/// The highest accepted probability that a faulty build passes every run.
pub const MAX_MISS_PROBABILITY: f64 = 0.001;

/// The gaps that a short plan can have however well it tests for its failure.
pub const ALLOWABLE_GAPS: [GapKind; 2] = [GapKind::NoFailover, GapKind::TooFewOperationsDuringFault];

/// How often a test of the faulty build failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rate {
    /// The runs that had the failure, at least 1.
    pub failures: u16,
    /// All runs.
    pub runs: u16,
}

impl Rate {
    /// The one-sided Clopper-Pearson bound of the failure rate, at 95 % confidence.
    pub fn lower_bound(self) -> f64 {
        let runs = f64::from(self.runs);
        let probability_of_fewer = |rate: f64| {
            // Binomial terms, as logarithms so that they do not underflow.
            let mut term = runs * (1.0 - rate).ln();
            let mut sum = 0.0;
            for failures in (0..self.failures).map(f64::from) {
                sum += term.exp();
                term += ((runs - failures) / (failures + 1.0) * rate / (1.0 - rate)).ln();
            }
            sum
        };
        let (mut low, mut high) = (0.0, 1.0);
        for _ in 0..40 {
            let middle = f64::midpoint(low, high);
            match probability_of_fewer(middle) > 1.0 - SIGNIFICANCE {
                true => low = middle,
                false => high = middle,
            }
        }
        low
    }

    /// The probability that a build with the lower bound of this rate passes this many runs in a row.
    pub fn miss_probability(self, passes: u32) -> f64 {
        (1.0 - self.lower_bound()).powf(passes.into())
    }

    /// The fewest passes that reach [`MAX_MISS_PROBABILITY`].
    pub fn required_passes(self) -> u32 {
        MAX_MISS_PROBABILITY.log(1.0 - self.lower_bound()).ceil().max(1.0) as u32
    }
}

/// The least coverage with which the failure occurred. A run that covers less is no evidence of a fix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RequiredCoverage {
    /// The number of faults that took effect on their intended targets.
    pub effective_faults: usize,
    /// The number of operations that succeeded. A slower build may not reach the failure.
    #[serde(default)]
    pub operations: u64,
    /// Those of [`ALLOWABLE_GAPS`] that a failing run had too.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub allowed_gaps: BTreeSet<GapKind>,
    /// Whether a failing run had to do without fresh keys.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_fresh_keys: bool,
}

impl RequiredCoverage {
    /// The coverage of one failing run.
    pub fn of(verdict: &VerdictRecord, effective_faults: usize) -> Self {
        let gaps = ALLOWABLE_GAPS.into_iter();
        RequiredCoverage {
            effective_faults,
            operations: count_operations(verdict),
            no_fresh_keys: verdict.coverage.no_fresh_keys.is_some(),
            allowed_gaps: gaps
                .filter(|gap| verdict.coverage.gap_kinds.contains(gap))
                .collect(),
        }
    }

    /// Lowers it to that of another failing run.
    pub fn include(&mut self, other: Self) {
        self.effective_faults = self.effective_faults.min(other.effective_faults);
        self.operations = self.operations.min(other.operations);
        self.no_fresh_keys |= other.no_fresh_keys;
        self.allowed_gaps.extend(other.allowed_gaps);
    }

    /// How a run counts in a regression test. Its own verdict never changes.
    ///
    /// A fix may reject the requests that the faulty build served during a fault, so it is enough that clients `tried_during_faults`.
    pub fn count(
        &self,
        verdict: &VerdictRecord,
        effective_faults: usize,
        tried_during_faults: bool,
    ) -> RunOutcome {
        let is_allowed = |gap: &GapKind| match gap {
            // The failure needed no more than this load, whatever else the workload could try.
            GapKind::NotTried => true,
            GapKind::TooFewOperationsDuringFault if tried_during_faults => true,
            _ => self.allowed_gaps.contains(gap),
        };
        let gaps = &verdict.coverage.gap_kinds;
        let is_pass = verdict.verdict() == Verdict::Valid
            && effective_faults >= self.effective_faults
            && (self.no_fresh_keys || verdict.coverage.no_fresh_keys.is_none())
            && gaps.len() == verdict.coverage.missing.len()
            && count_operations(verdict) >= self.operations
            && gaps.iter().all(is_allowed);
        match verdict.outcome {
            RunOutcome::Valid | RunOutcome::Unknown if is_pass => RunOutcome::Valid,
            RunOutcome::Valid => RunOutcome::Unknown,
            other => other,
        }
    }
}

/// The number of a run's operations that succeeded.
pub fn count_operations(verdict: &VerdictRecord) -> u64 {
    verdict
        .coverage
        .functions
        .values()
        .map(|counts| counts.count_succeeded())
        .sum()
}

/// Whether a failing run has a gap that would keep the same test of a fixed build from passing, although `original` had none.
pub fn loses_coverage(verdict: &VerdictRecord, original: &VerdictRecord, stops_early: bool) -> bool {
    let is_new = |gap| verdict.coverage.gap_kinds.contains(gap) && !original.coverage.gap_kinds.contains(gap);
    let is_complete = !stops_early && verdict.system_failures.is_empty();
    is_new(&GapKind::NoLeader) || is_complete && is_new(&GapKind::TooFewOperations)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bound_matches_its_closed_forms() {
        for runs in [1, 2, 10, 30, 5_000] {
            let bound = |failures| Rate { failures, runs }.lower_bound();
            let root = |base: f64| base.powf(1.0 / f64::from(runs));
            assert!((bound(runs) - root(0.05)).abs() < 1e-6, "{runs}");
            assert!((bound(1) - (1.0 - root(0.95))).abs() < 1e-6, "{runs}");
        }
    }

    #[test]
    fn a_rarer_failure_needs_more_passes() {
        let passes = [10, 9, 7, 5].map(|failures| Rate { failures, runs: 10 }.required_passes());
        assert_eq!(passes, [6, 8, 14, 28]);
    }
}
