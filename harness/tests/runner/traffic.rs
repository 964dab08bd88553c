//! Bursts, batches, and deletes before maintenance.

use std::ops::Range;

use perjury_core::Function;
use perjury_nemesis::Plan;
use perjury_runner::{Action, Attempt, External, Options, Phase, Runner, Traffic};

use super::answers::success;
use super::toy::{MS, Toy};

tests! {
    []: bursts_keep_the_mean_rate_and_add_only_operations_of_the_workload,
        batches_keep_the_mean_rate,
        some_custom_faults_follow_deletes_and_begin_while_clients_are_idle;
}

const SECONDS: u64 = 20;

/// The operations of the main phase, with their times in milliseconds. A custom fault begins at each full second.
fn operations(workload: &str, rate: f64, traffic: Traffic) -> Vec<(u64, Function)> {
    let fault =
        r#"{"kind": "external", "target": {"nodes": ["n1"]}, "action": {"defined": {"name": "compact"}}}"#;
    let steps = (1..SECONDS).map(|id| {
        format!(r#"{{"at_ms": {id}000, "id": {id}, "inject": {fault}}}, {{"at_ms": {id}300, "id": {id}, "heal": true}}"#)
    });
    let plan = Plan::parse(
        &format!(r#"{{"steps": [{}]}}"#, Vec::from_iter(steps).join(",")),
        1,
    )
    .unwrap();
    let options = Options {
        nodes: 1,
        rate,
        time_limit_ms: SECONDS * 1_000,
        external: Some(External {
            traffic,
            ..External::default()
        }),
        ..Options::default()
    };
    let workload = perjury_workloads::build(workload, &Default::default()).unwrap();
    let runner = Runner::new(options, workload, plan).unwrap();
    let mut toy = Toy::default();
    let mut serve = |toy: &mut Toy, attempt: Attempt| toy.reply(4 * MS, &attempt, success());
    toy.run(runner, [], &mut serve);
    toy.steps.retain(|step| step.phase == Phase::Main);
    let mut sent = Vec::new();
    for step in &toy.steps {
        for action in &step.actions {
            if let Action::Send(Attempt { call, .. }) = action
                && call.key.starts_with('k')
            {
                sent.push(((step.at_ns - toy.steps[0].at_ns) / MS, call.f.clone()));
            }
        }
    }
    sent
}

fn within(sent: &[(u64, Function)], time_ms: Range<u64>) -> Vec<&Function> {
    let sent = sent.iter().filter(|(at_ms, _)| time_ms.contains(at_ms));
    sent.map(|(_, f)| f).collect()
}

fn bursts_keep_the_mean_rate_and_add_only_operations_of_the_workload() {
    let sent = operations(
        "set",
        100.0,
        Traffic {
            bursts: true,
            ..Traffic::default()
        },
    );
    assert!((1_900..2_100).contains(&sent.len()), "{}", sent.len());
    let counts = Vec::from_iter((0..200).map(|tenth| within(&sent, tenth * 100..tenth * 100 + 100).len()));
    assert!(
        counts.contains(&0) && counts.iter().any(|count| *count > 40),
        "{counts:?}"
    );
    let count = |wanted| sent.iter().filter(|(_, f)| *f == wanted).count();
    assert!(count(Function::Read) > 300 && count(Function::Delete) == 0);
}

fn batches_keep_the_mean_rate() {
    let sent = operations(
        "set",
        100.0,
        Traffic {
            batches: true,
            ..Traffic::default()
        },
    );
    assert!((1_900..2_100).contains(&sent.len()), "{}", sent.len());
    assert_eq!(sent.chunk_by(|a, b| a.0 == b.0).map(<[_]>::len).max(), Some(10));
}

fn some_custom_faults_follow_deletes_and_begin_while_clients_are_idle() {
    for (rate, deletes, expected) in [(100.0, true, 5..15), (0.0, true, 5..15), (100.0, false, 0..1)] {
        let sent = operations(
            "delete",
            rate,
            Traffic {
                deletes,
                ..Traffic::default()
            },
        );
        let faults = (1..SECONDS).map(|second| second * 1_000);
        let idle = Vec::from_iter(faults.filter(|at_ms| within(&sent, at_ms - 90..at_ms + 90).is_empty()));
        assert!(expected.contains(&idle.len()), "{idle:?}");
        for at_ms in idle {
            let before = within(&sent, at_ms - 190..at_ms);
            assert!(before.len() > 5 && before.iter().all(|f| **f == Function::Delete));
            assert!(!within(&sent, at_ms..at_ms + 120).is_empty());
        }
    }
}
