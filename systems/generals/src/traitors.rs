//! The traitors' strategies. Traitors know the protocol, the commander's order and each other.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use perjury_nemesis::Node;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::order::Order;
use crate::rounds::{MessageSlot, Traitors};
use crate::signed::SigningKey;
use crate::{oral, signed};

/// A traitor's strategy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Strategy {
    /// Sends nothing.
    Silent,
    /// Sends nothing to half of the others.
    SilentHalf,
    /// Sends the opposite order.
    Flip,
    /// Sends attack to even-numbered generals and retreat to the others.
    SplitParity,
    /// Sends attack to the first half and retreat to the others.
    SplitHalf,
    /// Always sends attack.
    AlwaysAttack,
    /// Always sends retreat.
    AlwaysRetreat,
    /// Is honest in the first round and lies in the others.
    TruthThenFlip,
    /// All traitors send the opposite of the commander's order.
    Collude,
    /// Sends each general a random order, or nothing.
    Random,
    /// Claims to relay a value that another general should relay.
    RelayForgery,
    /// Sends both orders, in a different sequence to each general.
    Contradict,
    /// Sends to half of the others one round late.
    Late,
    /// Sends a second order to one general in the first round.
    Whisper,
    /// Withholds a second order, and sends it to one general in the last round.
    Withhold,
    /// The same, after the last round.
    AfterTheEnd,
    /// The same, with his own signature repeated until the chain is long enough.
    ChainPadding,
    /// Forges the commander's signature.
    ForgedCommander,
    /// Gives an order of his own.
    Usurp,
    /// Replays an order that the commander gave in an earlier instance.
    Replay,
}

use Strategy::*;

impl Strategy {
    /// Every strategy with its name, what it does, and whether it works with oral and with signed messages.
    pub const ALL: [(Strategy, &'static str, &'static str, bool, bool); 20] = [
        (Silent, "silent", "sends nothing", true, true),
        (
            SilentHalf,
            "silent-half",
            "sends nothing to half of the others",
            true,
            true,
        ),
        (Flip, "flip", "sends the opposite order", true, true),
        (
            SplitParity,
            "split-parity",
            "sends attack to even nodes, retreat to odd ones",
            true,
            true,
        ),
        (
            SplitHalf,
            "split-half",
            "sends attack to the first half, retreat to the second",
            true,
            true,
        ),
        (AlwaysAttack, "always-attack", "always sends attack", true, false),
        (
            AlwaysRetreat,
            "always-retreat",
            "always sends retreat",
            true,
            false,
        ),
        (
            TruthThenFlip,
            "truth-then-flip",
            "is honest in the first round only",
            true,
            false,
        ),
        (
            Collude,
            "collude",
            "all traitors send the opposite of the commander's order",
            true,
            true,
        ),
        (
            Random,
            "random",
            "sends each node a random order, or nothing",
            true,
            true,
        ),
        (
            RelayForgery,
            "relay-forgery",
            "claims to relay a value that another node should relay",
            true,
            false,
        ),
        (
            Contradict,
            "contradict",
            "sends both orders, in a different sequence to each node",
            true,
            true,
        ),
        (
            Late,
            "late",
            "sends to half of the others one round late",
            true,
            true,
        ),
        (
            Whisper,
            "whisper",
            "sends a second order to one node in the first round",
            false,
            true,
        ),
        (
            Withhold,
            "withhold",
            "sends a second order to one node in the last round",
            false,
            true,
        ),
        (
            AfterTheEnd,
            "after-the-end",
            "sends a second order after the last round",
            false,
            true,
        ),
        (
            ChainPadding,
            "chain-padding",
            "repeats its signature until the chain is long enough",
            false,
            true,
        ),
        (
            ForgedCommander,
            "forged-commander",
            "forges the commander's signature",
            false,
            true,
        ),
        (Usurp, "usurp", "gives an order of its own", false, true),
        (
            Replay,
            "replay",
            "replays an order from an earlier agreement",
            false,
            true,
        ),
    ];

    fn row(self) -> &'static (Strategy, &'static str, &'static str, bool, bool) {
        let place = Self::ALL.iter().position(|row| row.0 == self);
        &Self::ALL[place.unwrap_or_default()]
    }

    /// The strategies that work with these messages.
    pub fn applicable_to(signed: bool) -> impl Iterator<Item = Strategy> {
        let works = move |row: &&(Strategy, &str, &str, bool, bool)| if signed { row.4 } else { row.3 };
        Self::ALL.iter().filter(works).map(|row| row.0)
    }
}

impl fmt::Display for Strategy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.row().1)
    }
}

impl FromStr for Strategy {
    type Err = String;

    /// Reads a strategy's name.
    ///
    /// # Errors
    /// If the strategy is unknown; the error lists the valid names.
    fn from_str(name: &str) -> Result<Self, String> {
        let found = Self::ALL.iter().find(|row| row.1 == name);
        found.map(|row| row.0).ok_or_else(|| {
            let names: Vec<&str> = Self::ALL.iter().map(|row| row.1).collect();
            format!(
                "unknown traitor strategy {name:?}; expected one of: {}",
                names.join(", ")
            )
        })
    }
}

