//! The checkers under test, each with the kind of system whose histories it takes.

use std::time::Duration;

use perjury_checker::formats::Reading;
use perjury_checker::judging::results::Results;
use perjury_checker::judging::{Question, classify};
use perjury_checker::messaging::{locks, logs, queues};
use perjury_checker::models::{ModelName, ModelOptions, NilRead};
use perjury_checker::recorded::finals;
use perjury_checker::{Finding, History, Options};

use super::systems::Kind;

pub type Check = fn(&History, &Options) -> Finding;

fn exactly_once(history: &History, options: &Options) -> Finding {
    let rules = queues::Rules {
        property: "queue",
        redelivery: Some(Duration::MAX),
        exactly_once: true,
        fifo: false,
    };
    let findings = queues::check(history, rules, &options.budget).into_iter();
    findings
        .map(|one| one.finding)
        .max_by_key(|one| one.verdict)
        .unwrap()
}

fn with_results(model: ModelName, history: &History, options: &Options) -> Finding {
    let question = Question {
        model: Some(model),
        nil_read: Some(NilRead::Absent),
        ..Question::default()
    };
    let checked = classify(
        &Reading::of(history.clone()),
        &question,
        Some(Results::Use),
        options,
    );
    checked.unwrap().0.finding
}

pub const CHECKS: [(&str, Kind, Check); 16] = [
    ("logs", Kind::Log, |history, options| {
        logs::check_recorded(history, &logs::KAFKA, &options.budget).finding
    }),
    ("consumers", Kind::Consumers, |history, options| {
        logs::check_recorded(history, &logs::KAFKA, &options.budget).finding
    }),
    ("watch", Kind::Watch, |history, options| {
        logs::check_recorded(history, &logs::WATCHES, &options.budget).finding
    }),
    ("total-queue", Kind::Queue, |history, options| {
        queues::check_total(history, &options.budget).finding
    }),
    ("exactly-once", Kind::Queue, exactly_once),
    ("fifo-queue", Kind::Queue, |history, options| {
        ModelName::FifoQueue.check(history, &ModelOptions::default(), options)
    }),
    ("unordered-queue", Kind::Queue, |history, options| {
        ModelName::UnorderedQueue.check(history, &ModelOptions::default(), options)
    }),
    ("lock", Kind::Lock, |history, options| {
        locks::mutual_exclusion(history, &options.budget).finding
    }),
    ("fencing", Kind::Lock, |history, options| {
        locks::fencing(history, &options.budget).finding
    }),
    ("fenced-lock", Kind::FencedLock, |history, options| {
        ModelName::FencedLock.check(history, &ModelOptions::default(), options)
    }),
    ("set", Kind::Set, |history, options| {
        ModelName::Set.check(history, &ModelOptions::default(), options)
    }),
    ("set-full", Kind::Set, |history, options| {
        finals::check_full_set(history, &options.budget).finding
    }),
    ("counter", Kind::Counter, |history, options| {
        ModelName::Counter.check(history, &ModelOptions::default(), options)
    }),
    ("linearizable-counter", Kind::Counter, |history, options| {
        ModelName::LinearizableCounter.check(history, &ModelOptions::default(), options)
    }),
    ("counter with results", Kind::Counter, |history, options| {
        with_results(ModelName::LinearizableCounter, history, options)
    }),
    ("deletes with results", Kind::KeyValue, |history, options| {
        with_results(ModelName::KeyValue, history, options)
    }),
];
