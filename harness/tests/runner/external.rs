//! External clusters in virtual time: a primary with two standbys, and timeouts like those of real systems.

use std::time::Duration;

use perjury_core::Function;
use perjury_core::history::access::elements_of;
use perjury_core::quorum::Promise;
use perjury_nemesis::paced::{Pace, PacedPlan, paced_plan};
use perjury_nemesis::{Nemesis, Node, Plan, StepKind, stream};
use perjury_runner::{
    Answer, Attempt, ClusterView, External, Failover, Input, Options, Receipt, Runner, Summary, exit,
};
use perjury_verdict::RunOutcome;

use super::answers::{ok, unavailable, unknown};
use super::toy::{Behaviour, MS, Toy};
use crate::size::size;

tests! {
    []: a_plan_that_ends_early_completes_its_long_fault_and_is_never_valid,
        default_faults_outlast_every_stock_timeout,
        a_system_that_fails_over_quickly_gets_a_short_run,
        nodes_that_redirect_count_as_recovered,
        the_recorded_plan_repeats_the_run_without_waits,
        coverage_is_insufficient_if_faults_end_before_the_system_reacts,
        followers_may_reject_requests_but_not_hang,
        a_lagging_replica_is_stale_and_one_that_never_catches_up_does_not_converge,
        only_the_first_missed_failover_is_waited_for_in_full,
        a_replica_that_is_still_catching_up_has_not_diverged,
        a_fault_at_the_leader_waits_until_one_is_inferred;
}

const NODES: u16 = 3;

#[derive(Clone, Copy, Debug)]
struct System {
    /// How long the primary is unreachable before a standby takes over.
    timeout_ms: u64,
    /// Whether an isolated primary acknowledges writes, which a failover then loses.
    asynchronous: bool,
    reports_leader: bool,
    awaits_leader: bool,
    /// Whether standbys pass requests on to the primary instead of rejecting them.
    forwards: bool,
    /// Whether a forwarded request is attributed to the primary.
    redirects: bool,
    /// If set, standbys serve reads that are this old.
    lag_ms: Option<u64>,
    /// How many times slower than the primary the standbys apply writes.
    slowdown: u64,
    interrupt_ms: Option<u64>,
    early_end_ms: Option<u64>,
    /// A standby that stops responding after the first second.
    hung: Option<Node>,
    /// For how long after the start the standbys reject requests.
    booting_ms: u64,
    promise: Promise,
    failover: Failover,
}

const SYNCHRONOUS: System = System {
    timeout_ms: 10_000,
    asynchronous: false,
    reports_leader: true,
    awaits_leader: false,
    forwards: false,
    redirects: false,
    lag_ms: None,
    slowdown: 1,
    interrupt_ms: None,
    early_end_ms: None,
    hung: None,
    booting_ms: 0,
    promise: Promise::Linearizable,
    failover: Failover::Unknown,
};

const ASYNCHRONOUS: System = System {
    asynchronous: true,
    ..SYNCHRONOUS
};

struct Cluster {
    system: System,
    primary: Node,
}

fn isolated_since(toy: &Toy, node: Node) -> Option<u64> {
    let faults = toy.faults.values();
    let hitting = faults.filter(|(fault, _)| fault.isolated_nodes(NODES).contains(&node));
    hitting.map(|(_, since_ns)| *since_ns).min()
}

impl Cluster {
    fn has_noticed(&self, toy: &Toy, node: Node) -> bool {
        isolated_since(toy, node).is_some_and(|since_ns| toy.now_ns >= since_ns + self.system.timeout_ms * MS)
    }

    fn respond(&self, toy: &mut Toy, Attempt { node, call, .. }: &Attempt) -> Answer {
        let (system, now_ns) = (self.system, toy.now_ns);
        let is_read = call.f == Function::Read;
        let lag_ms = system.lag_ms.filter(|_| is_read && *node != self.primary);
        let forwards = system.forwards && !self.has_noticed(toy, *node) && now_ns >= system.booting_ms * MS;
        if system.hung == Some(*node) && now_ns > 2_000 * MS {
            unknown("timeout")
        } else if *node != self.primary && lag_ms.is_none() && !forwards {
            unavailable("not the primary")
        } else if is_read {
            let is_visible =
                |at_ns: &u64| lag_ms.is_none_or(|ms| at_ns * system.slowdown + ms * MS <= now_ns);
            let writes = toy.store.times_ns.partition_point(is_visible);
            ok(elements_of(&toy.store.read(&call.key, writes)).to_vec().into())
        } else if !system.asynchronous && isolated_since(toy, self.primary).is_some() {
            unknown("timeout")
        } else {
            toy.store.apply(now_ns, call)
        }
    }