/// Traitors who follow one strategy.
#[derive(Debug)]
pub struct Liars<'a> {
    pub(crate) strategy: Strategy,
    pub(crate) generals: u16,
    pub(crate) commander: Node,
    /// The order that the commander is to give.
    pub(crate) order: Order,
    pub(crate) traitors: &'a BTreeSet<Node>,
    pub(crate) rounds: usize,
    /// The instance number and, below, the secret from which signing keys are derived.
    pub(crate) instance: u32,
    pub(crate) war: u64,
    pub(crate) rng: ChaCha8Rng,
}

impl Liars<'_> {
    fn first_half(&self, node: Node) -> bool {
        node.0 <= self.generals / 2
    }

    /// The loyal general who is to be deceived: the last one, so that others have spoken before.
    fn victim(&self) -> Option<Node> {
        let loyal = |node: &Node| !self.traitors.contains(node) && *node != self.commander;
        (1..=self.generals).rev().map(Node).find(loyal)
    }

    /// The order that replaces this one; none for silence.
    fn replacement_for(&mut self, slot: MessageSlot, order: Order) -> Option<Order> {
        let attack_if = |attack: bool| if attack { Order::Attack } else { Order::Retreat };
        Some(match self.strategy {
            Silent => return None,
            SilentHalf if self.first_half(slot.to) => return None,
            Flip => order.opposite(),
            SplitParity => attack_if(slot.to.0.is_multiple_of(2)),
            SplitHalf => attack_if(self.first_half(slot.to)),
            AlwaysAttack => Order::Attack,
            AlwaysRetreat => Order::Retreat,
            TruthThenFlip if slot.round > 1 => order.opposite(),
            Collude => self.order.opposite(),
            Random => match self.rng.random_range(0..3) {
                0 => return None,
                1 => Order::Attack,
                _ => Order::Retreat,
            },
            _ => order,
        })
    }
}

/// Rewrites oral messages, and keeps those that were delayed from the previous round.
#[derive(Debug)]
pub struct OralLiars<'a> {
    pub(crate) liars: Liars<'a>,
    pub(crate) held: BTreeMap<(Node, Node), Vec<oral::Message>>,
}

impl Traitors<oral::Message> for OralLiars<'_> {
    fn say(&mut self, slot: MessageSlot, honest: &[oral::Message]) -> Vec<oral::Message> {
        let liars = &mut self.liars;
        let mut said = Vec::new();
        for message in honest {
            if let Some(order) = liars.replacement_for(slot, message.order) {
                let path = message.path.clone();
                said.push(oral::Message { path, order });
            }
        }
        match liars.strategy {
            Contradict => {
                let opposite = |message: &oral::Message| oral::Message {
                    path: message.path.clone(),
                    order: message.order.opposite(),
                };
                let at = if slot.to.0.is_multiple_of(2) {
                    said.len()
                } else {
                    0
                };
                let others: Vec<_> = said.iter().map(opposite).collect();
                said.splice(at..at, others);
            }
            Late if slot.to.0 % 2 == 1 => {
                let late = self.held.insert((slot.from, slot.to), said);
                return late.unwrap_or_default();
            }
            RelayForgery => {
                let forged = forged_relays(liars, slot, honest);
                said.splice(0..0, forged);
            }
            _ => {}
        }
        said
    }
}

/// Messages with the opposite order, on paths that name another general as the sender.
fn forged_relays(liars: &Liars<'_>, slot: MessageSlot, honest: &[oral::Message]) -> Vec<oral::Message> {
    let order = liars.order.opposite();
    if slot.round == 1 && slot.from != liars.commander && slot.to != liars.commander {
        let path = vec![liars.commander];
        return vec![oral::Message { path, order }];
    }
    let mut forged = Vec::new();
    for message in honest {
        let Some((_, before)) = message.path.split_last().filter(|(_, before)| !before.is_empty()) else {
            continue;
        };
        let others = (1..=liars.generals).map(Node);
        for other in
            others.filter(|other| *other != slot.to && !before.contains(other) && *other != slot.from)
        {
            let path = [before, &[other]].concat();
            forged.push(oral::Message { path, order });
        }
    }
    forged
}

/// Rewrites signed messages, as far as the traitors' keys allow.
#[derive(Debug)]
pub struct SignedLiars<'a> {
    pub(crate) liars: Liars<'a>,
    pub(crate) held: BTreeMap<(Node, Node), Vec<signed::Message>>,
}

