//! Holds the pruning of indeterminate calls against brute force, for the versioned register and for users' models.

use std::num::NonZero;

use perjury_core::budget::Budget;
use perjury_core::models::{Model, VersionedRegister};
use perjury_core::{Finding, History, Method, Operation, Options, Outcome, Verdict};

use crate::revisions::{Flaw, INITIAL, Load, State, apply, as_calls, check_bundled};
use crate::size::{size, sizes};

/// Tries every order. Operations that are not `required` may be left out.
fn is_legal<S>(
    left: &[&Operation],
    required: &dyn Fn(&Operation) -> bool,
    state: &S,
    step: &dyn Fn(&S, &Operation) -> Option<S>,
) -> bool {
    !left.iter().any(|one| required(one))
        || left.iter().any(|next| {
            let precedes = |other: &Operation| other.returned() < next.invoked.index;
            let rest = left
                .iter()
                .copied()
                .filter(|other| other.id != next.id && !precedes(other));
            !left.iter().any(|other| required(other) && precedes(other))
                && step(state, next)
                    .is_some_and(|state| is_legal(&Vec::from_iter(rest), required, &state, step))
        })
}

fn step_own(state: &State, operation: &Operation) -> Option<State> {
    let result = &operation.completion;
    match (
        apply(state, operation.f.name(), &operation.argument),
        result.outcome,
    ) {
        (None, Outcome::Fail) => Some(state.clone()),
        (Some((next, _)), Outcome::Info) => Some(next),
        (Some((next, value)), Outcome::Ok) => {
            (value == result.value && result.version.is_none_or(|version| version == next.1)).then_some(next)
        }
        _ => None,
    }
}

/// Every combination of these functions with the ways to report revisions.
fn loads(functions: &[&'static [&'static str]], reports: &[[f64; 2]]) -> Vec<Load> {
    let load = |functions, reports| Load {
        functions,
        reports,
        ..Load::long(0)[0].1
    };
    let all = functions
        .iter()
        .flat_map(|one| reports.iter().map(|reports| load(*one, *reports)));
    all.collect()
}

/// `check` and `oracle` get the index of the load.
fn compare(
    histories: u64,
    loads: &[Load],
    gaps: u64,
    check: impl Fn(usize, &History, &Options) -> Finding,
    oracle: impl Fn(&[&Operation], &dyn Fn(&Operation) -> bool) -> bool,
) {
    let (mut invalid, mut refuted) = (0, 0);
    for seed in 0..histories {
        let (index, round) = (seed as usize % loads.len(), seed / loads.len() as u64);
        let load = Load {
            operations: 4 + round as usize % 5,
            clients: 1 + round as usize % 4,
            values: (round % 7 < 2).then_some(3),
            timeouts: 0.3,
            faults: 0.4,
            gap: round % 11 % gaps,
            ..loads[index]
        };
        let history = load.generate(seed);
        let operations = Vec::from_iter(&history.operations);
        let is_complete = |one: &Operation| one.completion.outcome != Outcome::Info;
        let is_valid = oracle(&operations, &is_complete);
        invalid += u64::from(!is_valid);
        for method in [
            Method::Own,
            [Method::Cheapest, Method::Search, Method::Frontier][round as usize % 3],
        ] {
            let options = Options {
                method,
                threads: NonZero::<usize>::MIN,
                // The checker verifies each against the model.
                linearizations: method != Method::Own,
                ..Options::default()
            };
            let found = check(index, &history, &options);
            let about = || format!("seed {seed}, {method:?}: {}\n{operations:#?}", found.sentence);
            match found.verdict {
                Verdict::Valid => assert!(is_valid, "{}", about()),
                Verdict::Invalid => {
                    assert!(!is_valid, "{}", about());
                    refuted += u64::from(method == Method::Own);
                    // A counterexample that starts from a certain state depends on the operations before it.
                    let witness = &found.witnesses[0];
                    let is_shown =
                        |one: &Operation| witness.operations.iter().any(|shown| shown.id == one.id);
                    let proves = || !oracle(&operations, &|one| is_complete(one) && is_shown(one));
                    assert!(
                        witness.story[0].starts_with("Before") || proves(),
                        "{witness:#?}\n{}",
                        about()
                    );
                }
                Verdict::Unknown => {
                    let says = |any: [&str; 2]| any.iter().any(|one| found.sentence.contains(one));
                    // A violation can look like a mistake in the model.
                    let is_excused = says(["no operation with", "add `choices`"])
                        || !is_valid && says(["cannot be compared", "do not fit"]);
                    assert!(method == Method::Own || is_excused, "{}", about());
                }
            }
        }
    }
    println!("{invalid} of {histories} are invalid, {refuted} without a search");
    assert!((histories / 5..histories * 4 / 5).contains(&invalid) && refuted > invalid / 4);
}

#[test]
fn the_versioned_register_agrees_with_brute_force() {
    let functions: [&[&str]; 3] = [
        &["read", "write"],
        &["read", "write", "cas"],
        &["read", "write", "cas", "delete"],
    ];
    let loads = loads(&functions, &[[1.0, 1.0], [1.0, 0.0], [1.0, 0.5], [0.5, 0.5]]);
    let model = VersionedRegister::new(INITIAL.0);
    compare(
        sizes(1_500, 6_000, 1_000_000),
        &loads,
        3,
        |_, history, options| check_bundled(history, options),
        |operations, required| {
            is_legal(operations, required, &model.init(), &|state, operation| {
                model.step(state, &model.action(operation).ok()??)
            })
        },
    );
}

#[test]
fn own_models_agree_with_brute_force() {
    let functions: [&[&str]; 12] = [
        &["read", "write"],
        &["peek", "write"],
        &["peek", "write", "delete"],
        &["read", "write", "cas", "delete"],
        &["read", "swap", "echo"],
        &["read", "write", "amend"],
        &["read", "write", "touch"],
        &["read", "write", "write", "small"],
        &["read", "write", "add"],
        &["read", "write", "trade"],
        &["read", "odd"],
        &["read", "write", "reset"],
    ];
    let loads = loads(&functions, &[[1.0, 1.0], [1.0, 0.0], [0.0, 1.0], [0.0, 0.0]]);
    let models = Vec::from_iter(loads.iter().map(Load::model));
    compare(
        sizes(150, 600, 100_000),
        &loads,
        1,
        |index, history, options| models[index].check(&as_calls(history), options).finding,
        |operations, required| is_legal(operations, required, &INITIAL, &step_own),
    );
}

#[test]
fn long_histories_with_timeouts_take_few_steps_and_have_small_counterexamples() {
    let operations = size(500, 10_000);
    let options = Options {
        budget: Budget::default().with_states(300 * operations as u64),
        ..Options::default()
    };
    for (name, load) in Load::long(operations) {
        for flaw in [None].into_iter().chain(Flaw::ALL.map(Some)) {
            let history = load.generate_with(1, flaw);
            let own = load.model().check(&as_calls(&history), &options).finding;
            for found in [check_bundled(&history, &options), own] {
                let expected = flaw.map_or(Verdict::Valid, |_| Verdict::Invalid);
                assert_eq!(found.verdict, expected, "{name}, {flaw:?}: {}", found.sentence);
                assert!(
                    found.witnesses.iter().all(|one| one.operations.len() <= 4),
                    "{name}, {flaw:?}"
                );
            }
        }
    }
}
