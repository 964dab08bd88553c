//! Tests the history generator: validity, detection of planted anomalies, and round trips through file formats.

use perjury_checker::formats::{FileFormat, read_as};
use perjury_checker::generate::{Generator, Load, Plant, Recipe};
use perjury_checker::history::PRECONDITION_FAILED;
use perjury_checker::models::ModelOptions;
use perjury_checker::{Event, Finding, History, Options, Verdict};

use crate::size::size;

fn check_events(load: Load, events: Vec<Event>) -> Finding {
    let history = History::from_events(events).unwrap();
    load.model()
        .check(&history, &ModelOptions::default(), &Options::default())
}

fn recipes(load: Load) -> impl Iterator<Item = Recipe> {
    let small = [None, Some(3)]
        .into_iter()
        .flat_map(|values| [0, 100].map(|unknown| (values, unknown)));
    small
        .zip(0..)
        .map(move |((values, unknown_permille), seed)| Recipe {
            load,
            values: values.filter(|_| load.draws_values()),
            unknown_permille,
            operations: 120,
            clients: 4,
            keys: 2,
            seed,
            ..Recipe::default()
        })
}

#[test]
fn generated_histories_are_valid_unless_an_anomaly_is_planted() {
    for load in Load::ALL {
        for recipe in recipes(load).skip(size(3, 0)) {
            let finding = check_events(load, Generator::new(&recipe).collect());
            assert_eq!(
                finding.verdict,
                Verdict::Valid,
                "{recipe:?}: {}",
                finding.sentence
            );
            for plant in Plant::ALL.into_iter().filter(|plant| plant.fits(load)) {
                // Planting must also work in a minimal history.
                for operations in [recipe.operations, 1] {
                    let recipe = Recipe {
                        plant: Some(plant),
                        operations,
                        ..recipe.clone()
                    };
                    let mut generator = Generator::new(&recipe);
                    let events: Vec<Event> = generator.by_ref().collect();
                    let planted = generator.planted().expect("it is played to the end");
                    assert!(planted < events.len() as u64);
                    let finding = check_events(load, events);
                    assert_eq!(
                        finding.verdict,
                        Verdict::Invalid,
                        "{recipe:?}: {}",
                        finding.sentence
                    );
                }
            }
        }
    }
}

#[test]
fn generated_histories_round_trip_through_formats() {
    for load in Load::ALL {
        for recipe in recipes(load) {
            let keyless = |mut event: Event| {
                event.key = None;
                event
            };
            let one_key = Recipe {
                keys: 1,
                ..recipe.clone()
            };
            for (format, recipe) in [
                (FileFormat::Jsonl, &recipe),
                (FileFormat::Json, &recipe),
                (FileFormat::Edn, &recipe),
                (FileFormat::KvLog, &recipe),
                (FileFormat::EtcdLog, &one_key),
            ] {
                let events: Vec<Event> = Generator::new(recipe).collect();
                let mut text = Vec::new();
                let written: Result<Vec<()>, _> = events
                    .iter()
                    .map(|event| format.write(event, &mut text))
                    .collect();
                if let Err(error) = written {
                    // The log formats cannot represent every operation.
                    assert!(
                        matches!(format, FileFormat::KvLog | FileFormat::EtcdLog),
                        "{format}: {error}"
                    );
                    continue;
                }
                let parsed = read_as(&text[..], Some(format)).unwrap();
                let original = match format {
                    FileFormat::EtcdLog => History::from_events(events.into_iter().map(keyless)).unwrap(),
                    _ => History::from_events(events).unwrap(),
                };
                if format == FileFormat::Jsonl {
                    assert_eq!(parsed.history, original, "{format} {load:?}");
                    continue;
                }
                if matches!(format, FileFormat::Json | FileFormat::Edn) {
                    assert_eq!(parsed.history, as_external(original), "{format} {load:?}");
                    continue;
                }
                let shown = |history: &History| -> Vec<String> {
                    let line = |operation: &perjury_checker::Operation| {
                        let completion = &operation.completion;
                        let value = match &completion.value {
                            perjury_checker::Value::Nil => "\"\"".to_owned(),
                            value => value.to_string(),
                        };
                        format!(
                            "{} {} {:?} {:?} {:?} {}",
                            operation.process,
                            operation.f,
                            operation.key,
                            operation.invoked.index,
                            completion.outcome,
                            value.replace('"', "")
                        )
                    };
                    history.operations.iter().map(line).collect()
                };
                let skips_values = |history: &History| {
                    let mut history = history.clone();
                    for operation in &mut history.operations {
                        if operation.completion.outcome == perjury_checker::Outcome::Info {
                            operation.completion.value = perjury_checker::Value::Nil;
                        }
                    }
                    shown(&history)
                };
                assert_eq!(skips_values(&parsed.history), skips_values(&original), "{format}");
            }
        }
    }
}

/// The history as read from an external format, where `precondition-failed` alone implies nothing about the value.
fn as_external(mut history: History) -> History {
    for operation in &mut history.operations {
        let completion = &mut operation.completion;
        if completion.error.as_deref() == Some(PRECONDITION_FAILED) && completion.observed.is_none() {
            completion.error = Some("precondition failed".into());
        }
    }
    history
}
