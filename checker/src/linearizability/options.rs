//! Options of a check.

use std::num::NonZero;

use crate::budget::Budget;

/// How to check.
#[derive(Clone, Debug)]
pub struct Options {
    /// The budget of the check.
    pub budget: Budget,
    /// Keys that are checked at the same time. The finding does not depend on it.
    pub threads: NonZero<usize>,
    /// The method that decides.
    pub method: Method,
    /// Keys for which a violation is explained by a witness; further ones are counted.
    pub witnesses: usize,
    /// Whether a valid history gives a legal order of each key ([`Finding::linearizations`](crate::Finding::linearizations)). Finding it may
    /// cost as much as deciding.
    pub linearizations: bool,
    /// Whether a violation tells which weaker properties the history still has ([`Finding::levels`](crate::Finding::levels)). That may cost
    /// more than deciding.
    pub levels: bool,
}

impl Default for Options {
    /// The default budget, all cores, the cheapest method, three witnesses, no linearizations, no levels.
    fn default() -> Self {
        let threads = std::thread::available_parallelism().unwrap_or(NonZero::<usize>::MIN);
        Options {
            budget: Budget::default(),
            threads,
            method: Method::Cheapest,
            witnesses: 3,
            linearizations: false,
            levels: false,
        }
    }
}

/// The method that decides a key. All are exact: where one applies, it answers as the others do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Method {
    /// The cheapest that applies to the key.
    #[default]
    Cheapest,
    /// Always the depth-first search, which applies to everything.
    Search,
    /// Always the frontier, which applies to everything.
    Frontier,
    /// Zones and chains where they apply; `unknown` elsewhere.
    Zones,
    /// The order of an append-only list where it applies; `unknown` elsewhere.
    Lists,
    /// The model's own method where it has one that applies; `unknown` elsewhere.
    Own,
}

impl Method {
    /// Its name in reports.
    pub fn name(self) -> &'static str {
        match self {
            Method::Cheapest => "cheapest",
            Method::Search => "search",
            Method::Frontier => "frontier",
            Method::Zones => "zones",
            Method::Lists => "lists",
            Method::Own => "own",
        }
    }
}
