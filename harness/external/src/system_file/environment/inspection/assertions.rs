//! Assertions in the format of Antithesis's SDKs: one JSON line when an assertion is declared (`hit` is false), and others when
//! it is evaluated.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use perjury_checker::words::sanitize;
use perjury_workloads::{AnomalyKind, Gap, GapKind};
use serde::Deserialize;
use serde_json::Value as Json;

use super::evidence::AssertionPosition;
use super::{ASSERTIONS_VARIABLE, Inspection, Line, MAX_LINE_CHARS, Output, Scan, lines_of, names_of};
use crate::system_file::protocol::secrets::Secrets;

const FIELD: &str = "antithesis_assert";

/// The most assertions that are named as gaps.
const MAX_GAPS: usize = 5;

#[derive(Deserialize)]
struct Assertion {
    /// `always`, `sometimes` or `reachability`.
    assert_type: String,
    message: String,
    condition: bool,
    hit: bool,
    /// False for "always or unreachable" and for "unreachable".
    must_hit: bool,
    #[serde(default)]
    location: Json,
    #[serde(default)]
    details: Json,
}

impl Assertion {
    fn is_violation(&self) -> bool {
        match self.assert_type.as_str() {
            "always" => self.hit && !self.condition,
            "reachability" => self.hit && !self.must_hit,
            _ => false,
        }
    }

    fn is_covered(&self) -> bool {
        !self.must_hit || self.hit && (self.condition || self.assert_type == "reachability")
    }

    fn story(&self, node: &str, when: &str) -> Vec<String> {
        let what = if self.assert_type == "always" {
            "An assertion failed"
        } else {
            "Unreachable code was reached"
        };
        let location = self.location["file"]
            .as_str()
            .map(|file| format!("at {file}:{}", self.location["begin_line"]));
        let details = (!self.details.is_null()).then(|| format!("details: {}", self.details));
        [
            Some(format!("{what} on {node}{when}: {}", self.message)),
            location,
            details,
        ]
        .into_iter()
        .flatten()
        .collect()
    }
}

/// The assertion in a line, if it has one. The SDKs also write other events.
fn parse(line: &Line) -> serde_json::Result<Option<Assertion>> {
    match serde_json::from_str::<Json>(&line.text) {
        Ok(json) => json.get(FIELD).map(Assertion::deserialize).transpose(),
        // A kill may cut the last line short.
        Err(_) if !line.is_complete || line.text.is_empty() => Ok(None),
        Err(error) => Err(error),
    }
}

/// The assertions of all programs, by message.
struct Tally<'a> {
    secrets: &'a Secrets,
    scan: Scan,
    is_covered: BTreeMap<String, bool>,
    evaluated: BTreeSet<String>,
    has_catalogue: bool,
}

impl Tally<'_> {
    fn clean(&self, text: &str) -> String {
        sanitize(&self.secrets.redact(text), MAX_LINE_CHARS)
    }

    /// Adds a program's assertions, and returns whether it wrote any.
    fn read(&mut self, output: &Output) -> io::Result<bool> {
        let mut has_any = false;
        for (start, path) in (1..).zip(&output.evidence.assertions) {
            for line in lines_of(path)? {
                let line = line?;
                match parse(&line) {
                    Ok(Some(assertion)) => {
                        has_any = true;
                        self.add(output, (start, line.offset), &assertion);
                    }
                    Ok(None) => {}
                    Err(error) => {
                        let doubt = format!("An assertion of {} could not be read: {error}.", output.name);
                        self.scan.add_doubt(self.clean(&doubt));
                    }
                }
            }
        }
        Ok(has_any)
    }

    fn add(&mut self, output: &Output, position: AssertionPosition, assertion: &Assertion) {
        let Output { name, evidence, .. } = output;
        self.has_catalogue |= !assertion.hit;
        self.evaluated
            .extend(assertion.hit.then(|| assertion.message.clone()));
        *self.is_covered.entry(assertion.message.clone()).or_default() |= assertion.is_covered();
        if !assertion.is_violation() {
            return;
        }
        let message = self.clean(&assertion.message);
        let mut excuses = evidence.excuses.iter();
        match excuses.find(|excuse| excuse.assertions.contains(&position)) {
            Some(excuse) if excuse.survivor == Some(position.0) => self.scan.add_doubt(format!(
                "An assertion failed on {name} while a fault allowed that, and the process kept running. The SDKs report \
                 only the first failure, so it may also have failed later: {message}"
            )),
            Some(_) => {
                self.scan
                    .excused
                    .get_or_insert_with(|| format!("{name}: {message}"));
            }
            None => {
                let when = evidence.describe_time(|sample| sample.assertions > position);
                let story = assertion.story(name, &when);
                let story = story.iter().map(|line| self.clean(line)).collect();
                // The SDKs identify an assertion by its message, which is a constant.
                self.scan.add_violation(message, || story);
            }
        }
    }

    fn gaps(&self) -> Vec<Gap> {
        let uncovered = self.is_covered.iter().filter(|(_, is_covered)| !**is_covered);
        let mut gaps: Vec<String> = uncovered
            .map(|(message, _)| {
                format!(
                    "the assertion \"{}\" was never reached or never held",
                    self.clean(message)
                )
            })
            .collect();
        if gaps.len() > MAX_GAPS {
            let more = gaps.split_off(MAX_GAPS).len();
            gaps.push(format!("nor were {more} more assertions"));
        }
        let gap = |message| Gap::new(GapKind::AssertionNotReached, message);
        gaps.into_iter().map(gap).collect()
    }
}

