//! The text of plans.

use perjury_engine::Result;
use perjury_nemesis::Plan;
use perjury_results::crash_states::CrashFocus;
use perjury_workloads::table::Step;

/// The plan with one step on each line.
pub(crate) fn plan_json(plan: &Plan, program: &[Step], focus: Option<&CrashFocus>) -> Result<String> {
    let lines = plan
        .steps
        .iter()
        .map(|step| Ok(format!("\n  {}", serde_json::to_string(step)?)));
    let lines = lines.collect::<std::io::Result<Vec<_>>>()?;
    Ok(format!(
        "{{\"steps\": [{}\n]{}}}\n",
        lines.join(","),
        program_json(program) + &focus_json(focus)
    ))
}

/// The key `program` after a comma, with one step on each line; nothing if there are none.
pub(crate) fn program_json(program: &[Step]) -> String {
    let lines = Vec::from_iter(
        program
            .iter()
            .map(|step| format!("\n  {}", serde_json::json!(step.fields()))),
    );
    if lines.is_empty() {
        String::new()
    } else {
        format!(",\n\"program\": [{}\n]", lines.join(","))
    }
}

/// The same for the key `crash_focus`.
pub(crate) fn focus_json(focus: Option<&CrashFocus>) -> String {
    focus.map_or_else(String::new, |focus| {
        format!(",\n\"crash_focus\": {}", serde_json::json!(focus))
    })
}