    fn view(&self) -> Input {
        Input::View(ClusterView {
            leader: self.system.reports_leader.then_some((self.primary, 0)),
            up: (1..=NODES).map(Node).collect(),
        })
    }
}

impl Behaviour for Cluster {
    fn serve(&mut self, toy: &mut Toy, attempt: Attempt) {
        let answer = self.respond(toy, &attempt);
        let took_ms = match answer {
            Answer::Unknown { .. } => attempt.timeout_ms,
            _ => 1,
        };
        let receipt = Receipt {
            responder: self.system.redirects.then_some(self.primary),
            ..Receipt::default()
        };
        toy.report(took_ms * MS, &attempt, answer, receipt);
    }

    /// Promotes a standby once the timeout has passed. Writes that the isolated primary accepted are lost.
    fn tick(&mut self, toy: &mut Toy) {
        if self.has_noticed(toy, self.primary)
            && let Some(since_ns) = isolated_since(toy, self.primary)
            && let Some(successor) = (1..=NODES)
                .map(Node)
                .find(|node| isolated_since(toy, *node).is_none())
        {
            self.primary = successor;
            toy.store.truncate(toy.store.writes_until(since_ns));
            toy.deliver(0, self.view());
        }
    }
}

fn unpaced(plan: Plan) -> PacedPlan {
    PacedPlan {
        plan,
        waits: Vec::new(),
    }
}

/// Runs the `set` workload. Returns the summary, and the plan as it happened if it had waits.
fn run(
    system: System,
    paced: PacedPlan,
    time_limit_ms: u64,
    seed: u64,
) -> (Summary, Option<(PacedPlan, u64)>) {
    const CONVERGENCE_MS: u64 = 20_000;
    let options = Options {
        nodes: NODES,
        rate: 50.0,
        time_limit_ms,
        seed,
        once: true,
        external: Some(External {
            reports_leader: system.reports_leader,
            awaits_leader: system.awaits_leader,
            requires_leader: system.awaits_leader,
            failover: system.failover,
            convergence_ms: CONVERGENCE_MS,
            waits: paced.waits,
            ..External::default()
        }),
        ..Options::default()
    };
    let shape = perjury_workloads::Options {
        promise: system.promise,
        convergence: Some(Duration::from_millis(CONVERGENCE_MS)),
        ops_per_key: Some(100),
        ..Default::default()
    };
    let workload = perjury_workloads::build("set", &shape).expect("a workload");
    let mut runner = Runner::new(options, workload, paced.plan).expect("valid options");
    system.early_end_ms.inspect(|ms| runner.end_early(*ms));
    let mut cluster = Cluster {
        system,
        primary: Node(2),
    };
    let interrupt = system.interrupt_ms.map(|ms| (ms, Input::Interrupt));
    let inputs = [(0, cluster.view())].into_iter().chain(interrupt);
    let finished = Toy::default().run(runner, inputs, &mut cluster);
    let realized = finished
        .realized
        .clone()
        .map(|(plan, main_ms)| (unpaced(plan), main_ms));
    (finished.summarize(&Default::default()), realized)
}

fn partitions() -> (Nemesis, perjury_nemesis::Options) {
    let options = perjury_nemesis::Options::new(NODES, 30_000);
    ("partition".parse().expect("known"), options)
}

/// Runs partitions with the default pacing for external systems.
fn partitioned(system: System, seed: u64) -> (Summary, (PacedPlan, u64)) {
    let (nemesis, options) = partitions();
    let pace = Pace {
        reports_leader: system.reports_leader,
        ..Pace::default()
    };
    let paced = paced_plan(&nemesis, &options, pace, &mut stream(seed, "nemesis")).expect("a plan");
    let limit_ms = paced.longest_ms(system.failover.wait_limit_ms(system.reports_leader));
    let (summary, realized) = run(system, paced, limit_ms, seed);
    (summary, realized.expect("the plan has waits"))
}

/// Runs the short partitions that bundled systems get.
fn briefly_partitioned(system: System) -> Summary {
    let (nemesis, options) = partitions();
    let plan = perjury_nemesis::plan(&nemesis, &options, &mut stream(1, "nemesis")).expect("a plan");
    run(system, unpaced(plan), 30_000, 1).0
}

