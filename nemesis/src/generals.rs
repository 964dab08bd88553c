//! The message types of the Byzantine generals problem. They are defined here so that reports need not depend on the
//! protocols.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::Node;

/// A commander's order. A missing order is treated as [`Order::Retreat`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Order {
    /// Retreat, the default.
    #[default]
    Retreat,
    /// Attack.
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

/// The message model of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MessageKind {
    /// Unsigned messages, as in OM(m): a general cannot prove what it received.
    Oral,
    /// Signed messages, as in SM(m).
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
    /// The generals through which the order claims to have passed, commander first; empty if the sender is the commander.
    pub through: Vec<Node>,
    /// The order; `None` if a required message was not sent.
    pub order: Option<Order>,
    /// Whether a traitor deviated from the protocol in this message.
    pub lie: bool,
}
