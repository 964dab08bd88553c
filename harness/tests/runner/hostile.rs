//! Environments that violate their contract: the runner neither panics nor hangs.

use super::answers::{failed, from_leader, success, unavailable, unknown};
use super::toy::{MS, Toy};
use super::unreliable::{RELIABLE, Test};
use perjury_nemesis::{Node, stream};
use perjury_runner::{
    Action, Answer, Attempt, ClusterView, Failure, FaultEffect, HarnessError, HarnessErrorKind, Input, Phase,
    exit,
};
use rand::RngExt;

tests! {
    []: random_inputs_never_panic_or_hang_the_runner,
        a_test_ends_even_if_the_environment_sends_only_wake_ups,
        a_cluster_that_does_not_recover_is_a_violation;
}

/// A random input, valid or not.
fn random_input(rng: &mut impl RngExt, attempts: &[u64]) -> Input {
    let id = rng.random_range(0..20);
    let node = Node(rng.random_range(0..8));
    let effect = || FaultEffect::new(true, String::new());
    let answer = match rng.random_range(0..5) {
        0 | 1 => Answer::Ok {
            value: 7.into(),
            version: None,
            quorum: None,
            term: id.into(),
        },
        2 => failed("invalid"),
        3 => Answer::Unavailable {
            error: "no-leader".into(),
            leader: Some(node),
        },
        _ => unknown("timeout"),
    };
    match rng.random_range(0..40) {
        0 => Input::Started,
        1 => Input::View(ClusterView {
            leader: Some((node, id.into())),
            up: vec![node],
        }),
        2 => Input::View(ClusterView::default()),
        3 => Input::Injected {
            id,
            result: Ok(effect()),
        },
        4 => Input::Injected {
            id,
            result: Err("no".to_owned()),
        },
        5 => Input::Healed {
            id,
            result: Ok(effect()),
        },
        6 => Input::Healed {
            id,
            result: Err("no".to_owned()),
        },
        7 if rng.random_range(0..20) == 0 => Input::NodeDied {
            node,
            reason: "died".to_owned(),
        },
        8 if rng.random_range(0..20) == 0 => {
            Input::HarnessError(HarnessError::new(HarnessErrorKind::Other, "trouble"))
        }
        9 if rng.random_range(0..20) == 0 => Input::Interrupt,
        10..15 => Input::Woke,
        _ => {
            let known = attempts.get(rng.random_range(0..attempts.len().max(1))).copied();
            Input::Answer {
                attempt: known.unwrap_or(rng.random()),
                answer,
            }
        }
    }
}

fn random_inputs_never_panic_or_hang_the_runner() {
    for seed in 0..300 {
        let mut rng = stream(seed, "hostile");
        let nodes = rng.random_range(1..=6);
        let nemesis = if nodes > 3 { "all" } else { "swarm" };
        let mut test = Test::new(
            ["counter", "cas"][rng.random_range(0..2)],
            nemesis,
            RELIABLE,
            seed,
        );
        test.options.nodes = nodes;
        let mut runner = test.runner();
        let (mut now_ns, mut out, mut attempts) = (0u64, Vec::new(), Vec::new());
        let limit_ns = (5_000 + 8_000 + 4 * 5_000 + 5_000) * MS;
        runner.step(0, Input::Started, &mut out);
        while !runner.is_done() {
            now_ns += rng.random_range(0..10 * MS);
            let before = now_ns.saturating_sub(rng.random_range(0..MS));
            runner.step(before, random_input(&mut rng, &attempts), &mut out);
            attempts.truncate(100);
            for action in out.drain(..) {
                if let Action::Send(attempt) = action {
                    attempts.insert(0, attempt.id);
                }
            }
            assert!(now_ns < limit_ns, "seed {seed}: still in {:?}", runner.phase());
        }
        runner.step(now_ns, Input::Started, &mut out);
        assert!(out.is_empty(), "nothing after the end");
        runner.finish();
    }
}

fn a_test_ends_even_if_the_environment_sends_only_wake_ups() {
    let test = Test::new("cas", "all", RELIABLE, 0);
    let finished = Toy::default().run(test.runner(), [], &mut |_: &mut Toy, _: Attempt| {});
    let summary = finished.summarize(&perjury_core::Options::default());
    assert_eq!(summary.exit_code, exit::HARNESS);
}

/// All nodes serve until the end of the main phase; after that, n4 never does.
fn a_cluster_that_does_not_recover_is_a_violation() {
    let mut serve = |toy: &mut Toy, attempt: Attempt| {
        let is_sick =
            attempt.node == Node(4) && toy.steps.last().is_some_and(|step| step.phase >= Phase::Heal);
        let answer = if is_sick {
            unavailable("no-leader")
        } else {
            success()
        };
        toy.reply(MS / 10, &attempt, from_leader(answer));
    };
    let test = Test::new("cas", "none", RELIABLE, 0);
    let finished = Toy::default().run(test.runner(), [], &mut serve);
    assert!(
        matches!(&finished.failures[..], [Failure::DidNotRecover { nodes, limit_ms: 5_000 }]
            if nodes[..] == [(Node(4), "no-leader".to_owned())]),
        "{:?}",
        finished.failures
    );
    assert_eq!(
        finished
            .recovery
            .iter()
            .filter(|recovery| recovery.after.is_none())
            .count(),
        1
    );
    assert_eq!(
        perjury_verdict::decide(&finished, Default::default()).exit_code,
        exit::VIOLATION
    );
}
