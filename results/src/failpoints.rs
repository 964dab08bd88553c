//! The failpoints that a run or a hunt has seen and tried.

use std::collections::{BTreeMap, BTreeSet};

use perjury_nemesis::faults::failpoint::PointKind;
use perjury_nemesis::{ExternalFault, ResolvedFault};
use perjury_verdict::FaultRecord;
use perjury_workloads::FailpointCounts;

use crate::words::{count, join_with_and, plural, sanitize};

/// The file of a run that lists its failpoints.
pub const FILE: &str = "failpoints.json";

/// Every failpoint that a node passed, with the number of faults at it.
pub type Hits = BTreeMap<String, u64>;

/// The points at which faults were injected, by the kind of fault.
pub type HitsByKind = BTreeMap<String, Hits>;

/// `None` if no failpoint was seen.
pub fn counts(hits: &Hits) -> Option<FailpointCounts> {
    let count = |kind: PointKind, least: u64| {
        hits.iter()
            .filter(|(name, hits)| PointKind::of(name) == kind && **hits >= least)
            .count() as u64
    };
    (!hits.is_empty()).then(|| FailpointCounts {
        functions_seen: count(PointKind::Function, 0),
        functions_tried: count(PointKind::Function, 1),
        file_points_seen: count(PointKind::File, 0),
        file_points_tried: count(PointKind::File, 1),
        request_points_seen: count(PointKind::Request, 0),
        request_points_tried: count(PointKind::Request, 1),
        unreadable_protocols: count(PointKind::Unreadable, 0),
    })
}

/// Such as `tried 41 of 2,310 functions and 6 of 38 file points`.
pub fn describe(counts: FailpointCounts) -> String {
    let parts = [
        (counts.functions_tried, counts.functions_seen, PointKind::Function),
        (counts.file_points_tried, counts.file_points_seen, PointKind::File),
        (
            counts.request_points_tried,
            counts.request_points_seen,
            PointKind::Request,
        ),
        (0, counts.unreadable_protocols, PointKind::Unreadable),
    ];
    let parts = parts.into_iter().filter(|(_, seen, _)| *seen > 0);
    let parts: Vec<_> = parts
        .map(|(tried, seen, kind)| format!("{} of {}", count(tried), plural(seen, kind.noun())))
        .collect();
    format!("tried {}", join_with_and(&parts))
}

/// The points that a plan names and that no fault reached, if there are any. They may be misspelled.
pub(crate) fn describe_unreached(faults: &[FaultRecord]) -> Option<String> {
    let named = faults.iter().flat_map(|record| match record.fault {
        ResolvedFault::External {
            action: ExternalFault::Failpoint(fault),
            ..
        } => fault.at.to_vec(),
        _ => Vec::new(),
    });
    let is_missed = |point: &String| !faults.iter().any(|record| record.effect.points.contains(point));
    let missed: BTreeSet<String> = named.filter(is_missed).collect();
    Some(format!(
        "no fault reached {} of the plan, such as {:?}; {FILE} lists the names",
        plural(missed.len() as u64, "point"),
        sanitize(missed.first()?, 200)
    ))
}
