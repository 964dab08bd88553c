//! Compares the lease and unique-id checkers with direct implementations of their definitions.

use crate::size::sizes;
use crate::support;

use std::collections::{BTreeMap, BTreeSet};

use perjury_checker::{Finding, History, HistoryBuilder, Operation, Outcome, Value, Verdict};
use perjury_checker::{leases, unique_ids};
use support::Rng;
use support::plays::show;

fn histories() -> u64 {
    sizes(300, 1_000, 10_000)
}

/// Generates random acquires, renewals and releases by a few processes, without mutual exclusion.
fn random_leases(rng: &mut Rng) -> History {
    let mut recorder = HistoryBuilder::default();
    let (processes, events) = (2 + rng.below(2), 8 + rng.below(10));
    let mut open: BTreeMap<u64, &str> = BTreeMap::new();
    let mut time = 1;
    for _ in 0..events {
        time += rng.below(4);
        let process = rng.below(processes);
        let Some(f) = open.remove(&process) else {
            let f = ["acquire", "acquire", "renew", "release"][rng.below(4) as usize];
            let argument = match f {
                "release" => Value::Nil,
                _ => Value::Int(rng.below(9) as i64),
            };
            recorder.invoke(process, time, f, "lease", argument).unwrap();
            open.insert(process, f);
            continue;
        };
        let outcome = [
            Outcome::Ok,
            Outcome::Ok,
            Outcome::Ok,
            Outcome::Fail,
            Outcome::Info,
        ];
        // Sometimes the granted duration differs from the requested one.
        let granted = if f != "release" && rng.chance(25) {
            Value::Int(rng.below(9) as i64)
        } else {
            Value::Nil
        };
        let outcome = outcome[rng.below(5) as usize];
        recorder.complete(process, time, outcome, granted).unwrap();
    }
    recorder.finish()
}

/// The processes that definitely hold the lease at `instant`.
fn holders(operations: &[Operation], instant: u64) -> BTreeSet<u64> {
    let holds = |grant: &&Operation| {
        let length = match (&grant.completion.value, &grant.argument) {
            (Value::Int(length), _) | (_, Value::Int(length)) => *length as u64,
            _ => return false,
        };
        let granted = grant.completion.outcome == Outcome::Ok
            && grant.f.name() != "release"
            && grant.completion.at.is_some_and(|at| at.time <= instant);
        let released = operations.iter().any(|release| {
            let of_it = release.process == grant.process && release.id > grant.id;
            release.f.name() == "release" && of_it && release.invoked.time <= instant
        });
        granted && instant < grant.invoked.time + length && !released
    };
    operations
        .iter()
        .filter(holds)
        .map(|grant| grant.process)
        .collect()
}

fn lease_is_broken(operations: &[Operation]) -> bool {
    (0..100).any(|instant| holders(operations, instant).len() > 1)
}

#[test]
fn lease_verdicts_match_the_definition() {
    let mut rng = Rng(21);
    let mut broken = 0;
    for _ in 0..histories() {
        let history = random_leases(&mut rng);
        let finding = leases::check(&history);
        let expected = if lease_is_broken(&history.operations) {
            Verdict::Invalid
        } else {
            Verdict::Valid
        };
        assert_eq!(
            finding.verdict,
            expected,
            "{} {}",
            finding.sentence,
            show(&history)
        );
        assert_eq!(expected == Verdict::Invalid, !finding.witnesses.is_empty());
        broken += u64::from(expected == Verdict::Invalid);
        for witness in &finding.witnesses {
            let shown = &witness.operations;
            assert!(
                lease_is_broken(shown),
                "{:?} proves nothing: {}",
                witness.story,
                show(&history)
            );
            // The counterexample is minimal: two grants, both necessary, and any releases that ended them.
            let grants = shown.iter().filter(|operation| operation.f.name() != "release");
            assert_eq!(grants.clone().count(), 2);
            for grant in grants {
                let rest: Vec<Operation> = shown
                    .iter()
                    .filter(|other| other.id != grant.id)
                    .cloned()
                    .collect();
                assert!(!lease_is_broken(&rest));
            }
        }
    }
    assert!(
        broken > histories() / 20 && broken < histories() * 9 / 10,
        "{broken}"
    );
}

fn lease(steps: &[(u64, u64, &str, Outcome, i64, u64)]) -> Finding {
    let mut recorder = HistoryBuilder::default();
    for &(process, begun, f, outcome, length, ended) in steps {
        recorder
            .invoke(process, begun, f, "lease", Value::Int(length))
            .unwrap();
        recorder.complete(process, ended, outcome, Value::Nil).unwrap();
    }
    leases::check(&recorder.finish())
}

