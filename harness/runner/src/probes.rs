//! Probes each node for availability, before the test and after all faults are healed.

use std::collections::BTreeSet;
use std::sync::Arc;

use perjury_checker::{Function, Key, Value};
use perjury_nemesis::Node;
use perjury_workloads::Call;

use crate::step::{Answer, DRIVER_TIMEOUT};
use crate::summary::RecoveryEvidence;

/// The key that probes read. No workload uses it, and probes are not part of the history.
pub const PROBE_KEY: &str = "probe";

/// The error codes of a request that reached no node, or got no response.
const NO_RESPONSE: [&str; 4] = [
    "timeout",
    DRIVER_TIMEOUT,
    "connection-refused",
    "connection-reset",
];

/// Whether an error looks like a client library's connection error, and has no HTTP status. A node's response can look
/// like that too, so this can only make a verdict unknown, never invalid.
pub(crate) fn suggests_silence(error: &str) -> bool {
    let is_status = |word: &str| word.parse().is_ok_and(|code: u16| (200..600).contains(&code));
    if shape_of(error).split(' ').any(is_status) {
        return false;
    }
    let error = error.to_lowercase().replace([' ', '-', '_'], "");
    [
        "timeout",
        "timedout",
        "connectionrefused",
        "econnrefused",
        "connectionreset",
    ]
    .iter()
    .any(|word| error.contains(word))
}

/// The start of an error, with its status code but without the numbers in names and addresses.
fn shape_of(error: &str) -> String {
    let words = error.split_whitespace().take(3).map(|word| {
        match word.trim_matches(|c: char| !c.is_alphanumeric()).parse::<u16>() {
            Ok(code) => code.to_string(),
            Err(_) => word.replace(|c: char| !c.is_alphabetic(), ""),
        }
    });
    words.collect::<Vec<_>>().join(" ")
}

/// How many kinds of rejection are remembered.
const MAX_SHAPES: usize = 100;

/// The state of one node's probe.
#[derive(Clone, Debug, Default)]
struct Probe {
    attempt: Option<u64>,
    deadline_ns: u64,
    served: Option<RecoveryEvidence>,
    hint: Option<Node>,
    error: Option<Arc<str>>,
    /// If the error is a response: whether it is a definite failure.
    rejection: Option<bool>,
    failures: u32,
}

/// One round of probing, until every node serves.
#[derive(Clone, Debug)]
pub(crate) struct Probes {
    probes: Vec<Probe>,
    call: Call,
    first_served_ns: Option<u64>,
    /// The shapes of the rejections before the first fault.
    healthy_rejections: BTreeSet<String>,
    /// The error of a probe that the environment never reported on.
    silence: &'static str,
}

impl Probes {
    pub(crate) fn new(nodes: u16, silence: &'static str) -> Self {
        Probes {
            probes: vec![Probe::default(); usize::from(nodes)],
            call: Call {
                f: Function::Read,
                key: Key::from(PROBE_KEY),
                value: Value::Nil,
            },
            first_served_ns: None,
            healthy_rejections: BTreeSet::new(),
            silence,
        }
    }

    pub(crate) fn call(&self) -> Call {
        self.call.clone()
    }

    /// Starts over.
    pub(crate) fn reset(&mut self) {
        self.probes.fill(Probe::default());
        self.first_served_ns = None;
    }

    pub(crate) fn first_served_ns(&self) -> Option<u64> {
        self.first_served_ns
    }

    /// The nodes whose last response was a rejection, provided that another node serves.
    pub(crate) fn rejecting(&self) -> BTreeSet<Node> {
        let rejects = |probe: &Probe| probe.served.is_none() && probe.rejection.is_some();
        let nodes = (1..)
            .zip(&self.probes)
            .filter(|(_, probe)| self.first_served_ns.is_some() && rejects(probe));
        nodes.map(|(node, _)| Node(node)).collect()
    }

    /// The rejecting nodes that cannot be mistaken for nodes that are still starting.
    pub(crate) fn clearly_rejecting(&self) -> BTreeSet<Node> {
        let mut nodes = self.rejecting();
        nodes.retain(|node| !suggests_silence(self.last_error(*node)));
        nodes
    }

