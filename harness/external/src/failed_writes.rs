//! Finds writes that were reported as failed and were read later. The checkers reject such a history too, but only here
//! is it known that the system file may be to blame.

use std::collections::HashMap;

use perjury_core::words::{error_suffix, sanitize};
use perjury_core::{Finding, Function, History, Key, Operation, Outcome, Value, Verdict, Witness};

const MAX_WITNESSES: usize = 10;

/// A key and one of its values.
type Entry<'h> = (Option<&'h Key>, &'h Value);

/// The finding about such writes, if there are any. `file` is the system file.
pub fn find(history: &History, file: &str) -> Option<Finding> {
    // Where values repeat, a read may have seen another write.
    let mut failed: HashMap<Entry<'_>, Option<&Operation>> = HashMap::new();
    for write in &history.operations {
        let has_failed = write.completion.outcome == Outcome::Fail;
        for entry in written_by(write) {
            let known = failed.entry(entry).or_insert(Some(write));
            *known = known.filter(|_| has_failed);
        }
    }
    let mut seen = Vec::new();
    for read in history
        .operations
        .iter()
        .filter(|one| one.completion.outcome == Outcome::Ok)
    {
        for entry in read_by(read) {
            if let Some(write) = failed.remove(&entry).flatten() {
                seen.push((entry, write, read));
            }
        }
    }
    let count = match seen.len() {
        0 => return None,
        1 => "1 write that was reported as failed was".to_owned(),
        count => format!("{count} writes that were reported as failed were"),
    };
    let sentence = format!(
        "{count} read later. Either the system applies writes that it rejects, or the `fail` rule of {file} (or its driver) \
         covers an error after which a write can still take effect."
    );
    let witnesses = seen.into_iter().take(MAX_WITNESSES).map(witness).collect();
    let finding = Finding::new("failed writes", Verdict::Invalid, sentence, String::new());
    Some(finding.with_evidence(history.operations.len() as u64, witnesses))
}

/// The steps of a transaction that are called one of `names`.
fn steps<'h>(transaction: &'h Value, names: &[&str]) -> Vec<Entry<'h>> {
    let step = |step: &'h Value| match elements(step) {
        [Value::Text(name), Value::Text(key), value] if names.contains(&&**name) => Some((Some(key), value)),
        _ => None,
    };
    elements(transaction).iter().filter_map(step).collect()
}

/// The elements of a list, or any other value by itself.
pub(crate) fn elements(value: &Value) -> &[Value] {
    match value {
        Value::List(elements) => elements,
        value => std::slice::from_ref(value),
    }
}

/// What an operation writes. Increments and deletes are left out: a read does not identify which of them it saw.
fn written_by(write: &Operation) -> Vec<Entry<'_>> {
    let key = write.key.as_ref();
    match (&write.f, &write.argument) {
        (Function::Txn, transaction) => steps(transaction, &["w", "append"]),
        (Function::Cas, pair) => Vec::from_iter(elements(pair).get(1).map(|new| (key, new))),
        (Function::Write | Function::Append | Function::Add, value) => vec![(key, value)],
        _ => Vec::new(),
    }
}

/// The result of each read in an operation.
fn results_of(read: &Operation) -> Vec<Entry<'_>> {
    match read.f {
        Function::Txn => steps(&read.completion.value, &["r"]),
        Function::Read => vec![(read.key.as_ref(), &read.completion.value)],
        _ => Vec::new(),
    }
}

/// The values and the elements of lists that an operation read.
fn read_by(read: &Operation) -> impl Iterator<Item = Entry<'_>> {
    let results = results_of(read).into_iter();
    results.flat_map(|(key, value)| elements(value).iter().map(move |element| (key, element)))
}

fn witness(((key, value), write, read): (Entry<'_>, &Operation, &Operation)) -> Witness {
    let value = sanitize(&value.to_string(), 60);
    let story = vec![
        format!(
            "Client {} wrote {value}, and the write was reported as failed{}.",
            write.process,
            error_suffix(write)
        ),
        format!(
            "Client {} read {value}, which no other operation wrote.",
            read.process
        ),
    ];
    let mut operations = vec![write.clone(), read.clone()];
    operations.sort_by_key(|operation| operation.id);
    Witness {
        key: key.cloned(),
        operations,
        culprit: Some(read.id),
        ..Witness::from_story(story)
    }
}

#[cfg(test)]
mod tests {
    use perjury_readers::formats;

    use super::*;

    /// Whether anything is found in these operations, each given as its outcome, function and value.
    fn is_found(operations: &[(&str, &str, &str)]) -> bool {
        let lines = operations.iter().flat_map(|(outcome, f, value)| {
            ["invoke", outcome]
                .map(|kind| format!(r#"{{"process":0,"type":"{kind}","f":"{f}","value":{value}}}"#))
        });
        let text = lines.collect::<Vec<_>>().join("\n");
        find(
            &formats::read(text.as_bytes(), None).expect("a history").history,
            "x.toml",
        )
        .is_some()
    }

    #[test]
    fn only_a_value_that_no_other_write_explains_is_reported() {
        assert!(is_found(&[("fail", "write", "1"), ("ok", "read", "1")]));
        assert!(is_found(&[("fail", "add", "1"), ("ok", "read", "[2,1]")]));
        assert!(is_found(&[
            ("fail", "txn", r#"[["append","k",1]]"#),
            ("ok", "txn", r#"[["r","k",[1]]]"#)
        ]));
        assert!(!is_found(&[
            ("fail", "txn", r#"[["append","k",1]]"#),
            ("ok", "txn", r#"[["r","j",[1]]]"#)
        ]));
        assert!(!is_found(&[("fail", "write", "1"), ("ok", "read", "2")]));
        assert!(!is_found(&[
            ("fail", "write", "1"),
            ("info", "write", "1"),
            ("ok", "read", "1")
        ]));
        assert!(!is_found(&[
            ("ok", "write", "1"),
            ("fail", "write", "1"),
            ("ok", "read", "1")
        ]));
    }
}
