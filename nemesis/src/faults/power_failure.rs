//! Power failures that follow a slow or stalled disk, or that keep a random part of the unsynced data.

use std::collections::BTreeSet;

use rand::RngExt;
use serde::{Deserialize, Serialize};

use super::catalogue::{FaultSort, NamedNemesis};
use super::enums::kinds;
use super::generator::FaultGenerator;
use super::{Definition, ExternalSort, Properties, failpoint, lost_entries};
use crate::target::Target;

const AT_FILE_OPERATION: FaultSort = failpoint::sort(failpoint::Effect::FilePowerFailure);

/// Every sort of power failure, including those of other modules.
pub const ALL: &[FaultSort] = &[
    FaultSort::DiskLoseUnsynced,
    FaultSort::DiskTornWrite,
    lost_entries::SORT,
    AT_FILE_OPERATION,
    Effect::WriteDuringFsync.sort(),
    Effect::StallCrash.sort(),
    Effect::LosePages.sort(),
    Effect::TornAppend.sort(),
];

/// The kinds that must not follow `first` in one round of a plan with these parts. A second power failure would often find
/// its target down. Plans without a fault of this module exclude none, so that their seeds keep their meaning.
pub(crate) fn excluded_from_round(
    first: FaultSort,
    parts: &BTreeSet<FaultSort>,
) -> impl Iterator<Item = &'static str> {
    let is_own = |part: &FaultSort| matches!(part, FaultSort::External(ExternalSort::PowerFailure(_)));
    let applies = ALL.contains(&first) && parts.iter().any(is_own);
    ALL.iter().filter(move |_| applies).map(|sort| sort.kind())
}

/// When the power fails, and which data is lost. Plans name it as its nemesis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[allow(missing_docs, reason = "each is described by its nemesis")]
pub enum Effect {
    #[serde(rename = "disk-write-during-fsync")]
    WriteDuringFsync,
    #[serde(rename = "disk-stall-crash")]
    StallCrash,
    #[serde(rename = "disk-lose-pages")]
    LosePages,
    #[serde(rename = "disk-torn-append")]
    TornAppend,
}

impl Effect {
    const fn sort(self) -> FaultSort {
        FaultSort::External(ExternalSort::PowerFailure(self))
    }

    const fn name(self) -> &'static str {
        match self {
            Effect::WriteDuringFsync => "disk-write-during-fsync",
            Effect::StallCrash => "disk-stall-crash",
            Effect::LosePages => "disk-lose-pages",
            Effect::TornAppend => "disk-torn-append",
        }
    }

    fn tears_writes(self) -> bool {
        matches!(self, Effect::LosePages | Effect::TornAppend)
    }

    /// Whether a system that does not survive `other` cannot be expected to survive this.
    pub fn includes(self, other: FaultSort) -> bool {
        match other {
            FaultSort::Kill | FaultSort::DiskLoseUnsynced | AT_FILE_OPERATION => true,
            FaultSort::DiskTornWrite => self.tears_writes(),
            _ => false,
        }
    }
}

/// The node is killed and loses unsynced writes; healing restarts it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PowerFailure {
    /// When the power fails, and which data is lost.
    pub effect: Effect,
    /// Chooses the pages or sectors that survive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seed: Option<u32>,
}

impl Definition for PowerFailure {
    type Sort = Effect;
    // Each effect is a kind of its own.
    const KIND: &str = "power-failure";
    const COLOUR: &str = kinds::DISK;
    const NEMESES: &[NamedNemesis] = &[
        NamedNemesis {
            name: Effect::WriteDuringFsync.name(),
            about: "a power failure that loses the writes that arrived during a slow fsync (system files only)",
            parts: &[Effect::WriteDuringFsync.sort()],
        },
        NamedNemesis {
            name: Effect::StallCrash.name(),
            about: "stall the whole disk, then cut the power (system files only)",
            parts: &[Effect::StallCrash.sort()],
        },
        NamedNemesis {
            name: Effect::LosePages.name(),
            about: "a power failure that keeps a random subset of the unsynced pages (system files only)",
            parts: &[Effect::LosePages.sort()],
        },
        NamedNemesis {
            name: Effect::TornAppend.name(),
            about: "a power failure that tears unsynced writes at a random sector (system files only)",
            parts: &[Effect::TornAppend.sort()],
        },
        NamedNemesis {
            name: Self::KIND,
            about: "disk-crash; for system files also the four faults above, disk-lose-entries and file-power-failure",
            parts: ALL,
        },
    ];

    fn kind_of(effect: Effect) -> &'static str {
        effect.name()
    }

    fn kind(self) -> &'static str {
        self.effect.name()
    }

    fn generate(effect: Effect, generator: &mut FaultGenerator) -> (Target, Self) {
        let target = generator.draw_target(super::disk::POWER_TARGETS);
        let seed = effect.tears_writes().then(|| generator.rng.random());
        (target, PowerFailure { effect, seed })
    }

    fn validate(self) -> Result<(), String> {
        if self.seed.is_some() && !self.effect.tears_writes() {
            return Err(format!("\"seed\" does not apply to {}", self.kind()));
        }
        Ok(())
    }

    fn properties(self) -> Properties {
        super::process::POWER_FAILURE
    }

    fn describe(self, nodes: &str) -> String {
        match self.effect {
            Effect::WriteDuringFsync => format!("kill {nodes} after a slow fsync and lose unsynced writes"),
            Effect::StallCrash => format!("kill {nodes} after a disk stall and lose unsynced writes"),
            Effect::LosePages => format!("kill {nodes} and lose some unsynced pages"),
            Effect::TornAppend => format!("kill {nodes} and tear unsynced writes at a sector"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file_options::FileOptions;
    use crate::paced::{Pace, paced_plan};
    use crate::{Options, Plan, StepKind, stream};

    #[test]
    fn a_plan_keeps_its_seeds_and_rejects_one_without_effect() {
        let options = Options {
            file: Some(FileOptions::default()),
            ..Options::new(3, 60_000)
        };
        let nemesis = "power-failure".parse().unwrap();
        let paced = paced_plan(&nemesis, &options, Pace::default(), &mut stream(1, "")).unwrap();
        assert_eq!(paced.plan.kinds(), ALL.iter().map(|sort| sort.kind()).collect());
        let injects = paced
            .plan
            .steps
            .iter()
            .map(|step| matches!(step.what, StepKind::Inject(_)));
        assert!(
            Vec::from_iter(injects)
                .chunks(2)
                .all(|pair| pair == [true, false]),
            "they overlap"
        );
        let text = serde_json::to_string(&paced.plan).unwrap();
        assert_eq!(Plan::parse(&text, 3).unwrap(), paced.plan);
        for seeded in ["disk-lose-pages", "disk-torn-append"] {
            let error = Plan::parse(&text.replace(seeded, "disk-stall-crash"), 3).unwrap_err();
            assert!(error.to_string().contains("\"seed\" does not apply"), "{error}");
        }
    }
}
