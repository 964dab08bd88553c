//! Models that users write as data, with their workload and their check.
//!
//! ```toml
//! [model.wallet]
//! state    = { balance = 0 }
//! deposit  = { args.n = [1, 2, 3], then.balance = "balance + n" }
//! withdraw = { args.n = [1, 2, 3], when = "balance >= n", then.balance = "balance - n" }
//! balance  = { returns = "balance" }
//! ```
//!
//! In a history, an operation's value is the list of its arguments, and a refusal is a failed precondition. If the system
//! chooses a result, an indeterminate operation has several possible effects, so the check works on sets of states.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.

mod budget;
mod check;
mod closing;
mod explain;
mod expression;
mod misfits;
mod model;
mod numbers;
mod objects;
mod opening;
mod operators;
mod parse;
mod recorded;
mod register;
mod rewrite;
mod specification;
mod step;
pub mod tokens;
mod values;
mod workload;

pub use model::{CREATE, Definition, Model};
pub use objects::Supply;
pub use parse::{Mistake, parse};
pub use workload::ModelWorkload;
