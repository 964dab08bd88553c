//! The rules of the verdict, on stored observations. `harness/tests/conformance/excuses` has the cases that justify each excuse.

mod incidents;
mod names;
mod observed;
mod responses;

use perjury_nemesis::{Node, stream};
use perjury_verdict::load::LoadSample;
use perjury_verdict::requests::{Contact, Ending, Stage};
use perjury_verdict::{
    DiskConflictKind, ExcuseKind, Failure, HarnessError, HarnessErrorKind, Observations, Outage, RunOutcome,
    Summary, UnreadableResponses, decide, exit,
};
use perjury_workloads::{Gap, GapKind};
use rand::seq::IndexedRandom;
use serde_json::json;

use observed::*;

fn set_contact(run: &mut Observations, contact: Contact) {
    let failed = run
        .requests
        .exchanges
        .iter_mut()
        .filter(|one| one.ending != Ending::Ok);
    failed.for_each(|one| one.contact = contact);
}

fn write(run: &mut Observations) {
    fail(run, Stage::LastWrite, 1);
    run.failures.push(Failure::NoWriteAccepted {
        limit_ms: LIMIT_MS,
        error: String::new(),
    });
}

fn degraded(run: &mut Observations) {
    add(run, Stage::Comparison, 2, Ending::Info);
    run.failures.push(Failure::Degraded {
        node: Some(Node(2)),
        f: "read".to_owned(),
        served: 0,
        requests: 100,
        earlier_percent: 98,
        limit_ms: LIMIT_MS,
        error: String::new(),
    });
}

fn outage(run: &mut Observations) {
    run.is_outage_proven = true;
    run.failures.push(Failure::Outage {
        outage: Outage {
            at: 0,
            lasted_ns: LIMIT_NS,
        },
        limit_ms: 1,
    });
}

fn overload(run: &mut Observations) {
    run.load.push(LoadSample {
        at: 0,
        late_ms: 0,
        took_ms: 100,
    });
}

fn unread_node(run: &mut Observations) {
    fail(run, Stage::FinalRead, 2);
    run.requests
        .failing_reads
        .insert(Node(2), [("k1".to_owned(), 0)].into());
}

fn control(run: &mut Observations) {
    add(run, Stage::Control, 1, Ending::Ok);
}

fn verdict(changes: &[Change]) -> Summary {
    verdict_of(&observe(changes))
}

/// A rule, a failure, and the fact by which the rule excuses it.
const CASES: &[(ExcuseKind, Change, Change)] = {
    use ExcuseKind::*;
    &[
        (SafetyOnly, probe, |run| run.test.is_safety_only = true),
        (HarnessFailed, crash, |run| {
            run.full_disk = Some("runs".to_owned())
        }),
        (DriverSilent, probe, |run| set_contact(run, Contact::DriverSilent)),
        (FaultNotUndone, divergence, |run| {
            run.unconfirmed_heals.push(String::new())
        }),
        (DamagedData, reads, |run| run.lost_quorum = Some(String::new())),
        (Rejected, reads, |run| {
            add(run, Stage::FinalRead, 1, Ending::Unreadable)
        }),
        (NeverServed, probe, |run| run.requests.followers_reject = true),
        (Inconclusive, reads, |run| {
            run.test.reads_may_block = true;
            set_contact(run, Contact::NotStated);
        }),
        (NeverServed, reads, |run| {
            add(run, Stage::Healthy, 2, Ending::Info);
            control(run);
        }),
        (NeverServed, reads, |run| fail(run, Stage::Main, 1)),
        (NeverServed, reads, |run| run.test.nodes = 3),
        (DamagedData, write, |run| run.damaged = [Node(2)].into()),
        (Inconclusive, write, |run| run.test.nodes = 3),
        (Rejected, write, |run| {
            add(run, Stage::LastWrite, 1, Ending::Mismatch)
        }),
        (OutageNotProven, outage, |run| run.is_outage_proven = false),
        (LargeValues, write, |run| run.test.value_size = 4_097),
        (Overload, reads, overload),
        (Overload, divergence, overload),
        (Inconclusive, degraded, |run| set_contact(run, Contact::Busy)),
    ]
};

#[test]
fn large_values_do_not_explain_writes_that_stopped_at_a_restart() {
    for (served_at, expected) in [(1, exit::VIOLATION), (3, exit::UNKNOWN)] {
        let mut run = healthy();
        run.test.value_size = 8_192;
        write(&mut run);
        for node in [1, 2] {
            add(&mut run, Stage::Healthy, node, Ending::Fail);
        }
        for one in &mut run.requests.exchanges {
            match one.stage {
                Stage::Healthy => (one.contact, one.last_at) = (Contact::NoResponse, 2),
                Stage::LastWrite => one.first_at = 4,
                _ => one.last_at = served_at,
            }
        }
        assert_eq!(verdict_of(&run).exit_code, expected);
    }
}

