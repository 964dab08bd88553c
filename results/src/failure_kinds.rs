//! The kinds of failure by which `hunt` groups runs and `shrink` compares them.

use perjury_checker::{Finding, Verdict};
use perjury_workloads::{Anomaly, AnomalyKind};

use crate::verdict::{SystemFailure, SystemFailureKind, VerdictRecord};

impl VerdictRecord {
    fn violations(&self) -> impl Iterator<Item = &Finding> {
        self.findings
            .iter()
            .filter(|finding| finding.verdict == Verdict::Invalid)
    }

    /// The anomalies of a finding, beginning with that of its first counterexample.
    pub(crate) fn anomalies_of<'a>(&'a self, finding: &'a Finding) -> impl Iterator<Item = &'a Anomaly> {
        self.anomalies
            .iter()
            .filter(|anomaly| anomaly.property == finding.property)
    }

    /// Gives each invalid finding the anomalies of its property, or else the kind that the property implies.
    pub fn set_anomalies(&mut self, known: &[Anomaly]) {
        let mut anomalies = Vec::new();
        for finding in self.violations() {
            let implied = Anomaly {
                property: finding.property.clone(),
                kind: AnomalyKind::of_property(&finding.property),
                signature: None,
            };
            let mut own = known
                .iter()
                .filter(|one| one.property == finding.property)
                .peekable();
            let implied = own.peek().is_none().then_some(&implied);
            for anomaly in own.chain(implied) {
                if !anomalies.contains(anomaly) {
                    anomalies.push(anomaly.clone());
                }
            }
        }
        self.anomalies = anomalies;
    }

    /// Each distinct failure by its most specific kind, with a line that describes it. The headline's is first.
    pub fn failures(&self) -> Vec<(String, String)> {
        let anomalies = self.violations().flat_map(|finding| {
            let kinds = self.anomalies_of(finding).map(describe);
            kinds.map(|kind| (kind, crate::words::first_line(&finding.sentence)))
        });
        let others = self.system_failures.iter().filter_map(|failure| {
            Some((
                describe_failure(failure).next()?,
                crate::headline::describe_failure_briefly(failure),
            ))
        });
        let mut seen = std::collections::BTreeSet::new();
        anomalies
            .chain(others)
            .filter(|(kind, _)| seen.insert(kind.clone()))
            .collect()
    }

    /// Whether this kind of its failures is a lasting difference between replicas.
    pub fn is_divergence(&self, kind: &str) -> bool {
        self.anomalies
            .iter()
            .any(|anomaly| anomaly.kind == AnomalyKind::Divergence && describe(anomaly) == kind)
    }

    /// The first finding whose verdict is unknown. Unreadable responses and overload come first, since they explain the others.
    pub fn open_check(&self) -> Option<&Finding> {
        let unknown = self
            .findings
            .iter()
            .filter(|finding| finding.verdict == Verdict::Unknown);
        unknown
            .min_by_key(|finding| [crate::PROTOCOL, crate::LIVENESS].map(|cause| finding.property != cause))
    }

    /// The kind of the first reason why the run would be unknown if it had no failure.
    pub fn doubt(&self) -> Option<String> {
        let gap = || {
            Some(
                serde_json::to_value(self.coverage.gap_kinds.first()?)
                    .ok()?
                    .as_str()?
                    .replace('-', " "),
            )
        };
        self.open_check()
            .map(|finding| format!("{} is unknown", finding.property))
            .or_else(gap)
    }

    /// What failed, in words that are the same for another run with the same kind of failure. The headline's kind is first.
    ///
    /// The violated properties are listed by themselves too, since that is all that is known of some runs of earlier versions.
    pub fn failure_kinds(&self) -> Vec<String> {
        let anomalies = self
            .violations()
            .flat_map(|finding| self.anomalies_of(finding))
            .map(describe);
        let properties = self.violations().map(|finding| finding.property.clone());
        let failures = self.system_failures.iter().flat_map(describe_failure);
        let mut kinds = Vec::new();
        for kind in anomalies.chain(properties).chain(failures) {
            if !kinds.contains(&kind) {
                kinds.push(kind);
            }
        }
        kinds
    }
}

/// The most specific kind first, and then the one that earlier versions recorded.
fn describe_failure(failure: &SystemFailure) -> impl Iterator<Item = String> {
    let (general, detail) = match (failure.node, failure.kind) {
        (Some(_), _) => ("node crashed", failure.signature.as_deref()),
        (_, Some(SystemFailureKind::Outage)) => ("outage", None),
        (_, Some(SystemFailureKind::NoWriteAccepted)) => ("did not recover", Some("no write accepted")),
        (_, Some(SystemFailureKind::FinalReadsFailed)) => ("did not recover", Some("final reads failed")),
        _ => ("did not recover", None),
    };
    let specific = detail.map(|detail| format!("{general}: {detail}"));
    specific.into_iter().chain([general.to_owned()])
}

/// `linearizability: stale read`, `strict-serializable: G-single (realtime)`.
fn describe(anomaly: &Anomaly) -> String {
    let property = &anomaly.property;
    match (anomaly.kind.name(), anomaly.signature.as_deref()) {
        (Some(name), Some(signature)) => format!("{property}: {name} ({signature})"),
        (Some(detail), None) | (None, Some(detail)) => format!("{property}: {detail}"),
        (None, None) => property.clone(),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::RunFolder;

    /// The verdict of a run that was stored without anomalies.
    fn released(story: &str) -> VerdictRecord {
        let stories = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stories");
        RunFolder::at(stories.join(story)).verdict().unwrap().unwrap()
    }

    #[test]
    fn a_released_run_has_the_kind_of_a_new_run_whatever_its_wording() {
        let old = released("stale-read-of-a-deposed-leader");
        assert_eq!(old.anomalies[0].kind, AnomalyKind::StaleRead);
        let mut new = old.clone();
        new.findings[0].sentence = "Lost write: reworded.".to_owned();
        new.set_anomalies(&old.anomalies);
        assert_eq!(new.failure_kinds(), old.failure_kinds());
    }

    #[test]
    fn signatures_separate_failures_but_not_from_a_run_that_has_none() {
        let kinds = |signature: Option<&str>| {
            let mut verdict = released("stale-read-of-a-deposed-leader");
            verdict.findings[0].property = "logs".to_owned();
            verdict.set_anomalies(&[Anomaly {
                property: "logs".to_owned(),
                kind: AnomalyKind::LogMatch,
                signature: signature.map(str::to_owned),
            }]);
            verdict.failure_kinds()
        };
        let panic = kinds(Some("index out of bounds"));
        assert!(!panic.contains(&kinds(Some("division by zero"))[0]));
        assert!(panic.contains(&kinds(None)[0]));
    }
}
