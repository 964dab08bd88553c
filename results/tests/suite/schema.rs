//! The JSON schema of `verdict.json` describes exactly what is written.

use crate::samples;
use crate::stored::edit;

use std::collections::BTreeSet;

use perjury_nemesis::Node;
use perjury_results::{Election, MutantSeen, SystemFailure};
use perjury_verdict::{Detail, ExcuseKind, Excused, HarnessError, HarnessErrorKind, RecoveryEvidence};
use perjury_workloads::{Anomaly, AnomalyKind, Gap, GapKind};
use samples::{Sample, run};
use serde_json::Value;

const SCHEMA: &str = include_str!("../../schemas/verdict.schema.json");

/// Validates a value against a schema, supporting only the keywords that ours uses. Unlike a standard validator, it
/// rejects properties that the schema does not describe.
struct Comparison<'s> {
    root: &'s Value,
    problems: Vec<String>,
    /// The schema's properties that occurred in a value, by their location in the schema.
    met: BTreeSet<String>,
}

impl<'s> Comparison<'s> {
    fn compare(&mut self, value: &Value, schema: &'s Value, place: &str) {
        let schema = match schema.get("$ref").and_then(Value::as_str) {
            Some(path) => self
                .root
                .pointer(path.trim_start_matches('#'))
                .expect("a definition"),
            None => schema,
        };
        if let Some(any) = schema.get("anyOf").and_then(Value::as_array) {
            let chosen = any
                .iter()
                .find(|one| (one.get("type") == Some(&Value::from("null"))) == value.is_null());
            return match chosen {
                Some(chosen) => self.compare(value, chosen, place),
                None => self.problems.push(format!("{place}: nothing allows {value}")),
            };
        }
        if let Some(allowed) = schema.get("enum").and_then(Value::as_array)
            && !allowed.contains(value)
        {
            self.problems
                .push(format!("{place}: {value} is none of {allowed:?}"));
        }
        if let Some(types) = schema.get("type") {
            let name = match value {
                Value::Null => "null",
                Value::Bool(_) => "boolean",
                Value::Number(number) if number.is_u64() => "integer",
                Value::Number(_) => "number",
                Value::String(_) => "string",
                Value::Array(_) => "array",
                Value::Object(_) => "object",
            };
            let fits = types == name || types.as_array().is_some_and(|types| types.contains(&name.into()));
            if !fits {
                self.problems.push(format!("{place}: a {name}, not {types}"));
            }
        }
        if let (Some(items), Some(values)) = (schema.get("items"), value.as_array()) {
            for value in values {
                self.compare(value, items, &format!("{place}[]"));
            }
        }
        let Some(fields) = value.as_object() else { return };
        let described = schema.get("properties").and_then(Value::as_object);
        for (name, value) in fields {
            let inner = format!("{place}.{name}");
            if let Some(schema) = described.and_then(|described| described.get(name)) {
                // The description distinguishes properties with the same name.
                self.met.insert(format!("{schema}.{name}"));
                self.compare(value, schema, &inner);
            } else if let Some(schema) = schema.get("additionalProperties") {
                self.compare(value, schema, &format!("{place}.*"));
            } else if described.is_some() {
                self.problems.push(format!("{inner} is not described"));
            }
        }
        for name in schema
            .get("required")
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
        {
            if !fields.contains_key(name.as_str().expect("a name")) {
                self.problems.push(format!("{place}.{name} is missing"));
            }
        }
    }
}

/// Every property that a schema describes anywhere.
fn described(schema: &Value, found: &mut BTreeSet<String>) {
    match schema {
        Value::Object(fields) => {
            if let Some(properties) = fields.get("properties").and_then(Value::as_object) {
                for (name, schema) in properties {
                    found.insert(format!("{schema}.{name}"));
                }
            }
            fields.values().for_each(|schema| described(schema, found));
        }
        Value::Array(schemas) => schemas.iter().for_each(|schema| described(schema, found)),
        _ => {}
    }
}

