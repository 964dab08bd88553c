//! Storing, replaying and shrinking a failed run, and estimating when its failure became inevitable.

use perjury_runner::Options;
use perjury_simulator::{
    Campaign, Comparison, ExpectedOutcome, FailedRun, LikelihoodOptions, ReplayCase, Setup, ShrinkBudget,
    Swarm, hunt, likelihood, run, shrink, story,
};

use crate::size::size;

tests! {
    []: stored_case_replays_identically_and_divergence_is_located,
        shrunk_run_has_a_short_script_and_counterexample,
        safety_violations_shrink_to_scripts,
        interrupted_shrink_returns_the_smallest_run_so_far,
        likelihood_reaches_one_at_the_violation;
}

fn found(mutant: &str) -> FailedRun {
    let mutants = perjury_systems::raft::MUTANTS;
    let info = mutants
        .iter()
        .find(|one| one.name == mutant)
        .expect("a known mutant");
    let campaign = Campaign {
        swarm: Swarm::for_mutant(Setup::new("raft", "cas", Options::default()), info),
        first_seed: 1,
        runs: 200,
        jobs: 2,
        keep_going: false,
        invariants: true,
    };
    let tally = hunt(&campaign, &|| false, &mut |_| {}).expect("a valid setup");
    tally.found.into_iter().next().expect("it is found")
}

fn case_of(found: &FailedRun) -> ReplayCase {
    let mut case = ReplayCase {
        version: "1".to_owned(),
        invariants: true,
        setup: found.setup.clone(),
        expected: None,
        story: Vec::new(),
    };
    let outcome = run(&case.setup, &case.run_options()).expect("a valid setup");
    assert_eq!(
        outcome.hash, found.hash,
        "run options do not change the trace hash"
    );
    case.expected = Some(ExpectedOutcome::of(&outcome));
    case
}

fn stored_case_replays_identically_and_divergence_is_located() {
    let case = case_of(&found("raft/term-not-durable"));
    let file = serde_json::to_string(&case).expect("JSON");
    let mut read: ReplayCase = serde_json::from_str(&file).expect("the same");
    assert_eq!(read, case);
    let outcome = run(&read.setup, &read.run_options()).expect("a valid setup");
    assert_eq!(read.compare(&outcome), Ok(Comparison::Identical));
    read.setup.noise = Some(read.setup.noise_seed() + 1);
    let other = run(&read.setup, &read.run_options()).expect("a valid setup");
    let Ok(Comparison::Different {
        event: Some(event),
        now,
    }) = read.compare(&other)
    else {
        panic!("a different scheduling seed must change the run");
    };
    assert!(event >= 1 && !now.is_empty(), "event {event}: {now:?}");
    // With only the trace hash, the first differing event is unknown.
    read.expected.as_mut().expect("it was run").steps.clear();
    assert_eq!(
        read.compare(&other),
        Ok(Comparison::Different {
            event: None,
            now: Vec::new()
        })
    );
}

fn shrunk_run_has_a_short_script_and_counterexample() {
    let found = found("raft/term-not-durable");
    let small = shrink(
        &found.setup,
        true,
        ShrinkBudget::default(),
        &|| false,
        &mut |_, _| {},
    )
    .expect("a valid setup")
    .expect("it fails");
    assert_eq!(small.property, found.property());
    let script = small.setup.script.as_ref().expect("a script");
    assert!(
        small.size.actions <= 5 && script.deliveries.len() <= 25,
        "{:?}",
        small.size
    );
    assert_eq!(
        script.deliveries.len() as u64,
        small.size.delivered,
        "every scripted delivery takes effect"
    );
    let sentences = story(&small.setup, true, 400).expect("a valid setup");
    assert!(sentences.len() < 100, "{sentences:?}");
    assert!(
        sentences.iter().any(|sentence| sentence.text.contains("voted")),
        "{sentences:?}"
    );
    // Shrinking again does not make the run larger.
    let again = shrink(
        &small.setup,
        true,
        ShrinkBudget::default(),
        &|| false,
        &mut |_, _| {},
    )
    .expect("a valid setup")
    .expect("it fails");
    assert!(again.size.delivered <= small.size.delivered && again.size.actions <= small.size.actions);
}

/// Covers violations at the instant a timer fires or an fsync returns, and those that need the quorum trial's requests.
fn safety_violations_shrink_to_scripts() {
    let budget = ShrinkBudget {
        events: size(20_000, 200_000),
        noises: 0,
    };
    for mutant in crate::simulator::campaigns::first(
        1,
        [
            "raft/apply-uncommitted",
            "raft/leader-counts-unsynced-self",
            "raft/prev-log-index-only",
            "raft/overwrite-without-truncating-tail",
        ],
    ) {
        let found = found(mutant);
        let small = shrink(&found.setup, true, budget, &|| false, &mut |_, _| {})
            .expect("a valid setup")
            .expect("it fails");
        assert!(small.setup.script.is_some(), "{mutant}: {}", small.property);
    }
}

fn interrupted_shrink_returns_the_smallest_run_so_far() {
    let found = found("raft/term-not-durable");
    let runs = std::cell::Cell::new(0);
    let stop = || {
        runs.set(runs.get() + 1);
        runs.get() > 30
    };
    let small = shrink(&found.setup, true, ShrinkBudget::default(), &stop, &mut |_, _| {})
        .expect("a valid setup")
        .expect("it fails");
    assert!(small.runs <= 32, "{}", small.runs);
    let again = run(&small.setup, &perjury_simulator::RunOptions::default()).expect("a valid setup");
    assert_eq!(
        again
            .violations
            .first()
            .map(perjury_simulator::Violation::property),
        Some(small.property)
    );
}

fn likelihood_reaches_one_at_the_violation() {
    let found = found("raft/term-not-durable");
    let estimate = LikelihoodOptions {
        moments: 4,
        branches: 5,
    };
    let known = likelihood(&found.setup, true, estimate, &|| false)
        .expect("a valid setup")
        .expect("it fails");
    assert_eq!(known.property, found.property());
    assert!(known.moments.is_sorted_by_key(|moment| moment.event));
    let last = known.moments.last().expect("there are moments");
    assert_eq!(
        (last.event, last.failed),
        (found.events, 5),
        "every branch after the violation fails"
    );
    assert_eq!(
        known.events_between.is_empty(),
        known.decisive.is_none(),
        "{known:?}"
    );
    let correct = Setup {
        mutant: None,
        ..found.setup
    };
    assert_eq!(likelihood(&correct, true, estimate, &|| false), Ok(None));
}
