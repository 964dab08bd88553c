//! What a hunt compares to tell whether two failures are probably one bug.

use std::collections::{BTreeMap, BTreeSet};

use perjury_nemesis::kinds;
use perjury_workloads::AnomalyKind;
use serde::{Deserialize, Serialize};

use crate::evidence::{Evidence, FAULT_MARGIN_NS};
use crate::witness::time_span;
use crate::{headline, words};

/// The circumstances of one kind of failure in one run. Earlier versions recorded none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FailureTraits {
    /// The families of the faults that were injected before it.
    pub faults: Option<BTreeSet<String>>,
    /// Set if clients saw it.
    pub anomaly: Option<AnomalyKind>,
    /// Set if its kind makes a poor title.
    pub title: Option<String>,
}

impl FailureTraits {
    /// The traits of each kind of failure in a run's verdict.
    pub fn of(evidence: &Evidence) -> BTreeMap<String, Self> {
        let Some(verdict) = &evidence.verdict else {
            return BTreeMap::new();
        };
        let witness = verdict.violation().and_then(|finding| finding.witnesses.first());
        // Only the first failure has a known time.
        let mut end = witness
            .filter(|one| !one.operations.is_empty())
            .map(|one| time_span(one, Some(verdict)).1 + FAULT_MARGIN_NS);
        let seen = verdict
            .findings
            .iter()
            .filter(|finding| headline::seen_by_clients(finding));
        let anomalies = Vec::from_iter(seen.flat_map(|finding| verdict.anomalies_of(finding)));
        let traits = verdict.failures().into_iter().map(|failure| {
            let families =
                evidence
                    .faults_during(0, end.take().unwrap_or(u64::MAX))
                    .map(|fault| match &*fault.kind {
                        kinds::PARTITION | kinds::PACKETS => "network".to_owned(),
                        kind => kind.to_owned(),
                    });
            let anomaly = anomalies
                .iter()
                .find(|one| perjury_verdict::failure_kinds::describe(one) == failure.kind);
            let traits = FailureTraits {
                faults: evidence.crashes.is_none().then(|| families.collect()),
                anomaly: anomaly.map(|one| one.kind),
                title: title_of(&failure.kind),
            };
            (failure.kind, traits)
        });
        traits.collect()
    }

    /// Whether the other failure had all faults that this one had, so that it needs no other explanation.
    pub fn covers(&self, other: &Self) -> bool {
        self.faults
            .as_ref()
            .zip(other.faults.as_ref())
            .is_none_or(|(own, other)| own.is_subset(other))
    }

    /// Whether both are one anomaly under related faults, or damaged data after one kind of crash.
    pub fn resembles(&self, other: &Self) -> bool {
        let is_crash = |faults: &BTreeSet<String>| {
            faults.len() == 1 && (faults.contains(kinds::KILL) || faults.contains(kinds::DISK))
        };
        self.anomaly.zip(other.anomaly).is_some_and(|(a, b)| {
            a == b && (self.covers(other) || other.covers(self))
                || self.faults == other.faults && self.faults.as_ref().is_none_or(is_crash)
        })
    }

    /// `needs no fault`, `after kill and network faults`.
    pub fn describe_faults(&self) -> Option<String> {
        Some(match Vec::from_iter(self.faults.clone()?) {
            families if families.is_empty() => "needs no fault".to_owned(),
            families => words::sanitize(&format!("after {} faults", words::join_with_and(&families)), 200),
        })
    }
}

/// Reorders the kind of a Python traceback, so that it begins with the exception. Distinct kinds keep distinct titles.
fn title_of(kind: &str) -> Option<String> {
    const TRACEBACK: &str = "Traceback most recent call last ";
    let (class, tracebacks) = kind.split_once(TRACEBACK)?;
    let exceptions = tracebacks
        .split(TRACEBACK)
        .map(str::trim)
        .map(|one| match one.split_once(' ') {
            Some((location, error)) if location.contains(':') => format!("{error} at {location}"),
            _ => one.to_owned(),
        });
    Some(class.to_owned() + &Vec::from_iter(exceptions).join(", then "))
}
