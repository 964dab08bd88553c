//! A failure that has yet to pass the rules, and the requests that are its evidence.

use perjury_core::Finding;
use perjury_nemesis::Node;
use perjury_workloads::{Anomaly, AnomalyKind};

use crate::data::REPLICA_STATE;
use crate::failure::Failure;
use crate::incident::{DoubtKind, Incident};
use crate::observations::Observations;
use crate::record::SystemFailureKind;
use crate::requests::{Contact, Ending, Exchange, Requests, Stage};
use crate::traces::INVARIANTS;

/// The properties that rest on a deadline.
const TIMED_PROPERTIES: [&str; 3] = ["convergence", REPLICA_STATE, "failure detection"];

/// The classes of failures that a rule can cover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    /// A violation that needs no deadline. Only damage that the harness did to the data can explain it.
    Anomaly,
    Crash,
    /// A log line, an assertion or an invariant.
    Output,
    /// The cluster did not become available, or a node did not rejoin it or become ready.
    NotReady,
    Probe,
    FinalReads,
    LastWrite,
    Degraded,
    Request,
    Outage,
    Divergence,
    HarnessTimeout,
}

impl Class {
    pub fn of_finding(finding: &Finding, anomalies: &[Anomaly]) -> Class {
        let all_are = |kind| !anomalies.is_empty() && anomalies.iter().all(|one| one.kind == kind);
        if TIMED_PROPERTIES.contains(&&*finding.property) || all_are(AnomalyKind::Divergence) {
            return Class::Divergence;
        }
        let is_output = all_are(AnomalyKind::LogMatch) || all_are(AnomalyKind::FailedAssertion);
        match is_output || finding.property == INVARIANTS {
            true => Class::Output,
            false => Class::Anomaly,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Class::Anomaly => "anomaly",
            Class::Crash => "crash",
            Class::Output => "output",
            Class::NotReady => "not ready",
            Class::Probe => "probe",
            Class::FinalReads => "final reads",
            Class::LastWrite => "last write",
            Class::Degraded => "degraded",
            Class::Request => "request",
            Class::Outage => "outage",
            Class::Divergence => "divergence",
            Class::HarnessTimeout => "harness timeout",
        }
    }
}

pub(crate) struct Suspect<'a> {
    pub run: &'a Observations,
    pub class: Class,
    pub failure: Option<&'a Failure>,
    pub incident: Option<&'a Incident>,
    /// The node that did not recover. Each is a suspect of its own.
    pub node: Option<Node>,
    /// The requests that failed while the deadline ran, at all nodes.
    pub attempts: Vec<&'a Exchange>,
    /// Whether it is a violation that rests on responses of an unusual form.
    pub has_unusual_responses: bool,
}

impl<'a> Suspect<'a> {
    pub fn new(run: &'a Observations, class: Class) -> Self {
        Suspect {
            run,
            class,
            failure: None,
            incident: None,
            node: None,
            attempts: Vec::new(),
            has_unusual_responses: false,
        }
    }

    pub fn of_incident(run: &'a Observations, incident: &'a Incident) -> Self {
        let class = match (
            &incident.finding,
            incident.failure.as_ref().and_then(|one| one.kind),
        ) {
            (Some(finding), _) => Class::of_finding(finding, &incident.anomalies),
            (_, Some(SystemFailureKind::Crash)) => Class::Crash,
            (_, Some(SystemFailureKind::Other)) => Class::Request,
            _ => Class::NotReady,
        };
        Suspect {
            incident: Some(incident),
            ..Suspect::new(run, class)
        }
    }

    pub fn of_failure(run: &'a Observations, failure: &'a Failure, node: Option<Node>) -> Self {
        let (class, stage) = match failure {
            Failure::NodeDied { .. } => (Class::Crash, None),
            Failure::DidNotRecover { .. } if node.is_some_and(|node| !run.unready.contains(&node)) => {
                (Class::Probe, Some(Stage::Recovery))
            }
            Failure::DidNotRecover { .. } | Failure::NeverServed { .. } | Failure::DidNotRejoin { .. } => {
                (Class::NotReady, None)
            }
            Failure::FinalReadsFailed { .. } => (Class::FinalReads, Some(Stage::FinalRead)),
            Failure::NoWriteAccepted { .. } => (Class::LastWrite, Some(Stage::LastWrite)),
            Failure::Degraded { .. } => (Class::Degraded, Some(Stage::Comparison)),
            Failure::Outage { .. } => (Class::Outage, None),
        };
        let mut attempts = stage
            .map(|stage| failed_attempts(&run.requests, stage))
            .unwrap_or_default();
        if let Failure::Degraded { node, f, .. } = failure {
            attempts.retain(|one| one.f.as_ref() == Some(f) && node.is_none_or(|node| node == one.node));
        }
        Suspect {
            failure: Some(failure),
            node,
            attempts,
            ..Suspect::new(run, class)
        }
    }

    /// The message of the run's doubt of this kind, if it has one.
    pub fn doubt(&self, kind: DoubtKind) -> Option<String> {
        let doubt = self.run.doubts.iter().find(|one| one.kind == kind)?;
        Some(doubt.message.clone())
    }

    /// The last attempt at each node.
    pub fn last_attempts(&self) -> impl Iterator<Item = &'a Exchange> {
        self.attempts.iter().copied().filter(|one| {
            let mut others = self.attempts.iter();
            !others.any(|other| other.node == one.node && other.last_at > one.last_at)
        })
    }

    /// The last attempts at the suspected node, or at all nodes if the whole cluster is suspected.
    pub fn own_attempts(&self) -> impl Iterator<Item = &'a Exchange> {
        self.last_attempts()
            .filter(|one| self.node.is_none_or(|node| node == one.node))
    }

    /// Whether there are such attempts, and all satisfy a condition.
    pub fn all_attempts(&self, holds: impl Fn(&Exchange) -> bool) -> bool {
        self.own_attempts().next().is_some() && self.own_attempts().all(holds)
    }

    /// The errors that a node gave at once, for at least half of the limit, while it served other reads. Slowness cannot
    /// explain them.
    pub fn lasting_errors(&self) -> impl Iterator<Item = &'a Exchange> {
        let half_ns = self.run.test.recovery_limit_ms.saturating_mul(500_000);
        self.attempts.iter().copied().filter(move |one| {
            let middle = one.first_at.saturating_add(half_ns);
            let mut controls = self
                .run
                .requests
                .of(Stage::Control)
                .filter(|probe| probe.node == one.node);
            one.contact == Contact::Responded
                && one.is_prompt()
                && one.last_at >= middle
                && !controls.clone().any(Exchange::may_be_rejection)
                && controls.any(|probe| probe.ending == Ending::Ok && probe.last_at >= middle)
        })
    }
}

/// The failed requests of a stage that no success has made up for.
fn failed_attempts(requests: &Requests, stage: Stage) -> Vec<&Exchange> {
    let makes_up = |success: &Exchange, failed: &Exchange| match stage {
        Stage::Recovery => success.node == failed.node,
        Stage::LastWrite => success.is_same_request(failed),
        Stage::Comparison => false,
        // The deadline of the final reads runs from the last success.
        _ => success.last_at > failed.last_at,
    };
    let failed = requests.of(stage).filter(|one| one.ending != Ending::Ok);
    failed
        .filter(|failed| !requests.successes(stage).any(|success| makes_up(success, failed)))
        .collect()
}
