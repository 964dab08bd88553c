//! The synchronous network: every message arrives in the round in which it is sent, and its receiver knows the sender
//! (assumptions A1 to A3 of Lamport, Shostak and Pease, 1982).
//!
//! Loyal generals follow the protocol. Traitors run it too, but their outgoing messages pass through [`Traitors`],
//! which may drop them, change them for some receivers, delay them or add others.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use perjury_nemesis::Node;

use crate::order::Order;

/// One general's part in a protocol of synchronous rounds, counted from 1.
pub trait General {
    /// A message between generals.
    type Message: Clone + Debug + PartialEq;

    /// The general's messages in this round, given the earlier rounds.
    fn speak(&mut self, round: usize) -> Vec<(Node, Self::Message)>;

    /// Receives a message of this round.
    fn hear(&mut self, round: usize, from: Node, message: Self::Message);

    /// The decision after the last round, or `None` if the general is still waiting.
    fn decide(&self) -> Option<Order>;
}

/// A sender, a receiver and a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MessageSlot {
    /// The round, from 1.
    pub round: usize,
    /// The sender.
    pub from: Node,
    /// The receiver.
    pub to: Node,
}

/// A strategy that decides which messages the traitors send.
pub trait Traitors<M> {
    /// The traitor's messages to one general, which replace the `honest` ones. Also called for one extra round after
    /// the last, in which loyal generals are silent.
    fn say(&mut self, slot: MessageSlot, honest: &[M]) -> Vec<M>;
}

/// A message as it was delivered.
#[derive(Clone, Debug, PartialEq)]
pub struct DeliveredMessage<M> {
    /// The round, sender and receiver.
    pub slot: MessageSlot,
    /// The message.
    pub message: M,
    /// Whether a traitor sent it contrary to the protocol.
    pub lie: bool,
}

/// The result of the rounds.
#[derive(Clone, Debug)]
pub struct RoundsResult<M> {
    /// All messages, in order of delivery.
    pub said: Vec<DeliveredMessage<M>>,
    /// The messages that traitors withheld.
    pub withheld: Vec<DeliveredMessage<M>>,
    /// The traitors' messages, including those that the protocol did not call for. Sufficient for a replay.
    pub script: BTreeMap<MessageSlot, Vec<M>>,
}

/// Runs `rounds` rounds, plus one in which only traitors send.
pub fn run_rounds<G: General>(
    generals: &mut BTreeMap<Node, G>,
    rounds: usize,
    traitors: &BTreeSet<Node>,
    strategy: &mut dyn Traitors<G::Message>,
) -> RoundsResult<G::Message> {
    let mut transcript = RoundsResult {
        said: Vec::new(),
        withheld: Vec::new(),
        script: BTreeMap::new(),
    };
    let nodes: Vec<Node> = generals.keys().copied().collect();
    for round in 1..=rounds + 1 {
        let mut spoken: BTreeMap<MessageSlot, Vec<G::Message>> = BTreeMap::new();
        if round <= rounds {
            for (&from, general) in generals.iter_mut() {
                for (to, message) in general.speak(round) {
                    spoken
                        .entry(MessageSlot { round, from, to })
                        .or_default()
                        .push(message);
                }
            }
        }
        // Deliver the traitors' messages first, which is the worst case.
        for &from in traitors {
            for &to in nodes.iter().filter(|to| **to != from) {
                let slot = MessageSlot { round, from, to };
                let honest = spoken.remove(&slot).unwrap_or_default();
                let told = strategy.say(slot, &honest);
                record(&mut transcript, slot, &honest, &told);
                for message in told {
                    deliver(generals, slot, message);
                }
            }
        }
        for (slot, messages) in spoken {
            for message in messages {
                transcript.said.push(DeliveredMessage {
                    slot,
                    message: message.clone(),
                    lie: false,
                });
                deliver(generals, slot, message);
            }
        }
    }
    transcript
}

fn deliver<G: General>(generals: &mut BTreeMap<Node, G>, slot: MessageSlot, message: G::Message) {
    if let Some(general) = generals.get_mut(&slot.to) {
        general.hear(slot.round, slot.from, message);
    }
}

fn record<M: Clone + PartialEq>(
    transcript: &mut RoundsResult<M>,
    slot: MessageSlot,
    honest: &[M],
    told: &[M],
) {
    let said = |message: &M, lie| DeliveredMessage {
        slot,
        message: message.clone(),
        lie,
    };
    transcript.said.extend(
        told.iter()
            .map(|message| said(message, !honest.contains(message))),
    );
    let kept = honest.iter().filter(|message| !told.contains(message));
    transcript
        .withheld
        .extend(kept.map(|message| said(message, true)));
    transcript.script.insert(slot, told.to_vec());
}

/// Traitors that send the scripted messages, and are honest where the script has no entry.
#[derive(Clone, Debug)]
pub struct ScriptedTraitors<M>(pub BTreeMap<MessageSlot, Vec<M>>);

impl<M: Clone> Traitors<M> for ScriptedTraitors<M> {
    fn say(&mut self, slot: MessageSlot, honest: &[M]) -> Vec<M> {
        self.0.get(&slot).cloned().unwrap_or_else(|| honest.to_vec())
    }
}
