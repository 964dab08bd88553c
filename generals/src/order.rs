//! The orders that generals agree on.

use std::fmt;

use serde::{Deserialize, Serialize};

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

/// The order that more than half of them name; none where they are even.
pub fn majority(orders: impl IntoIterator<Item = Order>) -> Option<Order> {
    let balance: i64 = orders
        .into_iter()
        .map(|order| if order == Order::Attack { 1 } else { -1 })
        .sum();
    match balance {
        0 => None,
        1.. => Some(Order::Attack),
        _ => Some(Order::Retreat),
    }
}
