//! Expectations about a stored verdict that do not depend on its wording.

use std::path::Path;

use libtest_mimic::Failed;
use serde_json::Value as Json;

/// Expects an exit code, and these kinds in the latest run's verdict: anomalies, system failures, gaps, harness errors and excuses
/// as `verdict.json` names them, and findings such as `valid logs`.
///
/// A busy machine makes a missed deadline unknown. That counts as exit code 1 if the excused failure has the expected kinds.
pub fn expect_kinds(
    folder: &Path,
    (exit, output): (Option<i32>, String),
    code: i32,
    expected: &[&str],
) -> Result<(), Failed> {
    let stored = std::fs::read(folder.join("results/runs/latest/verdict.json")).map_err(|_| &output)?;
    let verdict: Json = serde_json::from_slice(&stored)?;
    let mut kinds = Vec::from_iter(items(&verdict["findings"]).map(name_finding));
    kinds.extend(
        items(&verdict["coverage"]["gap_kinds"])
            .chain(items(&verdict["harness_error_kinds"]))
            .map(text),
    );
    kinds.extend(
        items(&verdict["anomalies"])
            .chain(items(&verdict["system_failures"]))
            .map(|one| text(&one["kind"])),
    );
    let mut is_overloaded = false;
    for excused in items(&verdict["excused"]) {
        kinds.push(text(&excused["excuse"]));
        if excused["excuse"] == "overload" {
            is_overloaded = true;
            kinds.extend(
                items(&excused["anomalies"])
                    .chain(excused.get("failure"))
                    .map(|one| text(&one["kind"])),
            );
        }
    }
    let has_code = exit == Some(code) || is_overloaded && (exit, code) == (Some(2), 1);
    if has_code
        && expected
            .iter()
            .all(|kind| kinds.iter().any(|found| found == kind))
    {
        return Ok(());
    }
    Err(format!("expected exit {code} with {expected:?}, found {exit:?} with {kinds:?}:\n{output}").into())
}

fn items(list: &Json) -> impl Iterator<Item = &Json> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Json) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn name_finding(finding: &Json) -> String {
    format!("{} {}", text(&finding["verdict"]), text(&finding["property"]))
}
