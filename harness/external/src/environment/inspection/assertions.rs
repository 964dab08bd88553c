//! Assertions in the format of Antithesis's SDKs: one JSON line when an assertion is declared (`hit` is false), and others when
//! it is evaluated.

use std::io;

use perjury_verdict::output::{Allowed, Assertions, FailedAssertion, Origin, Unreadable};
use serde::Deserialize;
use serde_json::Value as Json;

use super::evidence::AssertionPosition;
use super::{Line, Output, Signatures, lines_of};
use perjury_clients::protocol::secrets::Secrets;

const FIELD: &str = "antithesis_assert";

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

/// Collects the assertions of all programs.
pub(super) struct AssertionReader<'a> {
    secrets: &'a Secrets,
    signatures: Signatures,
    assertions: Assertions,
    /// The number of lines with an assertion.
    count: usize,
}

impl<'a> AssertionReader<'a> {
    pub fn new(secrets: &'a Secrets) -> Self {
        AssertionReader {
            secrets,
            signatures: Signatures::default(),
            assertions: Assertions::default(),
            count: 0,
        }
    }

    /// Reads programs of which at least one should have an assertion.
    pub fn read_role(&mut self, outputs: &[Output]) {
        let before = self.count;
        outputs.iter().for_each(|output| self.read(output));
        if self.count == before {
            self.assertions
                .silent
                .extend(outputs.iter().map(|output| output.name.to_owned()));
        }
    }

    pub fn read(&mut self, output: &Output) {
        let mut result = Ok(());
        for start in 1..=output.evidence.assertions.len() {
            result = result.and(self.read_start(output, start));
        }
        self.assertions
            .unreadable
            .extend(result.err().map(|error| Unreadable {
                program: output.name.to_owned(),
                error: self.secrets.redact(&error.to_string()),
            }));
    }

    pub fn finish(self) -> Assertions {
        Assertions {
            has_more: self.signatures.has_more,
            ..self.assertions
        }
    }

    /// Continues after an invalid line, and returns the first error.
    fn read_start(&mut self, output: &Output, start: usize) -> io::Result<()> {
        let mut result = Ok(());
        for line in lines_of(&output.evidence.assertions[start - 1])? {
            match line.and_then(|line| Ok((line.offset, parse(&line)?))) {
                Ok((offset, Some(assertion))) => self.add(output, (start, offset), &assertion),
                Ok((_, None)) => {}
                Err(error) => result = result.and(Err(error)),
            }
        }
        result
    }

    fn add(&mut self, output: &Output, position: AssertionPosition, assertion: &Assertion) {
        let Assertion {
            location, details, ..
        } = assertion;
        let message = self.secrets.redact(&assertion.message);
        let is_reachability = assertion.assert_type == "reachability";
        self.count += 1;
        let state = self.assertions.states.entry(message.clone()).or_default();
        state.is_declared |= !assertion.hit;
        state.is_required |= assertion.must_hit;
        state.was_reached |= assertion.hit;
        state.has_held |= assertion.hit && (assertion.condition || is_reachability);
        let mut excuses = output.evidence.excuses.iter();
        let allowed = match excuses.find(|excuse| excuse.assertions.contains(&position)) {
            // The SDKs report only the first failure in a process.
            Some(excuse) if excuse.survivor == Some(position.0) => Allowed::Unknown,
            Some(_) => Allowed::Yes,
            None => Allowed::No,
        };
        if !assertion.is_violation() || !self.signatures.insert(allowed, &message) {
            return;
        }
        let location = location["file"]
            .as_str()
            .map(|file| format!("{file}:{}", location["begin_line"]));
        self.assertions.failures.push(FailedAssertion {
            origin: Origin {
                program: output.name.to_owned(),
                written: output.evidence.written(|sample| sample.assertions > position),
                allowed,
            },
            message,
            is_unreachable: is_reachability,
            location: location.map(|location| self.secrets.redact(&location)),
            details: (!details.is_null()).then(|| self.secrets.redact(&details.to_string())),
        });
    }
}

#[cfg(test)]
mod tests {
    use perjury_core::Verdict;
    use perjury_verdict::Checked;
    use perjury_workloads::{AnomalyKind, GapKind};
    use serde_json::json;

    use super::super::evidence::{Evidence, Excuse};
    use super::*;

    fn always(message: &str, hit: bool, condition: bool) -> String {
        let fields = json!({"assert_type": "always", "message": message, "hit": hit, "condition": condition, "must_hit": true});
        format!("{}\n", json!({ FIELD: fields }))
    }

    /// Checks one program that wrote these files, one per start.
    fn inspect(files: &[&str], excuse: Option<Excuse>) -> Checked {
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
        let secrets = Secrets::default();
        let mut reader = AssertionReader::new(&secrets);
        reader.read_role(&[output]);
        reader.finish().check()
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

    #[test]
    fn long_messages_with_a_common_prefix_have_distinct_signatures() {
        let lines = (0..30).map(|rule| always(&format!("{} {rule}", "x".repeat(400)), true, false));
        let checked = inspect(&[&lines.collect::<String>()], None);
        let signatures = checked.details.iter().map(|detail| &detail.anomaly.signature);
        assert_eq!(std::collections::BTreeSet::from_iter(signatures).len(), 30);
    }
}
