//! Tests the `Simulation` builder on a store served by node 1. The `bug` setting selects its defects.

use std::collections::HashSet;
use std::time::Duration;

use perjury_sim::{
    Context, MembershipChange, NodeId, Operation, Protocol, Report, RequestId, Response, Simulation, Store,
    Value, Verdict,
};

use crate::size::size;

tests! {
    []: a_correct_store_passes_every_workload_and_a_slow_failover,
        a_failure_reproduces_from_its_seed_its_file_and_with_one_thread,
        a_panic_is_a_violation_with_its_message_and_location,
        an_invariant_is_checked_after_every_event,
        nondeterminism_is_an_error_with_the_first_event_that_differs,
        nondeterminism_hides_no_violation_and_can_be_accepted,
        a_hunt_that_checked_nothing_is_unknown,
        every_workload_and_cluster_size_needs_coverage,
        membership_coverage_needs_a_completed_change,
        shrinking_preserves_the_kind_of_failure,
        a_node_that_does_not_recover_is_a_violation_unless_only_safety_is_checked,
        only_the_named_faults_are_injected,
        a_correct_store_passes_each_named_fault,
        invalid_options_are_errors;
}

/// Deliberately neither `Clone` nor `Debug`.
struct Node {
    store: Store,
    writes: usize,
    limit: usize,
    nodes: usize,
    restarted: bool,
}

fn has(bug: &str, cx: &Context<Node>) -> bool {
    cx.setting("bug")
        .is_some_and(|bugs| bugs.split(',').any(|one| one == bug))
}

impl Protocol for Node {
    type Message = u64;
    type Record = Operation;
    type Timer = ();
    type Trace = ();

    fn recover(records: Vec<Operation>, cx: &mut Context<Self>) -> Self {
        assert!(!has("panics-at-start", cx), "no configuration");
        let mut store = Store::default();
        records.iter().for_each(|operation| drop(store.apply(operation)));
        cx.set_timer((), Duration::from_millis(100));
        let limit = if has("invariant", cx) { 2 } else { usize::MAX };
        Node {
            store,
            writes: 0,
            limit,
            nodes: cx.nodes().len(),
            restarted: !records.is_empty(),
        }
    }

    fn on_request(&mut self, id: RequestId, operation: Operation, cx: &mut Context<Self>) {
        if has("mute", cx) && self.restarted {
            return;
        }
        if cx.me() != NodeId(1) {
            return cx.reply(id, Response::redirect(Some(NodeId(1))));
        }
        if !operation.is_read_only() {
            let is_cas = matches!(operation, Operation::Cas { .. });
            if has("rejects-writes", cx)
                || has("rejects-cas", cx) && is_cas
                || has("needs-five-nodes", cx) && cx.nodes().len() != 5
            {
                return cx.reply(id, Response::failed("read-only"));
            }
            self.writes += 1;
            assert!(!has("panics", cx) || self.writes < 3, "the \u{1b}[31mthird write");
            if has("two-panics", cx) && self.writes >= 3 {
                assert!(cx.nodes().len() > 3, "a small cluster");
                panic!("a large cluster");
            }
            if !has("volatile", cx) {
                cx.persist(operation.clone());
            }
        }
        cx.reply(id, self.store.apply(&operation));
    }

    fn on_message(&mut self, _: NodeId, _: u64, _: &mut Context<Self>) {}

    fn on_timer(&mut self, (): (), cx: &mut Context<Self>) {
        if has("hash-order", cx) && cx.me() == NodeId(1) {
            let numbers: HashSet<u64> = (0..100).collect();
            numbers
                .into_iter()
                .take(3)
                .for_each(|number| cx.send(NodeId(2), number));
        }
    }

    fn on_membership(&mut self, id: RequestId, _: MembershipChange, cx: &mut Context<Self>) {
        let response = match has("rejects-changes", cx) {
            true => Response::failed("the members are fixed"),
            false => Response::ok(Value::Nil),
        };
        cx.reply(id, response);
    }

    fn check_invariants(nodes: &[(NodeId, &Self)]) -> Result<(), String> {
        match nodes.iter().find(|(_, node)| node.writes > node.limit) {
            Some((_, node)) if node.nodes > 3 => Err("a large cluster has too many writes".to_owned()),
            Some((id, node)) => Err(format!("{id} has {} writes", node.writes)),
            None => Ok(()),
        }
    }
}

fn simulation(bug: &str) -> Simulation<Node> {
    Simulation::new().nodes(2).set("bug", bug).seed(1).runs(40)
}

fn failure(bug: &str) -> Report {
    let report = simulation(bug).hunt().unwrap();
    report.assert_invalid();
    report
}

fn a_correct_store_passes_every_workload_and_a_slow_failover() {
    let workloads = "register,cas,delete,append,counter,set,txn-append,txn-register,bank,long-fork";
    let runs = size(50, 100);
    let report = simulation("none")
        .workload(workloads)
        .failover(Duration::from_secs(3))
        .runs(runs)
        .hunt()
        .unwrap();
    report.assert_valid();
    assert_eq!((report.runs(), report.html_path()), (runs, None));
}

fn a_failure_reproduces_from_its_seed_its_file_and_with_one_thread() {
    let report = failure("volatile");
    assert!(report.html_path().unwrap().is_file());
    assert!(report.to_string().contains(&format!(
        "PERJURY_SEED={} cargo test -p perjury -- --exact simulator::api::a_failure",
        report.seed()
    )));
    let plan = report.plan_path().unwrap();
    let read = |name| std::fs::read_to_string(plan.with_file_name(name)).unwrap();
    assert!(read("plan.json").contains("\"nodes\": 2") && read("trace.txt").contains("n1 responds"));
    for again in [
        simulation("volatile").jobs(1).hunt(),
        simulation("volatile").run(report.seed()),
        Simulation::<Node>::new().replay(&plan),
    ] {
        assert_eq!(again.unwrap().counterexample(), report.counterexample());
    }
    assert_eq!(
        simulation("none").replay(&plan).unwrap().verdict(),
        Verdict::Unknown
    );
}

