//! The commands that rely on a deterministic simulation: `explore`, `play`, `hunt`, `replay`, `shrink` and others.

use super::{assert_contains, rejects};
use crate::framework::{Sandbox, USAGE};

tests! {
    []: a_replay_checks_the_same_guarantee,
        the_memory_system_has_one_node,
        explore_reports_completeness_and_violations,
        a_scripted_schedule_detects_its_mutant,
        proof_of_work_agrees_with_the_formula,
        a_black_box_replay_does_not_report_unchecked_invariants,
        a_failure_is_replayed_bit_for_bit_from_a_run_a_seed_or_a_file_and_shrinks;
}

fn explore_reports_completeness_and_violations(sandbox: &Sandbox) {
    let explore = |options: &str, exit| {
        let line = format!("explore --nodes 2 --operations write {options}");
        sandbox.expect(&line, exit, &[])
    };
    let complete = explore("", 0).stdout;
    assert_contains(&complete, &["every state within the bounds was visited"]);
    let partial = explore("--max-states 10 --elections 3", 2).stdout;
    assert_contains(&partial, &["not every state was visited"]);
    let broken = explore("--mutant raft/vote-not-durable --crashes 1 --json", 1);
    assert_eq!(broken.json()["violation"]["property"], "R-I7");
    rejects("explore --set prevote=on", &["does not model time"]);
    rejects("explore --nodes 9", &["1..=5"]);
    rejects("explore --operations delete", &["append"]);
}

fn a_scripted_schedule_detects_its_mutant(sandbox: &Sandbox) {
    sandbox.expect("play figure-8", 0, &[]);
    sandbox.expect("play figure-8 --mutant raft/commit-old-term-by-count", 1, &[]);
}

fn proof_of_work_agrees_with_the_formula(sandbox: &Sandbox) {
    sandbox.expect(
        "proof-of-work --shares 30 --runs 2000 --seed 1 --picture a.svg",
        0,
        &[],
    );
    assert_contains(&sandbox.read("a.svg"), &["<svg"]);
}

fn a_black_box_replay_does_not_report_unchecked_invariants(sandbox: &Sandbox) {
    sandbox.expect("test --env sim -t 2s --seed 1 --store runs", 0, &[]);
    let mut case = sandbox.read_json("runs/latest/plan.json");
    for invariants in [true, false] {
        case["invariants"] = invariants.into();
        sandbox.write("case.json", case.to_string());
        let verdict = sandbox.run("replay case.json --json").stdout;
        assert_contains(&verdict, &["linearizability"]);
        assert_eq!(verdict.contains("protocol invariants"), invariants, "{verdict}");
    }
}

fn a_failure_is_replayed_bit_for_bit_from_a_run_a_seed_or_a_file_and_shrinks(sandbox: &Sandbox) {
    let elsewhere = &Sandbox::new();
    let expect_identical = |sandbox: &Sandbox, source: &str| {
        let replayed = sandbox.expect(&format!("replay {source}"), 1, &[]);
        assert_contains(&replayed.stderr, &["bit-identical"]);
    };
    let hunt = "hunt --mutant term-not-durable --seed 1 --runs 100 --json";
    let hunted = sandbox.expect(hunt, 1, &[]).json();
    let found = &hunted["found"][0];
    let [run, rerun, hash] = ["run", "again", "hash"].map(|field| found[field].as_str().expect(field));
    expect_identical(sandbox, run);
    let (_, seed) = rerun.split_once("replay ").expect("it replays");
    expect_identical(elsewhere, seed);
    let other = elsewhere.run(&format!("replay {}", seed.replace(hash, "0123456789abcdef")));
    assert_contains(&other.stderr, &["NOT the same run"]);

    let small = elsewhere.path("small.json");
    let shrink = format!("shrink {run} --output '{}'", small.display());
    assert_contains(&sandbox.expect(&shrink, 0, &[]).stdout, &["voted"]);
    expect_identical(elsewhere, "small.json");
    elsewhere.expect("test --plan small.json --env sim", 1, &[]);
    // Real processes reproduce the failure in lockstep.
    let lockstep = elsewhere.expect("test --plan small.json", 1, &[]);
    assert_contains(&lockstep.stderr, &["steps, all as in the simulation"]);
    assert_contains(&lockstep.stdout, &["R-I7"]);

    let likelihood = |options: &str| sandbox.run(&format!("likelihood {run} {options}"));
    let estimate = likelihood("--moments 2 --branches 3 --json").json();
    let moments = estimate["moments"].as_array().expect("moments");
    let last = moments.last().expect("a moment");
    assert_eq!([&last["failed"], &last["branches"]], [3, 3]);
    let printed = likelihood("--moments 1 --branches 1").stdout;
    let mut lines = printed.lines();
    let report = lines.find_map(|line| line.strip_prefix("chart added to "));
    let report = sandbox.read(report.expect("a report"));
    assert_contains(&report, &["Probability of the failure"]);

    // A corrupt plan is rejected with the line number.
    let plan = elsewhere.read("small.json");
    let damaged = plan.replacen("\"setup\": {", "\"setup\": {\n\"nonsense\": 1,", 1);
    let index = damaged.lines().position(|line| line.contains("nonsense"));
    let line = format!("line {}", index.expect("it is there") + 1);
    elsewhere.write("damaged.json", damaged);
    for command in ["replay", "test --plan", "shrink"] {
        let rejected = elsewhere.expect(&format!("{command} damaged.json"), USAGE, &[]);
        assert_contains(&rejected.stderr, &["damaged.json", &line]);
    }
}

fn a_replay_checks_the_same_guarantee(sandbox: &Sandbox) {
    let test = "test --env sim --system nwr --n 3 --w 1 --r 1 -n partition --expect regular -t 10s --seed 11";
    sandbox.expect(test, 1, &[]);
    sandbox.expect("replay results/runs/latest/plan.json", 1, &["bit-identical"]);
}

fn the_memory_system_has_one_node(sandbox: &Sandbox) {
    sandbox.expect("test --system memory -t 1s", 0, &[]);
    sandbox.expect(
        "test --system memory --nodes 3",
        crate::framework::USAGE,
        &["single node"],
    );
}
