//! Final reads on an eventually consistent store, whose nodes serve reads from prefixes of one log.

use std::time::Duration;

use perjury_checker::formats::FileFormat;
use perjury_core::history::access::elements_of;
use perjury_core::quorum::Promise;
use perjury_core::{EventKind, Function, Value, Verdict};
use perjury_nemesis::Node;
use perjury_runner::{Action, Attempt, ClusterView, External, Input, Notice, Options, Runner};

use super::answers::ok;
use super::toy::{MS, Toy};

tests! {
    []: a_replica_that_stays_behind_has_diverged,
        a_slow_replica_is_valid_and_unknown_if_interrupted,
        replicas_that_overtake_each_other_have_not_diverged,
        replica_that_resyncs_from_scratch_has_not_diverged,
        replicas_must_agree_on_indeterminate_writes,
        a_replica_that_loses_its_writes_while_another_catches_up_has_diverged;
}

const SECOND: u64 = 1_000 * MS;
const CONVERGENCE_MS: u64 = 20_000;
const ALL: u64 = u64::MAX;
const WORKLOADS: [&str; 4] = ["set", "counter", "register", "delete"];

/// The second node represents the same state differently.
fn represent(workload: &str, node: Node, value: Value) -> Value {
    match (workload, node.0, value) {
        ("set", 1, Value::Nil) => Vec::<Value>::new().into(),
        ("counter", 1, Value::Nil) => Value::Int(0),
        ("set", 2, set @ Value::List(_)) => Vec::from_iter(elements_of(&set).iter().rev().cloned()).into(),
        (_, _, value) => value,
    }
}

/// The verdict on a test of ten seconds. `applied` gets the node, the second and the log's length.
fn verdict(workload: &str, interrupt_s: Option<u64>, applied: impl Fn(u16, u64, u64) -> u64) -> Verdict {
    verdict_with_timeouts(workload, interrupt_s, ALL, applied)
}

/// Writes after the first `acknowledged` take effect without a response.
fn verdict_with_timeouts(
    workload: &str,
    interrupt_s: Option<u64>,
    acknowledged: u64,
    applied: impl Fn(u16, u64, u64) -> u64,
) -> Verdict {
    let options = Options {
        nodes: 2,
        rate: 20.0,
        time_limit_ms: 10_000,
        once: true,
        external: Some(External {
            convergence_ms: CONVERGENCE_MS,
            ..External::default()
        }),
        ..Options::default()
    };
    let shape = perjury_workloads::Options {
        promise: Promise::Eventual,
        convergence: Some(Duration::from_millis(CONVERGENCE_MS)),
        ops_per_key: Some(25),
        ..Default::default()
    };
    let built = perjury_workloads::build(workload, &shape).unwrap();
    let runner = Runner::new(options, built, Default::default()).unwrap();
    let view = ClusterView {
        leader: None,
        up: [Node(1), Node(2)].into(),
    };
    let interrupt = interrupt_s.map(|second| (second * 1_000, Input::Interrupt));
    let mut serve = |toy: &mut Toy, attempt: Attempt| {
        let Attempt { node, call, .. } = &attempt;
        if call.f == Function::Read {
            let writes = applied(node.0, toy.now_ns / SECOND, toy.store.writes() as u64);
            let value = toy.store.read(&call.key, writes as usize);
            toy.reply(MS, &attempt, ok(represent(workload, *node, value)));
        } else {
            let answer = toy.store.apply(toy.now_ns, call);
            if toy.store.writes() as u64 <= acknowledged {
                toy.reply(MS, &attempt, answer);
            }
        }
    };
    let mut toy = Toy::default();
    let inputs = [(0, Input::View(view))].into_iter().chain(interrupt);
    let history = toy.run(runner, inputs, &mut serve).history;
    assert!(toy.now_ns < 1_000 * SECOND, "{workload} ends too late");
    for step in &toy.steps {
        assert_invocations_are_sent(&step.actions);
    }
    let mut file = Vec::new();
    for event in history.clone().into_events() {
        FileFormat::Jsonl.write(&event, &mut file).unwrap();
    }
    let copy = FileFormat::Jsonl.read(&file[..]).unwrap().history;
    assert_eq!(copy.faults, history.faults);
    let findings = perjury_workloads::build(workload, &shape)
        .unwrap()
        .check(&copy, &Default::default());
    findings.iter().map(|finding| finding.verdict).max().unwrap()
}

