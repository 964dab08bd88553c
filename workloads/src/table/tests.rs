//! Runs programs on a small engine that knows only the requests, with and without bugs.

use std::collections::BTreeMap;

use perjury_core::anomaly::{AnomalyKind, Classified};
use perjury_core::{Completion, History, HistoryBuilder, Moment, Operation, Outcome, Value, Verdict};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value as Json, json};

use super::*;
use crate::size::sizes;

type Store = BTreeMap<String, Json>;

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Kind {
    #[default]
    FirstWriterWins,
    /// Repeats its reads at the commit, and lets blind writes overlap.
    Validating,
    NoConflicts,
    LiveCursor,
    LimitCountsTombstones,
    NoUndo,
    TornTimeout,
}

#[derive(Clone, Default)]
struct Txn {
    snapshot: Store,
    writes: Store,
    saved: Store,
    reads: Vec<Json>,
}

#[derive(Default)]
struct Engine {
    kind: Kind,
    store: Store,
    txns: BTreeMap<String, Txn>,
    cursors: BTreeMap<String, Vec<Json>>,
}

fn text(json: &Json) -> String {
    json.as_str().unwrap_or_default().to_owned()
}

/// Includes tombstones.
fn entries(store: &Store, query: &Json) -> Vec<Json> {
    let keys = if query["f"] == "get" {
        text(&query["key"])..=text(&query["key"])
    } else {
        text(&query["start"])..=text(&query["last"])
    };
    let mut entries = Vec::from_iter(store.range(keys).map(|pair| json!(pair)));
    if query["descending"] == true {
        entries.reverse();
    }
    entries
}

fn live(entries: impl IntoIterator<Item = Json>) -> Vec<Json> {
    entries.into_iter().filter(|entry| !entry[1].is_null()).collect()
}

impl Engine {
    /// `None` is a definite failure.
    fn run(&mut self, step: &Json) -> Option<Json> {
        let keep = step["keep"].as_array()?;
        self.txns.retain(|name, _| keep.contains(&json!(name)));
        self.cursors.retain(|name, _| keep.contains(&json!(name)));
        let (f, name, cursor) = (step["f"].as_str()?, text(&step["txn"]), text(&step["cursor"]));
        let limit = step["limit"].as_u64().map_or(usize::MAX, |limit| limit as usize);
        let mut txn = if f == "begin" || name.is_empty() {
            Txn {
                snapshot: self.store.clone(),
                ..Txn::default()
            }
        } else {
            self.txns.remove(&name)?
        };
        let found = || {
            entries(
                &txn.snapshot
                    .clone()
                    .into_iter()
                    .chain(txn.writes.clone())
                    .collect(),
                step,
            )
        };
        let mut result = Json::Null;
        match f {
            "get" => result = json!(found())[0][1].clone(),
            "scan" if self.kind == Kind::LimitCountsTombstones => {
                result = json!(live(found().into_iter().take(limit)))
            }
            "scan" => result = live(found()).into_iter().take(limit).collect(),
            "open" => drop(self.cursors.insert(cursor.clone(), live(found()))),
            "write" => txn.writes.extend(
                step["changes"]
                    .as_array()?
                    .iter()
                    .map(|pair| (text(&pair[0]), pair[1].clone())),
            ),
            "savepoint" => txn.saved = txn.writes.clone(),
            "undo" if self.kind != Kind::NoUndo => txn.writes = txn.saved.clone(),
            _ => {}
        }
        txn.reads
            .extend(matches!(f, "get" | "scan").then(|| step.clone()));
        if !cursor.is_empty() {
            let left = self.cursors.get_mut(&cursor)?;
            left.retain(|entry| text(&entry[0]) >= text(&step["seek"]));
            let is_live = self.kind == Kind::LiveCursor && name.is_empty();
            let rows = left.drain(..limit.min(left.len())).map(|entry| {
                if is_live {
                    json!([entry[0], self.store[&text(&entry[0])]])
                } else {
                    entry
                }
            });
            result = json!(live(rows));
        }
        if f == "commit" || name.is_empty() {
            self.commit(txn)?;
        } else {
            self.txns.insert(name, txn);
        }
        Some(result)
    }

