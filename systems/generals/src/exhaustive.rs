//! Traitors that enumerate every combination of messages, one combination per agreement.

use crate::order::Order::{self, Attack, Retreat};
use crate::rounds::{MessageSlot, Traitors};
use crate::traitors::SignedLiars;
use crate::{oral, signed};

/// The orders that can take the place of an oral message. A second one on the same path is ignored.
const ORAL: &[&[Order]] = &[&[Retreat], &[Attack], &[]];

/// The orders that can take the place of a signed message.
const SIGNED: &[&[Order]] = &[&[Retreat], &[Attack], &[], &[Retreat, Attack], &[Attack, Retreat]];

/// One combination: a choice for each message that the traitors are to send.
#[derive(Clone, Debug, Default)]
pub struct Exhaustive {
    /// For each message the choices that are left, the current one first.
    choices: Vec<&'static [&'static [Order]]>,
    next: usize,
}

impl Exhaustive {
    /// The next combination; none after the last.
    pub fn advance(mut self) -> Option<Self> {
        self.next = 0;
        while let Some(left) = self.choices.pop() {
            if left.len() > 1 {
                self.choices.push(&left[1..]);
                return Some(self);
            }
        }
        None
    }

    fn choose(&mut self, all: &'static [&'static [Order]]) -> &'static [Order] {
        if self.next == self.choices.len() {
            self.choices.push(all);
        }
        self.next += 1;
        self.choices[self.next - 1][0]
    }
}

impl Traitors<oral::Message> for Exhaustive {
    fn say(&mut self, _: MessageSlot, honest: &[oral::Message]) -> Vec<oral::Message> {
        let mut said = Vec::new();
        for message in honest {
            for &order in self.choose(ORAL) {
                let path = message.path.clone();
                said.push(oral::Message { path, order });
            }
        }
        said
    }
}

/// A combination, and the traitors who sign its messages as far as they can.
pub(crate) struct ExhaustiveSigned<'a>(pub(crate) &'a mut Exhaustive, pub(crate) SignedLiars<'a>);

impl Traitors<signed::Message> for ExhaustiveSigned<'_> {
    fn say(&mut self, slot: MessageSlot, honest: &[signed::Message]) -> Vec<signed::Message> {
        let mut said = Vec::new();
        for message in honest {
            for &order in self.0.choose(SIGNED) {
                said.push(self.1.with_order(slot, message, order));
            }
        }
        said
    }
}
