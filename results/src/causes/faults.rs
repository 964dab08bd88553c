//! Relates the bad operations to the faults around them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use perjury_checker::Operation;
use perjury_nemesis::{Node, kinds};
use perjury_verdict::FaultRecord;

use super::contrast::{Clue, Contrast, ended};
use super::victims::Victims;
use crate::evidence::{Evidence, hit_nodes};
use crate::lost_writes::responder;
use crate::words;

const WINDOWS_MS: [i64; 4] = [200, 500, 1_000, 3_000];

/// A response can still arrive this long after its node was killed.
const IN_FLIGHT_NS: i64 = 20_000_000;

#[derive(Clone, Copy)]
enum Relation {
    During,
    /// Up to N milliseconds after the fault's end.
    After(i64),
    DuringOrAfter(i64),
    Before(i64),
    AnyTimeBefore,
}

/// A fault with the times of its injection, the start of its healing and its end, and the names of the nodes that it hit.
type Period<'e> = (&'e FaultRecord, [i64; 3], Vec<String>);

impl Relation {
    fn span(self, [start, healing, end]: [i64; 3]) -> RangeInclusive<i64> {
        match self {
            Self::During => start..=end,
            Self::After(ms) => healing..=end.saturating_add(ms * 1_000_000),
            Self::DuringOrAfter(ms) => start..=end.saturating_add(ms * 1_000_000),
            Self::Before(ms) => start - ms * 1_000_000..=start + IN_FLIGHT_NS,
            Self::AnyTimeBefore => 0..=start + IN_FLIGHT_NS,
        }
    }

    fn describe(self, fault: &str) -> String {
        let seconds = |ms| ms as f64 / 1e3;
        match self {
            Self::During => format!("during {fault}"),
            Self::After(ms) => format!("within {} s after the end of {fault}", seconds(ms)),
            Self::DuringOrAfter(ms) => format!("during or up to {} s after {fault}", seconds(ms)),
            Self::Before(ms) => format!("within {} s before {fault}", seconds(ms)),
            Self::AnyTimeBefore => format!("before {fault}"),
        }
    }
}

/// The faults of each kind: all, those that hit each node, and each by itself.
fn groups(evidence: &Evidence) -> Vec<Vec<Period<'_>>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for fault in &evidence.faults {
        let Some(start) = fault.injected_at else { continue };
        let end = fault.healed_at.unwrap_or(i64::MAX as u64);
        let times = [start, evidence.healing_began(fault).unwrap_or(end), end].map(|at| at as i64);
        let hit = hit_nodes(fault);
        let nodes = hit.iter().map(|node| (None, Some(*node)));
        for scope in nodes.chain([(None, None), (Some(fault.id), None)]) {
            groups.entry((scope, &fault.kind)).or_default().push((
                fault,
                times,
                hit.iter().map(Node::to_string).collect(),
            ));
        }
    }
    groups.into_values().collect()
}

fn name(faults: &[&FaultRecord]) -> Option<String> {
    if let [fault] = faults {
        return Some(format!(
            "{} (injected at {})",
            words::describe_fault(fault, 120),
            words::format_moment(fault.injected_at?)
        ));
    }
    let common: BTreeSet<Node> = faults
        .iter()
        .map(|fault| hit_nodes(fault))
        .reduce(|a, b| &a & &b)?;
    let at = match Vec::from_iter(common.iter().map(Node::to_string)) {
        nodes if nodes.is_empty() => String::new(),
        nodes => format!(" at {}", words::join_with_and(&nodes)),
    };
    Some(format!(
        "one of {} {} faults{at}",
        faults.len(),
        words::sanitize(&faults[0].kind, 40)
    ))
}

/// Operations in a relation to some faults.
struct Feature<'g> {
    relation: Relation,
    group: &'g [Period<'g>],
    /// Whether an operation has to be served by a node that the fault hit.
    is_at_target: bool,
}

