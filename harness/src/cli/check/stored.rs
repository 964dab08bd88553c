//! The settings with which `check --store` saves a history, so that a later check gives the same verdict.

use std::collections::BTreeMap;

use clap::ValueEnum;
use perjury_checker::formats::{FileFormat, Reading};
use perjury_checker::models::NilRead;

use perjury_checker::transactions::{IsolationLevel, Order};
use perjury_checker::{Finding, Verdict};
use perjury_results::{RunFolder, TestRecord};

use super::args::CheckArgs;
use super::model::Model;
use super::parse_value;

/// The conventions of the file. Options are stored under their flags.
const INITIAL: &str = "initial";
const NIL_READ: &str = "nil-read";
const SPLIT_BY_KEY: &str = "split-by-key";
const TABLE: &str = "table";
const SPLIT_PROCESSES: &str = "split-processes";
const AMBIGUOUS_ORDER: &str = "ambiguous-order";

pub fn name_of(choice: impl ValueEnum) -> Option<String> {
    Some(choice.to_possible_value()?.get_name().to_owned())
}

pub fn settings(args: &CheckArgs, reading: &Reading, is_unknown: bool) -> BTreeMap<String, String> {
    let flag = |is_set: bool| is_set.then(|| "true".to_owned());
    let implied = || serde_json::to_string(reading.initial.as_ref()?).ok();
    let mut ends = BTreeMap::new();
    let overlaps = reading.history.operations.iter().any(|one| {
        let end = one.completion.at.map_or(u64::MAX, |at| at.index);
        ends.insert(one.process, end) > Some(one.invoked.index)
    });
    let all = [
        (SPLIT_PROCESSES, flag(overlaps)),
        (INITIAL, args.initial.clone().or_else(implied)),
        (
            NIL_READ,
            (reading.nil_read == Some(NilRead::Absent)).then(|| "absent".to_owned()),
        ),
        (
            SPLIT_BY_KEY,
            flag(reading.format == Some(FileFormat::EtcdOperations)),
        ),
        (AMBIGUOUS_ORDER, flag(is_unknown && reading.in_order.is_some())),
        (TABLE, flag(reading.format == Some(FileFormat::Csv))),
        // The header of the history has a model from a file.
        (
            "--model",
            args.model
                .clone()
                .filter(|name| super::own_model::split(name).is_none()),
        ),
        ("--expect", args.expect.map(|one| one.to_string())),
        ("--initial", args.initial.clone()),
        ("--nil-read", args.nil_read.and_then(name_of)),
        ("--results", args.results.and_then(name_of)),
        // Otherwise the stored history has its keys in their own field.
        (
            "--keys",
            args.keys.filter(|_| reading.apart.is_some()).and_then(name_of),
        ),
        ("--isolation", args.transactions.isolation.clone()),
        ("--total", args.transactions.total.clone()),
        ("--overdrafts", flag(args.transactions.overdrafts)),
    ];
    all.into_iter()
        .filter_map(|(name, value)| Some((name.to_owned(), value?)))
        .collect()
}

/// Applies the file's conventions to a stored history. Returns why it cannot have its file's verdict, if it cannot.
pub fn restore_conventions(test: &TestRecord, reading: &mut Reading) -> Option<String> {
    let settings = test.is_recorded().then_some(&test.settings)?;
    reading.initial = settings.get(INITIAL).and_then(|text| parse_value(text).ok());
    reading.nil_read = settings
        .get(NIL_READ)
        .map(|_| NilRead::Absent)
        .or(reading.nil_read);
    reading.format = settings.get(TABLE).map(|_| FileFormat::Csv).or(reading.format);
    let losses = [
        (
            SPLIT_BY_KEY,
            "this run has its etcd report only key by key; pass --model versioned-register, or check the report again",
        ),
        (
            AMBIGUOUS_ORDER,
            "this run has only one of the orders that its file allows; check the file again",
        ),
    ];
    let (_, loss) = losses.iter().find(|(name, _)| settings.contains_key(*name))?;
    Some(format!("{loss}: {}", test.command))
}

/// Why a stored history lacks the order within its processes, if it does.
pub fn lost_sessions(test: &TestRecord) -> Option<String> {
    test.settings.contains_key(SPLIT_PROCESSES).then(|| {
        format!(
            "this run has renumbered the processes whose operations overlap; check the file again: {}",
            test.command
        )
    })
}

/// Whether an isolation level with session order holds, which the check of the file itself has not shown.
pub fn passes_without_sessions(run: &RunFolder, findings: &[Finding]) -> bool {
    let stored = run
        .verdict()
        .ok()
        .flatten()
        .map(|one| one.findings.clone())
        .unwrap_or_default();
    let holds = |level: IsolationLevel, all: &[Finding]| {
        all.iter()
            .any(|one| one.property == level.name() && one.verdict == Verdict::Valid)
    };
    let is_shown = |level| IsolationLevel::all().any(|other| other.implies(level) && holds(other, &stored));
    IsolationLevel::all()
        .any(|level| level.order() != Order::Free && holds(level, findings) && !is_shown(level))
}

/// Adds the stored options that were not given again. A model that is given gets only those that it takes.
pub fn restore_options(test: &TestRecord, model: Option<Model>, mut args: CheckArgs) -> CheckArgs {
    fn choice<T: ValueEnum>(name: Option<String>) -> Option<T> {
        T::from_str(&name?, false).ok()
    }
    let applies = |flag| test.is_recorded() && model.is_none_or(|model| model.takes(flag));
    let stored = |flag| test.settings.get(flag).filter(|_| applies(flag)).cloned();
    // --isolation selects a model that has levels.
    args.model = args
        .model
        .or(stored("--model").filter(|_| args.transactions.isolation.is_none()));
    args.expect = args
        .expect
        .or(stored("--expect").and_then(|name| name.parse().ok()));
    args.initial = args.initial.or(stored("--initial"));
    args.nil_read = args.nil_read.or(choice(stored("--nil-read")));
    args.results = args.results.or(choice(stored("--results")));
    args.keys = args.keys.or(choice(stored("--keys")));
    args.transactions.isolation = args.transactions.isolation.or(stored("--isolation"));
    args.transactions.total = args.transactions.total.or(stored("--total"));
    args.transactions.overdrafts |= stored("--overdrafts").is_some();
    args
}
