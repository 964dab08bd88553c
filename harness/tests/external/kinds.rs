//! Expectations about a stored verdict that do not depend on its wording.

use serde_json::Value as Json;

use crate::framework::{Outcome, Sandbox};

pub const VERDICT: &str = "results/runs/latest/verdict.json";

/// Expects an exit code, and these kinds in the latest run's verdict: anomalies, system failures, gaps, harness errors and excuses
/// as `verdict.json` names them, and findings such as `valid logs`.
///
/// A busy machine makes a missed deadline unknown. That counts as exit code 1 if the excused failure has the expected kinds.
#[track_caller]
pub fn expect_kinds(sandbox: &Sandbox, outcome: Outcome, exit: i32, expected: &[&str]) {
    let output = &outcome.output;
    assert!(sandbox.path(VERDICT).exists(), "no verdict:\n{output}");
    let verdict = sandbox.read_json(VERDICT);
    let kind = |one: &Json| text(&one["kind"]);
    let finding = |one: &Json| format!("{} {}", text(&one["verdict"]), text(&one["property"]));
    let mut kinds = Vec::from_iter(items(&verdict["findings"]).map(finding));
    kinds.extend(items(&verdict["coverage"]["gap_kinds"]).map(text));
    kinds.extend(items(&verdict["harness_error_kinds"]).map(text));
    kinds.extend(items(&verdict["anomalies"]).map(kind));
    kinds.extend(items(&verdict["system_failures"]).map(kind));
    let mut is_overloaded = false;
    for excused in items(&verdict["excused"]) {
        kinds.push(text(&excused["excuse"]));
        if excused["excuse"] == "overload" {
            is_overloaded = true;
            kinds.extend(items(&excused["anomalies"]).map(kind));
            kinds.extend(excused.get("failure").map(kind));
        }
    }
    for kind in expected {
        let is_found = kinds.iter().any(|found| found == kind);
        assert!(is_found, "no {kind:?} in {kinds:?}:\n{output}");
    }
    if !(is_overloaded && (outcome.exit, exit) == (Some(2), 1)) {
        outcome.expect(exit, &[]);
    }
}

fn items(list: &Json) -> impl Iterator<Item = &Json> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Json) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
