//! What a run adds to the coverage of a hunt.

use std::collections::BTreeMap;
use std::ops::Range;

use perjury_nemesis::NamedNemesis;
use perjury_results::hunt::HuntCoverage;
use perjury_runner::{CRASH_FAULT_ID, FaultRecord};

use super::choices::has_kind;

/// The most shapes that a hunt remembers. Files with random names could make them endless.
const MAX_SHAPES: usize = 5_000;

/// The live faults that took effect and when they were active, in the order of their injection.
pub(super) fn effective(faults: &[FaultRecord]) -> Vec<(&FaultRecord, Range<u64>)> {
    let faults = faults
        .iter()
        .filter(|fault| fault.effect.took_effect && fault.id != CRASH_FAULT_ID);
    let mut spans: Vec<_> = faults
        .filter_map(|fault| Some((fault, fault.injected_at?..fault.healed_at.or(fault.injected_at)?)))
        .collect();
    spans.sort_by_key(|(_, span)| span.start);
    spans
}

/// How long at least one fault was active.
pub(super) fn active_ns(faults: &[FaultRecord]) -> u64 {
    let (mut total, mut until) = (0, 0);
    for (_, span) in effective(faults) {
        total += span.end.saturating_sub(span.start.max(until));
        until = until.max(span.end);
    }
    total
}

/// Counts faults and their overlaps under the names of the run's nemeses.
pub(super) fn of_faults(faults: &[FaultRecord], nemeses: &[NamedNemesis]) -> HuntCoverage {
    let name_of = |fault: &FaultRecord| {
        let nemesis = nemeses.iter().find(|nemesis| has_kind(nemesis, &fault.kind));
        nemesis.map_or(&*fault.kind, |nemesis| nemesis.name).to_owned()
    };
    let (mut coverage, spans) = (HuntCoverage::default(), effective(faults));
    for (position, (fault, span)) in spans.iter().enumerate() {
        *coverage.faults.entry(name_of(fault)).or_default() += 1;
        for point in &fault.effect.points {
            *coverage
                .tried
                .entry(fault.kind.clone())
                .or_default()
                .entry(point.clone())
                .or_default() += 1;
        }
        let inner = spans[position + 1..]
            .iter()
            .take_while(|(_, later)| later.start < span.end);
        for (other, _) in inner.filter(|(other, _)| other.kind != fault.kind) {
            let mut names = [name_of(fault), name_of(other)];
            names.sort();
            let [first, second] = names;
            *coverage
                .overlaps
                .entry(first)
                .or_default()
                .entry(second)
                .or_default() += 1;
        }
    }
    coverage
}

/// Whether a run saw a shape or a failpoint that earlier runs did not. The first to see any is nothing special.
pub(super) fn sees_more(run: &HuntCoverage, earlier: &HuntCoverage) -> bool {
    [
        (&run.shapes, &earlier.shapes),
        (&run.failpoints, &earlier.failpoints),
    ]
    .iter()
    .any(|(run, earlier)| !earlier.is_empty() && run.keys().any(|name| !earlier.contains_key(name)))
}

/// Whether a run was the first to try some shape.
pub(super) fn tries_more(run: &HuntCoverage, earlier: &HuntCoverage) -> bool {
    run.shapes
        .iter()
        .any(|(shape, images)| *images > 0 && earlier.shapes.get(shape) <= Some(&0))
}

/// Adds one coverage to another.
pub(super) fn add(sum: &mut HuntCoverage, more: HuntCoverage) {
    let add_counts = |sum: &mut BTreeMap<String, u64>, more: BTreeMap<String, u64>| {
        for (name, count) in more {
            let total = sum.entry(name).or_default();
            *total = total.saturating_add(count);
        }
    };
    sum.runs = sum.runs.saturating_add(more.runs);
    add_counts(&mut sum.workloads, more.workloads);
    add_counts(&mut sum.settings, more.settings);
    add_counts(&mut sum.ingredients, more.ingredients);
    add_counts(&mut sum.faults, more.faults);
    add_counts(&mut sum.failpoints, more.failpoints);
    add_counts(&mut sum.shapes, more.shapes);
    if sum.shapes.len() > MAX_SHAPES {
        let mut shapes = Vec::from_iter(std::mem::take(&mut sum.shapes));
        shapes.sort_by_key(|(_, images)| std::cmp::Reverse(*images));
        sum.shapes.extend(shapes.into_iter().take(MAX_SHAPES));
    }
    for (sum, more) in [(&mut sum.overlaps, more.overlaps), (&mut sum.tried, more.tried)] {
        for (name, counts) in more {
            add_counts(sum.entry(name).or_default(), counts);
        }
    }
}

#[cfg(test)]
mod tests {
    use perjury_nemesis::{Nemesis, ResolvedFault};
    use perjury_runner::FaultEffect;
    use serde_json::json;

    use super::*;

    #[test]
    fn shapes_are_bounded_and_those_that_were_tried_stay() {
        let (mut sum, mut more) = (HuntCoverage::default(), HuntCoverage::default());
        sum.shapes
            .extend((0..MAX_SHAPES).map(|number| (number.to_string(), 0)));
        more.shapes.insert("write".to_owned(), 1);
        add(&mut sum, more);
        assert_eq!((sum.shapes.len(), sum.shapes["write"]), (MAX_SHAPES, 1));
    }

    #[test]
    fn only_faults_that_took_effect_are_active_and_overlap() {
        let faults = [
            ("pause", 0..10, true),
            ("disk", 5..8, true),
            ("kill", 6..30, false),
            ("kill", 10..12, true),
        ];
        let faults = faults.map(|(kind, span, took_effect)| FaultRecord {
            leader: None,
            id: 0,
            kind: kind.to_owned(),
            description: String::new(),
            fault: ResolvedFault::Pause { nodes: [].into() },
            injected_at: Some(span.start),
            healed_at: Some(span.end),
            effect: FaultEffect::new(took_effect, String::new()),
            error: None,
        });
        let nemesis: Nemesis = "kill,pause,disk-slow".parse().unwrap();
        assert_eq!(
            json!(of_faults(&faults, nemesis.entries()).overlaps),
            json!({"disk-slow": {"pause": 1}})
        );
        assert_eq!(active_ns(&faults), 12);
    }
}
