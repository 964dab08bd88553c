//! The orders that generals agree on.

pub use perjury_nemesis::generals::Order;

/// The order with a strict majority, or `None` for a tie.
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
