//! The kinds of failure of runs that earlier versions stored.

use std::path::Path;

use perjury_results::{RunFolder, VerdictRecord};
use perjury_workloads::{Anomaly, AnomalyKind};

use crate::stored;

/// The verdict of a run that was stored without anomalies.
fn released(story: &str) -> VerdictRecord {
    let stories = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stories");
    RunFolder::at(stories.join(story)).verdict().unwrap().unwrap()
}

#[test]
fn old_and_new_runs_have_the_same_failure_kind_regardless_of_wording() {
    let old = released("stale-read-of-a-deposed-leader");
    assert_eq!(old.anomalies[0].kind, AnomalyKind::StaleRead);
    let mut new = (*old).clone();
    new.findings[0].sentence = "Lost write: reworded.".to_owned();
    assert_eq!(stored::verdict(&new).failure_kinds(), old.failure_kinds());
}

#[test]
fn signatures_distinguish_failures_and_a_missing_one_matches_any() {
    let kinds = |signature: Option<&str>| {
        let mut verdict = (*released("stale-read-of-a-deposed-leader")).clone();
        verdict.findings[0].property = "logs".to_owned();
        verdict.anomalies = vec![Anomaly {
            property: "logs".to_owned(),
            kind: AnomalyKind::LogMatch,
            signature: signature.map(str::to_owned),
        }];
        stored::verdict(&verdict).failure_kinds()
    };
    let panic = kinds(Some("index out of bounds"));
    assert!(!panic.contains(&kinds(Some("division by zero"))[0]));
    assert!(panic.contains(&kinds(None)[0]));
}
