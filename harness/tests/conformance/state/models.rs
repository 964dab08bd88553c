//! The objects of two models: a list of guests with limited room, and a stock that sells out.

use super::State;
use crate::conformance::case::{Bug, Case, Workload};
use crate::conformance::random::{Random, Stream};
use crate::conformance::request::{Command, Reply};
use crate::conformance::truth::Witness;

const ROOM: usize = 6;
pub const STOCK: usize = 3;

pub const GUESTS_MODEL: &str = r#"[model.guests]
state = { guests = [] }
invite = { args.guest = "unique", when = "guests|length < 6", then.guests = "(guests + [guest])|sort" }
list = { returns = "guests" }
"#;

pub const STOCK_MODEL: &str = r#"[model.inventory]
state = { stock = 3 }
buy = { args.n = [1], when = "stock >= n", then.stock = "stock - n" }
stock = { returns = "stock" }
"#;

/// The same, but each purchase returns a seat that the store chooses.
pub const SEATS_MODEL: &str = r#"[model.inventory]
state = { free = [1, 2, 3] }
buy = { args.n = [1], choices = "free", then.free = "free|without(result)" }
stock = { returns = "free|length" }
"#;

/// What a purchase is like.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Purchase {
    pub has_seat: bool,
    /// Whether a request without an effect precedes it, and whether one follows. A node may reject either.
    pub has_cart: bool,
    pub has_receipt: bool,
}

impl Purchase {
    pub fn of(case: &Case) -> Self {
        if case.workload != Workload::Inventory {
            return Purchase::default();
        }
        let mut random = Random::new(case.seed, Stream::Purchases);
        let has_seat = random.percent(50);
        Purchase {
            has_seat,
            has_cart: random.percent(40) && !case.uses_driver,
            has_receipt: random.percent(50) && !case.uses_driver && !has_seat,
        }
    }
}

impl State {
    /// `invite` or `buy`.
    pub(super) fn take_place(&mut self, command: &Command) -> Reply {
        let request = &command.request;
        let places = if request.f == "invite" { ROOM } else { STOCK };
        let taken = self
            .entries_of(&request.key)
            .iter()
            .filter(|entry| !entry.is_lost);
        let taken = Vec::from_iter(taken.map(|entry| entry.offset));
        if taken.len() >= places {
            if !self.triggers(Bug::CasIgnoresPrecondition, command) {
                return Reply::PreconditionFailed;
            }
            self.witness(Witness::All(vec![request.returned(None, places + 1)]));
        }
        let reply = self.write(command);
        if !Purchase::of(&self.case).has_seat || !matches!(reply, Reply::Ok(_) | Reply::Rejected) {
            return reply;
        }
        let mut seats = (0..STOCK as u64).map(|turn| ((command.random >> 32) + turn) % STOCK as u64 + 1);
        let seat = seats.find(|seat| !taken.contains(seat)).unwrap_or(1);
        if let Some(entry) = self
            .entries_of(&request.key)
            .last_mut()
            .filter(|entry| entry.offset == 0)
        {
            entry.offset = seat;
        }
        if reply == Reply::Rejected {
            reply
        } else {
            Reply::Ok(seat.into())
        }
    }
}
