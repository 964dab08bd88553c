//! Converts a simulated run to the form in which it is stored. The `perjury` program uses this too.

use perjury_core::{Finding, Verdict};
use perjury_engine::{Error, ExecutedTest, Result, RunContext, record};
use perjury_nemesis::Node;
use perjury_nemesis::catalogue::TRAITORS;
use perjury_results::{INVARIANTS, MutantSeen, TestRecord, TracedStep, ViolationRecord};
use perjury_simulator::counterexample::prove_violation;
use perjury_simulator::run::RunFn;
use perjury_simulator::{
    Comparison, ExpectedOutcome, Outcome, ReplayCase, RunOptions, Setup, TranscriptLine, Violation,
};
use perjury_systems::invariants::InvariantViolation;
use perjury_systems::observation::Observation;

/// The file in a simulated run's folder that has everything that the run depends on.
pub const PLAN: &str = "plan.json";

/// The number of events before an invariant violation from which its counterexample is selected.
const MAX_TRACE_EVENTS: u64 = 50_000;

/// What each node observed, with the time.
pub type Observations = Vec<(u64, Node, Observation)>;

/// Simulates a run, and compares it with what its file expects.
///
/// # Errors
/// If the setup cannot be run.
pub fn simulate(
    run: &RunFn<'_>,
    case: ReplayCase,
    context: &mut RunContext<'_>,
) -> Result<(ExecutedTest, Comparison, Observations)> {
    let outcome = run(&case.setup, &run_options(&case)).map_err(Error::usage)?;
    convert(outcome, Some(run), case, context)
}

/// The options of a run that is to be stored.
pub(crate) fn run_options(case: &ReplayCase) -> RunOptions {
    RunOptions {
        notices: true,
        messages: true,
        ..case.run_options()
    }
}

/// Converts an outcome. `run` is `None` if the run cannot be repeated.
pub(crate) fn convert(
    mut outcome: Outcome,
    run: Option<&RunFn<'_>>,
    mut case: ReplayCase,
    context: &mut RunContext<'_>,
) -> Result<(ExecutedTest, Comparison, Observations)> {
    let (events, wanted) = (context.events, run_options(&case));
    // The engine rechecks the history with the requested budget, and finds system failures in `finished`.
    let ends_run =
        |violation: &&Violation| !matches!(violation, Violation::History(_) | Violation::System(_));
    let violation = outcome.violations.iter().find(ends_run).cloned();
    let invariant_violation = violation.as_ref().and_then(Violation::invariant_violation);
    let cut_short = outcome.finished.interrupted;
    let compared = match cut_short {
        true => Comparison::Nothing,
        false => case.compare(&outcome).map_err(Error::usage)?,
    };
    // A full replay would not match an interrupted run.
    case.expected = (!cut_short).then(|| ExpectedOutcome::of(&outcome));
    case.version = env!("CARGO_PKG_VERSION").to_owned();
    events.note(format_args!(
        "{} events in {:.1} s of virtual time{}, trace hash {:016x}",
        outcome.events,
        outcome.virtual_ns as f64 / 1e9,
        if invariant_violation.is_some() {
            " until an invariant was violated"
        } else {
            ""
        },
        outcome.hash
    ));
    let setup = &case.setup;
    let mut evidence = violation.as_ref().map(|violation| ViolationRecord {
        property: property_of(violation),
        at: outcome.virtual_ns,
        steps: Vec::new(),
    });
    if let (Some(invariant_violation), Some(evidence)) = (invariant_violation, &mut evidence) {
        // The violation ended the run before clients could see its effects. Rerun without invariants to show them, with
        // a transcript of the preceding events.
        let from = match invariant_violation.subject {
            // A transaction that is incomplete at the end may have begun at any time.
            Some(_) => 0,
            None => outcome.events.saturating_sub(MAX_TRACE_EVENTS),
        };
        let wanted = RunOptions {
            invariants: false,
            transcript: Some((from, outcome.events + 1)),
            ..wanted
        };
        // Past the violation a node may block, which must not hide it.
        outcome = run.and_then(|run| run(setup, &wanted).ok()).unwrap_or(outcome);
        evidence.steps = proving_steps(&outcome.transcript, invariant_violation);
    }
    outcome.notices.iter().for_each(|notice| context.notice(notice));
    let anomaly = violation
        .as_ref()
        .map(|violation| violation.to_anomaly(property_of(violation)));
    let method = "after every step";
    let more = Vec::from_iter(match evidence.as_ref().zip(violation) {
        Some((evidence, violation)) => Some(perjury_results::invariant_finding(evidence, &violation, method)),
        None => case.invariants.then(|| {
            let sentence = describe_unbroken(outcome.events, "events", outcome.measurements.as_deref());
            Finding::new(INVARIANTS, Verdict::Valid, sentence, method)
        }),
    });
    let node_seconds = f64::from(setup.options.nodes) * outcome.virtual_ns as f64 / 1e9;
    if !outcome.observations.is_empty() {
        events.note(format_args!(
            "each node sent {:.1} messages per second on average",
            outcome.packets.0 as f64 / node_seconds
        ));
    }
    let mut finished = outcome.finished;
    finished.checked = more.into();
    finished.checked.anomalies.extend(anomaly);
    finished.invariant_violation = evidence;
    finished.mutant = setup.mutant.is_some().then_some(MutantSeen {
        reached: outcome.mutant.reached,
        differed: outcome.mutant.differed,
    });
    let executed = ExecutedTest {
        messages: outcome.messages,
        files: vec![(PLAN, serialize_case(&case)?)],
        ..ExecutedTest::of(finished)
    };
    Ok((executed, compared, outcome.observations))
}

