//! Holds the check of results that the system chooses against brute force.

use perjury_core::history::{HistoryBuilder, PRECONDITION_FAILED};
use perjury_core::{History, Operation, Options, Outcome, Value, Verdict};
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::size::sizes;

const SEATS: [i64; 3] = [1, 2, 3];

fn seats(claim: &str) -> String {
    format!(
        "state = {{ free = [1, 2, 3], last = 0 }}
        claim = {{ {claim}, then.free = 'free|without(result)' }}
        reset.then.free = '[1, 2, 3]'
        list.returns = 'free'"
    )
}

fn list(free: &[i64]) -> Value {
    Vec::from_iter(free.iter().copied().map(Value::Int)).into()
}

/// Calls take effect when they complete. Some do not although they succeed, and some are indeterminate.
fn generate(seed: u64) -> History {
    let (mut rng, mut builder) = (ChaCha8Rng::seed_from_u64(seed), HistoryBuilder::default());
    let (mut open, mut free) = ([None; 3], SEATS.to_vec());
    for time in 0..rng.random_range(6..16) {
        let slot = &mut open[rng.random_range(0..3)];
        let Some((process, f)) = slot.take() else {
            let f = ["claim", "claim", "claim", "claim", "list", "list", "reset"][rng.random_range(0..7)];
            builder
                .invoke(time, time, f, "k", Value::Nil)
                .expect("a new process");
            *slot = Some((time, f));
            continue;
        };
        let (before, seat) = (free.clone(), free.choose(&mut rng).copied());
        let (mut outcome, mut result) = match (f, seat) {
            ("list", _) => (Outcome::Ok, list(&free)),
            ("claim", Some(seat)) if rng.random_bool(0.95) => {
                free.retain(|other| *other != seat);
                (Outcome::Ok, Value::Int(seat))
            }
            ("claim", _) => (Outcome::Fail, Value::Nil),
            _ => {
                free = SEATS.to_vec();
                (Outcome::Ok, Value::Nil)
            }
        };
        if rng.random_bool(0.25) {
            free = before;
        }
        if rng.random_bool(0.2) {
            (outcome, result) = (Outcome::Info, Value::Nil);
        }
        builder
            .complete(process, time, outcome, result)
            .expect("an open operation");
    }
    let mut history = builder.finish();
    for one in &mut history.operations {
        one.completion.error = (one.completion.outcome == Outcome::Fail).then(|| PRECONDITION_FAILED.into());
    }
    history
}

fn is_legal(left: &[&Operation], free: &[i64]) -> bool {
    let is_open = |one: &&Operation| one.completion.outcome == Outcome::Info;
    left.iter().all(is_open)
        || left.iter().any(|next| {
            let without = |seat: &i64| Vec::from_iter(free.iter().copied().filter(|other| other != seat));
            let fits = |value| is_open(next) || next.completion.value == value;
            let states = match next.f.name() {
                "claim" if next.precondition_failed() => Vec::from_iter(free.is_empty().then(Vec::new)),
                "claim" => free
                    .iter()
                    .filter(|seat| fits(Value::Int(**seat)))
                    .map(without)
                    .collect(),
                "list" => Vec::from_iter(fits(list(free)).then(|| free.to_vec())),
                _ => vec![SEATS.to_vec()],
            };
            let rest = Vec::from_iter(left.iter().copied().filter(|other| other.id != next.id));
            rest.iter()
                .all(|other| is_open(other) || other.returned() > next.invoked.index)
                && states.iter().any(|free| is_legal(&rest, free))
        })
}

#[test]
fn listed_results_are_decided_and_others_never_get_a_wrong_verdict() {
    let listed = [
        "choices = 'free'",
        "choices = 'range(9)', when = 'result in free'",
    ];
    let listed = listed.map(|claim| crate::model(&seats(claim)));
    let unlisted = crate::model(&seats("when = 'result in free'"));
    let (histories, options, mut counts) = (sizes(300, 1_000, 30_000), Options::default(), [0; 4]);
    for seed in 0..histories {
        let history = generate(seed);
        let observes = |one: &Operation| one.f.name() != "reset" && one.completion.outcome != Outcome::Info;
        let expected = match is_legal(&Vec::from_iter(&history.operations), &SEATS) {
            _ if !history.operations.iter().any(observes) => continue,
            true => Verdict::Valid,
            false => Verdict::Invalid,
        };
        for model in &listed {
            let found = model.check(&history, &options);
            assert_eq!(found.verdict, expected, "seed {seed}: {}", found.sentence);
        }
        let found = unlisted.check(&history, &options);
        let is_decided = found.verdict == expected;
        assert!(
            is_decided || found.sentence.contains("add `choices`"),
            "seed {seed}: {}",
            found.sentence
        );
        counts[2 * usize::from(is_decided) + usize::from(expected == Verdict::Valid)] += 1;
    }
    assert!(counts.iter().all(|count| *count > histories / 100), "{counts:?}");
}

fn check(claim: &str, calls: &[(&str, Outcome, Value)]) -> String {
    let mut builder = HistoryBuilder::default();
    for (process, (f, outcome, result)) in (0..).zip(calls) {
        builder
            .invoke(process, 2 * process, f, "k", Value::Nil)
            .expect("a new process");
        builder
            .complete(process, 2 * process + 1, *outcome, result.clone())
            .expect("an open operation");
    }
    let found = crate::model(&seats(claim)).check(&builder.finish(), &Options::default());
    format!("{}: {}", found.verdict, found.sentence)
}

#[test]
fn sentences_name_the_result_or_the_limit() {
    let (claim, lost) = (
        |seat: Value| ("claim", Outcome::Ok, seat),
        ("claim", Outcome::Info, Value::Nil),
    );
    for (model, calls, expected) in [
        (
            "choices = 'free'",
            vec![claim("2".into()), claim(Value::Int(2))],
            "claim() returned 2",
        ),
        ("choices = 'free'", vec![claim(list(&[1]))], "cannot be compared"),
        ("when = 'result in free'", vec![claim(Value::Nil)], "do not fit"),
        ("when = 'result in free'", vec![claim(list(&[1]))], "do not fit"),
        ("choices = 'free'", vec![claim(Value::Nil)], "cannot be compared"),
        (
            "choices = 'range(2000)', then.last = 'result'",
            vec![lost, ("list", Outcome::Ok, list(&[]))],
            "more than 1000 states",
        ),
    ] {
        let found = check(model, &calls);
        assert!(found.contains(expected), "{found}");
    }
}
