//! A summary of a hunt's coverage, whose size does not grow with the number of functions.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use perjury_nemesis::faults::failpoint::PointKind;

use crate::hunt::HuntCoverage;
use crate::words::{self, count};

/// The most names in a folded list.
const MAX_LISTED: usize = 100;
/// The space for the names in a row of the summary.
const MAX_PREVIEW_CHARS: usize = 110;
const MAX_NAME_CHARS: usize = 200;

pub(super) struct Coverage {
    pub dimensions: Vec<Dimension>,
    /// For each fault kind, how often it overlapped each kind; `None` if that was not possible.
    pub overlaps: Vec<(String, Vec<Option<u64>>)>,
}

/// The choices of one category, such as the workloads.
pub(super) struct Dimension {
    pub name: &'static str,
    /// What is counted for each choice.
    pub unit: &'static str,
    /// The most frequent first.
    pub covered: Vec<(String, u64)>,
    pub never: Vec<String>,
}

impl Coverage {
    pub(super) fn of(coverage: &HuntCoverage) -> Self {
        let pairs = coverage.overlaps.iter().flat_map(|(one, others)| {
            others
                .iter()
                .map(move |(other, times)| (format!("{one} + {other}"), times))
        });
        let points = |kind: PointKind| {
            coverage
                .failpoints
                .iter()
                .filter(move |(name, _)| PointKind::of(name) == kind)
        };
        let mut dimensions = vec![
            Dimension::new("workloads", "runs", coverage.workloads.iter()),
            Dimension::new("settings", "runs", coverage.settings.iter()),
            Dimension::new("ingredients", "runs", coverage.ingredients.iter()),
            Dimension::new("fault kinds", "faults", coverage.faults.iter()),
            Dimension::new("fault pairs", "overlaps", pairs),
            Dimension::new("functions", "faults", points(PointKind::Function)),
            Dimension::new("file points", "faults", points(PointKind::File)),
            Dimension::new("request points", "faults", points(PointKind::Request)),
            Dimension::new("unreadable protocols", "faults", points(PointKind::Unreadable)),
            Dimension::new("crash shapes", "images", coverage.shapes.iter()),
        ];
        dimensions.retain(|dimension| dimension.total() > 0);

        let kinds: BTreeSet<&String> = coverage
            .overlaps
            .iter()
            .flat_map(|(one, others)| others.keys().chain([one]))
            .collect();
        let times = |one: &String, other: &String| {
            coverage
                .overlaps
                .get(one.min(other))?
                .get(one.max(other))
                .copied()
        };
        let overlaps = kinds.iter().map(|one| {
            (
                words::sanitize(one, 40),
                kinds.iter().map(|other| times(one, other)).collect(),
            )
        });
        Coverage {
            dimensions,
            overlaps: overlaps.collect(),
        }
    }

    /// `2 of 20 fault kinds and 1,900 of 2,310 functions`; `None` if everything was covered.
    pub(super) fn gaps(&self) -> Option<String> {
        let gaps: Vec<_> = self
            .dimensions
            .iter()
            .filter(|one| !one.never.is_empty())
            .map(|one| format!("{} {}", one.share(one.never.len()), one.name))
            .collect();
        (!gaps.is_empty()).then(|| words::join_with_and(&gaps))
    }
}

impl Dimension {
    fn new<'c>(
        name: &'static str,
        unit: &'static str,
        choices: impl Iterator<Item = (impl AsRef<str>, &'c u64)>,
    ) -> Self {
        let (mut covered, never): (Vec<_>, Vec<_>) = choices
            .map(|(choice, times)| (words::sanitize(choice.as_ref(), MAX_NAME_CHARS), *times))
            .partition(|(_, times)| *times > 0);
        covered.sort_by_key(|(_, times)| Reverse(*times));
        Dimension {
            name,
            unit,
            covered,
            never: never.into_iter().map(|(choice, _)| choice).collect(),
        }
    }

    pub(super) fn total(&self) -> usize {
        self.covered.len() + self.never.len()
    }

    /// `41 of 2,310`.
    pub(super) fn share(&self, part: usize) -> String {
        format!("{} of {}", count(part as u64), count(self.total() as u64))
    }

    /// As many of the choices that were never covered as fit a line.
    pub(super) fn preview(&self) -> String {
        let mut length = 0;
        let fits = |name: &&String| {
            length += name.len() + 2;
            length <= MAX_PREVIEW_CHARS
        };
        let shown = self.never.iter().take_while(fits).count().max(1);
        match self.never.split_at_checked(shown) {
            None => String::new(),
            Some((names, [])) => names.join(", "),
            Some((names, rest)) => format!("{} and {} more", names.join(", "), count(rest.len() as u64)),
        }
    }

    /// The lists of choices, each with its title.
    pub(super) fn lists(&self) -> Vec<(String, Vec<String>)> {
        let covered = self.covered.iter().take(MAX_LISTED);
        let covered = covered.map(|(name, times)| format!("{name} ({})", count(*times)));
        // The first names in alphabetical order would all be from one module.
        let step = self.never.len().div_ceil(MAX_LISTED).max(1);
        let never = self.never.iter().step_by(step).cloned();
        let top = if self.covered.len() > MAX_LISTED {
            " most often"
        } else {
            ""
        };
        let sample = if step > 1 { " (a sample)" } else { "" };
        let mut lists: Vec<(String, Vec<String>)> = vec![
            (
                format!("Covered{top}, with the number of {}", self.unit),
                covered.collect(),
            ),
            (format!("Never covered{sample}"), never.collect()),
        ];
        lists.retain(|(_, names)| !names.is_empty());
        lists
    }
}
