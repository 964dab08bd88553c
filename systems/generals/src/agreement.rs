//! Runs one agreement and checks the protocol's guarantees.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

pub use perjury_nemesis::generals::{MessageKind, ReportedMessage};
use perjury_nemesis::{Node, stream};
use serde::{Deserialize, Serialize};

use crate::exhaustive::{Exhaustive, ExhaustiveSigned};
use crate::oral::{self, OralGeneral};
use crate::order::Order;
use crate::rounds::{self, General, MessageSlot, RoundsResult, ScriptedTraitors, Traitors};
use crate::rules::Rules;
use crate::signed::{self, SignedGeneral};
use crate::traitors::{Liars, OralLiars, SignedLiars, Strategy};

/// The parameters of one agreement.
#[derive(Clone, Debug)]
pub struct Agreement {
    /// Whether messages are oral or signed.
    pub messages: MessageKind,
    /// The number of generals, n1 to n`generals`.
    pub generals: u16,
    /// The number of traitors that the protocol is configured to tolerate.
    pub bears: usize,
    /// The commander.
    pub commander: Node,
    /// The order that the commander is to give.
    pub order: Order,
    /// The traitors.
    pub traitors: BTreeSet<Node>,
    /// The rules that the generals follow.
    pub rules: Rules,
    /// The seed of all random choices.
    pub seed: u64,
}

/// A guarantee of the protocol. Lamport, Shostak and Pease call the first two IC1 and IC2.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Condition {
    /// All loyal lieutenants decide the same.
    Agreement,
    /// If the commander is loyal, every loyal lieutenant follows his order.
    Obedience,
    /// All loyal generals decide after the last round.
    Termination,
    /// Loyal generals send exactly the number of messages that the protocol specifies.
    Economy,
}

impl Condition {
    /// All conditions, the most serious first.
    pub const ALL: [Condition; 4] = [
        Condition::Agreement,
        Condition::Obedience,
        Condition::Termination,
        Condition::Economy,
    ];

    /// Its name, with the abbreviation from the literature.
    pub fn name(self) -> &'static str {
        match self {
            Condition::Agreement => "agreement (IC1)",
            Condition::Obedience => "obedience to a loyal commander (IC2)",
            Condition::Termination => "termination after the last round",
            Condition::Economy => "number of messages",
        }
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The outcome of an agreement.
#[derive(Clone, Debug)]
pub struct AgreementOutcome {
    /// The decision of each loyal lieutenant, or `None` for one who waits forever.
    pub decisions: BTreeMap<Node, Option<Order>>,
    /// All messages.
    pub told: Vec<ReportedMessage>,
    /// The violated conditions.
    pub broken: Vec<Condition>,
    /// How many messages loyal generals sent.
    pub messages: u64,
}

/// The traitors' messages, kept for a replay.
#[derive(Clone, Debug)]
pub enum TraitorMessages {
    /// Oral messages.
    Oral(BTreeMap<MessageSlot, Vec<oral::Message>>),
    /// Signed messages.
    Signed(BTreeMap<MessageSlot, Vec<signed::Message>>),
}

impl Agreement {
    /// The number of rounds.
    pub fn rounds(&self) -> usize {
        self.bears + 1
    }

    fn everyone(&self) -> Vec<Node> {
        (1..=self.generals).map(Node).collect()
    }

    fn liars(&self, strategy: Strategy) -> Liars<'_> {
        Liars {
            strategy,
            generals: self.generals,
            commander: self.commander,
            order: self.order,
            traitors: &self.traitors,
            rounds: self.rounds(),
            instance: self.instance(),
            war: self.seed,
            rng: stream(self.seed, "traitors"),
        }
    }

    /// The instance number. It is 2 so that traitors have an earlier instance to replay.
    fn instance(&self) -> u32 {
        2
    }

    /// A general's own opinion: half of them would attack.
    fn own_opinion(&self, node: Node) -> Order {
        if node == self.commander {
            self.order
        } else {
            Order::BOTH[usize::from(node.0) % 2]
        }
    }

    /// Runs the agreement with traitors that follow a strategy.
    pub fn run(&self, strategy: Strategy) -> (AgreementOutcome, TraitorMessages) {
        let liars = self.liars(strategy);
        let held = BTreeMap::new();
        match self.messages {
            MessageKind::Oral => self.run_oral(&mut OralLiars { liars, held }),
            MessageKind::Signed => {
                let held = BTreeMap::new();
                self.run_signed(&mut SignedLiars { liars, held })
            }
        }
    }

    /// Runs the agreement with traitors that repeat recorded messages.
    pub fn replay_lies(&self, recorded: &TraitorMessages) -> (AgreementOutcome, TraitorMessages) {
        match recorded {
            TraitorMessages::Oral(script) => self.run_oral(&mut ScriptedTraitors(script.clone())),
            TraitorMessages::Signed(script) => self.run_signed(&mut ScriptedTraitors(script.clone())),
        }
    }

