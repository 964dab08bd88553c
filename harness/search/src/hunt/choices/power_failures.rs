//! The power failures that a hunt tries in runs of their own.

use perjury_nemesis::faults::power_failure::Effect;
use perjury_nemesis::{ExternalSort, FaultSort, NamedNemesis};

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