impl SignedLiars<'_> {
    /// An order with the signatures of these generals, who are traitors.
    fn order_by(
        &self,
        instance: u32,
        order: Order,
        signers: impl IntoIterator<Item = Node>,
    ) -> signed::Message {
        let blank = signed::Message {
            instance,
            order,
            chain: Vec::new(),
        };
        let sign =
            |message: signed::Message, signer| message.signed_by(SigningKey::of(signer, self.liars.war));
        signers.into_iter().fold(blank, sign)
    }

    /// Changes a message's order. The commander can sign the new order; any other traitor invalidates the signatures.
    pub(crate) fn with_order(
        &self,
        slot: MessageSlot,
        message: &signed::Message,
        order: Order,
    ) -> signed::Message {
        if message.order == order {
            return message.clone();
        }
        if slot.from == self.liars.commander {
            return self.order_by(message.instance, order, [slot.from]);
        }
        signed::Message {
            order,
            ..message.clone()
        }
    }

    /// With probability 1/4, an order with a random chain of traitors' signatures. At least half of the chains have the
    /// right length for the round.
    fn draw_order(&mut self, slot: MessageSlot) -> Option<signed::Message> {
        let traitors: Vec<Node> = self.liars.traitors.iter().copied().collect();
        let rng = &mut self.liars.rng;
        if rng.random_range(0..4) > 0 {
            return None;
        }
        let length = [slot.round, rng.random_range(1..=slot.round)][rng.random_range(0..2)];
        let signers: Vec<Node> = (0..length)
            .map(|_| traitors[rng.random_range(0..traitors.len())])
            .collect();
        let order = Order::BOTH[rng.random_range(0..2)];
        Some(self.order_by(self.liars.instance, order, signers))
    }

    /// The traitor's messages besides those of the protocol.
    fn extra_messages(&self, slot: MessageSlot) -> Option<signed::Message> {
        let liars = &self.liars;
        let (instance, commander, round) = (liars.instance, liars.commander, slot.round);
        let second = liars.order.opposite();
        let commands = liars.traitors.contains(&commander);
        let accomplices = liars.traitors.iter().copied().filter(|node| *node != commander);
        let last = match liars.strategy {
            AfterTheEnd => round == liars.rounds + 1,
            _ => round == liars.rounds,
        };
        match liars.strategy {
            Whisper if slot.from == commander && round == 1 => {
                (Some(slot.to) == liars.victim()).then(|| self.order_by(instance, second, [commander]))
            }
            Withhold | AfterTheEnd | ChainPadding => {
                // Only the last traitor sends.
                let speaks = liars.traitors.last() == Some(&slot.from);
                if !commands || !last || !speaks || Some(slot.to) != liars.victim() {
                    return None;
                }
                let mut signers: Vec<Node> = std::iter::once(commander).chain(accomplices).collect();
                if liars.strategy == ChainPadding {
                    signers.resize(round.max(signers.len()), slot.from);
                }
                Some(self.order_by(instance, second, signers))
            }
            ForgedCommander if slot.from != commander && round <= liars.rounds => {
                let seal = SigningKey::of(slot.from, liars.war);
                let mut message = self.order_by(instance, second, []);
                message.chain.push(seal.forge(commander));
                let accomplices = accomplices
                    .filter(|node| *node != slot.from)
                    .take(round.saturating_sub(2));
                let signers = accomplices.chain((round > 1).then_some(slot.from));
                Some(signers.fold(message, |message, signer| {
                    message.signed_by(SigningKey::of(signer, liars.war))
                }))
                .filter(|message| message.chain.len() == round)
            }
            Collude | Usurp if slot.from != commander => {
                // The traitors sign together. A traitorous commander signs first, except under `Usurp`.
                let signs = commands && liars.strategy == Collude;
                let others = accomplices.filter(|node| *node != slot.from);
                let before = signs.then_some(commander).into_iter().chain(others);
                let signers: Vec<Node> = before.take(round - 1).chain([slot.from]).collect();
                (signers.len() == round).then(|| self.order_by(instance, second, signers))
            }
            Replay if slot.from != commander && round == 2 => {
                // In the agreement before, the commander, loyal or not, really gave the opposite order.
                let earlier = instance.wrapping_sub(1);
                Some(self.order_by(earlier, second, [commander, slot.from]))
            }
            _ => None,
        }
    }
}

impl Traitors<signed::Message> for SignedLiars<'_> {
    fn say(&mut self, slot: MessageSlot, honest: &[signed::Message]) -> Vec<signed::Message> {
        let mut said = Vec::new();
        for message in honest {
            if let Some(order) = self.liars.replacement_for(slot, message.order) {
                said.push(self.with_order(slot, message, order));
            }
        }
        match self.liars.strategy {
            Contradict => {
                let others: Vec<_> = said
                    .iter()
                    .map(|message| self.with_order(slot, message, message.order.opposite()))
                    .collect();
                let at = if slot.to.0.is_multiple_of(2) {
                    said.len()
                } else {
                    0
                };
                said.splice(at..at, others);
            }
            Late if slot.to.0 % 2 == 1 => {
                let late = self.held.insert((slot.from, slot.to), said);
                return late.unwrap_or_default();
            }
            Random => said.extend(self.draw_order(slot)),
            _ => said.extend(self.extra_messages(slot)),
        }
        said
    }
}