    /// Runs the agreement with the traitors' current combination of messages.
    pub fn run_enumerated(&self, traitors: &mut Exhaustive) -> (AgreementOutcome, TraitorMessages) {
        match self.messages {
            MessageKind::Oral => self.run_oral(traitors),
            MessageKind::Signed => {
                let (liars, held) = (self.liars(Strategy::Contradict), BTreeMap::new());
                self.run_signed(&mut ExhaustiveSigned(traitors, SignedLiars { liars, held }))
            }
        }
    }

    fn run_oral(&self, traitors: &mut dyn Traitors<oral::Message>) -> (AgreementOutcome, TraitorMessages) {
        let nodes = self.everyone();
        let general = |me: &Node| {
            let opinion = self.own_opinion(*me);
            let oral = OralGeneral::new(*me, &nodes, self.commander, opinion, self.bears, self.rules);
            (*me, oral)
        };
        let mut generals = nodes.iter().map(general).collect();
        let transcript = rounds::run_rounds(&mut generals, self.rounds(), &self.traitors, traitors);
        let through = |message: &oral::Message| {
            let before = message.path.split_last().map(|(_, before)| before);
            (before.unwrap_or_default().to_vec(), message.order)
        };
        let outcome = self.check(&generals, &transcript, through);
        (outcome, TraitorMessages::Oral(transcript.script))
    }

    fn run_signed(
        &self,
        traitors: &mut dyn Traitors<signed::Message>,
    ) -> (AgreementOutcome, TraitorMessages) {
        let nodes = self.everyone();
        let war = (self.instance(), self.seed);
        let general = |me: &Node| {
            let opinion = self.own_opinion(*me);
            let signed =
                SignedGeneral::new(*me, &nodes, self.commander, opinion, self.bears, war, self.rules);
            (*me, signed)
        };
        let mut generals = nodes.iter().map(general).collect();
        let transcript = rounds::run_rounds(&mut generals, self.rounds(), &self.traitors, traitors);
        let through = |message: &signed::Message| {
            let signers: Vec<Node> = message.chain.iter().map(|signature| signature.signer).collect();
            let before = signers.split_last().map(|(_, before)| before.to_vec());
            (before.unwrap_or_default(), message.order)
        };
        let outcome = self.check(&generals, &transcript, through);
        (outcome, TraitorMessages::Signed(transcript.script))
    }

    fn check<G: General>(
        &self,
        generals: &BTreeMap<Node, G>,
        transcript: &RoundsResult<G::Message>,
        through: impl Fn(&G::Message) -> (Vec<Node>, Order),
    ) -> AgreementOutcome {
        let loyal = |node: &Node| !self.traitors.contains(node);
        let decisions: BTreeMap<Node, Option<Order>> = generals
            .iter()
            .filter(|(node, _)| **node != self.commander && loyal(node))
            .map(|(node, general)| (*node, general.decide()))
            .collect();
        let mut told: Vec<ReportedMessage> = Vec::new();
        let kept = transcript.withheld.iter().map(|said| (said, false));
        for (said, heard) in transcript.said.iter().map(|said| (said, true)).chain(kept) {
            let (through, order) = through(&said.message);
            // A changed order shows as such; only real silence counts as withheld.
            let another = |other: &ReportedMessage| {
                (other.round, other.from, other.to) == (said.slot.round, said.slot.from, said.slot.to)
            };
            if !heard
                && told
                    .iter()
                    .any(|other| another(other) && other.through == through)
            {
                continue;
            }
            told.push(ReportedMessage {
                round: said.slot.round,
                from: said.slot.from,
                to: said.slot.to,
                through,
                order: heard.then_some(order),
                lie: said.lie,
            });
        }
        told.sort_by_key(|told| (told.round, told.from, told.through.clone(), told.to));
        let messages = transcript
            .said
            .iter()
            .filter(|said| loyal(&said.slot.from))
            .count() as u64;
        let mut broken = Vec::new();
        let decided: BTreeSet<Order> = decisions.values().copied().flatten().collect();
        if decided.len() > 1 {
            broken.push(Condition::Agreement);
        }
        if loyal(&self.commander) && decided.iter().any(|order| *order != self.order) {
            broken.push(Condition::Obedience);
        }
        if decisions.values().any(Option::is_none) {
            broken.push(Condition::Termination);
        }
        if !self.is_economical(messages) {
            broken.push(Condition::Economy);
        }
        AgreementOutcome {
            decisions,
            told,
            broken,
            messages,
        }
    }

    /// Whether loyal generals sent the specified number of messages. For oral messages it is exact, whatever traitors
    /// do. For signed ones it is an upper bound: each order at most once to each general.
    fn is_economical(&self, messages: u64) -> bool {
        let loyal = |node: &Node| !self.traitors.contains(node);
        let lieutenants = self
            .everyone()
            .iter()
            .filter(|node| **node != self.commander && loyal(node))
            .count() as u64;
        let others = u64::from(self.generals) - 1;
        let commands = u64::from(loyal(&self.commander));
        match self.messages {
            MessageKind::Signed => messages <= commands * others + lieutenants * 2 * others.saturating_sub(1),
            MessageKind::Oral => {
                let relayed = oral::message_count(self.generals, self.bears) - others;
                // Every lieutenant relays as much as every other.
                messages == commands * others + lieutenants * relayed / others.max(1)
            }
        }
    }
}
