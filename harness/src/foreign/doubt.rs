//! Whether what a description calls surely undone was: somebody may have read it.

use std::collections::HashSet;

use perjury_checker::history::Key;
use perjury_checker::{Function, History, Operation, Outcome, Value};

/// Takes every change that is said to have failed for unknown if one of them was read; says how many were.
pub fn doubt_failures(history: &mut History) -> usize {
    let mut read = HashSet::new();
    for operation in &history.operations {
        if operation.f == Function::Read && operation.completion.outcome == Outcome::Ok {
            let seen = match &operation.completion.value {
                Value::List(elements) => elements.to_vec(),
                value => vec![value.clone()],
            };
            read.extend(seen.into_iter().map(|value| (operation.key.clone(), value)));
        }
    }
    let claimed = |operation: &Operation| {
        operation.completion.outcome == Outcome::Fail
            && operation.f != Function::Read
            && !operation.precondition_failed()
    };
    // Where values repeat, a read may have seen another operation's.
    for operation in history
        .operations
        .iter()
        .filter(|one| one.completion.outcome != Outcome::Fail)
    {
        if let Some(written) = written_by(operation) {
            read.remove(&written);
        }
    }
    let was_read = |operation: &&Operation| {
        claimed(operation) && written_by(operation).is_some_and(|written| read.contains(&written))
    };
    let wrong = history.operations.iter().filter(was_read).count();
    if wrong > 0 {
        for operation in history
            .operations
            .iter_mut()
            .filter(|operation| claimed(operation))
        {
            operation.completion.outcome = Outcome::Info;
        }
    }
    wrong
}

/// The key that an operation changes, and the value by which a read shows that.
fn written_by(operation: &Operation) -> Option<(Option<Key>, Value)> {
    let value = match (&operation.f, &operation.argument) {
        (Function::Cas, Value::List(pair)) => pair.get(1)?,
        (Function::Write | Function::Append | Function::Add, value) => value,
        // Increments and removals leave nothing that could be told from what another did.
        _ => return None,
    };
    Some((operation.key.clone(), value.clone()))
}

#[cfg(test)]
mod tests {
    use perjury_checker::formats;

    use super::*;

    /// Two writes that are said to have failed, and a read after them.
    fn outcomes(read: i64) -> (usize, Vec<Outcome>) {
        let lines = format!(
            r#"{{"process":0,"type":"invoke","f":"write","key":"k","value":1}}
{{"process":0,"type":"fail","f":"write","key":"k","value":1}}
{{"process":0,"type":"invoke","f":"write","key":"k","value":2}}
{{"process":0,"type":"fail","f":"write","key":"k","value":2}}
{{"process":0,"type":"invoke","f":"read","key":"k","value":null}}
{{"process":0,"type":"ok","f":"read","key":"k","value":{read}}}
"#
        );
        let mut history = formats::read(lines.as_bytes(), None).expect("a history").history;
        let wrong = doubt_failures(&mut history);
        let of = |operation: &Operation| operation.completion.outcome;
        (wrong, history.operations.iter().map(of).collect())
    }

    #[test]
    fn a_value_that_another_operation_wrote_too_refutes_no_claim() {
        let lines = r#"{"process":0,"type":"invoke","f":"write","value":1}
{"process":0,"type":"ok","f":"write","value":1}
{"process":0,"type":"invoke","f":"write","value":1}
{"process":0,"type":"fail","f":"write","value":1}
{"process":0,"type":"invoke","f":"read","value":null}
{"process":0,"type":"ok","f":"read","value":1}
"#;
        let mut history = formats::read(lines.as_bytes(), None).expect("a history").history;
        assert_eq!(doubt_failures(&mut history), 0);
    }

    #[test]
    fn no_claim_of_failure_is_believed_once_one_was_wrong() {
        assert_eq!(outcomes(2), (1, vec![Outcome::Info, Outcome::Info, Outcome::Ok]));
        assert_eq!(outcomes(3), (0, vec![Outcome::Fail, Outcome::Fail, Outcome::Ok]));
    }
}
