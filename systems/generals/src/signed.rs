//! Signed messages, SM(m): an order carries the signature of every general who relayed it, and signatures cannot be
//! forged (Lamport, Shostak and Pease 1982, section 4).
//!
//! The commander signs and sends his order. A general who receives a new order signs it and relays it to those who have
//! not signed it. After m+1 rounds all loyal generals have the same set of orders. If the set has one order, they
//! follow it. Otherwise the commander is a traitor, and they retreat.

use std::hash::{Hash, Hasher};

use perjury_nemesis::Node;
use rustc_hash::FxHasher;

use crate::order::Order;
use crate::rounds::General;
use crate::rules::{Mutation, Rules};

/// A simulated signature, which anyone can verify and only its owner can create. Traitors receive only the
/// [`SigningKey`]s of traitors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Signature {
    /// The claimed signer.
    pub signer: Node,
    mark: u64,
}

/// A general's signing key.
#[derive(Clone, Copy, Debug)]
pub struct SigningKey {
    owner: Node,
    secret: u64,
}

impl SigningKey {
    /// Derives a general's key from the secret `war`.
    pub fn of(owner: Node, war: u64) -> Self {
        let mut hasher = FxHasher::default();
        (war, owner.0, "seal").hash(&mut hasher);
        SigningKey {
            owner,
            secret: hasher.finish(),
        }
    }

    /// Signs an order of an instance, together with its existing signatures.
    pub fn sign(self, instance: u32, order: Order, chain: &[Signature]) -> Signature {
        Signature {
            signer: self.owner,
            mark: self.mark(instance, order, chain),
        }
    }

    /// A signature that claims to be another general's. It fails verification.
    pub fn forge(self, signer: Node) -> Signature {
        Signature {
            signer,
            mark: self.secret,
        }
    }

    fn mark(self, instance: u32, order: Order, chain: &[Signature]) -> u64 {
        let mut hasher = FxHasher::default();
        (self.secret, instance, order).hash(&mut hasher);
        for signature in chain {
            (signature.signer.0, signature.mark).hash(&mut hasher);
        }
        hasher.finish()
    }
}

/// A signed order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The agreement that it belongs to.
    pub instance: u32,
    /// The order.
    pub order: Order,
    /// The signatures of the commander and of each general who relayed the order.
    pub chain: Vec<Signature>,
}

impl Message {
    /// Signs and appends.
    pub fn signed_by(mut self, seal: SigningKey) -> Self {
        self.chain.push(seal.sign(self.instance, self.order, &self.chain));
        self
    }

    /// Verifies every signature against this order and instance.
    fn signatures_are_valid(&self, war: u64) -> bool {
        self.chain.iter().enumerate().all(|(place, signature)| {
            let seal = SigningKey::of(signature.signer, war);
            signature.mark == seal.mark(self.instance, self.order, &self.chain[..place])
        })
    }
}

/// A general in SM(m).
#[derive(Clone, Debug)]
pub struct SignedGeneral {
    me: Node,
    generals: Vec<Node>,
    commander: Node,
    opinion: Order,
    instance: u32,
    war: u64,
    rounds: usize,
    /// The distinct orders received, in order of arrival.
    heard: Vec<Order>,
    /// The messages to relay in the next round.
    relays: Vec<Message>,
    rules: Rules,
}

impl SignedGeneral {
    /// Creates a general for one agreement that tolerates `traitors` traitors.
    #[allow(clippy::too_many_arguments)]
    pub fn new(
        me: Node,
        generals: &[Node],
        commander: Node,
        opinion: Order,
        traitors: usize,
        (instance, war): (u32, u64),
        rules: Rules,
    ) -> Self {
        SignedGeneral {
            me,
            generals: generals.to_vec(),
            commander,
            opinion,
            instance,
            war,
            rounds: rules.rounds(traitors, Mutation::SmOneRoundLess),
            heard: Vec::new(),
            relays: Vec::new(),
            rules,
        }
    }

    /// Whether a message counts in this round.
    fn accepts_message(&self, round: usize, message: &Message) -> bool {
        let SignedGeneral { rules, .. } = *self;
        let signers: Vec<Node> = message.chain.iter().map(|signature| signature.signer).collect();
        let mut distinct = signers.clone();
        distinct.sort_unstable();
        distinct.dedup();
        let bound = message.instance == self.instance || rules.err(Mutation::NotBoundToInstance);
        let in_time = round <= self.rounds || rules.err(Mutation::SmLateAccepted);
        let in_its_round = signers.len() == round
            || (rules.err(Mutation::AnyRoundAccepted) && round <= self.rounds)
            || (rules.err(Mutation::SmLateAccepted) && round > self.rounds);
        in_time
            && in_its_round
            && bound
            && !signers.is_empty()
            && (signers[0] == self.commander || rules.err(Mutation::ChainNotFromCommander))
            && (distinct.len() == signers.len() || rules.err(Mutation::DuplicateSigners))
            && !signers.contains(&self.me)
            && (message.signatures_are_valid(self.war) || rules.err(Mutation::SignaturesNotVerified))
    }
}

impl General for SignedGeneral {
    type Message = Message;

    fn speak(&mut self, round: usize) -> Vec<(Node, Message)> {
        if self.me == self.commander && round == 1 {
            let order = Message {
                instance: self.instance,
                order: self.opinion,
                chain: Vec::new(),
            };
            self.relays.push(order);
        }
        let relays = std::mem::take(&mut self.relays);
        if round > self.rounds {
            return Vec::new();
        }
        let mut spoken = Vec::new();
        for message in relays {
            let message = message.signed_by(SigningKey::of(self.me, self.war));
            let signed = |node: &Node| message.chain.iter().any(|signature| signature.signer == *node);
            let missing = self.generals.iter().filter(|node| !signed(node));
            spoken.extend(missing.map(|to| (*to, message.clone())));
        }
        spoken
    }

    fn hear(&mut self, round: usize, _: Node, message: Message) {
        if self.me == self.commander
            || !self.accepts_message(round, &message)
            || self.heard.contains(&message.order)
        {
            return;
        }
        self.heard.push(message.order);
        if self.heard.len() == 1 || !self.rules.err(Mutation::RelaysOnlyFirst) {
            self.relays.push(message);
        }
    }

    fn decide(&self) -> Option<Order> {
        if self.me == self.commander {
            return Some(self.opinion);
        }
        Some(self.rules.choice(&self.heard))
    }
}