fn a_panic_is_a_violation_with_its_message_and_location() {
    for (bug, message) in [
        ("panics", "third write at harness/tests/simulator/api.rs:"),
        (
            "panics-at-start",
            "no configuration at harness/tests/simulator/api.rs:",
        ),
    ] {
        let report = failure(bug);
        assert!(report.counterexample()[0].contains(message), "{report}");
        assert!(!report.to_string().contains('\u{1b}'));
    }
}

fn an_invariant_is_checked_after_every_event() {
    let report = failure("invariant");
    assert!(report.counterexample()[0].contains("n1 has 3 writes"), "{report}");
}

fn nondeterminism_is_an_error_with_the_first_event_that_differs() {
    let error = simulation("hash-order").hunt().unwrap_err().to_string();
    for part in [
        "seed 1",
        "not deterministic",
        "n1 handles its timer",
        "sends to n2",
        "HashMap",
    ] {
        assert!(error.contains(part), "{error}");
    }
}

fn nondeterminism_hides_no_violation_and_can_be_accepted() {
    assert!(failure("hash-order,volatile").to_string().contains("not shrunk"));
    simulation("hash-order")
        .check_determinism(false)
        .runs(10)
        .hunt()
        .unwrap()
        .assert_valid();
}

fn a_hunt_that_checked_nothing_is_unknown() {
    for simulation in [
        simulation("rejects-writes"),
        simulation("none").runs(0),
        simulation("none").time_limit(Duration::ZERO),
    ] {
        assert_eq!(simulation.hunt().unwrap().verdict(), Verdict::Unknown);
    }
}

fn every_workload_and_cluster_size_needs_coverage() {
    let any_size = |bug| Simulation::<Node>::new().set("bug", bug).seed(1).runs(40);
    for (simulation, verdict) in [
        (simulation("rejects-cas"), Verdict::Unknown),
        (simulation("rejects-cas").workload("register"), Verdict::Valid),
        (
            simulation("rejects-writes").workload("long-fork").runs(10),
            Verdict::Unknown,
        ),
        (
            simulation("none")
                .vary("bug", ["none", "rejects-writes"])
                .runs(16),
            Verdict::Unknown,
        ),
        (simulation("none").runs(1), Verdict::Unknown),
        (any_size("needs-five-nodes"), Verdict::Unknown),
    ] {
        let report = simulation.liveness(false).hunt().unwrap();
        assert_eq!(report.verdict(), verdict, "{report}");
    }
}

fn membership_coverage_needs_a_completed_change() {
    let members = |bug| {
        simulation(bug)
            .nodes(5)
            .membership(true)
            .workload("register")
            .runs(10)
    };
    for (simulation, verdict) in [
        (members("none").nemesis("membership,kill"), Verdict::Valid),
        (
            members("rejects-changes").nemesis("membership,kill"),
            Verdict::Unknown,
        ),
        (members("none").nodes(3), Verdict::Unknown),
        (members("rejects-changes").nemesis("kill"), Verdict::Valid),
    ] {
        let report = simulation.hunt().unwrap();
        assert_eq!(report.verdict(), verdict, "{report}");
    }
}

fn shrinking_preserves_the_kind_of_failure() {
    for bug in ["two-panics", "invariant"] {
        // Membership changes need at least four nodes, and shrinking may go down to three.
        let any_size = Simulation::<Node>::new().set("bug", bug).seed(1);
        let report = any_size.membership(true).nemesis("membership").hunt().unwrap();
        assert!(report.counterexample()[0].contains("a large cluster"), "{report}");
    }
}

fn a_node_that_does_not_recover_is_a_violation_unless_only_safety_is_checked() {
    assert!(failure("mute").counterexample()[0].contains("did not recover"));
    simulation("mute").liveness(false).hunt().unwrap().assert_valid();
}

fn only_the_named_faults_are_injected() {
    let hunt = |nemesis| {
        simulation("volatile")
            .nemesis(nemesis)
            .shrink(false)
            .hunt()
            .unwrap()
            .verdict()
    };
    assert_eq!(
        [hunt("partition,pause"), hunt("kill")],
        [Verdict::Valid, Verdict::Invalid]
    );
}

fn a_correct_store_passes_each_named_fault() {
    for nemesis in ["none", "clock", "packets", "disk-lose-unsynced"] {
        let simulation = simulation("none").workload("register").nemesis(nemesis).runs(3);
        simulation.hunt().unwrap().assert_valid();
    }
}

fn invalid_options_are_errors() {
    for (simulation, message) in [
        (simulation("none").workload("queue"), "unknown workload 'queue'"),
        (simulation("none").nemesis("partiton"), "partiton"),
        (simulation("none").nodes(5).nemesis("membership"), "membership"),
        (simulation("none").nodes(0), "the number of nodes is 0"),
        (simulation("none").clock_drift(f64::NAN), "the clock drift is NaN"),
    ] {
        let error = simulation.hunt().unwrap_err().to_string();
        assert!(error.contains(message), "{error}");
    }
    let error = simulation("none").replay("Cargo.toml").unwrap_err().to_string();
    assert!(error.starts_with("cannot replay Cargo.toml"), "{error}");
}