fn without_faults(system: System) -> Summary {
    run(system, PacedPlan::default(), 10_000, 1).0
}

fn a_plan_that_ends_early_completes_its_long_fault_and_is_never_valid() {
    for (asynchronous, expected) in [(true, RunOutcome::Invalid), (false, RunOutcome::Unknown)] {
        let system = System {
            asynchronous,
            early_end_ms: Some(0),
            ..SYNCHRONOUS
        };
        let (summary, (paced, _)) = partitioned(system, 1);
        assert_eq!((summary.outcome, paced.plan.steps.len()), (expected, 2));
    }
    // Without a visible leader, any node may be the one whose isolation loses writes.
    let [whole, asked] = [None, Some(0)].map(|early_end_ms| {
        let system = System {
            reports_leader: false,
            forwards: true,
            early_end_ms,
            failover: Failover::WithinMs(1_000),
            timeout_ms: 600_000,
            ..SYNCHRONOUS
        };
        partitioned(system, 1).1
    });
    assert_eq!(whole, asked);
}

fn default_faults_outlast_every_stock_timeout() {
    let variants = [(true, false), (true, true), (false, false), (false, true)];
    for (seed, (reports_leader, forwards)) in (0..).zip(variants).take(size(1, variants.len())) {
        for (timeout_ms, asynchronous) in [
            (1_000, true),
            (10_000, false),
            (10_000, true),
            (32_000, true),
            (32_000, false),
        ] {
            let system = System {
                timeout_ms,
                asynchronous,
                reports_leader,
                forwards,
                ..SYNCHRONOUS
            };
            let (summary, _) = partitioned(system, seed + timeout_ms);
            let sentence = &summary.findings[0].sentence;
            assert_eq!(
                summary.exit_code,
                u8::from(asynchronous),
                "{system:?}: {sentence} {:?}",
                summary.coverage
            );
            assert_eq!(
                sentence.contains(" lost: "),
                asynchronous,
                "{system:?}: {sentence}"
            );
            let failovers = summary.coverage.failovers.expect("nodes were isolated");
            if reports_leader || !forwards {
                assert!(failovers.observed >= 2, "{system:?}: {failovers:?}");
            }
        }
    }
}

fn a_system_that_fails_over_quickly_gets_a_short_run() {
    let main_ms = |timeout_ms| {
        let system = System {
            timeout_ms,
            ..SYNCHRONOUS
        };
        let (_, (_, main_ms)) = partitioned(system, 1);
        main_ms
    };
    assert!(main_ms(1_000) < 100_000 && main_ms(30_000) > 2 * main_ms(1_000));
}

fn nodes_that_redirect_count_as_recovered() {
    let system = System {
        timeout_ms: 1_000,
        forwards: true,
        redirects: true,
        ..SYNCHRONOUS
    };
    let (summary, (_, main_ms)) = partitioned(system, 1);
    assert_eq!(summary.exit_code, exit::VALID);
    assert!(main_ms < 100_000, "{main_ms} ms");
}

fn the_recorded_plan_repeats_the_run_without_waits() {
    let (first, (recorded, main_ms)) = partitioned(ASYNCHRONOUS, 1);
    assert_eq!(
        recorded.plan.steps.last().map(|step| &step.what),
        Some(&StepKind::Heal)
    );
    let (again, realized) = run(ASYNCHRONOUS, recorded, main_ms, 1);
    assert_eq!((again.exit_code, realized), (exit::VIOLATION, None));
    assert_eq!(again.coverage.leader_changes, first.coverage.leader_changes);
}

fn coverage_is_insufficient_if_faults_end_before_the_system_reacts() {
    let opaque = System {
        reports_leader: false,
        forwards: true,
        ..ASYNCHRONOUS
    };
    let (stated, never) = (Failover::WithinMs(10_000), Failover::Never);
    for (system, gap) in [
        (ASYNCHRONOUS, Some("the leader never changed")),
        (
            System {
                reports_leader: false,
                ..ASYNCHRONOUS
            },
            Some("the leader never changed"),
        ),
        (opaque, Some("did not react to any partition")),
        // For a while only one node accepts writes, which does not make it a leader.
        (
            System {
                booting_ms: 1_500,
                ..opaque
            },
            Some("did not react to any partition"),
        ),
        (
            System {
                failover: stated,
                ..opaque
            },
            Some("to fail over"),
        ),
        (
            System {
                failover: never,
                ..ASYNCHRONOUS
            },
            None,
        ),
        (
            System {
                timeout_ms: 300,
                ..SYNCHRONOUS
            },
            None,
        ),
    ] {
        let summary = briefly_partitioned(system);
        let missing = summary.coverage.missing.concat();
        assert_eq!(
            summary.exit_code,
            gap.map_or(exit::VALID, |_| exit::UNKNOWN),
            "{system:?}: {missing}"
        );
        assert!(
            gap.is_none_or(|gap| missing.contains(gap) && missing.contains("--interval")),
            "{missing}"
        );
    }
}

