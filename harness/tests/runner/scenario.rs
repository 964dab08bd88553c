//! An external cluster of three nodes in virtual time. n2 is paused from 1 s to 2 s.

use std::ops::Range;

use perjury_core::{Finding, Value, Verdict};
use perjury_nemesis::Plan;
use perjury_runner::{
    Answer, Attempt, DRIVER_TIMEOUT, External, Failover, FinishedTest, Input, Options, Receipt, Runner,
    Summary,
};
use perjury_verdict::requests::Contact;
use perjury_workloads::GapKind;
use perjury_workloads::scan::{Claim, Feature, ScanWorkload};

use super::answers::success;
use super::store::Store;
use super::toy::{MS, Toy};

pub const END_MS: u64 = 6_000;

/// What the driver reports, and after how many milliseconds.
pub type Response = (Answer, Receipt, u64);

/// The response of a driver that reports only the answer, without delay.
pub fn plain(answer: Answer) -> Response {
    (answer, Receipt::default(), 1)
}

pub struct Scenario {
    pub workload: &'static str,
    pub external: External,
    pub targets: &'static str,
    pub heal_ms: u64,
    /// Inputs of the environment, with their times in milliseconds.
    pub inputs: Vec<(u64, Input)>,
    /// The interval in which the control node is stalled.
    pub stall_ms: Range<u64>,
    /// Register reads return nil until this time.
    pub empty_until_ms: u64,
}

impl Default for Scenario {
    fn default() -> Self {
        Scenario {
            workload: "register",
            external: External {
                failover: Failover::Never,
                ..External::default()
            },
            targets: r#""n2""#,
            heal_ms: 2_000,
            inputs: Vec::new(),
            stall_ms: 0..0,
            empty_until_ms: 0,
        }
    }
}

impl Scenario {
    pub fn of(workload: &'static str) -> Self {
        Scenario {
            workload,
            ..Scenario::default()
        }
    }

    /// `error` gets the time in milliseconds, and returns the response to a request that does not succeed.
    pub fn run(self, error: impl Fn(u64, &Attempt) -> Option<Answer>) -> FinishedTest {
        self.run_with(|now_ms, attempt| {
            let answer = error(now_ms, attempt).unwrap_or_else(success);
            let contact = match &answer {
                Answer::Unknown { error } if &**error == DRIVER_TIMEOUT => Contact::DriverSilent,
                Answer::Unknown { error } if &**error == "timeout" => Contact::NoResponse,
                _ => Contact::Responded,
            };
            let receipt = Receipt {
                contact,
                ..Receipt::default()
            };
            (answer, receipt, 1)
        })
    }

    /// Successful reads get fixed values, so the history is not worth checking. Only the updates after the main phase are kept.
    pub fn run_with(self, respond: impl Fn(u64, &Attempt) -> Response) -> FinishedTest {
        let (has_data, empty_until_ms) = (matches!(self.workload, "register" | "scan"), self.empty_until_ms);
        self.run_on_store(|now_ms, attempt, store| {
            let (mut response, call) = (respond(now_ms, attempt), &attempt.call);
            if let Answer::Ok { value, .. } = &mut response.0 {
                match call.f.name() {
                    "dequeue" if now_ms < 500 => *value = Value::Int(1),
                    _ if !has_data || call.writes() || now_ms < empty_until_ms => {}
                    "scan" => *value = vec![Value::Text(format!("{}0", call.key).into())].into(),
                    _ => *value = Value::Int(1),
                }
                let is_kept =
                    call.writes() || call.f.name() == "txn" || !store.versions(&call.key).is_empty();
                match call.f.name() {
                    _ if now_ms <= END_MS || !is_kept => {}
                    "delete_range" => store.truncate(0),
                    "scan" | "acquire" | "release" => {}
                    _ => {
                        if let Answer::Ok { value: result, .. } = store.apply(now_ms * MS, call) {
                            *value = result;
                        }
                    }
                }
            }
            response
        })
    }

    pub fn run_on_store(self, respond: impl Fn(u64, &Attempt, &mut Store) -> Response) -> FinishedTest {
        let plan = format!(
            r#"{{"steps": [{{"at_ms": 1000, "id": 1, "inject": {{"kind": "pause", "target": {{"nodes": [{}]}}}}}},
            {{"at_ms": {}, "id": 1, "heal": true}}]}}"#,
            self.targets, self.heal_ms
        );
        let options = Options {
            nodes: 3,
            rate: 100.0,
            time_limit_ms: END_MS,
            recovery_limit_ms: 5_000,
            request_timeout_ms: 200,
            once: true,
            checks_writes: true,
            external: Some(self.external),
            ..Options::default()
        };
        let workload = match self.workload {
            "scan" => Box::new(ScanWorkload::new(
                Claim::PerKey,
                [Feature::DeleteRange].into(),
                [].into(),
                &Default::default(),
            )),
            name => perjury_workloads::build(name, &Default::default()).expect("a workload"),
        };
        let runner =
            Runner::new(options, workload, Plan::parse(&plan, 3).expect("a plan")).expect("valid options");
        let mut serve = |toy: &mut Toy, attempt: Attempt| {
            let (answer, receipt, took_ms) = respond(toy.now_ns / MS, &attempt, &mut toy.store);
            toy.report(took_ms * MS, &attempt, answer, receipt);
        };
        let mut toy = Toy::default();
        toy.stall_ms = self.stall_ms;
        let mut finished = toy.run(runner, self.inputs, &mut serve);
        finished.measure_outage();
        finished
    }
}

/// The verdict if the history is valid.
pub fn verdict_of(finished: &FinishedTest) -> Summary {
    perjury_verdict::decide(
        finished,
        vec![Finding::new("history", Verdict::Valid, String::new(), "")].into(),
    )
}

#[track_caller]
pub fn assert_only_gap(finished: &FinishedTest, kind: GapKind) {
    let finished = verdict_of(finished);
    assert_eq!(finished.failures, []);
    assert!(
        finished.coverage.gap_kinds.iter().all(|one| *one == kind) && !finished.coverage.gap_kinds.is_empty(),
        "{finished:?}"
    );
}
