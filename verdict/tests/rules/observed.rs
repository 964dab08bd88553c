//! Observations for the tests of the rules. `harness/tests/conformance/excuses` uses them too.

use perjury_core::{Finding, Verdict, Witness};
use perjury_nemesis::Node;
use perjury_verdict::requests::{Contact, Ending, Exchange, Stage};
use perjury_verdict::{
    Circumstance, DiskConflict, DiskConflictKind, Failure, HarnessError, HarnessErrorKind, Incident,
    Observations, Summary, decide, output,
};
use serde_json::json;

pub const LIMIT_MS: u64 = 10_000;
pub const LIMIT_NS: u64 = LIMIT_MS * 1_000_000;

pub type Change = fn(&mut Observations);

/// Adds 100 requests with the same outcome, spread over a stage.
pub fn add(run: &mut Observations, stage: Stage, node: u16, ending: Ending) {
    let is_probe = matches!(stage, Stage::Recovery | Stage::Control);
    run.requests.exchanges.push(Exchange {
        stage,
        node: Node(node),
        responder: None,
        f: (!is_probe).then(|| "read".to_owned()),
        variant: 0,
        is_refused: false,
        is_declined: false,
        lacks_status: false,
        is_known_size: true,
        ending,
        contact: Contact::Responded,
        error: "500".to_owned(),
        count: 100,
        first_at: 0,
        last_at: LIMIT_NS,
        fastest_ns: 1_000,
    });
}

/// Two nodes that recovered.
pub fn healthy() -> Observations {
    let fields = json!({
        "test": {"nodes": 2, "is_external": true, "recovery_limit_ms": LIMIT_MS},
        "recovery": [{"node": "n1", "after": 1, "evidence": "served"}, {"node": "n2", "after": 1, "evidence": "served"}],
        "has_final_reads": true, "tried_write": true, "accepted_write": true,
    });
    let mut stored = json!(Observations::default());
    for (name, value) in fields.as_object().unwrap() {
        stored[name] = value.clone();
    }
    let mut run = serde_json::from_value(stored).unwrap();
    for stage in [Stage::Main, Stage::Recovery, Stage::FinalRead, Stage::LastWrite] {
        for node in [1, 2] {
            add(&mut run, stage, node, Ending::Ok);
        }
    }
    run
}

pub fn of(run: &mut Observations, stage: Stage) -> impl Iterator<Item = &mut Exchange> {
    run.requests
        .exchanges
        .iter_mut()
        .filter(move |one| one.stage == stage)
}

/// Makes the requests of a stage fail at the nodes from `first` on.
pub fn fail(run: &mut Observations, stage: Stage, first: u16) {
    of(run, stage)
        .filter(|one| one.node.0 >= first)
        .for_each(|one| one.ending = Ending::Info);
}

pub fn crash(run: &mut Observations) {
    run.failures.push(Failure::NodeDied {
        node: Node(1),
        at: 1,
        reason: String::new(),
    });
}

pub fn probe(run: &mut Observations) {
    fail(run, Stage::Recovery, 2);
    run.failures.push(Failure::DidNotRecover {
        nodes: vec![(Node(2), String::new())],
        limit_ms: LIMIT_MS,
    });
}

pub fn reads(run: &mut Observations) {
    fail(run, Stage::FinalRead, 1);
    run.failures.push(Failure::FinalReadsFailed {
        reads: 1,
        limit_ms: LIMIT_MS,
        error: String::new(),
    });
}

pub fn violate(run: &mut Observations, property: &str) {
    let finding = Finding::new(property, Verdict::Invalid, "Violated.".to_owned(), "");
    let witness = Witness::from_story(vec!["n2 lacks 7.".to_owned()]);
    run.checked.findings.push(finding.with_evidence(1, vec![witness]));
}

pub fn anomaly(run: &mut Observations) {
    violate(run, "durability");
}

pub fn divergence(run: &mut Observations) {
    violate(run, "convergence");
}

pub fn disk_error(run: &mut Observations) {
    run.harness_errors
        .push(HarnessError::new(HarnessErrorKind::DiskFailed, "EMFILE"));
}

pub fn conflict(run: &mut Observations, kind: DiskConflictKind) {
    let message = String::new();
    run.disk_conflicts.push(DiskConflict { kind, message });
}

/// The observations after these changes, as they are read from their file.
pub fn observe(changes: &[Change]) -> Observations {
    let mut run = healthy();
    changes.iter().for_each(|change| change(&mut run));
    serde_json::from_str(&serde_json::to_string(&run).unwrap()).unwrap()
}

pub fn verdict_of(run: &Observations) -> Summary {
    decide(
        run,
        vec![Finding::new("set", Verdict::Valid, String::new(), "")].into(),
    )
}

/// Adds an incident: n1 exited in this way.
pub fn exit_incident(run: &mut Observations, circumstance: Circumstance, ending: output::Ending) {
    let exit = output::Exit {
        node: Node(1),
        program: "n1".to_owned(),
        name: output::CrashName::of(&ending, "", ""),
        is_memory_fault: ending.is_memory_fault(""),
        log_start: None,
        ending,
    };
    run.incidents
        .push(Incident::of_exit(circumstance, &exit, 1, String::new()));
}
