//! The rules that the proofs depend on, and the mutations that can replace one of them.

use std::collections::BTreeSet;

use perjury_nemesis::Node;

use crate::order::{Order, majority};

/// A mutation, which changes exactly one rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mutation {
    /// Oral messages: one round too few.
    OmOneRoundLess,
    /// The commander's order replaces the innermost majority.
    TrustsCommander,
    /// The majority is taken over relayed values only.
    OwnValueExcluded,
    /// One majority is taken over all messages, instead of one per instance.
    FlatMajority,
    /// A tie is broken by the commander's order.
    TieKeepsOwn,
    /// A general relays his own decision.
    RelaysOwnOpinion,
    /// A general waits for a missing value.
    NoDefault,
    /// A relayed value is accepted from any sender.
    PathNotChecked,
    /// A later value replaces the one that was relayed.
    LastValueWins,
    /// Values of an earlier round count.
    OmLateAccepted,
    /// The protocol accepts more traitors than it can tolerate.
    GuardMissing,
    /// Signatures are not verified.
    SignaturesNotVerified,
    /// The first signature need not be the commander's.
    ChainNotFromCommander,
    /// One general may sign twice.
    DuplicateSigners,
    /// The number of signatures is not compared with the round.
    AnyRoundAccepted,
    /// Messages after the last round count.
    SmLateAccepted,
    /// Signed messages: one round too few.
    SmOneRoundLess,
    /// A second order is not relayed.
    RelaysOnlyFirst,
    /// The first of several orders is followed.
    ChoiceDependsOnOrder,
    /// A signature is also valid in other instances.
    NotBoundToInstance,
}

/// The rules that the generals follow, of which at most one is mutated.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rules {
    /// The mutant, if any.
    pub mutation: Option<Mutation>,
}

impl Rules {
    /// Whether this mutation is active.
    pub(crate) fn err(self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }

    /// The number of rounds: one more than the number of tolerated traitors.
    pub fn rounds(self, traitors: usize, less: Mutation) -> usize {
        if self.err(less) {
            traitors.max(1)
        } else {
            traitors + 1
        }
    }

    /// Whether a relayed value is valid: it arrives in its round, from the last general on its path, and no general
    /// occurs twice.
    pub(crate) fn accepts_path(self, path: &[Node], round: usize, from: Node, me: Node) -> bool {
        let distinct = path.iter().collect::<BTreeSet<_>>().len() == path.len();
        let in_its_round = path.len() == round || (self.err(Mutation::OmLateAccepted) && path.len() < round);
        let from_its_sender = path.last() == Some(&from) || self.err(Mutation::PathNotChecked);
        distinct && in_its_round && from_its_sender && !path.contains(&me)
    }

    /// The result of an instance: the majority of the direct order and the relayed ones, or the default for a tie.
    pub(crate) fn vote(self, own: Order, relayed: &[Order]) -> Order {
        let mine = (!self.err(Mutation::OwnValueExcluded)).then_some(own);
        let tie = if self.err(Mutation::TieKeepsOwn) {
            own
        } else {
            Order::default()
        };
        majority(mine.into_iter().chain(relayed.iter().copied())).unwrap_or(tie)
    }

    /// The decision on a set of signed orders: the only one, or the default. `heard` is in order of arrival.
    pub(crate) fn choice(self, heard: &[Order]) -> Order {
        match heard {
            [only] => *only,
            [first, ..] if self.err(Mutation::ChoiceDependsOnOrder) => *first,
            _ => Order::default(),
        }
    }
}

/// The reason why `generals` generals cannot tolerate `traitors` traitors, or `None` if they can.
pub fn too_few(signed: bool, generals: u16, traitors: usize) -> Option<String> {
    let need = if signed { traitors + 2 } else { 3 * traitors + 1 };
    (usize::from(generals) < need).then(|| {
        let messages = if signed { "signed" } else { "oral" };
        let many = if traitors == 1 { "traitor" } else { "traitors" };
        format!("{generals} generals cannot reach agreement with {messages} messages and {traitors} {many}; at least \
                 {need} are needed")
    })
}