#[test]
fn an_equivalent_request_that_never_succeeds_is_a_gap() {
    for (variant, expected) in [(0, exit::VALID), (1, exit::UNKNOWN)] {
        let mut run = healthy();
        add(&mut run, Stage::Main, 1, Ending::Info);
        run.requests.exchanges.last_mut().unwrap().variant = variant;
        assert_eq!(verdict_of(&run).exit_code, expected);
    }
}

#[test]
fn a_disk_error_is_a_harness_error_whatever_else_failed() {
    for (index, failure) in CASES
        .iter()
        .map(|case| case.1)
        .chain([anomaly as Change])
        .enumerate()
    {
        let summary = verdict(&[failure, disk_error]);
        assert_eq!(
            (summary.exit_code, &*summary.harness_errors[0].message),
            (255, "EMFILE"),
            "{index}"
        );
    }
    assert_eq!(verdict(&[disk_error]).exit_code, 255);
}

#[test]
fn a_disk_conflict_without_a_failure_is_valid() {
    use DiskConflictKind::*;
    for kind in [OutsideDisk, CommandInterrupted, DaemonKilled] {
        let mut run = healthy();
        conflict(&mut run, kind);
        assert_eq!(verdict_of(&run).outcome, RunOutcome::Valid);
    }
}

#[test]
fn no_combination_of_excuses_hides_an_anomaly_or_passes_a_failure() {
    let rng = &mut stream(1, "excuses");
    for _ in 0..300 {
        // The first two rules do not give an unknown verdict.
        let cases = [(); 4].map(|()| CASES[2..].choose(rng).unwrap());
        let changes = Vec::from_iter(cases.iter().flat_map(|case| [case.1, case.2]));
        let with = |more: &[Change]| verdict(&[&changes, more].concat()).outcome;
        assert_ne!(with(&[]), RunOutcome::Valid);
        assert_eq!(with(&[crash]), RunOutcome::Invalid);
        assert_eq!(
            with(&[CASES[1].2, |run| violate(run, "durability")]),
            RunOutcome::Invalid
        );
    }
}

#[test]
fn a_claim_whose_evidence_is_removed_is_unknown() {
    for failure in [probe, reads, write] {
        assert_eq!(
            verdict(&[failure, |run| run.requests = Default::default()]).outcome,
            RunOutcome::Unknown
        );
    }
    assert_eq!(verdict(&[]).outcome, RunOutcome::Valid);
    let removals: [Change; 7] = [
        |run| run.recovery.truncate(1),
        |run| run.requests.exchanges.retain(|one| one.node == Node(1)),
        |run| run.requests.exchanges.retain(|one| one.stage != Stage::Recovery),
        |run| run.requests.exchanges.retain(|one| one.stage != Stage::LastWrite),
        |run| run.has_final_reads = false,
        |run| run.accepted_write = false,
        unread_node,
    ];
    for (index, removal) in removals.into_iter().enumerate() {
        assert_eq!(verdict(&[removal]).outcome, RunOutcome::Unknown, "{index}");
    }
    assert_eq!(
        decide(&healthy(), Default::default()).outcome,
        RunOutcome::Unknown
    );
}

#[test]
fn a_file_that_lacks_a_section_is_not_read_as_a_run_without_failures() {
    let stored = json!(observe(&[crash]));
    for (name, _) in stored
        .as_object()
        .unwrap()
        .iter()
        .filter(|(_, value)| !value.is_null())
    {
        let mut less = stored.clone();
        less.as_object_mut().unwrap().remove(name);
        assert!(serde_json::from_value::<Observations>(less).is_err(), "{name}");
    }
}

#[test]
fn crash_does_not_hide_the_coverage_gap_of_an_unread_node() {
    assert_eq!(verdict(&[unread_node, crash]).coverage.missing.len(), 1);
}

#[test]
fn a_lasting_error_needs_prompt_responses_and_a_node_that_serves_other_reads() {
    assert_eq!(verdict(&[reads, control, overload]).outcome, RunOutcome::Invalid);
    let doubts: [Change; 5] = [
        |run| set_contact(run, Contact::Busy),
        |run| set_contact(run, Contact::NotStated),
        |run| add(run, Stage::Control, 1, Ending::Info),
        |run| of(run, Stage::FinalRead).for_each(|one| one.fastest_ns = LIMIT_NS),
        |run| of(run, Stage::FinalRead).for_each(|one| one.first_at = LIMIT_NS),
    ];
    for (index, doubt) in doubts.into_iter().enumerate() {
        assert_eq!(
            verdict(&[reads, control, overload, doubt]).outcome,
            RunOutcome::Unknown,
            "{index}"
        );
    }
}

