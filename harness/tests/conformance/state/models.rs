//! The objects of two models: a list of guests with limited room, and a stock that sells out.

use super::State;
use crate::case::Bug;
use crate::request::{Command, Reply};
use crate::truth::Witness;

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

impl State {
    /// `invite` or `buy`.
    pub(super) fn take_place(&mut self, command: &Command) -> Reply {
        let request = &command.request;
        let places = if request.f == "invite" { ROOM } else { STOCK };
        let taken = self
            .entries_of(&request.key)
            .iter()
            .filter(|entry| !entry.is_lost);
        if taken.count() >= places {
            if !self.triggers(Bug::CasIgnoresPrecondition, command) {
                return Reply::PreconditionFailed;
            }
            self.witness(Witness::All(vec![request.returned(None, places + 1)]));
        }
        self.write(command)
    }
}
