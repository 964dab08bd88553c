//! Probes each node for availability, before the test and after all faults are healed.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use perjury_core::{Function, Key, Value};
use perjury_nemesis::Node;
use perjury_verdict::RecoveryEvidence;
use perjury_verdict::requests::Stage;
use perjury_workloads::Call;

use crate::step::Answer;

/// The key that probes read. No workload uses it, and probes are not part of the history.
pub const PROBE_KEY: &str = "probe";

/// The state of one node's probe.
#[derive(Clone, Debug, Default)]
struct Probe {
    attempt: Option<u64>,
    served: Option<RecoveryEvidence>,
    hint: Option<Node>,
    error: Option<Arc<str>>,
    failures: u32,
}

/// A probe that awaits its response.
#[derive(Clone, Debug)]
pub(crate) struct OpenProbe {
    pub attempt: u64,
    pub stage: Stage,
    /// When it was sent, and when it times out.
    pub window_ns: Range<u64>,
}

/// One round of probing, until every node serves.
#[derive(Clone, Debug)]
pub(crate) struct Probes {
    probes: Vec<Probe>,
    call: Call,
    first_served_ns: Option<u64>,
    /// The error of a probe that the environment never reported on.
    silence: &'static str,
    /// The probes of an external system that are in flight.
    pub(crate) open: BTreeMap<Node, OpenProbe>,
    /// How often the probes at the start were repeated.
    pub(crate) reprobes: u32,
    /// When all nodes may next be probed for comparison.
    pub(crate) next_round_ns: u64,
    /// The remaining rounds that look for the response to an absent key, once a read has missed a written one.
    pub(crate) absence_rounds: Option<u32>,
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
            silence,
            open: BTreeMap::new(),
            reprobes: 0,
            next_round_ns: 0,
            absence_rounds: None,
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

    /// Whether a probe of this round has failed.
    pub(crate) fn has_failures(&self) -> bool {
        self.probes.iter().any(|probe| probe.failures > 0)
    }

    /// Whether a node gets another kind of probe, as it does after every second failure.
    pub(crate) fn is_turn_of_other_call(&self, node: Node) -> bool {
        self.probe(node)
            .is_some_and(|probe| probe.failures > 0 && probe.failures.is_multiple_of(2))
    }

    pub(crate) fn mark_sent(&mut self, position: usize, attempt: u64) {
        if let Some(probe) = self.probes.get_mut(position) {
            probe.attempt = Some(attempt);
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
        let (error, hint) = match answer {
            Answer::Ok { .. } => {
                probe.served = Some(match responder {
                    Some(other) if usize::from(other.0) != position + 1 => RecoveryEvidence::Delegated,
                    _ => RecoveryEvidence::Served,
                });
                self.first_served_ns.get_or_insert(now_ns);
                return true;
            }
            Answer::Unavailable { error, leader } => (error, leader),
            Answer::Failed { error, .. } | Answer::Unknown { error } => (error, None),
        };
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
}
