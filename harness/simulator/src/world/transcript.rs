//! The transcript of a run.

use std::fmt;

use perjury_nemesis::Node;
use perjury_systems::invariants::Narration;

use crate::datum::Datum;

/// Descriptions of some events.
#[derive(Clone, Debug, Default)]
pub(crate) struct Transcript {
    /// The events to be described, the last one not included.
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) lines: Vec<TranscriptLine>,
}

/// One thing that happened at a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TranscriptLine {
    /// The event in which it happened, counted from 1.
    pub event: u64,
    /// When, in nanoseconds since the start.
    pub at_ns: u64,
    /// The node.
    pub node: Node,
    /// The topic.
    pub topic: Topic,
    /// A description of the message or event. Empty for a step.
    pub text: String,
    /// The step, if that is the topic.
    pub step: Option<Datum>,
    /// The protocol's own description of the step, if it has one.
    pub narration: Option<Narration>,
}

/// The topic of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// A message left for this node.
    Sent(Node),
    /// A message for this node was lost.
    Lost(Node),
    /// A message arrived from this node.
    Received(Node),
    /// An fsync ended.
    Synced,
    /// Timers, connections, requests and responses.
    Work,
    /// The protocol recorded a step.
    Step,
    /// A fault was injected or healed.
    Fault,
}

impl TranscriptLine {
    /// The line of a step that a node recorded.
    pub fn from_step(event: u64, at_ns: u64, node: Node, step: Datum, narration: Option<Narration>) -> Self {
        TranscriptLine {
            event,
            at_ns,
            node,
            topic: Topic::Step,
            text: String::new(),
            step: Some(step),
            narration,
        }
    }

    /// The line as a sentence that begins with its node.
    pub fn describe(&self) -> String {
        let TranscriptLine { node, text, .. } = self;
        match (self.topic, &self.step, &self.narration) {
            (.., Some(narration)) => format!("{node} {}", narration.predicate),
            (_, Some(step), _) => format!("{node}: {step}"),
            (Topic::Sent(to), ..) => format!("{node} sends to {to}: {text}"),
            (Topic::Lost(to), ..) => format!("{node}'s {text} to {to} is lost"),
            (Topic::Received(from), ..) => format!("{node} receives from {from}: {text}"),
            _ => format!("{node} {text}"),
        }
    }
}

impl fmt::Display for TranscriptLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {:.6} {}",
            self.event,
            self.at_ns as f64 / 1e9,
            self.describe()
        )
    }
}