    /// Remembers how a node rejected a request before any fault.
    pub(crate) fn learn_rejection(&mut self, error: &str) {
        if self.healthy_rejections.len() < MAX_SHAPES && !suggests_silence(error) {
            self.healthy_rejections.insert(shape_of(error));
        }
    }

    /// Whether another node serves, and this one's rejection is no sign of a defect. Unless it is a plain definite failure, that
    /// takes a readiness check, or the same error from a healthy node.
    pub(crate) fn rejects_as_follower(&self, node: Node, passed_ready_check: bool) -> bool {
        let is_familiar = || self.healthy_rejections.contains(&shape_of(self.last_error(node)));
        let rejection = self.probe(node).and_then(|probe| probe.rejection);
        self.first_served_ns.is_some()
            && rejection.is_some_and(|is_definite| {
                is_definite && !suggests_silence(self.last_error(node)) || passed_ready_check || is_familiar()
            })
    }

    /// Whether a node gets another kind of probe, as it does after every second failure.
    pub(crate) fn is_turn_of_other_call(&self, node: Node) -> bool {
        self.probe(node)
            .is_some_and(|probe| probe.failures > 0 && probe.failures.is_multiple_of(2))
    }

    pub(crate) fn mark_sent(&mut self, position: usize, attempt: u64, deadline_ns: u64) {
        if let Some(probe) = self.probes.get_mut(position) {
            (probe.attempt, probe.deadline_ns) = (Some(attempt), deadline_ns);
        }
    }

    /// Handles a response, which came from `responder` if the request was redirected. Returns whether it was expected.
    pub(crate) fn on_answered(
        &mut self,
        now_ns: u64,
        position: usize,
        attempt: u64,
        responder: Option<Node>,
        answer: Answer,
    ) -> bool {
        let Some(probe) = self
            .probes
            .get_mut(position)
            .filter(|probe| probe.attempt == Some(attempt))
        else {
            return false;
        };
        probe.attempt = None;
        let (error, hint, is_definite) = match answer {
            Answer::Ok { .. } => {
                probe.served = Some(match responder {
                    Some(other) if usize::from(other.0) != position + 1 => RecoveryEvidence::Delegated,
                    _ => RecoveryEvidence::Served,
                });
                self.first_served_ns.get_or_insert(now_ns);
                return true;
            }
            Answer::Unavailable { error, leader } => (error, leader, true),
            Answer::Failed { error, .. } => (error, None, true),
            Answer::Unknown { error } => (error, None, false),
        };
        probe.rejection =
            (now_ns < probe.deadline_ns && !NO_RESPONSE.contains(&&*error)).then_some(is_definite);
        probe.failures += 1;
        (probe.error, probe.hint) = (Some(error), hint);
        true
    }

    /// Whether a node has to be probed (again).
    pub(crate) fn needs_probe(&self, position: usize) -> bool {
        self.probes
            .get(position)
            .is_some_and(|probe| probe.served.is_none() && probe.attempt.is_none())
    }

    fn probe(&self, node: Node) -> Option<&Probe> {
        self.probes.get(usize::from(node.0).checked_sub(1)?)
    }

    /// How a node serves: by itself, or by redirecting to a node that does.
    pub(crate) fn served(&self, node: Node) -> Option<RecoveryEvidence> {
        let probe = self.probe(node)?;
        probe.served.or_else(|| {
            self.probe(probe.hint?)?
                .served
                .and(Some(RecoveryEvidence::Delegated))
        })
    }

    pub(crate) fn last_error(&self, node: Node) -> &str {
        self.probe(node)
            .and_then(|probe| probe.error.as_deref())
            .unwrap_or(self.silence)
    }

    /// The nodes that do not serve, except these.
    pub(crate) fn not_serving(&self, except: &BTreeSet<Node>) -> impl Iterator<Item = Node> {
        let nodes = (1..=self.probes.len() as u16).map(Node);
        nodes.filter(|node| !except.contains(node) && self.served(*node).is_none())
    }

    /// Whether every node serves, except these.
    pub(crate) fn all_serve(&self, except: &BTreeSet<Node>) -> bool {
        self.not_serving(except).next().is_none()
    }
}