    fn commit(&mut self, txn: Txn) -> Option<()> {
        let may_commit = match self.kind {
            Kind::NoConflicts => true,
            Kind::Validating => {
                txn.writes.is_empty()
                    || txn
                        .reads
                        .iter()
                        .all(|query| live(entries(&txn.snapshot, query)) == live(entries(&self.store, query)))
            }
            _ => txn
                .writes
                .keys()
                .all(|key| txn.snapshot.get(key) == self.store.get(key)),
        };
        may_commit.then(|| self.store.extend(txn.writes))
    }
}

/// Some requests or their responses get lost, and sometimes the engine restarts unnoticed.
fn run(kind: Kind, level: &str, script: Vec<Step>, steps: usize) -> (Classified, History) {
    let supports = [
        Feature::Transactions,
        Feature::Savepoints,
        Feature::Cursors,
        Feature::Seek,
        Feature::Descending,
        Feature::Reopen,
    ];
    let config = Config {
        supports: supports.into(),
        snapshot: Some(Snapshot::Begin),
        ..Config::default()
    };
    let options = Options {
        isolation: level.parse().unwrap(),
        keys: Some(6),
        ..Options::default()
    };
    let (mut workload, mut history) = (TableWorkload::new(config, script, &options), History::default());
    let (mut engines, mut rng) = (BTreeMap::new(), ChaCha8Rng::seed_from_u64(1));
    for id in 0..steps {
        let call = workload.next_step(&mut rng);
        let engine = engines.entry(call.key.clone()).or_insert_with(|| Engine {
            kind,
            ..Engine::default()
        });
        let step = Step::parse(&call.f, &call.value).unwrap();
        let (mut request, mut completion) = (step.request(&call.key, false), Completion::pending());
        match rng.random_range(0..if kind == Kind::TornTimeout { 20 } else { 400 }) {
            0 => {}
            1 => {
                request["changes"]
                    .as_array_mut()
                    .filter(|_| kind == Kind::TornTimeout)
                    .map(Vec::pop);
                engine.run(&request);
            }
            event => {
                engine.txns.retain(|_, _| event != 2);
                let result = engine
                    .run(&request)
                    .map(|response| step.result(&call.key, false, &response).unwrap());
                (completion.outcome, completion.value) =
                    result.map_or((Outcome::Fail, call.value.clone()), |value| (Outcome::Ok, value));
            }
        }
        let at = |index: usize| Moment {
            index: index as u64,
            time: 0,
        };
        completion.at = Some(at(2 * id + 1));
        let operation = Operation {
            id,
            process: 0,
            f: call.f,
            key: Some(call.key),
            argument: call.value,
            node: None,
            invoked: at(2 * id),
            completion,
        };
        workload.on_completed(&operation);
        history.operations.push(operation);
    }
    (workload.check(&history, &Default::default()).remove(0), history)
}

#[test]
fn correct_engines_pass() {
    for (kind, level) in [
        (Kind::FirstWriterWins, "snapshot-isolation"),
        (Kind::Validating, "serializable"),
        (Kind::Validating, "snapshot-isolation"),
        (Kind::NoConflicts, "read-committed"),
    ] {
        let (found, _) = run(kind, level, Vec::new(), sizes(1_000, 3_000, 500_000));
        assert_eq!(
            found.verdict,
            Verdict::Valid,
            "{kind:?}: {}, {:#?}",
            found.sentence,
            found.witnesses.first().map(|one| &one.story)
        );
    }
}

#[test]
fn each_bug_shrinks_to_a_few_steps_that_repeat_it() {
    for (kind, level, anomaly) in [
        (Kind::FirstWriterWins, "serializable", AnomalyKind::G2),
        (Kind::NoConflicts, "snapshot-isolation", AnomalyKind::LostUpdate),
        (Kind::NoConflicts, "serializable", AnomalyKind::LostUpdate),
        (Kind::LiveCursor, "snapshot-isolation", AnomalyKind::WrongFetch),
        (
            Kind::LimitCountsTombstones,
            "snapshot-isolation",
            AnomalyKind::WrongLimit,
        ),
        (Kind::NoUndo, "snapshot-isolation", AnomalyKind::WrongRows),
    ] {
        let (_, history) = run(kind, level, Vec::new(), 10_000);
        let name = format!("table: {}", anomaly.name().unwrap());
        let program = failing_program(&history, level.parse().unwrap(), &name).expect(&name);
        assert!(program.len() <= 11, "{kind:?}: {}", program.len());
        let stored = parse_program(&program.iter().map(Step::fields).collect()).unwrap();
        assert_eq!(run(kind, level, stored.clone(), 30).0.kind(), Some(anomaly));
        assert_eq!(
            run(Kind::Validating, "serializable", stored, 100).0.verdict,
            Verdict::Valid
        );
    }
}