#[test]
fn stall_that_extended_the_deadline_excuses_only_timeouts() {
    let stall: Change = |run| {
        run.load.push(LoadSample {
            at: 0,
            late_ms: LIMIT_MS,
            took_ms: 15,
        });
        run.extension_ns = LIMIT_NS;
    };
    assert_eq!(verdict(&[probe, stall]).outcome, RunOutcome::Invalid);
    assert_eq!(
        verdict(&[probe, stall, |run| set_contact(run, Contact::NoResponse)]).outcome,
        RunOutcome::Unknown
    );
}

#[test]
fn the_excuse_of_one_node_does_not_cover_another() {
    let summary = verdict(&[probe, |run| {
        run.requests.followers_reject = true;
        run.unready.insert(Node(1));
        if let Failure::DidNotRecover { nodes, .. } = &mut run.failures[0] {
            nodes.push((Node(1), String::new()));
        }
    }]);
    assert!(matches!(&summary.failures[..], [Failure::DidNotRecover { nodes, .. }] if nodes.len() == 1));
    assert_eq!(summary.excused.len(), 1);
}

#[test]
fn overload_excuses_only_those_harness_errors_that_are_timeouts() {
    let timeout: Change = |run| {
        run.harness_errors
            .push(HarnessError::new(HarnessErrorKind::HealTimeout, ""))
    };
    let other: Change = |run| {
        run.harness_errors
            .push(HarnessError::new(HarnessErrorKind::HealFailed, ""))
    };
    assert_eq!(verdict(&[timeout]).outcome, RunOutcome::HarnessFailed);
    assert_eq!(verdict(&[timeout, overload]).outcome, RunOutcome::Unknown);
    assert_eq!(verdict(&[other, overload]).outcome, RunOutcome::HarnessFailed);
}

#[test]
fn a_few_unreadable_responses_are_tolerated_unless_systematic() {
    for (count, is_systematic, gaps) in [(11, false, 0), (12, false, 1), (1, true, 1)] {
        let mut run = healthy();
        run.coverage.functions.entry("read".to_owned()).or_default().ok = 100;
        let responses = UnreadableResponses {
            count,
            example: String::new(),
            is_systematic,
        };
        run.unreadable.insert("read".to_owned(), responses);
        assert_eq!(decide(&run, Default::default()).coverage.missing.len(), gaps);
    }
}

#[test]
fn without_contact_info_a_follower_is_healthy_only_with_a_known_error() {
    for (error, expected) in [
        ("not leader", true),
        ("not leader, try beta", true),
        ("refused", false),
        ("", false),
    ] {
        let mut run = healthy();
        run.requests.followers_reject = true;
        for (stage, error) in [(Stage::Healthy, "not leader"), (Stage::Recovery, error)] {
            add(&mut run, stage, 2, Ending::Fail);
            run.requests.exchanges.last_mut().unwrap().error = error.to_owned();
        }
        set_contact(&mut run, Contact::NotStated);
        assert_eq!(
            run.requests.is_healthy_follower(Node(2), true),
            expected,
            "{error}"
        );
    }
}

#[test]
fn an_incomplete_restart_is_a_gap_unless_it_failed() {
    let stop: Change = |run| {
        run.coverage
            .add_gaps([Gap::new(GapKind::IncompleteRestart, "stopped")])
    };
    assert_eq!(verdict(&[stop]).outcome, RunOutcome::Unknown);
    let failed = verdict(&[stop, crash]);
    assert_eq!(failed.outcome, RunOutcome::Invalid);
    assert!(failed.coverage.missing.is_empty() && failed.coverage.gap_kinds.is_empty());
}

#[test]
fn a_read_that_all_nodes_served_does_not_need_the_leader() {
    let leader: Change = |run| run.test.nodes = 3;
    let served: Change = |run| run.requests.served_everywhere = [("read".to_owned(), 0)].into();
    assert_eq!(verdict(&[reads, leader]).outcome, RunOutcome::Unknown);
    assert_eq!(verdict(&[reads, leader, served]).outcome, RunOutcome::Invalid);
}

#[test]
fn a_store_is_not_taken_for_the_leader_of_its_service() {
    let store: Change = |run| (run.test.nodes, run.test.backends) = (3, [Node(3)].into());
    assert_eq!(verdict(&[reads, store]).outcome, RunOutcome::Invalid);
    let leader: Change = |run| run.test.nodes = 4;
    assert_eq!(verdict(&[reads, store, leader]).outcome, RunOutcome::Unknown);
}
