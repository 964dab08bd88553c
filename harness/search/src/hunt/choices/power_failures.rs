//! The power failures that a hunt tries in runs of their own.

use perjury_nemesis::faults::power_failure::Effect;
use perjury_nemesis::{ExternalSort, FaultSort, NamedNemesis, stream};
use rand::RngExt;
use rand::seq::SliceRandom;

/// The share of the seeds that get such a run.
const SHARE: f64 = 0.08;

/// With all of them in every run, a known failure under one would hide the others.
const KINDS_PER_RUN: usize = 2;

pub(super) fn effect_of(nemesis: &NamedNemesis) -> Option<Effect> {
    match nemesis.parts {
        [FaultSort::External(ExternalSort::PowerFailure(effect))] => Some(*effect),
        _ => None,
    }
}

/// Whether `skip` lists a fault that this one includes. System files that are older than it cannot list it by name.
pub(super) fn is_ruled_out(nemesis: &NamedNemesis, skipped: &[FaultSort]) -> bool {
    effect_of(nemesis).is_some_and(|effect| skipped.iter().any(|sort| effect.includes(*sort)))
}

/// The faults of a seed, if it gets such a run.
pub(super) fn choose(available: &[NamedNemesis], seed: u64) -> Option<Vec<NamedNemesis>> {
    let rng = &mut stream(seed, "hunt/power-failures");
    (!available.is_empty() && rng.random_bool(SHARE)).then(|| {
        let mut faults = available.to_vec();
        faults.shuffle(rng);
        faults.truncate(KINDS_PER_RUN);
        faults
    })
}