/// Checks the assertions of the programs of each role.
pub(super) fn check(roles: &[Vec<Output>], secrets: &Secrets, inspection: &mut Inspection) {
    let mut tally = Tally {
        secrets,
        scan: Scan::default(),
        is_covered: BTreeMap::new(),
        evaluated: BTreeSet::new(),
        has_catalogue: false,
    };
    for outputs in roles {
        let mut has_any = false;
        for output in outputs {
            match tally.read(output) {
                Ok(wrote) => has_any |= wrote,
                Err(error) => tally.scan.add_doubt(format!(
                    "The assertions of {} could not be read: {error}.",
                    output.name
                )),
            }
        }
        if !has_any {
            tally.scan.add_doubt(format!(
                "{} wrote no assertion to the file in {ASSERTIONS_VARIABLE}.",
                names_of(outputs)
            ));
        }
    }
    let (gaps, declared, evaluated) = (tally.gaps(), tally.is_covered.len(), tally.evaluated.len());
    // If no assertion was evaluated, there is no finding, and the gaps explain why.
    let has_result = evaluated > 0 || gaps.is_empty() || tally.scan.doubt.is_some();
    inspection.gaps.extend(gaps);
    let if_valid = match &tally.scan.excused {
        Some(first) => {
            format!("Assertions failed only while a fault allowed their node to fail, first on {first}")
        }
        None if tally.has_catalogue => format!("No assertion failed (reached: {evaluated} of {declared})."),
        None => format!(
            "No assertion failed (reached: {evaluated}). The SDK declared none in advance, so those that were not reached are unknown."
        ),
    };
    if has_result {
        inspection.add("assertions", AnomalyKind::FailedAssertion, tally.scan, if_valid);
    }
}

#[cfg(test)]
mod tests {
    use perjury_checker::Verdict;
    use serde_json::json;

    use super::super::evidence::{Evidence, Excuse};
    use super::*;

    fn always(message: &str, hit: bool, condition: bool) -> String {
        let fields = json!({"assert_type": "always", "message": message, "hit": hit, "condition": condition, "must_hit": true});
        format!("{}\n", json!({ FIELD: fields }))
    }

    /// Checks one program, which wrote these files in its starts.
    fn inspect(files: &[&str], excuse: Option<Excuse>) -> Inspection {
        let folder = tempfile::tempdir().unwrap();
        let mut evidence = Evidence::default();
        evidence.excuses.extend(excuse);
        for (index, file) in files.iter().enumerate() {
            let path = folder.path().join(index.to_string());
            std::fs::write(&path, file).unwrap();
            evidence.assertions.push(path);
        }
        let output = Output {
            name: "n1",
            log: folder.path(),
            evidence: &evidence,
        };
        let mut inspection = Inspection::default();
        check(&[vec![output]], &Secrets::default(), &mut inspection);
        inspection
    }

    fn verdict(files: &[&str], excuse: Option<Excuse>) -> Verdict {
        inspect(files, excuse).findings[0].verdict
    }

    #[test]
    fn an_excused_failure_hides_later_ones_of_its_process_only() {
        let (holds, fails) = (always("a", true, true), always("a", true, false));
        let excuse = |survivor| {
            Some(Excuse {
                log: 0..0,
                assertions: (1, 0)..(2, 0),
                survivor,
            })
        };
        assert_eq!(verdict(&[&fails, &holds], excuse(Some(1))), Verdict::Unknown);
        assert_eq!(verdict(&[&fails, &holds], excuse(Some(2))), Verdict::Valid);
        assert_eq!(verdict(&[&fails, &holds], excuse(None)), Verdict::Valid);
        assert_eq!(verdict(&[&fails, &fails], excuse(Some(1))), Verdict::Invalid);
        let never_held = inspect(&[&fails], excuse(None));
        assert_eq!(never_held.gaps[0].kind, GapKind::AssertionNotReached);
    }

    #[test]
    fn assertions_that_were_not_read_or_not_evaluated_are_not_valid() {
        let holds = always("a", true, true);
        assert_eq!(verdict(&[""], None), Verdict::Unknown);
        assert_eq!(verdict(&[&format!("{holds}{{\"anti")], None), Verdict::Valid);
        assert_eq!(
            verdict(&[&format!("{{\"anti{holds}{holds}")], None),
            Verdict::Unknown
        );
        let declared = inspect(&[&always("a", false, false)], None);
        assert!(declared.findings.is_empty());
        assert_eq!(declared.gaps[0].kind, GapKind::AssertionNotReached);
    }

    #[test]
    fn each_failed_assertion_is_one_anomaly() {
        let (first, second) = (always("rule 1", true, false), always("rule 2", true, false));
        let both = inspect(&[&first, &format!("{first}{second}")], None);
        assert_eq!(both.anomalies.len(), 2);
        assert_eq!(both.anomalies[1..], inspect(&[&second], None).anomalies);
        assert_eq!(both.anomalies[0].kind, AnomalyKind::FailedAssertion);
    }
}