/// A case that has not been run yet.
pub fn new_case(setup: Setup, invariants: bool) -> ReplayCase {
    ReplayCase {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        invariants,
        setup,
        expected: None,
        story: Vec::new(),
    }
}

/// The content of a run's file.
///
/// # Errors
/// If it cannot be written as JSON.
pub fn serialize_case(case: &ReplayCase) -> Result<Vec<u8>> {
    let mut json = serde_json::to_vec_pretty(case).map_err(Error::harness)?;
    json.push(b'\n');
    Ok(json)
}

/// The record of a run that begins now; `command` runs it again.
pub fn from_setup(setup: &Setup, name: &str, environment: &str, command: String) -> TestRecord {
    let Setup {
        system,
        options,
        workload,
        ..
    } = setup;
    let mut kinds = setup.plan.kinds();
    kinds.extend((!setup.traitors.is_empty()).then_some(TRAITORS));
    let traitors = setup.traitors.iter();
    TestRecord {
        name: name.to_owned(),
        system: system.clone(),
        workload: workload.name.clone(),
        nemesis: kinds.into_iter().map(str::to_owned).collect(),
        environment: environment.to_owned(),
        nodes: options.nodes,
        concurrency: options.concurrency,
        rate: options.rate,
        keys: workload.keys.unwrap_or(0),
        values: workload.values.map(u64::from),
        txn_length: workload.txn_length,
        reads: workload.reads,
        expected: workload.expect,
        isolation: workload.isolation.clone(),
        time_limit_ms: options.time_limit_ms,
        request_timeout_ms: options.request_timeout_ms,
        recovery_limit_ms: options.recovery_limit_ms,
        stop_on_violation: options.stop_on_violation,
        mutant: setup.mutant.as_ref().map(|mutant| format!("{system}/{mutant}")),
        settings: setup.asked_settings(),
        plan: setup.plan.clone(),
        traitors: traitors
            .map(|(node, lie)| (Node(node.0), lie.to_string()))
            .collect(),
        command,
        ..record::begin(options.seed)
    }
}

/// Reports that no invariant was violated, with any measurements.
pub fn describe_unbroken(count: u64, of: &str, measured: Option<&str>) -> String {
    let measured = measured
        .map(|sentence| format!(" {sentence}"))
        .unwrap_or_default();
    format!("No protocol invariant was violated in {count} {of}.{measured}")
}

/// The steps that prove an invariant violation, in the form stored with the run.
pub fn proving_steps(lines: &[TranscriptLine], invariant_violation: &InvariantViolation) -> Vec<TracedStep> {
    let steps = prove_violation(lines, invariant_violation).into_iter();
    steps
        .map(|step| TracedStep {
            at: step.at_ns,
            text: step.text,
        })
        .collect()
}

/// All invariants of a protocol are one property of a verdict.
pub fn property_of(violation: &Violation) -> String {
    violation
        .invariant_violation()
        .map_or_else(|| violation.property(), |_| INVARIANTS.to_owned())
}