#[test]
fn lease_starts_at_the_response_and_expires_relative_to_the_request() {
    use Outcome::{Info, Ok};
    let first = (0, 100, "acquire", Ok, 50, 110);
    // It ends at 150, not at 160.
    assert_eq!(
        lease(&[first, (1, 120, "acquire", Ok, 50, 150)]).verdict,
        Verdict::Valid
    );
    assert_eq!(
        lease(&[first, (1, 120, "acquire", Ok, 50, 149)]).verdict,
        Verdict::Invalid
    );
    // A renewal extends the lease only if it was acknowledged.
    let second = (1, 170, "acquire", Ok, 50, 180);
    assert_eq!(
        lease(&[first, (0, 140, "renew", Ok, 50, 145), second]).verdict,
        Verdict::Invalid
    );
    assert_eq!(
        lease(&[first, (0, 140, "renew", Info, 50, 145), second]).verdict,
        Verdict::Valid
    );
    // Invoking a release ends the hold, whatever its outcome.
    assert_eq!(
        lease(&[
            first,
            (0, 115, "release", Info, 0, 120),
            (1, 130, "acquire", Ok, 50, 135)
        ])
        .verdict,
        Verdict::Valid
    );
}

#[test]
fn untimed_or_unsupported_lease_operations_give_unknown() {
    use Outcome::Ok;
    let untimed = lease(&[(0, 0, "acquire", Ok, 50, 0)]);
    assert_eq!(untimed.verdict, Verdict::Unknown, "{}", untimed.sentence);
    let two = lease(&[(0, 0, "acquire", Ok, 50, 0), (1, 0, "acquire", Ok, 50, 0)]);
    assert_eq!(two.verdict, Verdict::Unknown, "{}", two.sentence);
    let backwards = lease(&[(0, 1, "acquire", Ok, -5, 2)]);
    assert!(backwards.sentence.contains("negative"), "{}", backwards.sentence);
    let unsupported = lease(&[(0, 1, "acquire", Ok, 5, 2), (0, 3, "steal", Ok, 5, 4)]);
    assert!(
        unsupported.sentence.contains("`steal`"),
        "{}",
        unsupported.sentence
    );
}

fn random_ids(rng: &mut Rng) -> History {
    let mut recorder = HistoryBuilder::default();
    for process in 0..2 + rng.below(6) {
        recorder
            .invoke(process, process, "generate", "ids", Value::Nil)
            .unwrap();
        let id = match rng.below(20) {
            0 => Value::Nil,
            1 => Value::from("7"),
            _ => Value::Int(rng.below(30) as i64),
        };
        match rng.below(10) {
            0 => {}
            1 => recorder
                .complete(process, process, Outcome::Info, Value::Nil)
                .unwrap(),
            2 => recorder.complete(process, process, Outcome::Fail, id).unwrap(),
            _ => recorder.complete(process, process, Outcome::Ok, id).unwrap(),
        }
    }
    recorder.finish()
}

#[test]
fn unique_id_verdicts_match_the_definition() {
    let mut rng = Rng(22);
    let mut counts = [0; 3];
    for _ in 0..histories() {
        let history = random_ids(&mut rng);
        let finding = unique_ids::check(&history);
        let given: Vec<&Operation> = history
            .operations
            .iter()
            .filter(|operation| operation.completion.outcome == Outcome::Ok)
            .collect();
        let has_unrecorded = given.iter().any(|one| one.completion.value == Value::Nil);
        let given: Vec<&Operation> = given
            .into_iter()
            .filter(|one| one.completion.value != Value::Nil)
            .collect();
        let different: BTreeSet<&Value> = given
            .iter()
            .map(|operation| &operation.completion.value)
            .collect();
        let expected = match (given.len(), different.len()) {
            (0, _) => Verdict::Unknown,
            (all, different) if all == different && has_unrecorded => Verdict::Unknown,
            (all, different) if all == different => Verdict::Valid,
            _ => Verdict::Invalid,
        };
        assert_eq!(
            finding.verdict,
            expected,
            "{} {}",
            finding.sentence,
            show(&history)
        );
        counts[expected as usize] += 1;
        for witness in &finding.witnesses {
            let [one, other] = &witness.operations[..] else {
                panic!("{:?}", witness.story)
            };
            assert!(one.id != other.id && one.completion.value == other.completion.value);
        }
        assert_eq!(expected == Verdict::Invalid, !finding.witnesses.is_empty());
    }
    assert!(
        counts[0] > histories() / 10 && counts[2] > histories() / 10 && counts[1] > 0,
        "{counts:?}"
    );
}

#[test]
fn unique_id_check_names_an_unsupported_operation() {
    let mut recorder = HistoryBuilder::default();
    recorder.invoke(0, 0, "draw", "ids", Value::Nil).unwrap();
    recorder.complete(0, 1, Outcome::Ok, 1).unwrap();
    let finding = unique_ids::check(&recorder.finish());
    assert_eq!(finding.verdict, Verdict::Unknown);
    assert!(finding.sentence.contains("`draw`"), "{}", finding.sentence);
}