fn assert_invocations_are_sent(actions: &[Action]) {
    for (at, action) in actions.iter().enumerate() {
        if let Action::Notice(Notice::Event(event)) = action
            && event.kind == EventKind::Invoke
        {
            let is_sent = matches!(actions.get(at + 1), Some(Action::Send(sent)) if sent.call.f == event.f);
            assert!(is_sent, "{event:?}");
        }
    }
}

fn a_replica_that_stays_behind_has_diverged() {
    for (behind, period) in [(1, 1), (2, 1), (2, 5)] {
        let applied = |node, second, _| if node == behind { 10 + second % period } else { ALL };
        let verdicts = WORKLOADS.map(|workload| verdict(workload, None, applied));
        assert_eq!(verdicts, [Verdict::Invalid; 4], "n{behind}, period {period}");
    }
}

fn a_slow_replica_is_valid_and_unknown_if_interrupted() {
    let applied = |node, second, _| if node == 2 { second } else { ALL };
    for (interrupt_s, expected) in [
        (None, Verdict::Valid),
        (Some(5), Verdict::Unknown),
        (Some(15), Verdict::Unknown),
        (Some(31), Verdict::Unknown),
        (Some(50), Verdict::Unknown),
    ] {
        let verdicts = WORKLOADS.map(|workload| verdict(workload, interrupt_s, applied));
        assert_eq!(verdicts, [expected; 4], "{interrupt_s:?}");
    }
}

fn replicas_that_overtake_each_other_have_not_diverged() {
    let applied = |node, second: u64, _| if node == 2 { second } else { second / 8 * 8 + 4 };
    let verdicts = WORKLOADS.map(|workload| verdict(workload, None, applied));
    assert_eq!(verdicts, [Verdict::Valid; 4]);
}

fn replica_that_resyncs_from_scratch_has_not_diverged() {
    // With a backlog of 30, the replica lacks whole keys, whose reads do not change when it starts again.
    for (backlog, restarts) in [(4, &[13][..]), (30, &[13]), (4, &[13, 60])] {
        let applied = |node, second, length: u64| match restarts.iter().rfind(|at| **at <= second) {
            _ if node == 1 => ALL,
            None => length.saturating_sub(backlog),
            Some(at) => second - at,
        };
        let verdicts = WORKLOADS.map(|workload| verdict(workload, None, applied));
        assert_eq!(verdicts, [Verdict::Valid; 4], "{backlog}, {restarts:?}");
    }
}

fn replicas_must_agree_on_indeterminate_writes() {
    // One node gets them just before the final reads. At second 25, both nodes may move to another prefix.
    for (settled, interrupt_s, expected) in [
        (Some(ALL), None, Verdict::Valid),
        (Some(60), None, Verdict::Valid),
        (None, None, Verdict::Invalid),
        (None, Some(20), Verdict::Unknown),
    ] {
        for ahead in [1, 2] {
            let applied = |node, second, _| match settled {
                Some(length) if second >= 25 => length,
                _ if node == ahead && second >= 10 => ALL,
                _ => 60,
            };
            let verdicts = WORKLOADS.map(|name| verdict_with_timeouts(name, interrupt_s, 60, applied));
            assert_eq!(verdicts, [expected; 4], "n{ahead}, {settled:?}, {interrupt_s:?}");
        }
    }
}

fn a_replica_that_loses_its_writes_while_another_catches_up_has_diverged() {
    let applied = |node, second, _| if (node == 1) == (second < 15) { ALL } else { 10 };
    let verdicts = WORKLOADS.map(|workload| verdict(workload, None, applied));
    assert_eq!(verdicts, [Verdict::Invalid; 4]);
}
