//! Finds the feature that best separates the bad operations from the good ones, if it does so beyond chance.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use perjury_checker::Operation;

use super::victims::Victims;
use crate::lost_writes::responder;
use crate::words::{self, count, plural};

/// The accepted probability that a family of features yields a clue if operations fail independently at random.
const SIGNIFICANCE: f64 = 0.01;
/// A clue applies to this share of the bad operations at least, and to them this much more often than to the others.
const MIN_SHARE: f64 = 0.7;
const MIN_RATIO: f64 = 1.6;
/// Features are compared on samples. The counts in a clue are exact.
const BAD_SAMPLE: usize = 200;
const GOOD_SAMPLE: usize = 2_000;
/// The longest pause within a burst of failures.
const BURST_GAP_NS: i64 = 500_000_000;

pub(super) fn ended(operation: &Operation) -> i64 {
    operation.completion.at.unwrap_or(operation.invoked).time as i64
}

pub(super) struct Clue {
    /// The negative logarithm of a bound on the probability that it is a coincidence.
    pub strength: f64,
    pub sentence: String,
    pub names_responder: bool,
    /// The id of the fault that accounts for most of the bad operations.
    pub fault: Option<u32>,
}

/// A feature, and how many operations have it.
pub(super) struct Match<F> {
    pub feature: F,
    pub strength: f64,
    /// `all 12 lost writes`.
    pub bad: String,
    /// `3 of 2,100 others`.
    pub good: String,
}

pub(super) struct Contrast<'e> {
    pub victims: Victims<'e>,
    samples: [Vec<&'e Operation>; 2],
}

/// An irrational stride avoids aliasing with round-robin clients.
fn sample<'e>(all: &[&'e Operation], size: usize) -> Vec<&'e Operation> {
    let pick = |at: usize| all[((at as f64 * std::f64::consts::SQRT_2).fract() * all.len() as f64) as usize];
    if all.len() <= size {
        all.to_vec()
    } else {
        (0..size).map(pick).collect()
    }
}

impl<'e> Contrast<'e> {
    pub fn new(victims: Victims<'e>) -> Self {
        Contrast {
            samples: [
                sample(&victims.bad, BAD_SAMPLE),
                sample(&victims.good, GOOD_SAMPLE),
            ],
            victims,
        }
    }

    /// The time of the bad operations, if they are one event rather than independent evidence.
    pub fn burst(&self) -> Option<RangeInclusive<i64>> {
        let bad = &self.victims.bad;
        bad.windows(2)
            .all(|pair| ended(pair[1]) - ended(pair[0]) < BURST_GAP_NS)
            .then_some(ended(bad.first()?)..=ended(bad.last()?))
    }

    /// By Hoeffding's bound for sampling without replacement.
    fn strength(&self, has: impl Fn(&Operation) -> bool) -> Option<f64> {
        let [bad, good] = self.samples.each_ref().map(|all| all.len() as f64);
        let misses = self.samples[0]
            .iter()
            .filter(|one| !has(one))
            .take((bad * (1.0 - MIN_SHARE)) as usize + 1)
            .count();
        let share = Some(1.0 - misses as f64 / bad).filter(|share| *share >= MIN_SHARE)?;
        let others = Some(self.samples[1].iter().filter(|one| has(one)).count() as f64)
            .filter(|others| others / good * MIN_RATIO <= share)?;
        let pooled = (share * bad + others) / (bad + good);
        let term = |seen: f64, expected: f64| {
            if seen > 0.0 {
                seen * (seen / expected).ln()
            } else {
                0.0
            }
        };
        let divergence = |seen: f64| term(seen, pooled) + term(1.0 - seen, 1.0 - pooled);
        // Either group can count as the sample, and the smaller one gives the better bound.
        Some((bad * divergence(share)).max(good * divergence(others / good)))
    }

    /// The strongest feature, if it is significant after a Bonferroni correction. Ties go to the first.
    pub fn best<F>(&self, features: Vec<F>, has: impl Fn(&F, &Operation) -> bool) -> Option<Match<F>> {
        let required = (features.len() as f64 / SIGNIFICANCE).ln();
        let scored = features
            .into_iter()
            .filter_map(|feature| Some((self.strength(|one| has(&feature, one))?, feature)));
        let (strength, feature) = scored
            .min_by(|a, b| b.0.total_cmp(&a.0))
            .filter(|best| best.0 >= required)?;
        Some(self.count(feature, strength, has))
    }

    fn count<F>(&self, feature: F, strength: f64, has: impl Fn(&F, &Operation) -> bool) -> Match<F> {
        let Victims { noun, bad, good, .. } = &self.victims;
        let hits = |all: &[&Operation]| all.iter().filter(|one| has(&feature, one)).count() as u64;
        let bad = match (hits(bad), bad.len() as u64) {
            (_, 1) => format!("the {noun}"),
            (some, all) if some == all => format!("all {}", plural(all, noun)),
            (some, all) => format!("{} of {}", count(some), plural(all, noun)),
        };
        let good = format!("{} of {}", count(hits(good)), plural(good.len() as u64, "other"));
        Match {
            feature,
            strength,
            bad,
            good,
        }
    }

    /// `All 12 lost writes were acknowledged by n1, against 3 of 2,100 others.`
    pub fn clue<F>(&self, found: &Match<F>, circumstance: &str) -> Clue {
        let were = if self.victims.bad.len() == 1 {
            "was"
        } else {
            "were"
        };
        let verb = if self.victims.are_writes {
            "acknowledged"
        } else {
            "served"
        };
        let sentence = format!(
            "{} {were} {verb} {circumstance}, against {}.",
            words::capitalize(&found.bad),
            found.good
        );
        Clue {
            strength: found.strength,
            names_responder: false,
            fault: None,
            sentence,
        }
    }

    /// Adds the node to the clues that rest on time. Returns their sentences, with the greatest strength for each bad operation.
    pub fn explain(&self, timed: [Option<Clue>; 2]) -> (f64, Vec<String>) {
        let (bad, mut clues) = (&self.victims.bad, Vec::from_iter(timed.into_iter().flatten()));
        let is_timed = !clues.is_empty();
        // Within one burst, whatever else happened then matches too, but less closely.
        let best = clues.iter().map(|clue| clue.strength).fold(0.0, f64::max);
        clues.retain(|clue| self.burst().is_none() || clue.strength >= best / 2.0);
        let nodes = BTreeSet::from_iter(bad.iter().filter_map(|one| responder(one)));
        let is_at = |node: &&str, one: &Operation| responder(one) == Some(node);
        // A leader acknowledges the good writes too, but is still the place to look.
        let only = nodes
            .first()
            .filter(|_| is_timed && nodes.len() == 1)
            .map(|node| self.count(*node, 0.0, is_at));
        let node = self
            .best(Vec::from_iter(nodes), is_at)
            .or(only)
            .filter(|_| clues.iter().all(|clue| !clue.names_responder));
        clues.extend(
            node.map(|found| self.clue(&found, &format!("by {}", words::sanitize(found.feature, 40)))),
        );
        let strength =
            clues.iter().map(|clue| clue.strength).fold(0.0, f64::max) / self.samples[0].len() as f64;
        let mut sentences = Vec::from_iter(clues.into_iter().map(|clue| clue.sentence));
        if is_timed && bad.len() > 1 && self.burst().is_some() {
            sentences[0] += " They form one burst, so the timing may be chance.";
        }
        (strength, sentences)
    }
}