#[test]
fn an_indeterminate_write_is_still_atomic() {
    assert_eq!(
        run(Kind::TornTimeout, "snapshot-isolation", Vec::new(), 3_000)
            .0
            .verdict,
        Verdict::Invalid
    );
}

/// The verdict on steps that all succeed, apart from the one with a `variant`. Each read finds the given rows.
fn verdict_of(is_sql: bool, steps: &Json, rows: &Json) -> Verdict {
    let create = json!({"f": "create", "text": is_sql.then_some("CREATE"), "snapshot": "begin"});
    let mut history = HistoryBuilder::default();
    for (process, step) in (0..).zip([&create].into_iter().chain(steps.as_array().unwrap())) {
        let step = Step {
            keep: vec!["txn1".to_owned(), "txn2".to_owned()],
            ..serde_json::from_value(step.clone()).unwrap()
        };
        let (call, outcome) = (
            step.to_call("t"),
            if step.variant == 0 {
                Outcome::Ok
            } else {
                Outcome::Info
            },
        );
        history
            .invoke(process, 0, call.f.name(), "t", call.value)
            .unwrap();
        history
            .complete(
                process,
                0,
                outcome,
                serde_json::from_value::<Value>(rows.clone()).unwrap(),
            )
            .unwrap();
    }
    check::check(&history.finish(), CommitRule::NoCycle, &Default::default()).verdict
}

#[test]
fn single_statements_may_run_at_a_weaker_level() {
    let [begin, select, commit] = ["begin", "select", "commit"].map(|f| json!({"f": f, "txn": 1}));
    let (single, own) = (
        json!({"f": "insert", "rows": [[1, 0, 1], [2, 0, 1]]}),
        json!({"f": "insert", "txn": 1, "rows": [[2, 0, 2]]}),
    );
    for (deleted, verdict) in [(2, Verdict::Valid), (1, Verdict::Invalid)] {
        let steps = json!([begin, select, single, {"f": "remove", "key": deleted}, own, commit]);
        assert_eq!(verdict_of(true, &steps, &json!([])), verdict);
    }
}

#[test]
fn only_a_blocked_statement_can_outlive_its_transaction() {
    let steps = json!([{"f": "begin", "txn": 1}, {"f": "insert", "txn": 1, "rows": [[1, 0, 1]], "variant": 1}, {"f": "select"}]);
    assert_eq!(
        [true, false].map(|is_sql| verdict_of(is_sql, &steps, &json!([[1, 0, 1]]))),
        [Verdict::Valid, Verdict::Invalid]
    );
}

#[test]
fn an_unreadable_table_gets_a_final_read() {
    let mut workload = TableWorkload::new(
        Config::default(),
        vec![Step::new(Action::Create)],
        &Options::default(),
    );
    for _ in 0..100 {
        let (call, mut history) = (
            workload.next_step(&mut ChaCha8Rng::seed_from_u64(1)),
            HistoryBuilder::default(),
        );
        let is_lost = &*call.key == "t1" && call.f.name() != "create";
        history
            .invoke(0, 0, call.f.name(), &call.key, call.value)
            .unwrap();
        history
            .complete(
                0,
                0,
                if is_lost { Outcome::Fail } else { Outcome::Ok },
                Value::Nil,
            )
            .unwrap();
        workload.on_completed(&history.finish().operations[0]);
    }
    let keys = Vec::from_iter(workload.final_calls().into_iter().map(|call| call.key));
    assert!(
        keys.contains(&"t1".into()) && !keys.contains(&"t2".into()),
        "{keys:?}"
    );
}

#[test]
fn a_whole_number_may_be_spelled_as_a_fraction() {
    let row = |cell: Json| Step::new(Action::Count).result("t", true, &json!([[cell]]));
    for same in [json!(5.0), json!("5.00"), json!(" 5")] {
        assert_eq!(row(same), row(json!(5)));
    }
    assert_ne!(row(json!(5.5)), row(json!(5)));
}

#[test]
fn a_program_needs_steps_that_can_run() {
    assert!(parse_program(&json!([{"f": "create"}, {"f": "begin"}])).is_err());
    assert!(parse_program(&json!([])).is_err());
}
