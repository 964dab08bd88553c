//! Oral messages, OM(m): a general cannot prove what he received (Lamport, Shostak and Pease 1982, section 3).
//!
//! ```text
//! OM(0)  The commander sends his order to every lieutenant, and each follows it.
//! OM(m)  The commander sends his order to every lieutenant. Each relays it to the others as the commander of an OM(m-1).
//!        Each then follows the majority of the order that he received and the results of those instances.
//! ```
//!
//! All instances run in the same m+1 rounds. A message carries the *path* of its order, which identifies the instance:
//! `n1 n3: attack`, sent by n3, claims that n1 ordered n3 to attack.

use std::collections::BTreeMap;

use perjury_nemesis::Node;

use crate::order::{Order, majority};
use crate::rounds::General;
use crate::rules::{Mutation, Rules};

/// The generals that an order passed through, the commander first.
pub type Path = Vec<Node>;

/// An order with the path that it took.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The commander, then each general who relayed the order. The last is the sender.
    pub path: Path,
    /// The order that the sender claims to have received.
    pub order: Order,
}

/// A general in OM(m).
#[derive(Clone, Debug)]
pub struct OralGeneral {
    me: Node,
    generals: Vec<Node>,
    commander: Node,
    /// The commander's order, or a lieutenant's own preference.
    opinion: Order,
    rounds: usize,
    /// The orders received on each path, in order of arrival.
    heard: BTreeMap<Path, Vec<Order>>,
    rules: Rules,
}

impl OralGeneral {
    /// Creates a general that tolerates `traitors` traitors.
    pub fn new(
        me: Node,
        generals: &[Node],
        commander: Node,
        opinion: Order,
        traitors: usize,
        rules: Rules,
    ) -> Self {
        OralGeneral {
            me,
            generals: generals.to_vec(),
            commander,
            opinion,
            rounds: rules.rounds(traitors, Mutation::OmOneRoundLess),
            heard: BTreeMap::new(),
            rules,
        }
    }

    /// The generals to which a value with this path can be relayed.
    fn receivers_for<'a>(&'a self, path: &'a [Node]) -> impl Iterator<Item = Node> + 'a {
        self.generals
            .iter()
            .copied()
            .filter(move |node| *node != self.me && !path.contains(node))
    }

    /// All paths of this length on which this general can receive an order.
    fn paths_to_me(&self, length: usize) -> Vec<Path> {
        let mut paths = vec![vec![self.commander]];
        for _ in 1..length {
            paths = paths
                .iter()
                .flat_map(|path| {
                    self.receivers_for(path)
                        .map(move |next| [path, &[next][..]].concat())
                })
                .collect();
        }
        paths
    }

    /// The first order received on a path, or the default if there was none.
    fn order_on_path(&self, path: &[Node]) -> Order {
        let heard = self.heard.get(path).map(Vec::as_slice).unwrap_or_default();
        let counts = if self.rules.err(Mutation::LastValueWins) {
            heard.last()
        } else {
            heard.first()
        };
        counts.copied().unwrap_or_default()
    }

    /// This general's result for the instance that the path identifies.
    fn outcome_of_path(&self, path: &[Node]) -> Order {
        let own = self.order_on_path(path);
        let innermost = path.len() + 1 == self.rounds;
        if path.len() >= self.rounds || (innermost && self.rules.err(Mutation::TrustsCommander)) {
            return own;
        }
        let relayed: Vec<Order> = self
            .receivers_for(path)
            .map(|next| self.outcome_of_path(&[path, &[next][..]].concat()))
            .collect();
        self.rules.vote(own, &relayed)
    }
}

impl General for OralGeneral {
    type Message = Message;

    fn speak(&mut self, round: usize) -> Vec<(Node, Message)> {
        if round > self.rounds {
            return Vec::new();
        }
        if self.me == self.commander {
            let message = Message {
                path: vec![self.me],
                order: self.opinion,
            };
            let everyone = self.receivers_for(&[]).map(|to| (to, message.clone()));
            return if round == 1 {
                everyone.collect()
            } else {
                Vec::new()
            };
        }
        let mut spoken = Vec::new();
        for path in if round > 1 {
            self.paths_to_me(round - 1)
        } else {
            Vec::new()
        } {
            let order = match self.heard.get(&path).and_then(|heard| heard.first()) {
                _ if self.rules.err(Mutation::RelaysOwnOpinion) => self.opinion,
                heard => heard.copied().unwrap_or_default(),
            };
            let message = Message {
                path: [&path[..], &[self.me]].concat(),
                order,
            };
            spoken.extend(self.receivers_for(&path).map(|to| (to, message.clone())));
        }
        spoken
    }

    fn hear(&mut self, round: usize, from: Node, Message { path, order }: Message) {
        let begins = path.first() == Some(&self.commander);
        if begins && self.rules.accepts_path(&path, round, from, self.me) {
            self.heard.entry(path).or_default().push(order);
        }
    }

    fn decide(&self) -> Option<Order> {
        if self.me == self.commander {
            return Some(self.opinion);
        }
        let all: Vec<Path> = (1..=self.rounds)
            .flat_map(|length| self.paths_to_me(length))
            .collect();
        if self.rules.err(Mutation::NoDefault) && all.iter().any(|path| !self.heard.contains_key(path)) {
            return None;
        }
        if self.rules.err(Mutation::FlatMajority) {
            return Some(majority(all.iter().map(|path| self.order_on_path(path))).unwrap_or_default());
        }
        Some(self.outcome_of_path(&[self.commander]))
    }
}

/// How many messages loyal generals send in OM(m), if all are loyal: (n-1) + (n-1)(n-2) + … with m+1 terms.
pub fn message_count(generals: u16, traitors: usize) -> u64 {
    let mut product = 1;
    (1..=traitors as u64 + 1)
        .map(|round| {
            product *= u64::from(generals).saturating_sub(round);
            product
        })
        .sum()
}
