//! Tests that long invalid histories are decided and explained within their limits.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use perjury_checker::budget::Budget;
use perjury_checker::generate::{Load, Plant, Recipe, linearizable};
use perjury_checker::models::{Cell, Stack};
use perjury_checker::transactions::{Transactions, analyse};
use perjury_checker::{Finding, History, HistoryBuilder, Options, Outcome, Value, Verdict, check};

fn check_within(history: &History, budget: Budget) -> Finding {
    check(
        history,
        &Cell::key_value(),
        &Options {
            budget,
            ..Options::default()
        },
    )
}

fn with_deletes_and_timeouts(clients: u64, plant: Option<Plant>) -> History {
    let recipe = Recipe {
        load: Load::KeyValue,
        operations: 12_000,
        unknown_permille: 100,
        clients,
        plant,
        ..Recipe::default()
    };
    History::from_events(linearizable(&recipe)).unwrap()
}

/// Successful operations, one after the other. The value is both the argument and the result.
fn sequential(operations: impl Iterator<Item = (&'static str, Value)>) -> History {
    let mut history = HistoryBuilder::default();
    for (f, value) in operations {
        history.invoke(0, 0, f, "x", value.clone()).unwrap();
        history.complete(0, 0, Outcome::Ok, value).unwrap();
    }
    history.finish()
}

#[test]
fn local_violations_among_deletes_and_timeouts_need_no_search() {
    for (plant, headline) in [
        (Plant::StaleRead, "A stale read"),
        (Plant::DirtyRead, "A dirty read"),
        (Plant::LostUpdate, "No legal order"),
    ] {
        let history = with_deletes_and_timeouts(30, Some(plant));
        let finding = check_within(&history, Budget::default().with_states(0));
        assert!(finding.sentence.starts_with(headline), "{}", finding.sentence);
        assert!(finding.witnesses[0].operations.len() <= 6);
    }
}

#[test]
fn timeouts_of_unique_writes_cost_the_search_little_memory() {
    let finding = check_within(
        &with_deletes_and_timeouts(4, None),
        Budget::default().with_bytes(4 << 20),
    );
    assert_eq!(finding.verdict, Verdict::Valid, "{}", finding.sentence);
}

#[test]
fn stale_read_after_many_writes_and_appends_has_a_small_counterexample() {
    let round = |n| {
        [
            ("write", format!("{n}")),
            ("append", format!("+{n}")),
            ("read", format!("{n}+{n}")),
        ]
    };
    let operations = (0..4_000).flat_map(round).chain([("read", "3999".to_owned())]);
    let history = sequential(operations.map(|(f, text)| (f, Value::from(&*text))));
    let finding = check_within(&history, Budget::default());
    assert!(finding.witnesses[0].operations.len() <= 4);
}

#[test]
fn violation_that_cannot_be_shrunk_in_time_stays_invalid_and_shows_its_end() {
    // Only the search finds that two concurrent swaps cannot both use the last write.
    let swap = ("cas", Value::from(vec![Value::Int(1), Value::Int(0)]));
    let writes = (0..40).map(|n| ("write", Value::Int(n % 2)));
    let mut history = sequential(writes.chain([swap.clone(), swap]));
    history.operations[41].invoked.index -= 1;
    history.operations[40].completion.at.as_mut().unwrap().index += 1;
    let finding = check_within(&history, Budget::default().until(|| true));
    assert_eq!(finding.verdict, Verdict::Invalid);
    let story = &finding.witnesses[0].story;
    assert!(
        story.len() < 20 && story[11].contains("if it was 1"),
        "{story:#?}"
    );
}

#[test]
fn swap_at_the_bottom_of_a_deep_stack_needs_no_time_to_shrink() {
    let pushes = (0..10_000).map(|n| ("push", Value::Int(n)));
    let pops = (2..10_000).rev().chain([0, 1]).map(|n| ("pop", Value::Int(n)));
    let polls = AtomicU64::new(0);
    let budget = Budget::default().until(move || polls.fetch_add(1, Ordering::Relaxed) > 0);
    let finding = check(
        &sequential(pushes.chain(pops)),
        &Stack,
        &Options {
            budget,
            ..Options::default()
        },
    );
    assert_eq!(finding.witnesses[0].operations.len(), 4);
}

#[test]
fn only_the_beginning_of_a_long_cycle_is_explained() {
    let step = |f: &str, key, value| Value::from(vec![f.into(), Value::Int(key), value]);
    let steps = |n| {
        vec![
            step("r", (n + 1) % 2001, Value::from(Vec::new())),
            step("append", n, Value::Int(1)),
        ]
    };
    let transactions = Transactions::of(&sequential((0..2001).map(|n| ("txn", steps(n).into())))).unwrap();
    let witness = &analyse(&transactions)
        .finding("serializable".parse().unwrap())
        .witnesses[0];
    assert_eq!(witness.operations.len(), 101);
    assert!(witness.story.concat().contains("a cycle of 2001 transactions"));
}

#[test]
fn violation_that_needs_no_search_is_found_after_the_time_limit() {
    let budget = Budget::default().within(Duration::from_secs(2), || Duration::from_secs(9));
    let history = with_deletes_and_timeouts(4, Some(Plant::DirtyRead));
    assert_eq!(check_within(&history, budget).verdict, Verdict::Invalid);
}
