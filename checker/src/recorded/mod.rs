//! What `perjury check` needs for histories that other tools recorded. Internal: no part of the promised interface.

use crate::history::{Function, History, Operation, Outcome, Value};
use crate::transactions::step_names;
use crate::verdict::{Finding, Verdict};
use crate::words;

/// Withdraws a verdict. `reason` continues the sentence "Not decided: ".
pub fn mark_unknown(finding: Finding, reason: &str) -> Finding {
    Finding {
        verdict: Verdict::Unknown,
        sentence: format!("Not decided: {reason}."),
        witnesses: Vec::new(),
        linearizations: Vec::new(),
        levels: Vec::new(),
        ..finding
    }
}

/// Why the verdict on the transactions of a history does not hold for the whole history, if it does not. A read that was
/// left out may hide an anomaly, and anything else may also explain one.
pub fn unchecked_operations(history: &History, verdict: Verdict) -> Option<String> {
    let reason = |operation: &Operation| {
        let (outcome, result) = (operation.completion.outcome, &operation.completion.value);
        let asked = || step_names(&operation.argument);
        let is_transaction =
            operation.f == Function::Txn || asked().is_some() || step_names(result).is_some();
        let matters = match (outcome, is_transaction, &operation.f) {
            (Outcome::Fail, ..) => false,
            (_, true, _) => {
                let reads = || asked().is_some_and(|mut steps| steps.any(|step| step.starts_with('r')));
                (verdict, outcome, result) == (Verdict::Valid, Outcome::Ok, &Value::Nil) && reads()
            }
            (_, false, Function::Read) => (verdict, outcome) == (Verdict::Valid, Outcome::Ok),
            (_, false, _) => verdict != Verdict::Unknown,
        };
        matters.then(|| {
            let problem = match is_transaction {
                true => "succeeded, but its completion does not say what it read",
                false => "is not a transaction; record it as steps such as [\"w\", key, value], or remove it",
            };
            let name = words::name_operation(operation);
            format!("operation {}, {name}, {problem}", operation.id)
        })
    };
    history.operations.iter().find_map(reason)
}
