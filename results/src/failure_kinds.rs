//! The kinds of failure by which `hunt` groups runs and `shrink` compares them.

use perjury_checker::transactions::IsolationLevel;
use perjury_checker::{Finding, Verdict};

use crate::verdict::VerdictRecord;

impl VerdictRecord {
    /// What failed, in words that are the same for another run with the same kind of failure. The headline's kind is first.
    pub fn failure_kinds(&self) -> Vec<String> {
        let violations = self
            .findings
            .iter()
            .filter(|finding| finding.verdict == Verdict::Invalid);
        let kinds = violations.map(|finding| match anomaly_name(finding) {
            Some(anomaly) => format!("{}: {anomaly}", finding.property),
            None => finding.property.clone(),
        });
        let failures = self.system_failures.iter().map(|failure| match failure.node {
            Some(_) => "node crashed".to_owned(),
            None => "did not recover".to_owned(),
        });
        kinds.chain(failures).collect()
    }
}

/// The anomaly that a violation's text begins with, without its key: `Lost write` for `Lost write in k1: …`.
fn anomaly_name(finding: &Finding) -> Option<&str> {
    if finding.property.parse::<IsolationLevel>().is_ok() {
        return finding.witnesses.first()?.story.first()?.strip_suffix(':');
    }
    let (title, _) = finding.sentence.split_once(':')?;
    let name = title.split(" in ").next()?.split(" of ").next()?;
    let is_plain = name.chars().all(|letter| letter.is_alphabetic() || letter == ' ');
    (is_plain && name.split(' ').count() <= 3 && !name.starts_with("Not ")).then_some(name)
}
