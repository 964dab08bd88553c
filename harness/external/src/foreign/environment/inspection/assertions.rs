//! Assertions in the format of Antithesis's SDKs: one JSON line when an assertion is declared (`hit` is false), and others when
//! it is evaluated.

use std::collections::BTreeMap;

use perjury_checker::words::sanitize;
use perjury_checker::{Verdict, Witness};
use perjury_workloads::{Gap, GapKind};
use serde::Deserialize;
use serde_json::Value as Json;

use super::{ASSERTIONS_VARIABLE, Inspection, MAX_LINE_CHARS, finding, lines_of};
use crate::foreign::environment::programs::Program;
use crate::foreign::protocol::secrets::Secrets;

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
        !self.must_hit || self.hit && (self.condition || self.assert_type != "sometimes")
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

pub(super) fn check<'p>(
    programs: impl Iterator<Item = &'p Program>,
    secrets: &Secrets,
    inspection: &mut Inspection,
) {
    let clean = |text: &str| sanitize(&secrets.redact(text), MAX_LINE_CHARS);
    let (mut covered, mut failed, mut unreadable) = (BTreeMap::<String, bool>::new(), BTreeMap::new(), None);
    let (mut excused, mut has_catalogue) = (None, false);
    for program in programs {
        let (name, evidence) = (&program.process.name, &program.evidence);
        for (file, path) in (1..).zip(&evidence.assertions) {
            for (offset, line) in lines_of(path).into_iter().flatten() {
                // A kill may cut the last line short.
                let Some(json) = serde_json::from_str::<Json>(&line)
                    .ok()
                    .and_then(|mut json| json.get_mut(FIELD).map(Json::take))
                else {
                    continue;
                };
                let assertion = match serde_json::from_value::<Assertion>(json) {
                    Ok(assertion) => assertion,
                    Err(error) => {
                        unreadable = Some(format!("An assertion of {name} could not be read: {error}."));
                        continue;
                    }
                };
                has_catalogue |= !assertion.hit;
                *covered.entry(assertion.message.clone()).or_default() |= assertion.is_covered();
                let is_excused = evidence
                    .excused_assertions
                    .iter()
                    .any(|range| range.contains(&(file, offset)));
                if assertion.is_violation() && is_excused {
                    excused.get_or_insert_with(|| clean(&format!("{name}: {}", assertion.message)));
                } else if assertion.is_violation() {
                    let when = evidence.describe_time(|sample| sample.assertions > (file, offset));
                    let story = assertion
                        .story(name, &when)
                        .iter()
                        .map(|line| clean(line))
                        .collect();
                    failed
                        .entry(assertion.message)
                        .or_insert(Witness::from_story(story));
                }
            }
        }
    }
    let gaps: Vec<&String> = covered
        .iter()
        .filter(|(_, is_covered)| !**is_covered)
        .map(|(message, _)| message)
        .collect();
    let named = gaps.iter().take(MAX_GAPS).map(|message| {
        format!(
            "the assertion \"{}\" was never reached or never held",
            clean(message)
        )
    });
    let more = (gaps.len() > MAX_GAPS).then(|| format!("nor were {} more assertions", gaps.len() - MAX_GAPS));
    inspection.gaps.extend(
        named
            .chain(more)
            .map(|message| Gap::new(GapKind::AssertionNotReached, message)),
    );
    let otherwise = match (unreadable, covered.len()) {
        (Some(why), _) => (Verdict::Unknown, clean(&why)),
        (None, 0) => (
            Verdict::Unknown,
            format!("No node wrote an assertion to the file in {ASSERTIONS_VARIABLE}."),
        ),
        (None, count) => (
            Verdict::Valid,
            match excused {
                Some(first) => format!(
                    "Assertions failed only while a fault allowed their node to fail, first on {first}"
                ),
                None if has_catalogue => format!("No assertion failed (assertions: {count})."),
                None => format!(
                    "No assertion failed (reached: {count}). The SDK declared none in advance, so those that were not reached are unknown."
                ),
            },
        ),
    };
    inspection
        .findings
        .push(finding("assertions", failed.into_values().collect(), otherwise));
}