#[test]
fn the_schema_describes_what_is_written_and_nothing_else() {
    let schema: Value = serde_json::from_str(SCHEMA).expect("the schema is JSON");
    let mut comparison = Comparison {
        root: &schema,
        problems: Vec::new(),
        met: BTreeSet::new(),
    };
    let mut invalid = run(&Sample {
        operations: 3_000,
        lie: true,
        ..Sample::default()
    });
    edit(&mut invalid.verdict, |verdict| {
        verdict.mutant = Some(MutantSeen::default());
        verdict.coverage.crash_states = Some(crate::crash_states::search());
        verdict.coverage.failovers = Some(Default::default());
        let leader = (Node(1), 1);
        verdict.elections.push(Election { at: 1, leader });
        verdict.harness_errors.push("a proxy died".to_owned());
        verdict.harness_error_kinds.push(HarnessErrorKind::Other);
        verdict
            .coverage
            .add_gaps([Gap::new(GapKind::NoFailover, "no failover")]);
        verdict.anomalies.push(Anomaly {
            property: "logs".to_owned(),
            kind: AnomalyKind::LogMatch,
            signature: Some("panicked".to_owned()),
        });
        verdict.availability = crate::summaries::availability();
        let orders = verdict
            .findings
            .iter_mut()
            .flat_map(|finding| &mut finding.witnesses);
        let order = orders.flat_map(|witness| &mut witness.orders).next();
        order.expect("a counterexample has orders").start = Some(7.into());
        for node in [None, Some(Node(1))] {
            verdict.system_failures.push(SystemFailure {
                at: 1,
                node,
                reason: "killed by SIGSEGV".to_owned(),
                kind: Some(perjury_results::SystemFailureKind::Crash),
                signature: Some("panicked".to_owned()),
                former_signature: Some(String::new()),
            });
        }
        verdict.details.push(Detail {
            witness: None,
            anomaly: verdict.anomalies[0].clone(),
            description: String::new(),
            former_signature: Some(String::new()),
        });
        verdict.excused.push(Excused {
            excuse: ExcuseKind::Overload,
            reason: String::new(),
            failure: verdict.system_failures.first().cloned(),
            finding: verdict.findings.first().cloned(),
            anomalies: verdict.anomalies.clone(),
            harness_error: Some(HarnessError::new(HarnessErrorKind::StartTimeout, "")),
            is_allowed: true,
            is_unresolved: true,
        });
        verdict.assertions.insert("compacts".to_owned(), true);
        verdict.resend_conflicts.insert("refused".to_owned(), 1);
        verdict.first_panic = Some(Default::default());
        verdict.coverage.no_fresh_keys = Some(String::new());
        verdict.log_reports.push("panicked".to_owned());
        if let Some(recovery) = &mut verdict.recovery {
            recovery.nodes.insert(Node(9), None);
            recovery.evidence.insert(Node(1), RecoveryEvidence::Served);
            (recovery.accepted_write, recovery.is_write_unread) = (true, true);
        }
    });
    let mut plain = run(&Sample {
        operations: 300,
        ..Sample::default()
    });
    edit(&mut plain.verdict, |verdict| {
        verdict.recovery = None;
    });
    for evidence in [invalid, plain, samples::invariant_broken()] {
        let verdict = serde_json::to_value(evidence.verdict.expect("a verdict")).expect("it is JSON");
        comparison.compare(&verdict, &schema, "verdict");
    }
    assert!(comparison.problems.is_empty(), "{:#?}", comparison.problems);
    let mut all = BTreeSet::new();
    described(&schema, &mut all);
    let unmet: Vec<_> = all.difference(&comparison.met).collect();
    assert!(unmet.is_empty(), "described, but never written: {unmet:#?}");
}

#[test]
fn a_field_that_the_schema_does_not_know_is_noticed() {
    let schema: Value = serde_json::from_str(SCHEMA).expect("the schema is JSON");
    let evidence = run(&Sample {
        operations: 300,
        ..Sample::default()
    });
    let mut verdict = serde_json::to_value(evidence.verdict.expect("a verdict")).expect("it is JSON");
    verdict["surprise"] = Value::from(1);
    verdict["ran_ns"] = Value::from("long");
    verdict["coverage"]
        .as_object_mut()
        .expect("coverage")
        .remove("missing");
    let mut comparison = Comparison {
        root: &schema,
        problems: Vec::new(),
        met: BTreeSet::new(),
    };
    comparison.compare(&verdict, &schema, "verdict");
    assert_eq!(comparison.problems.len(), 3, "{:#?}", comparison.problems);
}

#[test]
fn first_release_invariant_violation_is_migrated_from_sentences() {
    let evidence = samples::invariant_broken();
    let mut fields = (*evidence.verdict.expect("a verdict")).clone();
    let invariant_violation = fields.invariant_violation.take().expect("an invariant violation");
    let verdict = crate::stored::verdict(&fields);
    let dir = tempfile::tempdir().expect("a directory");
    let writer = perjury_results::RunStore::at(dir.path()).create(&evidence.test);
    let folder = writer.expect("a run").finish(&verdict).expect("it is stored");

    let read = folder.verdict().expect("it is read").expect("a verdict");

    assert_eq!(read.invariant_violation, Some(invariant_violation));
}