impl Feature<'_> {
    fn faults_of(&self, operation: &Operation) -> impl Iterator<Item = &FaultRecord> {
        self.group.iter().filter_map(move |(fault, times, hit)| {
            let is_target = || hit.iter().any(|node| responder(operation) == Some(node));
            (self.relation.span(*times).contains(&ended(operation)) && (!self.is_at_target || is_target()))
                .then_some(*fault)
        })
    }
}

fn can_lose_data(fault: &FaultRecord) -> bool {
    fault.fault.properties().uses_disk || fault.kind == kinds::KILL
}

fn relations(group: &[Period<'_>], victims: &Victims<'_>) -> Vec<Relation> {
    let mut relations = vec![Relation::During];
    relations.extend(
        WINDOWS_MS
            .into_iter()
            .flat_map(|ms| [Relation::After(ms), Relation::DuringOrAfter(ms)]),
    );
    // Only a write can suffer from a later fault.
    if victims.are_writes {
        if let [(fault, [start, ..], _)] = group
            && can_lose_data(fault)
        {
            // A buffer may hold the writes of any length of time.
            let tenths = (start - ended(victims.bad[0])).max(0) / 100_000_000 + 1;
            relations.extend([Relation::AnyTimeBefore, Relation::Before(100 * tenths)]);
        }
        relations.extend(WINDOWS_MS.map(Relation::Before));
    }
    relations
}

/// Without a surviving write there is nothing to compare, but a crash may have followed them all.
fn describe_total_loss(evidence: &Evidence, victims: &Victims<'_>) -> Option<Clue> {
    let last = (ended(victims.bad.last()?) - IN_FLIGHT_NS).max(0) as u64;
    let next = evidence
        .faults
        .iter()
        .find(|fault| fault.injected_at > Some(last) && can_lose_data(fault))?;
    let sentence = format!(
        "No write is known to have survived, and the missing ones all came before {}.",
        name(&[next])?
    );
    Some(Clue {
        strength: 0.0,
        sentence,
        names_responder: false,
        fault: Some(next.id),
    })
}

pub(super) fn clue(evidence: &Evidence, contrast: &Contrast<'_>) -> Option<Clue> {
    let (groups, victims, mut features) = (groups(evidence), &contrast.victims, Vec::new());
    if victims.good.is_empty() && victims.are_writes {
        return describe_total_loss(evidence, victims);
    }
    for is_at_target in [false, true] {
        for group in &groups {
            features.extend(relations(group, victims).into_iter().map(|relation| Feature {
                relation,
                group,
                is_at_target,
            }));
        }
    }
    let found = contrast.best(features, |feature, one| feature.faults_of(one).next().is_some())?;
    let mut faults = BTreeMap::new();
    for fault in victims.bad.iter().flat_map(|one| found.feature.faults_of(one)) {
        faults.entry(fault.id).or_insert((fault, 0)).1 += 1;
    }
    let likeliest = faults
        .values()
        .max_by_key(|(_, count)| *count)
        .map(|(fault, _)| fault.id);
    let (
        faults,
        Feature {
            relation,
            is_at_target,
            ..
        },
    ) = (
        Vec::from_iter(faults.into_values().map(|(fault, _)| fault)),
        &found.feature,
    );
    let matching = victims
        .bad
        .iter()
        .filter(|one| *is_at_target && found.feature.faults_of(one).next().is_some());
    let by = match Vec::from_iter(BTreeSet::from_iter(matching.filter_map(|one| responder(one))))[..] {
        [] => String::new(),
        [node] => format!("by {node} "),
        ref nodes => format!("by the node that the fault hit ({}) ", nodes.join(" or ")),
    };
    let mut clue = contrast.clue(&found, &(by + &relation.describe(&name(&faults)?)));
    clue.names_responder = *is_at_target;
    clue.fault = likeliest;
    let cuts_power = |fault: &&FaultRecord| fault.fault.properties().cuts_power();
    if matches!(relation, Relation::Before(_) | Relation::AnyTimeBefore) && faults.iter().all(cuts_power) {
        clue.sentence += " That suggests a missing sync.";
    }
    Some(clue)
}
