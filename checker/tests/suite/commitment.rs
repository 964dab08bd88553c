//! Tests the atomic commitment properties of multi-row transactions.

use perjury_checker::{Finding, HistoryBuilder, Outcome, Value, Verdict, commitment};

/// One operation of a sequential history, with its own client: `txn` or the row to read, the transaction's steps or the
/// value read, and the outcome.
type Step<'t> = (&'t str, &'t str, Outcome);

const PROPERTIES: [&str; 5] = ["atomicity", "permanence", "validity", "answers", "exactly once"];

fn history(steps: &[Step<'_>]) -> perjury_checker::History {
    let mut recorder = HistoryBuilder::default();
    for (process, (what, value, outcome)) in (0..).zip(steps) {
        let value: Value = serde_json::from_str(value).expect("a value");
        let time = 1_000 * process;
        let (f, key, argument) = match *what {
            "txn" => ("txn", "k0", value.clone()),
            row => ("read", row, Value::Nil),
        };
        recorder
            .invoke(process, time, f, key, argument)
            .expect("the client is free");
        recorder
            .complete(process, time + 500, *outcome, value)
            .expect("the client is busy");
    }
    recorder.finish()
}

fn broken(findings: &[Finding]) -> Vec<&str> {
    let invalid = findings
        .iter()
        .filter(|finding| finding.verdict == Verdict::Invalid);
    invalid.map(|finding| finding.property.as_str()).collect()
}

const BOTH: &str = r#"[["append","k0.1",1],["append","k0.2",1]]"#;
const OTHER: &str = r#"[["append","k0.1",2],["append","k0.2",2]]"#;
const REFUSED: &str = r#"[["append","k0.1",1],["add","empty.2",-1]]"#;

#[test]
fn each_property_detects_only_its_own_violations() {
    use Outcome::{Fail, Info, Ok};
    let cases: [(&[Step], &[&str]); 13] = [
        (
            &[("txn", BOTH, Ok), ("k0.1", "[1]", Ok), ("k0.2", "[1]", Ok)],
            &[],
        ),
        // An indeterminate transaction may commit between the two reads.
        (
            &[("txn", BOTH, Info), ("k0.1", "null", Ok), ("k0.2", "[1]", Ok)],
            &[],
        ),
        (&[("txn", BOTH, Fail), ("k0.1", "null", Ok)], &[]),
        (
            &[("txn", BOTH, Info), ("k0.2", "[1]", Ok), ("k0.1", "null", Ok)],
            &["atomicity"],
        ),
        (
            &[("txn", BOTH, Ok), ("k0.2", "[1]", Ok), ("k0.1", "null", Ok)],
            &["atomicity"],
        ),
        (
            &[("txn", BOTH, Info), ("k0.1", "[1]", Ok), ("k0.1", "null", Ok)],
            &["permanence"],
        ),
        (&[("txn", BOTH, Ok), ("k0.1", "null", Ok)], &["answers"]),
        (&[("txn", BOTH, Fail), ("k0.1", "[1]", Ok)], &["answers"]),
        (&[("txn", REFUSED, Ok), ("k0.1", "[1]", Ok)], &["validity"]),
        (&[("txn", REFUSED, Info), ("k0.1", "[1]", Ok)], &["validity"]),
        (&[("txn", REFUSED, Fail), ("k0.1", "null", Ok)], &[]),
        (
            &[("txn", BOTH, Ok), ("k0.1", "[1,1]", Ok), ("k0.2", "[1]", Ok)],
            &["exactly once"],
        ),
        (
            &[
                ("txn", BOTH, Ok),
                ("txn", OTHER, Ok),
                ("k0.1", "[2,1]", Ok),
                ("k0.2", "[1]", Ok),
            ],
            &["atomicity"],
        ),
    ];
    for (steps, expected) in cases {
        let findings = commitment::check(&history(steps), true);
        let properties: Vec<&str> = findings.iter().map(|finding| finding.property.as_str()).collect();
        assert_eq!(properties, PROPERTIES);
        assert_eq!(broken(&findings), expected, "{steps:?}");
        for finding in findings
            .iter()
            .filter(|finding| finding.verdict == Verdict::Invalid)
        {
            let witness = finding.witnesses.first().expect("a violation has a witness");
            assert!(witness.operations.len() <= 3 && witness.culprit.is_some());
        }
    }
}

#[test]
fn without_isolation_only_transactional_reads_count() {
    use Outcome::{Info, Ok};
    let half = [("txn", BOTH, Info), ("k0.1", "[1]", Ok), ("k0.1", "null", Ok)];
    assert_eq!(
        commitment::check(&history(&half), false)[0].verdict,
        Verdict::Unknown,
        "nobody saw anything that counts"
    );
    let read = r#"[["read","k0.1",[1]],["read","k0.2",null]]"#;
    let audited = [("txn", BOTH, Info), ("txn", read, Ok)];
    assert_eq!(
        broken(&commitment::check(&history(&audited), false)),
        ["atomicity"]
    );
}

#[test]
fn account_groups_are_summed_separately_without_operation_keys() {
    let deposit = |key: &str| format!(r#"[["add","{key}.1",50],["add","{key}.2",50]]"#);
    let (one, two) = (deposit("k0"), deposit("k1"));
    let read = r#"[["read","k0.1",50],["read","k0.2",50]]"#;
    let steps = [
        ("txn", &*one, Outcome::Ok),
        ("txn", &*two, Outcome::Ok),
        ("txn", read, Outcome::Ok),
    ];
    let mut history = history(&steps);
    for operation in &mut history.operations {
        operation.key = None;
    }
    assert!(broken(&commitment::transfers(&history, true)).is_empty());
}

#[test]
fn transfers_are_checked_for_conservation_and_overdrafts() {
    use Outcome::{Info, Ok};
    let deposit = r#"[["add","k0.1",50],["add","k0.2",50]]"#;
    let transfer = r#"[["add","k0.1",-10],["add","k0.2",10]]"#;
    let cases: [(&str, Outcome, &str, &[&str]); 5] = [
        (transfer, Ok, r#"[["read","k0.1",40],["read","k0.2",60]]"#, &[]),
        (transfer, Info, r#"[["read","k0.1",50],["read","k0.2",50]]"#, &[]),
        (
            transfer,
            Ok,
            r#"[["read","k0.1",40],["read","k0.2",50]]"#,
            &["conservation"],
        ),
        (
            transfer,
            Ok,
            r#"[["read","k0.1",50],["read","k0.2",60]]"#,
            &["conservation"],
        ),
        (
            transfer,
            Ok,
            r#"[["read","k0.1",-10],["read","k0.2",110]]"#,
            &["no overdraft"],
        ),
    ];
    for (txn, outcome, read, expected) in cases {
        let steps = [("txn", deposit, Ok), ("txn", txn, outcome), ("txn", read, Ok)];
        let findings = commitment::transfers(&history(&steps), true);
        assert_eq!(broken(&findings), expected, "{read}");
    }
}
