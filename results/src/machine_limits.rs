//! The requested faults that a machine cannot inject.

use std::collections::BTreeMap;

use perjury_nemesis::catalogue::CATALOGUE;
use perjury_nemesis::faults::power_failure;
use perjury_nemesis::{FaultSort, kinds};
use serde::{Deserialize, Serialize};

use crate::github::escape_markdown;
use crate::words::sanitize;

const MAX_WARNING_CHARS: usize = 2_000;

/// The names of such faults, by reason. A reason includes the remedy, if there is one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineLimits(BTreeMap<String, Vec<String>>);

impl MachineLimits {
    /// Selects those of an external system's unsupported faults that another machine or network could inject.
    pub fn of<'a>(unsupported: impl IntoIterator<Item = (&'a FaultSort, &'a String)>) -> Self {
        let mut limits = MachineLimits::default();
        for (sort, reason) in unsupported
            .into_iter()
            .filter(|(sort, _)| depends_on_machine(**sort))
        {
            let nemeses = CATALOGUE.iter().filter(|nemesis| nemesis.parts.contains(sort));
            let narrowest = nemeses.min_by_key(|nemesis| nemesis.parts.len());
            let name = narrowest.map_or(sort.kind(), |nemesis| nemesis.name).to_owned();
            let names = limits.0.entry(reason.clone()).or_default();
            if !names.contains(&name) {
                names.push(name);
            }
        }
        limits
    }

    /// Whether the machine can inject all requested faults.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// One line for each reason.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(reason, names)| {
            let line = format!(
                "cannot inject {}: {}",
                names.join(", "),
                reason.replace('\n', "; ")
            );
            sanitize(&line, MAX_WARNING_CHARS)
        })
    }

    /// The warnings for a job summary.
    pub fn to_markdown(&self) -> String {
        let paragraph = |line: String| format!("> [!WARNING]\n> This machine {}\n\n", escape_markdown(&line));
        self.warnings().map(paragraph).collect()
    }
}

fn depends_on_machine(sort: FaultSort) -> bool {
    use FaultSort::{ClockJump, ClockStrobe, DiskFull, DiskSlow};
    matches!(sort, ClockJump | ClockStrobe | DiskFull | DiskSlow)
        || power_failure::ALL.contains(&sort)
        || [kinds::PARTITION, kinds::PACKETS].contains(&sort.kind())
        || sort.failpoint().is_some_and(|effect| !effect.is_at_request())
}
