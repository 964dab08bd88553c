//! What a run or a search may pass with: incidents, unresolved failures and resends.

use perjury_verdict::{Circumstance, ResendCounts, VerdictRecord, output};

use super::*;

/// Each circumstance with its rule, and the outcome of an exit with a code and of a segmentation fault.
const INCIDENT_CASES: [(Circumstance, ExcuseKind, [RunOutcome; 2]); 6] = {
    use RunOutcome::*;
    [
        (Circumstance::ServiceFault, ExcuseKind::MayCrash, [Valid, Invalid]),
        (Circumstance::CrashingFault, ExcuseKind::MayCrash, [Valid, Valid]),
        (Circumstance::FixedKeys, ExcuseKind::FixedKeys, [Unknown, Unknown]),
        (
            Circumstance::StartedAlone,
            ExcuseKind::RepeatedRestart,
            [Valid, Unknown],
        ),
        (
            Circumstance::DisturbedRestart,
            ExcuseKind::RepeatedRestart,
            [Valid, Valid],
        ),
        (
            Circumstance::OtherRestart,
            ExcuseKind::NotConfirmed,
            [Unknown, Unknown],
        ),
    ]
};

fn record_of(run: &Observations) -> VerdictRecord {
    verdict_of(run).to_record(run, "", Default::default())
}

#[test]
fn an_exit_is_counted_as_allowed_or_unresolved_or_else_is_a_violation() {
    for (circumstance, kind, outcomes) in INCIDENT_CASES {
        for (ending, expected) in [
            output::Ending::Code(1),
            output::Ending::Signal("SIGSEGV".to_owned()),
        ]
        .into_iter()
        .zip(outcomes)
        {
            let mut run = healthy();
            (0..3).for_each(|_| exit_incident(&mut run, circumstance, ending.clone()));
            let record = record_of(&run);
            let allowed: u64 = record.allowed_failures().values().sum();
            assert_eq!(
                (
                    record.outcome,
                    allowed == 3,
                    record.unresolved_failures().is_empty()
                ),
                (
                    expected,
                    expected == RunOutcome::Valid,
                    expected != RunOutcome::Unknown
                ),
                "{circumstance:?} {ending:?}"
            );
            assert!(ending.is_memory_fault("") || record.excused[0].excuse == kind);
        }
    }
}

#[test]
fn a_missed_deadline_with_server_errors_is_unresolved_if_its_excuse_is_weak() {
    let unresolved = CASES.iter().filter(|(_, failure, fact)| {
        !record_of(&observe(&[*failure, *fact]))
            .unresolved_failures()
            .is_empty()
    });
    use ExcuseKind::*;
    assert_eq!(
        Vec::from_iter(unresolved.map(|case| case.0)),
        [
            NeverServed,
            NeverServed,
            NeverServed,
            NeverServed,
            Overload,
            Inconclusive,
        ]
    );
}

#[test]
fn idempotence_needs_resends_and_some_after_a_restart() {
    for (answered, has_restart, after_restart, is_valid) in [
        (0, false, 0, false),
        (1, false, 0, true),
        (9, true, 0, false),
        (9, true, 1, true),
    ] {
        let mut run = healthy();
        run.resends = Some(ResendCounts {
            answered,
            after_restart,
            has_restart,
        });
        assert_eq!(
            record_of(&run).outcome == RunOutcome::Valid,
            is_valid,
            "{:?}",
            run.resends
        );
    }
}

#[test]
fn overload_leaves_a_start_with_lasting_server_errors_unresolved() {
    for (contact, count) in [(Contact::Responded, 1), (Contact::Busy, 0)] {
        let mut run = observe(&[overload]);
        run.requests.exchanges.clear();
        add(&mut run, Stage::Recovery, 1, Ending::Info);
        (run.requests.exchanges[0].stage, run.requests.exchanges[0].contact) = (Stage::Start, contact);
        run.harness_errors
            .push(HarnessError::new(HarnessErrorKind::StartTimeout, "not serving"));
        assert_eq!(record_of(&run).unresolved_failures().len(), count);
    }
}

#[test]
fn a_number_does_not_make_a_rejection_a_server_error() {
    let mut error = crate::observed::healthy().requests.exchanges.remove(0);
    error.ending = perjury_verdict::requests::Ending::Info;
    error.error = "DENIED lease 512 ended".to_owned();
    for is_declined in [false, true] {
        error.is_declined = is_declined;
        assert_eq!(error.is_server_error(), !is_declined);
    }
}
