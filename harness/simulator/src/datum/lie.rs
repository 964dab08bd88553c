//! A message falsified by a Byzantine node, reduced to the fields that differ.

use std::fmt;

use super::{Datum, labelled, spell_out};

/// The maximum number of fields printed per list.
const MAX_FIELDS: usize = 3;

type Fields<'a> = Vec<(&'a str, &'a str)>;

/// The difference between a falsified message and the correct one.
pub(crate) struct MessageDifference<'a> {
    pub(crate) receiver: &'a str,
    kind: &'a str,
    unchanged: Fields<'a>,
    pub(crate) falsified: Fields<'a>,
    truth: Fields<'a>,
}

impl<'a> MessageDifference<'a> {
    /// Returns `None` unless the step is a [`perjury_systems::traitor::FalseMessage`].
    pub(crate) fn from_step(step: &'a Datum) -> Option<Self> {
        let Datum::Record(_, fields) = step else {
            return None;
        };
        let [(_, Datum::Atom(receiver)), (_, message), (last, truth)] = &fields[..] else {
            return None;
        };
        if last != "instead_of" {
            return None;
        }
        let (mut said, mut truth) = (message.leaves(), truth.leaves());
        let same = said
            .iter()
            .zip(&truth)
            .take_while(|(one, other)| one == other)
            .count();
        let mut unchanged: Fields<'_> = said.drain(..same).collect();
        truth.drain(..same);
        while !said.is_empty() && said.last() == truth.last() {
            said.pop();
            unchanged.insert(same, truth.pop()?);
        }
        Some(MessageDifference {
            receiver,
            kind: message.kind(),
            unchanged,
            falsified: said,
            truth,
        })
    }
}

impl fmt::Display for MessageDifference<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.falsified.is_empty() && self.truth.is_empty() {
            let (kind, fields) = (spell_out(self.kind), list_fields(&self.unchanged));
            return write!(f, "sent {} another node's {kind} ({fields})", self.receiver);
        }
        write!(f, "sent {} a falsified {}", self.receiver, spell_out(self.kind))?;
        if !self.unchanged.is_empty() {
            write!(f, " ({})", list_fields(&self.unchanged))?;
        }
        write!(
            f,
            ": {} instead of {}",
            list_fields(&self.falsified),
            list_fields(&self.truth)
        )
    }
}

fn list_fields(fields: &Fields<'_>) -> String {
    let shown = fields.iter().take(MAX_FIELDS);
    let parts: Vec<String> = shown.map(|(field, value)| labelled(field, value)).collect();
    match fields.len() {
        0 => "nothing".to_owned(),
        1..=MAX_FIELDS => parts.join(", "),
        _ => parts.join(", ") + ", …",
    }
}
