//! Protocol steps and messages as untyped trees of named values, and their text form.

mod lie;
mod serializer;

use std::borrow::Cow;
use std::fmt;

use serde::{Deserialize, Serialize};

pub(crate) use lie::MessageDifference;

/// The name of a type, a variant or a field; empty where there is none, as in a tuple.
pub type Name = Cow<'static, str>;

/// The maximum number of list items printed.
const MAX_LISTED_ITEMS: usize = 8;

/// A step or a message, or a part of one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Datum {
    /// A scalar in its text form: `7`, `n2`, the ballot `3.n1`.
    Atom(String),
    /// A struct, a variant or a tuple, with its fields.
    Record(Name, Vec<(Name, Datum)>),
    /// A list, a set, or the entries of a map.
    List(Vec<Datum>),
}

impl Datum {
    /// Converts any serialisable value.
    pub fn new(value: &(impl Serialize + ?Sized)) -> Self {
        let datum = value.serialize(serializer::ToDatum::default());
        datum.unwrap_or_else(|_| Datum::Atom("?".to_owned()))
    }

    /// The name of its variant: `BecameLeader`.
    pub fn kind(&self) -> &str {
        match self {
            Datum::Record(name, _) => name,
            Datum::Atom(_) | Datum::List(_) => "",
        }
    }

    /// The innermost values, each with the name of the nearest field around it.
    pub(crate) fn leaves(&self) -> Vec<(&str, &str)> {
        let mut leaves = Vec::new();
        self.collect_leaves("", &mut leaves);
        leaves
    }

    fn collect_leaves<'a>(&'a self, field: &'a str, leaves: &mut Vec<(&'a str, &'a str)>) {
        match self {
            Datum::Atom(value) => leaves.push((field, value)),
            Datum::Record(name, fields) if fields.is_empty() => leaves.push((field, name)),
            Datum::Record(_, fields) => {
                for (inner, value) in fields {
                    value.collect_leaves(if inner.is_empty() { field } else { inner }, leaves);
                }
            }
            Datum::List(items) => items.iter().for_each(|item| item.collect_leaves(field, leaves)),
        }
    }

    /// The first leaf value with this field name.
    pub fn field(&self, name: &str) -> Option<&str> {
        self.leaves()
            .into_iter()
            .find_map(|(field, value)| (field == name).then_some(value))
    }
}

/// `BecameLeader { term: 2 }` is `became leader (term 2)`.
impl fmt::Display for Datum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(lie) = MessageDifference::from_step(self) {
            return lie.fmt(f);
        }
        match self {
            Datum::Atom(value) => f.write_str(value),
            Datum::List(items) => {
                let shown: Vec<String> = items
                    .iter()
                    .take(MAX_LISTED_ITEMS)
                    .map(Datum::to_string)
                    .collect();
                let more = if items.len() > MAX_LISTED_ITEMS {
                    ", …"
                } else {
                    ""
                };
                write!(f, "[{}{more}]", shown.join(", "))
            }
            Datum::Record(name, fields) => {
                let parts: Vec<String> = fields
                    .iter()
                    .map(|(field, value)| labelled(field, value))
                    .collect();
                match fields.first() {
                    None => f.write_str(&spell_out(name)),
                    Some((field, _)) if field.is_empty() => f.write_str(&labelled(name, parts.join(" "))),
                    Some(_) => f.write_str(&labelled(name, format!("({})", parts.join(", ")))),
                }
            }
        }
    }
}

/// Formats a step or a message as text.
pub(crate) fn in_words(value: &impl Serialize) -> String {
    Datum::new(value).to_string()
}

/// The name of a value's enum variant, or an empty string. Does not serialise its fields.
pub(crate) fn variant_name(value: &impl Serialize) -> &'static str {
    serde_variant::to_variant_name(value).unwrap_or_default()
}

fn labelled(name: &str, value: impl fmt::Display) -> String {
    let space = if name.is_empty() { "" } else { " " };
    format!("{}{space}{value}", spell_out(name))
}

/// `BecameLeader` and `became_leader` are `became leader`.
pub(crate) fn spell_out(name: &str) -> String {
    let mut words = String::new();
    for letter in name.replace('_', " ").chars() {
        if letter.is_uppercase() && !words.is_empty() {
            words.push(' ');
        }
        words.extend(letter.to_lowercase());
    }
    words
}

#[cfg(test)]
mod tests {
    use perjury_systems::api::{Command, Value};
    use perjury_systems::paxos::Ballot;
    use perjury_systems::raft::{Message, Position, Trace};
    use perjury_systems::replica::NodeId;
    use perjury_systems::traitor::FalseMessage;

    use super::*;

    #[test]
    fn values_are_printed_as_plain_text() {
        let node = NodeId(1);
        let voted = Trace::Voted {
            term: 3,
            candidate: node,
        };
        assert_eq!(in_words(&voted), "voted (term 3, candidate n1)");
        assert_eq!((variant_name(&voted), variant_name(&7)), ("Voted", ""));
        assert_eq!(in_words(&(Ballot { round: 2, node }, None::<u8>)), "2.n1 none");
        assert_eq!(in_words(&vec![0; 9]), "[0, 0, 0, 0, 0, 0, 0, 0, …]");
        let (key, value) = ("a) \"b".into(), Value::Int(1));
        assert_eq!(
            in_words(&Command::Write { key, value }),
            r#"write (key "a) \"b", value int 1)"#
        );
    }

    #[test]
    fn leaves_include_nested_fields() {
        let last = Position { term: 2, index: 7 };
        let step = Datum::new(&Trace::SnapshotTaken {
            last,
            hash: 0xabc << 52,
        });
        assert_eq!(
            step.leaves(),
            [("term", "2"), ("index", "7"), ("hash", "abc00000")]
        );
        assert_eq!(
            step.to_string(),
            "snapshot taken (last (term 2, index 7), hash abc00000)"
        );
    }

    #[test]
    fn falsified_message_shows_the_changed_fields() {
        let [said, instead_of] = [true, false].map(|granted| Message::VoteReply { term: 3, granted });
        assert_eq!(
            in_words(&FalseMessage {
                to: NodeId(2),
                said,
                instead_of
            }),
            "sent n2 a falsified vote reply (term 3): granted true instead of granted false"
        );
    }
}
