//! The messages of the Byzantine generals problem. They are here so that reports can show them without the protocols.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::Node;

/// The order that a commander gives. Whoever hears none takes it for [`Order::Retreat`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Order {
    /// The default.
    #[default]
    Retreat,
    /// The other one.
    Attack,
}

impl Order {
    /// Both orders.
    pub const BOTH: [Order; 2] = [Order::Retreat, Order::Attack];

    /// The opposite order.
    pub fn opposite(self) -> Self {
        match self {
            Order::Retreat => Order::Attack,
            Order::Attack => Order::Retreat,
        }
    }
}

impl fmt::Display for Order {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Order::Retreat => "retreat",
            Order::Attack => "attack",
        })
    }
}

/// How the generals speak.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MessageKind {
    /// Nobody can prove what he was told: OM(m).
    Oral,
    /// Everybody signs: SM(m).
    Signed,
}

/// A message as a report shows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedMessage {
    /// The round, from 1.
    pub round: usize,
    /// The sender.
    pub from: Node,
    /// The receiver.
    pub to: Node,
    /// Whose order it claims to pass on, the commander first; empty if the speaker commands.
    pub through: Vec<Node>,
    /// The order; none for silence where something should have been said.
    pub order: Option<Order>,
    /// Whether a traitor says other than the protocol has him say.
    pub lie: bool,
}