fn followers_may_reject_requests_but_not_hang() {
    let summary = without_faults(SYNCHRONOUS);
    let adds = summary.coverage.functions["add"];
    assert_eq!(summary.exit_code, exit::VALID, "{summary:?}");
    assert!(adds.ok > 10 * adds.fail, "{adds:?}");
    let summary = without_faults(System {
        hung: Some(Node(3)),
        ..SYNCHRONOUS
    });
    let failure = summary
        .failures
        .first()
        .map(ToString::to_string)
        .unwrap_or_default();
    assert!(failure.ends_with(": n3 (timeout)"), "{summary:?}");
}

fn a_lagging_replica_is_stale_and_one_that_never_catches_up_does_not_converge() {
    for (lag_ms, promise, violated) in [
        (15_000, Promise::Eventual, None),
        (15_000, Promise::Linearizable, Some("freshness")),
        (1_000_000, Promise::Eventual, Some("convergence")),
    ] {
        let summary = without_faults(System {
            lag_ms: Some(lag_ms),
            promise,
            ..SYNCHRONOUS
        });
        let not_valid = summary
            .findings
            .iter()
            .filter(|one| one.verdict != perjury_core::Verdict::Valid);
        let properties: Vec<&str> = not_valid.map(|finding| &*finding.property).collect();
        assert_eq!(properties, Vec::from_iter(violated), "{:?}", summary.findings);
        assert_eq!(summary.exit_code, u8::from(violated.is_some()));
    }
}

fn only_the_first_missed_failover_is_waited_for_in_full() {
    let stuck = System {
        timeout_ms: 10_000_000,
        ..SYNCHRONOUS
    };
    let (_, (PacedPlan { plan, .. }, _)) = partitioned(stuck, 1);
    let is_long = |steps: &&[perjury_nemesis::PlanStep]| steps[1].at_ms - steps[0].at_ms > 20_000;
    assert_eq!(plan.steps.windows(2).filter(is_long).count(), 1);
}

fn a_replica_that_is_still_catching_up_has_not_diverged() {
    let exit_code = |interrupt_ms| {
        let system = System {
            lag_ms: Some(0),
            slowdown: 12,
            interrupt_ms,
            promise: Promise::Eventual,
            ..SYNCHRONOUS
        };
        run(system, PacedPlan::default(), 10_000, 1).0.exit_code
    };
    assert_eq!(
        [None, Some(50_000)].map(exit_code),
        [exit::VALID, exit::INTERRUPTED]
    );
}

fn a_fault_at_the_leader_waits_until_one_is_inferred() {
    let plan = r#"{"steps": [
        {"at_ms": 0, "id": 1, "inject": {"kind": "partition", "shape": {"alone": {"leader": {"otherwise": "n1"}}}}},
        {"at_ms": 3000, "id": 1, "heal": true}]}"#;
    for (forwards, redirects, is_inferred) in [(false, false, true), (true, true, true), (true, false, false)]
    {
        let system = System {
            timeout_ms: 1_000,
            asynchronous: true,
            reports_leader: false,
            awaits_leader: true,
            forwards,
            redirects,
            ..SYNCHRONOUS
        };
        let paced = unpaced(Plan::parse(plan, NODES).expect("a plan"));
        let (summary, realized) = run(system, paced, 3_001, 1);
        let has_gap = summary
            .coverage
            .gap_kinds
            .contains(&perjury_workloads::GapKind::NoLeader);
        let code = if is_inferred {
            exit::VIOLATION
        } else {
            exit::UNKNOWN
        };
        assert_eq!((summary.exit_code, has_gap), (code, !is_inferred), "{system:?}");
        let steps = realized.expect("it waited").0.plan.steps;
        assert_eq!(steps[1].at_ms - steps[0].at_ms, 3_000);
    }
}
