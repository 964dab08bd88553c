//! The transcript of a run.

use std::collections::BTreeMap;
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
    /// For each message in flight: the event that sent it, and whether it is a duplicate.
    pub(crate) in_flight: BTreeMap<u32, (u64, bool)>,
    /// For each request: the event that received it, and its description.
    pub(crate) requests: BTreeMap<u64, (u64, String)>,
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
    /// A description of the event. Empty if `data` says it all.
    pub text: String,
    /// The step, message, request or response.
    pub data: Option<Datum>,
    /// The event that sent the message, or that received the request to which this is the response.
    pub cause: Option<u64>,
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
    /// A second copy of a message arrived from this node.
    Duplicate(Node),
    /// A client's request arrived.
    Request,
    /// A response left for a client.
    Response,
    /// An fsync ended.
    Synced,
    /// A record became durable.
    Durable,
    /// A crash discarded a record that was not durable.
    Discarded,
    /// A timer fired, or a connection broke.
    Work,
    /// The protocol recorded a step.
    Step,
    /// The process started.
    Started,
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
            data: Some(step),
            cause: None,
            narration,
        }
    }

    /// The step, if that is the topic.
    pub fn step(&self) -> Option<&Datum> {
        self.data.as_ref().filter(|_| self.topic == Topic::Step)
    }

    /// The line as a sentence that begins with its node.
    pub fn describe(&self) -> String {
        let TranscriptLine { node, text, .. } = self;
        match (self.topic, &self.data, &self.narration) {
            (.., Some(narration)) => format!("{node} {}", narration.predicate),
            (_, None, _) | (Topic::Response, ..) => format!("{node} {text}"),
            (Topic::Sent(to), Some(data), _) => format!("{node} sends to {to}: {data}"),
            (Topic::Lost(to), Some(data), _) => format!("{node}'s {data} to {to} is lost"),
            (Topic::Received(from), Some(data), _) => format!("{node} receives from {from}: {data}"),
            (Topic::Duplicate(from), Some(data), _) => {
                format!("{node} receives a duplicate from {from}: {data}")
            }
            (Topic::Request, Some(data), _) => format!("{node} receives a request: {data}"),
            (Topic::Durable, Some(data), _) => format!("{node} has on disk: {data}"),
            (Topic::Discarded, Some(data), _) => {
                format!("{node} crashes and loses an unsynced record: {data}")
            }
            (_, Some(step), _) => format!("{node}: {step}"),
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
